//! Translations of faults and checks that several tools share.

use recoup_model::cluster::objects::is_name;

use crate::{
    draft::{Check, Fault, Item, Recovery},
    source::{Field, FieldResult},
    text::{mapping, scalar},
};

/// A pod selector.
#[derive(Clone, Default)]
pub struct Pods {
    pub namespace: String,
    pub selector: Option<String>,
    pub deployment: Option<String>,
}

/// Accepts the name of a single namespace, and rejects patterns and lists.
pub fn one_namespace(field: &Field<'_>, name: Option<String>) -> FieldResult<String> {
    name.filter(|name| is_name(name))
        .ok_or_else(|| field.reject("recoup needs the exact name of a single namespace"))
}

impl Pods {
    pub fn fields(&self) -> Vec<(&'static str, String)> {
        let given = [
            ("namespace", Some(&self.namespace)),
            ("deployment", self.deployment.as_ref()),
            ("selector", self.selector.as_ref()),
        ];
        given.into_iter().filter_map(|(key, value)| Some((key, scalar(value?)))).collect()
    }

    /// Builds a `killPods` step. `amount` is the `count` or `share` field, and `how` sets the grace period or
    /// signal.
    pub fn kill(&self, amount: (&'static str, String), how: Option<(&'static str, String)>) -> Fault {
        Fault {
            key: "killPods",
            fields: [("of", mapping(&self.fields())), amount].into_iter().chain(how).collect(),
            recovery: Some(Recovery::Replaced),
            has_side_effects: self.namespace == "kube-system",
            ..Fault::default()
        }
    }

    /// Builds a check that at least `at_least` of the pods are ready.
    pub fn count(&self, name: &str, at_least: u32) -> Check {
        let settings = self.fields().into_iter().chain([("atLeast", at_least.to_string())]).collect();
        Check {
            name: name.to_owned(),
            kind: "pods",
            settings,
            target: (self.namespace.clone(), None),
            ..Check::default()
        }
    }
}

/// Builds a node fault. The node must become ready after the undo.
pub fn on_node(key: &'static str, target: String) -> Fault {
    Fault {
        key,
        fields: vec![("on", target)],
        recovery: Some(Recovery::NodeReady),
        has_side_effects: true,
        ..Fault::default()
    }
}

pub fn node_named(name: &str) -> String {
    mapping(&[("node", scalar(name))])
}

/// Translates a label selector into a target for one matching node.
pub fn node_labelled(labels: &Field<'_>, selector: &str) -> FieldResult<String> {
    match selector.split_once('=').unwrap_or((selector, "")) {
        (_, value) if value.contains([',', '=', '*']) => {
            Err(labels.reject("recoup can select a node by only one label"))
        }
        ("kubernetes.io/hostname", name) => Ok(node_named(name)),
        ("topology.kubernetes.io/zone", zone) => Ok(mapping(&[("zone", scalar(zone))])),
        ("node-role.kubernetes.io/worker", _) => Ok("worker".to_owned()),
        ("node-role.kubernetes.io/control-plane" | "node-role.kubernetes.io/master", _) => {
            Ok("controlPlane".to_owned())
        }
        _ => Err(labels.reject("recoup can select a node only by name, role or zone")),
    }
}

/// Translates a request header. If the name suggests a secret, the suite reads the value from an environment
/// variable.
pub fn header(name: &str, value: &str, differences: &mut Vec<String>) -> (String, String) {
    let is_secret = ["auth", "cookie", "token", "key", "secret", "password"]
        .iter()
        .any(|word| name.to_lowercase().contains(word));
    if !is_secret {
        return (scalar(name), scalar(value));
    }
    let variable =
        format!("HEADER_{}", name.to_uppercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_"));
    differences.push(format!(
        "The {name} header was not copied, because recoup stores the suite with the results. \
                       Set the environment variable {variable} to its value."
    ));
    (scalar(name), mapping(&[("env", variable)]))
}

/// Formats a URL as YAML. Rejects URLs that have no scheme or contain credentials.
pub fn url(field: &Field<'_>, url: &str) -> FieldResult<String> {
    let host = url.split("://").nth(1).and_then(|rest| rest.split('/').next());
    match host {
        None => Err(field.reject("the URL must start with http:// or https://")),
        Some(host) if host.contains('@') => {
            Err(field.reject("the URL contains credentials, which recoup does not copy"))
        }
        Some(_) => Ok(scalar(url)),
    }
}

/// Builds an item with notes on how it differs from the original.
pub fn with(item: impl Into<Item>, differences: &[String]) -> Item {
    differences.iter().fold(item.into(), |item, how| item.differs(true, how))
}

/// Returns the `killPods` field that honours each pod's `terminationGracePeriodSeconds`.
pub fn own_grace() -> (&'static str, String) {
    ("ownGrace", "true".to_owned())
}
