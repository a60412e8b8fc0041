//! Digests: the form in which an exercise compares objects. A digest omits secrets, and fields that vary
//! between runs.

use std::{collections::BTreeMap, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use super::fields::{Fields, is_goal};
use super::{
    fields::{FINALIZERS, IS_OBSERVED, PHASES, is_condition},
    objects::{ObjectRef, is_name},
    redaction::Redaction,
};

/// The maximum number of fields in a digest, applied separately to the status, the content and the
/// annotations.
const MAX_FIELDS: usize = 200;
/// Fields that count or explain attempts. They differ after a fault even if the application recovered.
const INCIDENTAL: [&str; 5] = ["observedGeneration", "resourceVersion", "uid", "message", "reason"];
/// Older versions of client-go keep the leader's lease in this annotation, and rewrite it at every renewal. See
/// <https://github.com/kubernetes/client-go/blob/v0.26.4/tools/leaderelection/resourcelock/interface.go>.
const LEADER_ANNOTATION: &str = "control-plane.alpha.kubernetes.io/leader";
/// The conditions that report readiness.
const READINESS: [&str; 2] = [".status.conditions[Ready].status", ".status.conditions[Available].status"];

/// All objects of one kind: `NAMESPACE/KIND`, or `KIND` for a cluster-scoped kind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String")]
pub struct Collection {
    /// The namespace, or `None` for a cluster-scoped kind.
    pub namespace: Option<String>,
    /// The kind, in any form that kubectl accepts.
    pub kind: String,
}

impl Collection {
    /// The collection that contains `object`.
    pub fn of(object: &ObjectRef) -> Collection {
        Collection { namespace: object.namespace.clone(), kind: object.kind.clone() }
    }
}

/// Why a string is not a valid [`Collection`]. Each variant holds the message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseCollectionError {
    /// The namespace is empty or contains an invalid character.
    #[error("{0}")]
    InvalidNamespace(String),
    /// The kind is empty or contains an invalid character.
    #[error("{0}")]
    InvalidKind(String),
}

const COLLECTION_HINT: &str =
    "write NAMESPACE/KIND, for example shop/configmaps, or only KIND for a cluster-scoped kind";

impl TryFrom<String> for Collection {
    type Error = ParseCollectionError;

    fn try_from(text: String) -> Result<Collection, ParseCollectionError> {
        let (namespace, kind) = text.split_once('/').map_or((None, &*text), |(one, kind)| (Some(one), kind));
        if !namespace.is_none_or(is_name) {
            return Err(ParseCollectionError::InvalidNamespace(format!(
                "{text:?} has an invalid namespace: {COLLECTION_HINT}"
            )));
        }
        if !is_name(kind) {
            return Err(ParseCollectionError::InvalidKind(format!(
                "{text:?} has an invalid kind: {COLLECTION_HINT}"
            )));
        }
        Ok(Collection { namespace: namespace.map(str::to_owned), kind: kind.to_owned() })
    }
}

impl From<Collection> for String {
    fn from(collection: Collection) -> String {
        collection.to_string()
    }
}

impl fmt::Display for Collection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.namespace.iter().try_for_each(|namespace| write!(f, "{namespace}/"))?;
        f.write_str(&self.kind)
    }
}

/// The objects of some collections at one moment.
pub type Listing = BTreeMap<ObjectRef, Digest>;

/// The parts of an object that an exercise compares.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Digest {
    /// The UID, which distinguishes the object from an earlier object with the same name.
    pub uid: String,
    /// The UIDs in the object's `ownerReferences`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub owners: Vec<String>,
    /// Whether the object has a `deletionTimestamp`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_deleted: bool,
    /// The finalizers, labels, annotations and all fields outside `metadata`. Most strings are redacted.
    pub fields: Fields,
}

impl Digest {
    /// The path of an object's finalizers among its fields.
    pub const FINALIZERS: &str = FINALIZERS;

    /// The prefix of the paths of an object's annotations.
    pub const ANNOTATIONS: &str = ".metadata.annotations";

    /// Computes the digest of an object that the API server returned.
    pub fn of(object: &Value, redaction: Redaction<'_>) -> Digest {
        let metadata = &object["metadata"];
        let mut all = Vec::new();
        flatten(&metadata["finalizers"], Digest::FINALIZERS, &mut all);
        if let Some(observed) = object["status"]["observedGeneration"].as_u64() {
            all.push((IS_OBSERVED.to_owned(), Value::Bool(metadata["generation"] == observed)));
        }
        flatten(&object["status"], ".status", &mut all);
        all.truncate(MAX_FIELDS);
        let status_fields = all.len();
        flatten(&metadata["labels"], ".metadata.labels", &mut all);
        for (key, value) in object.as_object().into_iter().flatten() {
            if !["apiVersion", "kind", "metadata", "status"].contains(&key.as_str()) {
                flatten(value, &format!(".{key}"), &mut all);
            }
        }
        all.truncate(status_fields + MAX_FIELDS);
        let other_fields = all.len();
        flatten(&metadata["annotations"], Digest::ANNOTATIONS, &mut all);
        all.truncate(other_fields + MAX_FIELDS);
        for (path, value) in &mut all {
            if let Value::String(text) = value {
                *text = redaction.apply(path, text);
            }
        }
        let uid = |of: &Value| of["uid"].as_str().unwrap_or_default().to_owned();
        Digest {
            uid: uid(metadata),
            owners: metadata["ownerReferences"].as_array().into_iter().flatten().map(uid).collect(),
            is_deleted: !metadata["deletionTimestamp"].is_null(),
            fields: all.into_iter().collect(),
        }
    }

    /// The fields that show whether the object has reached its desired state: its phase and its conditions.
    ///
    /// If any condition is True, the other conditions are omitted, because they only record transient
    /// problems.
    pub fn goal(&self) -> Fields {
        let holds_any = self.fields.iter().any(|(path, value)| is_condition(path) && value == "True");
        let mut goal = self.fields.clone();
        goal.retain(|path, value| is_goal(path) && !(holds_any && is_condition(path) && value != "True"));
        goal
    }

    /// Whether the object has a status.
    pub fn has_status(&self) -> bool {
        self.fields.keys().any(|path| path.starts_with(".status"))
    }

    /// Whether the status shows that reconciliation is still in progress: the object is not ready, or is in a
    /// phase such as Provisioning.
    pub fn is_under_way(&self) -> bool {
        let is_passing = |value: &Value| match value.as_str().map(str::to_lowercase) {
            Some(word) if word == "running" || word == "serving" => false,
            Some(word) => {
                word.ends_with("ing") || ["false", "unknown", "inprogress"].contains(&word.as_str())
            }
            None => *value == false,
        };
        let paths = PHASES.iter().chain(&READINESS).chain([&IS_OBSERVED]);
        paths.filter_map(|path| self.fields.get(*path)).any(is_passing)
    }
}

/// Appends the path and the value of each field, without times and [`INCIDENTAL`] fields.
pub(crate) fn flatten(value: &Value, path: &str, all: &mut Vec<(String, Value)>) {
    match value {
        Value::Null => {}
        Value::Object(fields) => {
            let compared = fields
                .iter()
                .filter(|(key, _)| !INCIDENTAL.contains(&key.as_str()) && *key != LEADER_ANNOTATION);
            compared.for_each(|(key, field)| flatten(field, &format!("{path}.{key}"), all));
        }
        // Sort the list, because its order rarely matters and a fault may change it.
        Value::Array(items) if !items.is_empty() && items.iter().all(Value::is_string) => {
            let mut words: Vec<&str> = items.iter().filter_map(Value::as_str).collect();
            words.sort_unstable();
            flatten(&words.join(", ").into(), path, all);
        }
        Value::Array(items) => {
            let key = |item: &Value| item["name"].as_str().or(item["type"].as_str()).map(str::to_owned);
            for (n, item) in items.iter().enumerate() {
                flatten(item, &format!("{path}[{}]", key(item).unwrap_or_else(|| n.to_string())), all);
            }
        }
        Value::String(text) if is_time(text) => {}
        _ => all.push((path.to_owned(), value.clone())),
    }
}

/// Whether `text` starts with an RFC 3339 timestamp.
fn is_time(text: &str) -> bool {
    let form = b"0000-00-00T00:00";
    let fits = |(have, want): (u8, &u8)| if *want == b'0' { have.is_ascii_digit() } else { have == *want };
    text.len() >= form.len() && text.bytes().zip(form).all(fits)
}

#[cfg(test)]
mod tests {
    use std::{hash::RandomState, sync::LazyLock};

    use serde_json::json;

    use super::*;

    fn expecting(object: &Value, expected: Value) -> Digest {
        static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
        let expected: Fields = serde_json::from_value(expected).unwrap();
        Digest::of(object, Redaction { key: &KEY, pods: &["web-1".to_owned()], expected: &[&expected] })
    }

    fn digest(object: &Value) -> Digest {
        expecting(object, json!({}))
    }

    #[test]
    fn times_orders_and_explanations_make_no_difference() {
        let widget = |conditions: Value, members: Value| {
            let status = json!({"conditions": conditions, "members": members});
            digest(&json!({"metadata": {"uid": "1"}, "spec": {"size": 2}, "status": status}))
        };
        let ready = |at: &str, why: &str| json!({"type": "Ready", "status": "True", "at": at, "reason": why});
        let other = json!({"type": "Synced", "status": "False"});
        let one = widget(json!([ready("2026-01-01T10:00:00Z", "New"), other]), json!(["a", "b"]));
        assert_eq!(one, widget(json!([other, ready("2026-01-01T10:00:07Z", "Retried")]), json!(["b", "a"])));
        assert_eq!(one.fields[".status.conditions[Ready].status"], "True");
        assert_eq!(one.fields[".spec.size"], 2);
        assert_ne!(one, widget(json!([ready("2026-01-01T10:00:00Z", "New"), other]), json!(["a", "c"])));
    }

    #[test]
    fn no_secret_is_in_a_digest_and_its_hash_cannot_be_guessed() {
        let spec = json!({"env": [{"name": "A", "value": "hunter"}], "pw": "hunter", "dsn": "user=a password=hunter"});
        let object = json!({"spec": spec, "status": {"dsn": "a:hunter@b", "adminToken": "hunter"}});
        let hidden = digest(&object);
        assert_eq!(hidden.fields.len(), 6);
        assert!(!json!(hidden).to_string().contains("hunter"), "{hidden:?}");
        assert_ne!(
            hidden,
            Digest::of(&object, Redaction { key: &RandomState::new(), pods: &[], expected: &[] })
        );
    }

    #[test]
    fn renewing_a_lease_in_an_annotation_is_not_a_change() {
        let annotated = |key: &str, value: &str| digest(&json!({"metadata": {"annotations": {key: value}}}));
        assert_eq!(annotated(LEADER_ANNOTATION, "a"), annotated(LEADER_ANNOTATION, "b"));
        assert_ne!(annotated("checksum", "a"), annotated("checksum", "b"));
    }

    #[test]
    fn a_new_password_is_a_difference_and_a_new_certificate_is_none() {
        let secret = |value: &str| digest(&json!({"kind": "Secret", "data": {"a": value}}));
        assert_ne!(secret("aHVudGVy"), secret("b3RoZXI="));
        assert_eq!(secret("LS0tLS1CRUdJTiBDRVJUa"), secret("LS0tLS1CRUdJTiBDRVJUb"));
    }

    #[test]
    fn what_a_suite_expects_is_not_redacted() {
        let object = json!({"kind": "Secret", "type": "a b", "spec": {"url": "pg://b"}});
        let expected = json!({".type": "a b", ".spec.url": "pg://b"});
        assert_eq!(json!(expecting(&object, expected.clone()).fields), expected);
    }
}
