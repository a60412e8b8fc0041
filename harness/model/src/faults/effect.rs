//! The effects of a fault.
//!
//! Every `match` on an effect names all of them, so that the compiler finds each place that a new one concerns.

#![deny(clippy::wildcard_enum_match_arm)]

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Peers;
use crate::{action::Process, time::Span};

/// An effect on each node that a step hits, from its injection to its undo.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Effect {
    /// A component's process ends, by SIGTERM (`graceful`) or SIGKILL, and its supervisor starts it again. `times` is how often
    /// this happens, and `every` the pause after each return.
    Ends { process: Process, graceful: bool, times: u32, every: Span },
    /// A component's process has ended (`graceful`: by SIGTERM, which may take some time) and is not started again, so
    /// connections to it are refused. With `manifest_removed`, its kubelet knows that it is no longer wanted.
    StaysDown { process: Process, graceful: bool, manifest_removed: bool },
    /// A component's process is frozen: connections to it hang.
    Hangs { process: Process },
    /// A component runs, but its connections to the API server hang: it acts on what it knew before.
    Disconnected { process: Process },
    /// Every process of the node is frozen.
    NodeHangs,
    /// The node is switched off; its processes start again with it.
    NodeStops,
    /// A container of the workload ends, and its kubelet starts it again.
    ContainerEnds,
    /// A pod of the workload fails its readiness probe, and still responds to other nodes.
    PodUnready,
    /// Pods are deleted at once, and their controller replaces them.
    PodsEnd,
    /// Packets between the node and its peers (none: all others) on these TCP ports (empty: all packets) are lost.
    Unreachable { peers: Option<Peers>, ports: Vec<u16> },
    /// All packets between the node and those of another zone are lost. A third zone may still reach both.
    Partitioned,
    /// Packets on these TCP ports (empty: all packets) are late by `delay`, limited in bandwidth or sometimes lost.
    Impaired { ports: Vec<u16>, delay: Span },
    /// A component gets less CPU time or disk I/O than it needs.
    Short { process: Process },
    /// The API server's certificate has expired: clients that check it open no new connections, and kept ones continue.
    Untrusted,
    /// etcd refuses writes.
    EtcdFull,
    /// The API servers or the ingress controller get more requests.
    RequestLoad,
    /// The unspecified effects of an operation of the cluster's vendor.
    Operation,
    /// Objects in the API are created, changed or deleted. What follows from that is unknown.
    Objects,
    /// The node takes no new pods.
    Cordoned,
    /// The node's pods are evicted.
    Drained,
    /// The processes of pods are frozen.
    PodsHang,
    /// A component's memory is limited. It is not meant to end, so its restart counts as a bystander's.
    MemoryCapped,
    /// Requests of a client, which may be a component, fail or are late. It may exit or lose a Lease because of that.
    Requests { process: Option<Process> },
    /// A procedure stops or blocks a component, for as long as its tasks take.
    Maintained { process: Process },
    /// What the suite says about a step whose effects recoup cannot know.
    Declared(Declared),
}

/// An effect that recoup cannot know, and that would otherwise fail the experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Declared {
    /// Writes that are acknowledged from the start of this step to its end may be lost, as in a restore from a snapshot.
    /// Earlier and later ones must still be there. Watches are not checked.
    WritesLost,
    /// etcd members may be other ones afterwards, so elections and restarts of etcd belong to the fault.
    MembersReplaced,
}

impl Effect {
    /// This effect and the declared ones.
    pub(super) fn with(self, declared: &[Declared]) -> Vec<Effect> {
        std::iter::once(self).chain(declared.iter().copied().map(Effect::Declared)).collect()
    }

    /// The affected component; none if the effect is on a node, a network or the whole cluster.
    pub fn process(&self) -> Option<Process> {
        match self {
            Effect::Ends { process, .. }
            | Effect::StaysDown { process, .. }
            | Effect::Hangs { process }
            | Effect::Disconnected { process }
            | Effect::Short { process }
            | Effect::Maintained { process } => Some(*process),
            Effect::Requests { process } => *process,
            Effect::NodeHangs
            | Effect::NodeStops
            | Effect::ContainerEnds
            | Effect::PodUnready
            | Effect::PodsEnd
            | Effect::Unreachable { .. }
            | Effect::Partitioned
            | Effect::Impaired { .. }
            | Effect::Untrusted
            | Effect::EtcdFull
            | Effect::RequestLoad
            | Effect::Operation
            | Effect::Objects
            | Effect::Cordoned
            | Effect::Drained
            | Effect::PodsHang
            | Effect::MemoryCapped
            | Effect::Declared(_) => None,
        }
    }

    /// True if it hits the program with that name on the step's nodes, or everything there.
    pub fn hits(&self, program: &str) -> bool {
        match self {
            Effect::ContainerEnds => program == "workload",
            Effect::NodeHangs | Effect::NodeStops => true,
            Effect::Unreachable { .. } | Effect::Partitioned | Effect::Impaired { .. } => true,
            Effect::Ends { process, .. }
            | Effect::StaysDown { process, .. }
            | Effect::Hangs { process }
            | Effect::Disconnected { process }
            | Effect::Short { process }
            | Effect::Maintained { process } => process.is_named(program),
            Effect::Requests { process } => process.is_some_and(|process| process.is_named(program)),
            Effect::Declared(Declared::MembersReplaced) => Process::Etcd.is_named(program),
            Effect::PodUnready
            | Effect::PodsEnd
            | Effect::Untrusted
            | Effect::EtcdFull
            | Effect::RequestLoad
            | Effect::Operation
            | Effect::Objects
            | Effect::Cordoned
            | Effect::Drained
            | Effect::PodsHang
            | Effect::MemoryCapped
            | Effect::Declared(_) => false,
        }
    }

    /// The process that it ends and that is started again, how often, and the pause after each return.
    pub fn restarts(&self) -> Option<(Process, u32, Span)> {
        if let Effect::Ends { process, times, every, .. } = self {
            Some((*process, *times, *every))
        } else {
            None
        }
    }

    /// True if what it hits keeps its old knowledge, and acts on that afterwards.
    pub fn freezes(&self) -> bool {
        match self {
            Effect::Hangs { .. } | Effect::Disconnected { .. } | Effect::NodeHangs => true,
            Effect::Ends { .. }
            | Effect::StaysDown { .. }
            | Effect::NodeStops
            | Effect::ContainerEnds
            | Effect::PodUnready
            | Effect::PodsEnd
            | Effect::Unreachable { .. }
            | Effect::Partitioned
            | Effect::Impaired { .. }
            | Effect::Short { .. }
            | Effect::Untrusted
            | Effect::EtcdFull
            | Effect::RequestLoad
            | Effect::Operation
            | Effect::Objects
            | Effect::Cordoned
            | Effect::Drained
            | Effect::PodsHang
            | Effect::MemoryCapped
            | Effect::Requests { .. }
            | Effect::Maintained { .. }
            | Effect::Declared(_) => false,
        }
    }

    /// True if the other nodes lose the node as a whole.
    pub fn takes_node(&self) -> bool {
        match self {
            Effect::NodeHangs | Effect::NodeStops | Effect::Partitioned => true,
            Effect::Ends { .. }
            | Effect::StaysDown { .. }
            | Effect::Hangs { .. }
            | Effect::Disconnected { .. }
            | Effect::ContainerEnds
            | Effect::PodUnready
            | Effect::PodsEnd
            | Effect::Unreachable { .. }
            | Effect::Impaired { .. }
            | Effect::Short { .. }
            | Effect::Untrusted
            | Effect::EtcdFull
            | Effect::RequestLoad
            | Effect::Operation
            | Effect::Objects
            | Effect::Cordoned
            | Effect::Drained
            | Effect::PodsHang
            | Effect::MemoryCapped
            | Effect::Requests { .. }
            | Effect::Maintained { .. }
            | Effect::Declared(_) => false,
        }
    }
}
