//! The nodes and pods that a step hits.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cluster::{
    objects::PodSelector,
    topology::{Node, NodeRole},
};

/// The nodes that a step hits. They are determined when the step begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Target {
    /// The node of the raft leader.
    RaftLeader,
    /// A node of a raft follower.
    RaftFollower,
    /// The node whose component holds that Lease.
    LeaseHolder(String),
    /// A control-plane node, chosen by the run's seed.
    ControlPlane,
    /// All control-plane nodes.
    ControlPlanes,
    /// A worker, chosen by the run's seed. In an experiment with canaries, it is their node.
    Worker,
    /// A worker that runs a pod of the workload.
    WorkloadNode,
    /// All nodes, including control planes, of a zone (`topology.kubernetes.io/zone`) in which the workload runs.
    WorkloadZone,
    /// A node of that zone (`topology.kubernetes.io/zone`), chosen by the run's seed. Case is ignored, and a `*` at the end
    /// stands for any text.
    Zone(String),
    /// All nodes of two zones.
    #[serde(skip)]
    Zones([String; 2]),
    /// The node with that name.
    Node(String),
    /// The nodes that an earlier step of this variant hit, counted from 1.
    SameAs(u32),
    /// A node that runs one of these pods while it is ready, chosen by the run's seed.
    NodeOf(PodSelector),
}

impl Target {
    /// True if it always means all of its nodes.
    pub fn is_all(&self) -> bool {
        matches!(self, Target::ControlPlanes | Target::WorkloadZone | Target::Zones(_) | Target::SameAs(_))
    }

    /// True if a control plane may be among its nodes. The caller must look up `SameAs`.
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
            Target::LeaseHolder(lease) => write!(f, "the holder of the lease {lease}"),
            Target::ControlPlane => f.write_str("a control plane, chosen by the seed"),
            Target::ControlPlanes => f.write_str("all control planes"),
            Target::Worker => f.write_str("a worker, chosen by the seed"),
            Target::WorkloadNode => f.write_str("a worker that runs the workload"),
            Target::WorkloadZone => f.write_str("all nodes of a zone that runs the workload"),
            Target::Zone(zone) => write!(f, "a node of the zone {zone}, chosen by the seed"),
            Target::Zones([one, other]) => write!(f, "all nodes of {one} and {other}"),
            Target::Node(name) => write!(f, "the node {name}"),
            Target::SameAs(step) => write!(f, "the nodes of step {step}"),
            Target::NodeOf(pods) => write!(f, "the node of {pods}"),
        }
    }
}

/// The number of nodes that a step hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a whole number, or `majority`")]
pub enum Count {
    /// So many.
    Number(u32),
    /// `majority`: as many control planes as leave no majority of etcd's members.
    Share(Majority),
}

/// The word `majority`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Majority {
    /// 2 of 3 control planes, 3 of 5.
    Majority,
}

impl Count {
    /// The number on a cluster with this number of control planes.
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

/// The other parties of a node's connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Peers {
    /// The other control-plane nodes.
    ControlPlanes,
    /// All other nodes.
    Nodes,
}
