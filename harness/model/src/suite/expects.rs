//! Expected side effects: changes to components that no fault targets.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Side, variant_key};
use crate::{similar::choices, yaml::ProblemCollector};

/// An expected side effect: a change to a component that depends on a fault's target. The value says where it
/// may happen: `target` (on a target node), `others` (on any other node) or `any`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Expected {
    /// A node becomes NotReady although no fault targets its kubelet or the kubelet's dependencies, for
    /// example `nodeNotReady: others`.
    NodeNotReady(Side),
    /// A Lease gets a new holder although no fault targets the old holder's process. `leaseMoves: target`
    /// allows this if the old holder runs on a target node.
    LeaseMoves(Side),
    /// etcd elects a new leader although no fault targets the old leader. `leaderMoves: target` allows this
    /// if the old leader runs on a target node.
    LeaderMoves(Side),
    /// Containers restart although no fault terminates them.
    ContainerRestarts(ContainerRestarts),
}

/// The settings of `containerRestarts`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ContainerRestarts {
    /// Container names, for example `[kube-scheduler]` (default: all containers).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub of: Vec<String>,
    /// The nodes on which restarts are expected: `target` (default), `others` or `any`.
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
    /// Whether this selection includes `other`.
    pub fn covers(self, other: Side) -> bool {
        self == Side::Any || self == other
    }
}

impl Expected {
    /// Whether this entry includes everything that `other` expects.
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

/// Checks that the containers exist and that no entry is redundant. `common` holds the entries that all
/// variants share.
pub(crate) fn check(common: &[Expected], own: &[Expected], at: &str, found: &mut ProblemCollector<'_>) {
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
        found.reject_if(repeated, &at, "an earlier entry includes this one: remove the duplicate");
    }
}
