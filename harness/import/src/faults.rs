//! The faults and checks that several tools have.

use recoup_model::cluster::objects::is_name;

use crate::{
    draft::{Check, Fault, Item, Recovery},
    source::{Field, Read},
    text::{mapping, scalar},
};

/// Selected pods.
#[derive(Clone, Default)]
pub struct Pods {
    pub namespace: String,
    pub selector: Option<String>,
    pub deployment: Option<String>,
}

/// Refuses patterns and lists of namespaces.
pub fn one_namespace(field: &Field<'_>, name: Option<String>) -> Read<String> {
    name.filter(|name| is_name(name))
        .ok_or_else(|| field.refuse("recoup selects pods in one namespace, by its name"))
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

    /// `amount` is `count` or `share` with its value.
    pub fn kill(&self, amount: (&'static str, String), how: Option<(&'static str, String)>) -> Fault {
        Fault {
            key: "killPods",
            fields: [("of", mapping(&self.fields())), amount].into_iter().chain(how).collect(),
            recovery: Some(Recovery::Replaced),
            has_bystanders: self.namespace == "kube-system",
            ..Fault::default()
        }
    }

    /// At least so many are ready.
    pub fn count(&self, name: &str, at_least: u32) -> Check {
        let settings = self.fields().into_iter().chain([("atLeast", at_least.to_string())]).collect();
        Check {
            name: name.to_owned(),
            kind: "pods",
            settings,
            asks_for: (self.namespace.clone(), None),
            ..Check::default()
        }
    }
}

/// A fault on a node, after whose undo that node must be ready.
pub fn on_node(key: &'static str, target: String) -> Fault {
    Fault {
        key,
        fields: vec![("on", target)],
        recovery: Some(Recovery::NodeReady),
        has_bystanders: true,
        ..Fault::default()
    }
}

pub fn node_named(name: &str) -> String {
    mapping(&[("node", scalar(name))])
}

/// One of the nodes that the selector in this field matches.
pub fn node_labelled(labels: &Field<'_>, selector: &str) -> Read<String> {
    match selector.split_once('=').unwrap_or((selector, "")) {
        (_, value) if value.contains([',', '=', '*']) => {
            Err(labels.refuse("recoup finds a node by one label"))
        }
        ("kubernetes.io/hostname", name) => Ok(node_named(name)),
        ("topology.kubernetes.io/zone", zone) => Ok(mapping(&[("zone", scalar(zone))])),
        ("node-role.kubernetes.io/worker", _) => Ok("worker".to_owned()),
        ("node-role.kubernetes.io/control-plane" | "node-role.kubernetes.io/master", _) => {
            Ok("controlPlane".to_owned())
        }
        _ => Err(labels.refuse("recoup finds a node by its name, its role or its zone")),
    }
}

/// A header of a request. The value of one that looks like a secret is not copied: the suite takes it from a variable.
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
        "A suite is part of the record, so the value of {name} is not copied: export it as {variable}."
    ));
    (scalar(name), mapping(&[("env", variable)]))
}

/// Refuses a URL with a password.
pub fn url(field: &Field<'_>, url: &str) -> Read<String> {
    let host = url.split("://").nth(1).and_then(|rest| rest.split('/').next());
    match host {
        None => Err(field.refuse("it must begin with http:// or https://")),
        Some(host) if host.contains('@') => {
            Err(field.refuse("it has a password, which recoup does not copy"))
        }
        Some(_) => Ok(scalar(url)),
    }
}

/// An item with these differences.
pub fn with(item: impl Into<Item>, differences: &[String]) -> Item {
    differences.iter().fold(item.into(), |item, how| item.differs(true, how))
}

/// The field with which `killPods` leaves pods the grace period of their manifests.
pub fn own_grace() -> (&'static str, String) {
    ("ownGrace", "true".to_owned())
}
