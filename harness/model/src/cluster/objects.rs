//! Names of objects in the Kubernetes API, and selectors of pods.

use std::{collections::BTreeMap, fmt, str::FromStr};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::json::text;
pub use super::name::is_name;

/// Whether the manifest is a pod or a built-in workload, such as a Deployment or a Job.
pub fn starts_pods(manifest: &Value) -> bool {
    let group = text(&manifest["apiVersion"]).split('/').next().unwrap_or_default();
    matches!(
        (group, text(&manifest["kind"])),
        ("v1", "Pod")
            | ("apps", "Deployment" | "StatefulSet" | "DaemonSet" | "ReplicaSet")
            | ("batch", "Job" | "CronJob")
    )
}

/// A reference to an object: `NAMESPACE/KIND/NAME`, or `KIND/NAME` for a cluster-scoped object.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ObjectRef {
    /// The namespace, or `None` for a cluster-scoped object.
    pub namespace: Option<String>,
    /// The kind, in any form that kubectl accepts, for example `Deployment`, `deploy` or
    /// `widgets.example.com`.
    pub kind: String,
    /// The object's name.
    pub name: String,
}

impl ObjectRef {
    /// Whether objects of this kind can reject or delay API requests, for example a ValidatingWebhookConfiguration.
    #[doc(hidden)]
    pub fn filters_requests(&self) -> bool {
        /// Parts of names, because a kind may be singular or plural, and policy engines have kinds of their own.
        const KINDS: [&str; 4] = ["webhookconfiguration", "admissionpolic", "flowschema", "prioritylevel"];
        let kind: String = self.kind.to_lowercase();
        KINDS.iter().any(|part| kind.contains(part))
    }

    /// An object in a namespace.
    pub fn namespaced(namespace: &str, kind: &str, name: &str) -> ObjectRef {
        ObjectRef { namespace: Some(namespace.to_owned()), kind: kind.to_owned(), name: name.to_owned() }
    }

    /// The kubectl command that applies `verb` to the object, for example `kubectl get -n shop deploy/web`.
    pub fn kubectl(&self, verb: &str) -> String {
        let namespace = self.namespace.as_ref().map(|name| format!(" -n {name}")).unwrap_or_default();
        format!("kubectl {verb}{namespace} {}/{}", self.kind, self.name)
    }

    /// A cluster-scoped object.
    pub fn global(kind: &str, name: &str) -> ObjectRef {
        ObjectRef { namespace: None, kind: kind.to_owned(), name: name.to_owned() }
    }
}

/// Why a string is not a valid [`ObjectRef`]. Each variant holds the message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseObjectRefError {
    /// The string does not have two or three segments.
    #[error("{0}")]
    SegmentCount(String),
    /// A segment is empty, or cannot be used in a URL path.
    #[error("{0}")]
    InvalidName(String),
}

const OBJECT_REF_HINT: &str =
    "write NAMESPACE/KIND/NAME, for example shop/deployment/web, or KIND/NAME for a cluster-scoped object";

impl FromStr for ObjectRef {
    type Err = ParseObjectRefError;

    fn from_str(text: &str) -> Result<ObjectRef, ParseObjectRefError> {
        let parts: Vec<&str> = text.split('/').collect();
        match parts[..] {
            [namespace, kind, name] if parts.iter().all(|part| is_name(part)) => {
                Ok(ObjectRef::namespaced(namespace, kind, name))
            }
            [kind, name] if is_name(kind) && is_name(name) => Ok(ObjectRef::global(kind, name)),
            [_, _] | [_, _, _] => Err(ParseObjectRefError::InvalidName(format!(
                "{text:?} contains an empty or invalid name: {OBJECT_REF_HINT}"
            ))),
            _ => Err(ParseObjectRefError::SegmentCount(format!(
                "{text:?} is not an object reference: {OBJECT_REF_HINT}"
            ))),
        }
    }
}

impl TryFrom<String> for ObjectRef {
    type Error = ParseObjectRefError;

    fn try_from(text: String) -> Result<ObjectRef, ParseObjectRefError> {
        text.parse()
    }
}

impl From<ObjectRef> for String {
    fn from(object: ObjectRef) -> String {
        object.to_string()
    }
}

impl fmt::Display for ObjectRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(namespace) = &self.namespace {
            write!(f, "{namespace}/")?;
        }
        write!(f, "{}/{}", self.kind, self.name)
    }
}

impl JsonSchema for ObjectRef {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "ObjectRef".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "An object: `NAMESPACE/KIND/NAME`, or `KIND/NAME` for a cluster-scoped object. The kind \
             can have any form that kubectl accepts, for example `shop/deploy/web`.",
            "type": "string",
            "pattern": "^[^/]+/[^/]+(/[^/]+)?$"
        })
    }
}

/// Selects the pods that match every field that is set. With only `namespace`, it selects all pods in the
/// namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PodSelector {
    /// The namespace of the pods. Required unless `holderOf` is set.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// The labels that the pods must have, for example `{app: web}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub labels: Option<BTreeMap<String, String>>,
    /// A label selector in kubectl syntax, for example `app in (web, api), !canary`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// The name of the Deployment that owns the pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deployment: Option<String>,
    /// Selects the pod that holds a Lease. Write the Lease as `NAMESPACE/NAME`, or use the name of a `lease`
    /// stream. The Lease's `holderIdentity` must start with the pod's host name, as is usual with client-go.
    ///
    /// In a `requests` step, the lock can be any object, for example `db/endpoints/pg`. The holder is then
    /// the pod that last wrote the lock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holder_of: Option<String>,
}

impl PodSelector {
    /// `labels` and `selector` together, as terms of a label selector.
    pub fn terms(&self) -> Vec<String> {
        let labels = self.labels.iter().flatten().map(|(name, value)| format!("{name}={value}"));
        labels.chain(self.selector.clone()).collect()
    }

    /// Validates the selector in the field `at`. `reject_if` takes a condition, the field and a message.
    pub fn check(&self, at: &str, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        let mut reject_if =
            |condition, field: &str, message| reject_if(condition, &format!("{at}{field}"), message);
        let every = "must not be empty: to select every pod in the namespace, omit the field";
        reject_if(self.labels.as_ref().is_some_and(BTreeMap::is_empty), ".labels", every);
        reject_if(self.selector.as_ref().is_some_and(|text| text.trim().is_empty()), ".selector", every);
        reject_if(self.namespace.is_empty() && self.holder_of.is_none(), "", "`namespace` is required");
        reject_if(
            !self.namespace.is_empty() && !is_name(&self.namespace),
            ".namespace",
            "is not a valid namespace name",
        );
        let named = self.deployment.as_deref().is_none_or(is_name);
        reject_if(
            !named,
            ".deployment",
            "must be only the Deployment's name: put the namespace in `namespace`",
        );
    }
}

impl fmt::Display for PodSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(lease) = &self.holder_of {
            let lock = super::lock::Lock::parse(lease)
                .map_or_else(|| format!("the Lease {lease}"), |lock| lock.title());
            return write!(f, "the pod that holds {lock}");
        }
        f.write_str("pods ")?;
        let terms = self.terms();
        if !terms.is_empty() {
            write!(f, "{} ", terms.join(","))?;
        }
        if let Some(deployment) = &self.deployment {
            write!(f, "of Deployment {deployment} ")?;
        }
        write!(f, "in namespace {}", self.namespace)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_is_read_as_it_is_written() {
        for text in ["shop/deployment/web", "ClusterRole/system:node", "shop/widgets.example.com/a"] {
            assert_eq!(text.parse::<ObjectRef>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn a_name_cannot_change_the_url_of_its_request() {
        for text in ["web", "a/b/c/d", "shop/pod/", "shop/pod/..", "shop/pod/a?b", "shop/pod/a%2Fb"] {
            assert!(
                text.parse::<ObjectRef>().unwrap_err().to_string().contains("NAMESPACE/KIND/NAME"),
                "{text}"
            );
        }
    }
}
