//! The effects of a fault.
//!
//! Every `match` on an effect is exhaustive, so that the compiler finds all code that a new effect concerns.

#![deny(clippy::wildcard_enum_match_arm)]

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Peers;
use crate::{action::Process, time::Span};

/// What a step does to each of its target nodes, from injection to undo.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Effect {
    /// A component exits on SIGTERM (`graceful`) or SIGKILL, and its supervisor restarts it. This happens
    /// `times` times, with a pause of `every` after each restart.
    Ends { process: Process, graceful: bool, times: u32, every: Span },
    /// A component exits and is not restarted, so clients get "connection refused". With `graceful`, it
    /// receives SIGTERM and may take time to exit. With `manifest_removed`, the kubelet knows that the pod
    /// should not run.
    StaysDown { process: Process, graceful: bool, manifest_removed: bool },
    /// A component's process is frozen: connections to it hang.
    Hangs { process: Process },
    /// A component runs, but its connections to the API server hang, so it acts on a stale cache.
    Disconnected { process: Process },
    /// Every process of the node is frozen.
    NodeHangs,
    /// The node is powered off. Its processes restart when it boots.
    NodeStops,
    /// An echo pod's container is killed, and the kubelet restarts it.
    ContainerEnds,
    /// An echo pod fails its readiness probe, but still responds to other nodes.
    PodUnready,
    /// Pods are deleted at once, and their controller replaces them.
    PodsEnd,
    /// Packets between the node and its peers (none: all others) on these TCP ports (empty: all packets) are lost.
    Unreachable { peers: Option<Peers>, ports: Vec<u16> },
    /// All packets between the node and those of another zone are lost. A third zone may still reach both.
    Partitioned,
    /// Packets on these TCP ports (empty: all packets) are delayed by `delay`, rate-limited or randomly
    /// dropped.
    Impaired { ports: Vec<u16>, delay: Span },
    /// A component gets less CPU time or disk I/O than it needs.
    Short { process: Process },
    /// The API server's certificate has expired. Clients that verify it cannot connect, but keep-alive
    /// connections continue to work.
    Untrusted,
    /// etcd rejects writes because its quota is exhausted.
    EtcdFull,
    /// The API servers or the ingress controller get more requests.
    RequestLoad,
    /// The unknown effects of a vendor operation.
    Operation,
    /// API objects are created, changed or deleted, with unknown consequences.
    Objects,
    /// The node is unschedulable.
    Cordoned,
    /// The node's pods are evicted.
    Drained,
    /// The processes of pods are frozen.
    PodsHang,
    /// A component's memory is limited. The component should keep running, so a restart counts as a side
    /// effect.
    MemoryCapped,
    /// A client's API requests fail or are delayed, so it may exit or lose a Lease. `process` is set if the
    /// client is a Kubernetes component.
    Requests { process: Option<Process> },
    /// A procedure stops or blocks a component, for as long as its tasks take.
    Maintained { process: Process },
    /// An effect that the suite declares because recoup cannot infer it.
    Declared(Declared),
}

/// An effect that recoup cannot infer from a step. It fails the experiment unless you declare it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Declared {
    /// Writes that are acknowledged during this step may be lost, for example in a restore from a snapshot.
    /// Earlier and later writes must survive. Watches are not checked.
    WritesLost,
    /// The step may replace etcd members, so etcd elections and restarts count as part of the fault.
    MembersReplaced,
}

impl Effect {
    /// This effect and the declared ones.
    pub(super) fn with(self, declared: &[Declared]) -> Vec<Effect> {
        std::iter::once(self).chain(declared.iter().copied().map(Effect::Declared)).collect()
    }

    /// The affected component, or `None` if the effect is on a node, a network or the entire cluster.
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

    /// Whether the effect applies to the named component on the target nodes. Node and network effects apply
    /// to every component. This selects probes and logs; the judge's table of impacts decides what a fault excuses.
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

    /// For [`Effect::Ends`], returns the process, the number of restarts and the pause after each restart.
    pub fn restarts(&self) -> Option<(Process, u32, Span)> {
        if let Effect::Ends { process, times, every, .. } = self {
            Some((*process, *times, *every))
        } else {
            None
        }
    }

    /// Whether the affected process keeps stale state, and acts on it after the fault.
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

    /// Whether the entire node becomes unreachable for other nodes.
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
