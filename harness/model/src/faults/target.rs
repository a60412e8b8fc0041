//! Selects the target nodes of a step.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cluster::{
    objects::PodSelector,
    topology::{Node, NodeRole},
};

/// The target nodes of a step. recoup resolves them when the step starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Target {
    /// The node of etcd's raft leader.
    RaftLeader,
    /// The node of an etcd raft follower.
    RaftFollower,
    /// The node of a Lease's holder, for example `{leaseHolder: kube-scheduler}`.
    LeaseHolder(String),
    /// A control plane node, chosen by the run's seed.
    ControlPlane,
    /// All control plane nodes.
    ControlPlanes,
    /// A worker, chosen by the run's seed. If the experiment has `canaries`, this is the node on which they
    /// run.
    Worker,
    /// A worker that runs one of recoup's echo pods (`workload`).
    WorkloadNode,
    /// All workers and control plane nodes of a zone (`topology.kubernetes.io/zone`) that runs an echo pod
    /// (`workload`).
    WorkloadZone,
    /// A node in a zone (`topology.kubernetes.io/zone`), chosen by the run's seed, for example `{zone:
    /// zone-a}`. The match ignores case, and a trailing `*` is a wildcard.
    Zone(String),
    /// All nodes of two zones.
    #[serde(skip)]
    Zones([String; 2]),
    /// A node by name, for example `{node: worker-1}`.
    Node(String),
    /// The target nodes of an earlier step of this variant. For example, `{sameAs: 1}` refers to the first
    /// step.
    SameAs(u32),
    /// The node of a ready pod, chosen by the run's seed, for example `{nodeOf: {namespace: shop, deployment:
    /// web}}`.
    NodeOf(PodSelector),
}

impl Target {
    /// Whether the target selects all matching nodes, regardless of `count`.
    pub fn is_all(&self) -> bool {
        matches!(self, Target::ControlPlanes | Target::WorkloadZone | Target::Zones(_) | Target::SameAs(_))
    }

    /// Whether the target may include a control plane node. The caller must resolve `SameAs` first.
    pub fn has_control_plane(&self, nodes: &[Node]) -> bool {
        let mut planes = nodes.iter().filter(|node| node.role == NodeRole::ControlPlane);
        match self {
            Target::Worker | Target::WorkloadNode | Target::SameAs(_) => false,
            Target::WorkloadZone => planes.any(|plane| plane.zone.is_some()),
            Target::Zone(zone) => planes.any(|plane| plane.has_zone_like(zone)),
            Target::Zones(zones) => planes.any(|plane| plane.is_in(zones)),
            Target::Node(name) => planes.any(|plane| plane.name == *name),
            _ => true,
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::RaftLeader => f.write_str("the raft leader"),
            Target::RaftFollower => f.write_str("a raft follower"),
            Target::LeaseHolder(lease) => write!(f, "the holder of the Lease {lease}"),
            Target::ControlPlane => f.write_str("a control plane node, chosen by the seed"),
            Target::ControlPlanes => f.write_str("all control plane nodes"),
            Target::Worker => f.write_str("a worker, chosen by the seed"),
            Target::WorkloadNode => f.write_str("a worker that runs an echo pod"),
            Target::WorkloadZone => f.write_str("all nodes of a zone that runs an echo pod"),
            Target::Zone(zone) => write!(f, "a node of the zone {zone}, chosen by the seed"),
            Target::Zones([one, other]) => write!(f, "all nodes of {one} and {other}"),
            Target::Node(name) => write!(f, "the node {name}"),
            Target::SameAs(step) => write!(f, "the nodes of step {step}"),
            Target::NodeOf(pods) => write!(f, "the node of {pods}"),
        }
    }
}

/// The number of target nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected an integer or `majority`")]
pub enum Count {
    /// A fixed number of nodes.
    Number(u32),
    /// `majority`: enough control plane nodes for etcd to lose quorum.
    Share(Majority),
}

/// The word `majority`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Majority {
    /// For example, 2 of 3 control plane nodes, or 3 of 5.
    Majority,
}

impl Count {
    /// The number of target nodes in a cluster with this many control plane nodes.
    pub fn of(self, control_planes: usize) -> u32 {
        match self {
            Count::Number(number) => number,
            Count::Share(Majority::Majority) => u32::try_from(control_planes.div_ceil(2)).unwrap_or(u32::MAX),
        }
    }
}

impl Default for Count {
    fn default() -> Count {
        Count::Number(1)
    }
}

/// The peers whose traffic with the target node is affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Peers {
    /// The other control plane nodes.
    ControlPlanes,
    /// All other nodes.
    Nodes,
}
