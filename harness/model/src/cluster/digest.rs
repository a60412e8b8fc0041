//! Objects as an exercise compares them: without what differs from one run to the next, and without secrets.

use std::{collections::BTreeMap, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::objects::{ObjectRef, is_name};
use crate::hash;

/// The most fields of one object. Those of its status come first.
const MOST_FIELDS: usize = 200;
/// Longer texts are hashed.
const LONGEST_TEXT: usize = 48;
/// Fields that count or explain attempts, and so differ after a fault that did no harm.
const INCIDENTAL: [&str; 5] = ["observedGeneration", "resourceVersion", "uid", "message", "reason"];
/// The text of a field whose path has one of these words is hashed.
const PRIVATE: [&str; 8] = ["env", "args", "command", "pass", "token", "secret", "key", "credential"];

/// The objects of one kind: `NAMESPACE/KIND`, or `KIND` for a kind without namespaces.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String")]
pub struct Collection {
    /// Their namespace.
    pub namespace: Option<String>,
    /// Their kind, as kubectl takes it.
    pub kind: String,
}

impl Collection {
    /// The collection of an object.
    pub fn of(object: &ObjectRef) -> Collection {
        Collection { namespace: object.namespace.clone(), kind: object.kind.clone() }
    }
}

impl TryFrom<String> for Collection {
    type Error = String;

    fn try_from(text: String) -> Result<Collection, String> {
        let (namespace, kind) = text.split_once('/').map_or((None, &*text), |(one, kind)| (Some(one), kind));
        if !is_name(kind) || !namespace.is_none_or(is_name) {
            return Err(format!("{text:?}: write NAMESPACE/KIND, as in shop/configmaps, or KIND alone"));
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

/// The values of an object by their paths, as in `.status.conditions[Ready].status`.
pub type Fields = BTreeMap<String, Value>;

/// The objects of some collections at one moment.
pub type Listing = BTreeMap<ObjectRef, Digest>;

/// What is compared of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Digest {
    /// Tells it from an earlier object of that name.
    pub uid: String,
    /// The uids of its owners.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub owners: Vec<String>,
    /// It is being deleted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_deleted: bool,
    /// Its finalizers, its labels, and everything outside of `metadata`. Of a Secret, only the keys.
    pub fields: Fields,
}

impl Digest {
    /// The path of an object's finalizers among its fields.
    pub const FINALIZERS: &str = ".metadata.finalizers";

    /// The digest of an object as the API has it.
    pub fn of(object: &Value) -> Digest {
        let (metadata, mut all) = (&object["metadata"], Vec::new());
        flatten(&metadata["finalizers"], Digest::FINALIZERS, &mut all);
        flatten(&object["status"], ".status", &mut all);
        flatten(&metadata["labels"], ".metadata.labels", &mut all);
        for (key, value) in object.as_object().into_iter().flatten() {
            if object["kind"] == "Secret" && key == "data" {
                let keys = value.as_object().into_iter().flat_map(|data| data.keys());
                all.extend(keys.map(|key| (format!(".data.{key}"), Value::from("set"))));
            } else if !["apiVersion", "kind", "metadata", "status"].contains(&key.as_str()) {
                flatten(value, &format!(".{key}"), &mut all);
            }
        }
        let uid = |of: &Value| of["uid"].as_str().unwrap_or_default().to_owned();
        Digest {
            uid: uid(metadata),
            owners: metadata["ownerReferences"].as_array().into_iter().flatten().map(uid).collect(),
            is_deleted: !metadata["deletionTimestamp"].is_null(),
            fields: all.into_iter().take(MOST_FIELDS).collect(),
        }
    }
}

fn flatten(value: &Value, path: &str, all: &mut Vec<(String, Value)>) {
    match value {
        Value::Null => {}
        Value::Object(fields) => {
            let lasting = fields.iter().filter(|(key, _)| !INCIDENTAL.contains(&key.as_str()));
            lasting.for_each(|(key, field)| flatten(field, &format!("{path}.{key}"), all));
        }
        // The order of a list seldom means anything, and a fault may change it.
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
        Value::String(text) if is_hidden(text, path) => {
            all.push((path.to_owned(), format!("hash:{:08x}", hash::stable(0, text) as u32).into()));
        }
        _ => all.push((path.to_owned(), value.clone())),
    }
}

fn is_hidden(text: &str, path: &str) -> bool {
    let lower = path.to_lowercase();
    let is_private = text.contains("://") || PRIVATE.iter().any(|word| lower.contains(word));
    path != Digest::FINALIZERS && (is_private || text.len() > LONGEST_TEXT)
}

/// True for a text that begins as RFC 3339 has it.
fn is_time(text: &str) -> bool {
    let form = b"0000-00-00T00:00";
    let fits = |(have, want): (u8, &u8)| if *want == b'0' { have.is_ascii_digit() } else { have == *want };
    text.len() >= form.len() && text.bytes().zip(form).all(fits)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn times_orders_and_explanations_make_no_difference() {
        let widget = |conditions: Value, members: Value| {
            let status = json!({"conditions": conditions, "members": members});
            Digest::of(&json!({"metadata": {"uid": "1"}, "spec": {"size": 2}, "status": status}))
        };
        let ready = |at: &str, why: &str| json!({"type": "Ready", "status": "True", "at": at, "reason": why});
        let other = json!({"type": "Synced", "status": "False"});
        let one = widget(json!([ready("2026-01-01T10:00:00Z", "New"), other]), json!(["a", "b"]));
        assert_eq!(one, widget(json!([other, ready("2026-01-01T10:00:07Z", "Retried")]), json!(["b", "a"])));
        assert_eq!(one.fields[".status.conditions[Ready].status"], "True");
        assert_eq!((&one.fields[".spec.size"], &one.fields[".status.members"]), (&json!(2), &json!("a, b")));
    }

    #[test]
    fn no_secret_is_in_a_digest() {
        let secret = Digest::of(&json!({"kind": "Secret", "data": {"user": "aHVudGVy"}}));
        assert_eq!(secret.fields, Fields::from([(".data.user".to_owned(), json!("set"))]));
        let spec = json!({"env": [{"name": "A", "value": "hunter"}], "dbPassword": "hunter", "to": "pg://a:hunter@b"});
        let digest = Digest::of(&json!({"spec": spec}));
        assert_eq!(digest.fields.len(), 4);
        assert!(!json!(digest).to_string().contains("hunter"), "{digest:?}");
    }
}
