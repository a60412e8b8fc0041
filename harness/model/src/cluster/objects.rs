//! Names of objects in the Kubernetes API, and selectors of pods.

use std::{collections::BTreeMap, fmt, str::FromStr};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::json::text;
pub use super::name::is_name;

/// True for the manifest of a pod, or of a built-in controller of pods.
pub fn starts_pods(manifest: &Value) -> bool {
    let group = text(&manifest["apiVersion"]).split('/').next().unwrap_or_default();
    matches!(
        (group, text(&manifest["kind"])),
        ("v1", "Pod")
            | ("apps", "Deployment" | "StatefulSet" | "DaemonSet" | "ReplicaSet")
            | ("batch", "Job" | "CronJob")
    )
}

/// An object: `NAMESPACE/KIND/NAME`, or `KIND/NAME` if its kind has no namespaces.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ObjectRef {
    /// Its namespace.
    pub namespace: Option<String>,
    /// Its kind as kubectl takes it: `Deployment`, `deploy`, `widgets.example.com`.
    pub kind: String,
    /// Its name.
    pub name: String,
}

impl ObjectRef {
    /// An object in a namespace.
    pub fn namespaced(namespace: &str, kind: &str, name: &str) -> ObjectRef {
        ObjectRef { namespace: Some(namespace.to_owned()), kind: kind.to_owned(), name: name.to_owned() }
    }

    /// The command line with which kubectl applies a verb to it.
    pub fn kubectl(&self, verb: &str) -> String {
        let namespace = self.namespace.as_ref().map(|name| format!(" -n {name}")).unwrap_or_default();
        format!("kubectl {verb}{namespace} {}/{}", self.kind, self.name)
    }

    /// An object of a kind without namespaces.
    pub fn global(kind: &str, name: &str) -> ObjectRef {
        ObjectRef { namespace: None, kind: kind.to_owned(), name: name.to_owned() }
    }
}

impl FromStr for ObjectRef {
    type Err = String;

    fn from_str(text: &str) -> Result<ObjectRef, String> {
        let parts: Vec<&str> = text.split('/').collect();
        match parts[..] {
            [namespace, kind, name] if parts.iter().all(|part| is_name(part)) => {
                Ok(ObjectRef::namespaced(namespace, kind, name))
            }
            [kind, name] if is_name(kind) && is_name(name) => Ok(ObjectRef::global(kind, name)),
            _ => Err(format!(
                "{text:?} names no object: write NAMESPACE/KIND/NAME, as in shop/deployment/web, or KIND/NAME for a \
                 kind without namespaces"
            )),
        }
    }
}

impl TryFrom<String> for ObjectRef {
    type Error = String;

    fn try_from(text: String) -> Result<ObjectRef, String> {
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
            "description": "An object: `NAMESPACE/KIND/NAME`, or `KIND/NAME` if its kind has no namespaces. The kind is written as for kubectl.",
            "type": "string",
            "pattern": "^[^/]+/[^/]+(/[^/]+)?$"
        })
    }
}

/// Selects pods: all of a namespace, or those that also match every other field that is given.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PodSelector {
    /// Their namespace. It is needed unless `holderOf` is given.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// Their labels, as in `{app: web}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub labels: Option<BTreeMap<String, String>>,
    /// A label selector as kubectl takes it, as in `app in (web, api), !canary`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// The name of their Deployment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deployment: Option<String>,
    /// The one pod that holds a Lease: `NAMESPACE/NAME`, or the name of a `lease` stream. The holder's identity must
    /// begin with the pod's host name, as with client-go. In a step `requests`, it is the pod that has last written the
    /// lock, which may be any object, as in `db/endpoints/pg`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holder_of: Option<String>,
}

impl PodSelector {
    /// `labels` and `selector` together, as terms of a label selector.
    pub fn terms(&self) -> Vec<String> {
        let labels = self.labels.iter().flatten().map(|(name, value)| format!("{name}={value}"));
        labels.chain(self.selector.clone()).collect()
    }

    /// Validates the selector in the field `at`. `refuse` takes a condition, the field and a message.
    pub fn check(&self, at: &str, refuse: &mut dyn FnMut(bool, &str, &str)) {
        let mut refuse =
            |condition, field: &str, message| refuse(condition, &format!("{at}{field}"), message);
        let every = "is empty, which would select every pod of the namespace: leave it out to mean that";
        refuse(self.labels.as_ref().is_some_and(BTreeMap::is_empty), ".labels", every);
        refuse(self.selector.as_ref().is_some_and(|text| text.trim().is_empty()), ".selector", every);
        refuse(self.namespace.is_empty() && self.holder_of.is_none(), "", "`namespace` is needed");
        refuse(
            !self.namespace.is_empty() && !is_name(&self.namespace),
            ".namespace",
            "is no namespace's name",
        );
        let named = self.deployment.as_deref().is_none_or(is_name);
        refuse(!named, ".deployment", "must be a name alone; its namespace goes into `namespace`");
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
            assert!(text.parse::<ObjectRef>().unwrap_err().contains("NAMESPACE/KIND/NAME"), "{text}");
        }
    }
}
