//! Names of declared streams and of the objects that they refer to.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ParseReferenceError;
use crate::cluster::{objects::is_name, observation::LEASES};

/// The first segments of the names of built-in streams.
const BUILT_IN: [&str; 16] = [
    "api",
    "control-plane",
    "converge",
    "etcd",
    "health",
    "ingress",
    "lease",
    "mesh",
    "metrics",
    "nodelease",
    "nodes",
    "podmesh",
    "pods",
    "schedule",
    "url",
    "workload",
];

/// Whether a stream's name is not that of a built-in stream or Lease.
pub fn is_declared(stream: &str) -> bool {
    let first = stream.split('/').next().unwrap_or_default();
    !BUILT_IN.contains(&first) && !LEASES.contains(&first)
}

/// A reference to an object as `NAMESPACE/NAME`, for example `shop/web`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String")]
pub struct Namespaced {
    /// The namespace of the object.
    pub namespace: String,
    /// The name of the object.
    pub name: String,
}

impl TryFrom<String> for Namespaced {
    type Error = ParseReferenceError;

    fn try_from(text: String) -> Result<Namespaced, ParseReferenceError> {
        let parts = text.split_once('/').filter(|(namespace, name)| is_name(namespace) && is_name(name));
        let (namespace, name) =
            parts.ok_or_else(|| ParseReferenceError::NamespacedName { text: text.clone() })?;
        Ok(Namespaced { namespace: namespace.to_owned(), name: name.to_owned() })
    }
}

impl From<Namespaced> for String {
    fn from(object: Namespaced) -> String {
        object.to_string()
    }
}

impl fmt::Display for Namespaced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        cluster::topology::{Node, NodeRole},
        probes::ProbeSpecs,
    };

    #[test]
    fn no_probe_has_a_stream_that_a_suite_could_declare() {
        let roles = [("a", NodeRole::ControlPlane), ("b", NodeRole::Worker), ("c", NodeRole::Worker)];
        let nodes =
            roles.map(|(name, role)| Node { name: name.into(), role, zone: None, address: [0; 4].into() });
        for stream in ProbeSpecs::default().all_on().streams(&nodes, &[]) {
            assert!(!is_declared(&stream.name), "{}", stream.name);
        }
        assert!(is_declared("shop/b"));
    }
}
