//! The effects of a fault on a node.

use super::Peers;
use crate::{action::Process, time::Span};

pub(crate) const API_PORT: u16 = 6443;
pub(crate) const ETCD_CLIENT_PORT: u16 = 2379;
pub(crate) const ETCD_PEER_PORT: u16 = 2380;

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
    /// The unspecified effects of an operation of the cluster's provider.
    Operation,
}

impl Effect {
    /// The affected component; none if the effect is on a node, a network or the whole cluster.
    pub fn process(&self) -> Option<Process> {
        match self {
            Effect::Ends { process, .. }
            | Effect::StaysDown { process, .. }
            | Effect::Hangs { process }
            | Effect::Disconnected { process }
            | Effect::Short { process } => Some(*process),
            _ => None,
        }
    }

    /// True if it hits the program with that name on the node, or everything there.
    pub fn hits(&self, program: &str) -> bool {
        match self {
            Effect::ContainerEnds => program == "workload",
            Effect::NodeHangs | Effect::NodeStops => true,
            Effect::Unreachable { .. } | Effect::Partitioned | Effect::Impaired { .. } => true,
            // These affect all nodes alike.
            Effect::EtcdFull | Effect::RequestLoad | Effect::PodsEnd | Effect::Operation => false,
            _ => self.process().is_some_and(|process| process.is_named(program)),
        }
    }
}
