//! Changes that an experiment expects in components that no fault hits.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Side, variant_key, yaml::Findings};
use crate::similar::choices;

/// An expected change of a bystander: something that no fault hits, but that depends on what is hit. The value says where:
/// `target` (on a node that a fault hits), `others` (on another node) or `any`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Expected {
    /// A node becomes not ready, although no fault hits its kubelet or what the kubelet depends on.
    NodeNotReady(Side),
    /// A Lease gets another holder, although no fault hits the process of the old one. `target`: the old holder is on a node
    /// that a fault hits.
    LeaseMoves(Side),
    /// etcd elects another leader, although no fault hits the old one. `target`: the old leader is on a node that a fault
    /// hits.
    LeaderMoves(Side),
    /// Containers are restarted, although no fault ends them.
    ContainerRestarts(ContainerRestarts),
}

/// The settings of `containerRestarts`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ContainerRestarts {
    /// Names of containers, as in `[kube-scheduler]` (default all).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub of: Vec<String>,
    /// The side: `target` (default), `others` or `any`.
    #[serde(default)]
    pub on: Side,
}

/// The containers that `of` may name.
pub const CONTAINERS: [&str; 7] = [
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kube-proxy",
    "coredns",
    "workload",
];

impl Side {
    /// True if it includes the other side.
    pub fn covers(self, other: Side) -> bool {
        self == Side::Any || self == other
    }
}

impl Expected {
    /// True if it includes everything that `other` expects.
    fn covers(&self, other: &Expected) -> bool {
        match (self, other) {
            (Expected::NodeNotReady(one), Expected::NodeNotReady(two))
            | (Expected::LeaseMoves(one), Expected::LeaseMoves(two))
            | (Expected::LeaderMoves(one), Expected::LeaderMoves(two)) => one.covers(*two),
            (Expected::ContainerRestarts(one), Expected::ContainerRestarts(two)) => {
                let all =
                    one.of.is_empty() || (!two.of.is_empty() && two.of.iter().all(|c| one.of.contains(c)));
                all && one.on.covers(two.on)
            }
            _ => false,
        }
    }
}

/// Checks that the containers exist and that nothing is expected twice. `common` are the entries above the variant.
pub(crate) fn check(common: &[Expected], own: &[Expected], at: &str, found: &mut Findings<'_>) {
    for (n, one) in own.iter().enumerate() {
        let at = format!("{at}[{n}].{}", variant_key(one));
        if let Expected::ContainerRestarts(settings) = one {
            for (n, container) in settings.of.iter().enumerate() {
                if !CONTAINERS.contains(&container.as_str()) {
                    let message =
                        format!("unknown container {container:?}; {}", choices(container, &CONTAINERS));
                    found.add(format!("{at}.of[{n}]"), message);
                }
            }
        }
        let repeated = common.iter().chain(&own[..n]).any(|earlier| earlier.covers(one));
        found.refuse(repeated, &at, "an earlier entry includes this one");
    }
}
