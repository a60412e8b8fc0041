//! The effects of a fault, and one row of [`Properties`] for each.
//!
//! A new effect needs a row here, and one in the judge's table of impacts.

#![deny(clippy::wildcard_enum_match_arm)]

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    NodeEvent, Peers,
    properties::{Disruption, KubeletReturn, OnNodes, Properties, Reach, Role, Silence, SilenceLength},
};
use crate::{
    action::Process,
    cluster::ports::{API_PORT, ETCD_CLIENT_PORT, ETCD_PEER_PORT},
    time::Span,
};

/// What a step does to each of its target nodes, from injection to undo.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants explain their fields")]
#[non_exhaustive]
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
    /// All nodes are lost at the same time.
    ClusterStops,
    /// The API's load balancer is down. The API servers still respond at their own addresses.
    LoadBalancerStops,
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
    /// Packets on these TCP ports (empty: all packets) are delayed by `delay`. With `is_lossy`, they are also
    /// rate-limited or randomly dropped.
    Impaired { ports: Vec<u16>, delay: Span, is_lossy: bool },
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
    /// An object is patched. If it is the pod of a canary, the pod may restart.
    Patched,
    /// Objects are created, changed or deleted as a user would.
    UserChanges,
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
    /// The kubelet and kube-proxy of every node are upgraded.
    NodesUpgraded,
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

    /// The table of properties.
    pub fn properties(&self) -> Properties {
        use OnNodes::{All, ControlPlane, Workers};
        let none: Properties = Properties::default();
        match *self {
            Effect::Ends { process, graceful, times, every } => Properties {
                disruption: Some(Disruption::Restart { graceful, times, every }),
                silences: vec![Silence { process, hangs: false, lasts: SilenceLength::UntilRestart }],
                ..Properties::of_component(process)
            },
            Effect::StaysDown { process, graceful, manifest_removed } => {
                let lasts = if graceful { SilenceLength::Unknown } else { SilenceLength::UntilUndo };
                Properties {
                    disruption: Some(Disruption::Hold { manifest_removed }),
                    silences: vec![Silence { process, hangs: false, lasts }],
                    ..Properties::of_stopped(process, KubeletReturn::Start)
                }
            }
            Effect::Hangs { process } => Properties {
                disruption: Some(Disruption::Freeze),
                freezes: true,
                silences: vec![Silence::hanging(process)],
                ..Properties::of_stopped(process, KubeletReturn::Resume)
            },
            Effect::Disconnected { process } => Properties {
                // The writes of a disconnected leader stay queued in its connections.
                freezes: true,
                stops_heartbeats: All.only_if(process == Process::Kubelet),
                ..Properties::of_component(process)
            },
            Effect::Short { process } | Effect::Maintained { process } => Properties::of_component(process),
            Effect::Requests { process: Some(process) } => {
                Properties { disturbs_etcd: OnNodes::None, ..Properties::of_component(process) }
            }
            Effect::NodeHangs => Properties {
                freezes: true,
                ..Properties::of_lost_node(NodeEvent::Freeze, KubeletReturn::Resume)
            },
            Effect::NodeStops => Properties::of_lost_node(NodeEvent::PowerOff, KubeletReturn::Boot),
            Effect::ClusterStops => Properties { takes_cluster: true, ..none },
            Effect::Unreachable { peers, ref ports } => {
                // recoup's probes and the API's load balancer are not among the nodes.
                let is_closed = |port: u16| peers.is_none() && covers(ports, port);
                let servers = [(Process::KubeApiserver, API_PORT), (Process::Etcd, ETCD_CLIENT_PORT)];
                let servers = servers.into_iter().filter(|(_, port)| is_closed(*port));
                Properties {
                    reach: Reach::Everything,
                    node_event: (ports.is_empty() && peers != Some(Peers::ControlPlanes))
                        .then_some(NodeEvent::Partition),
                    disturbs_api: covers(ports, API_PORT) && peers != Some(Peers::ControlPlanes),
                    // The kubelet of a control plane node may reach the API at the node's own address.
                    stops_heartbeats: Workers.only_if(is_closed(API_PORT)),
                    kubelet_return: is_closed(API_PORT).then_some(KubeletReturn::Resume),
                    stops_member: ControlPlane.only_if(covers(ports, ETCD_PEER_PORT)),
                    disturbs_etcd: ControlPlane.only_if(covers_etcd(ports)),
                    silences: servers.map(|(process, _)| Silence::hanging(process)).collect(),
                    ..none
                }
            }
            Effect::Partitioned => Properties {
                reach: Reach::Everything,
                node_event: Some(NodeEvent::Partition),
                disturbs_etcd: ControlPlane,
                ..none
            },
            Effect::Impaired { ref ports, delay, .. } => Properties {
                reach: Reach::Everything,
                disturbs_etcd: ControlPlane.only_if(covers_etcd(ports)),
                disturbs_api: covers(ports, API_PORT),
                delay,
                ..none
            },
            Effect::ContainerEnds => Properties { reach: Reach::EchoPods, spares_api: true, ..none },
            Effect::PodUnready
            | Effect::PodsEnd
            | Effect::PodsHang
            | Effect::Cordoned
            | Effect::Requests { process: None } => Properties { spares_api: true, ..none },
            Effect::Drained => Properties { node_event: Some(NodeEvent::Drain), spares_api: true, ..none },
            Effect::UserChanges => Properties { role: Role::UserAction, spares_api: true, ..none },
            Effect::RequestLoad => Properties { role: Role::Load, needs_spare_cpu: true, ..none },
            // Every member stores the filler data, and later compacts and defragments it.
            Effect::EtcdFull => {
                Properties { disturbs_etcd: All, stops_api: true, needs_spare_cpu: true, ..none }
            }
            Effect::Declared(Declared::MembersReplaced) => {
                Properties { reach: Reach::Component(Process::Etcd), disturbs_etcd: All, ..none }
            }
            Effect::LoadBalancerStops => Properties { stops_api: true, ..none },
            Effect::Untrusted => Properties { disturbs_api: true, ..none },
            Effect::Operation
            | Effect::Objects
            | Effect::Patched
            | Effect::MemoryCapped
            | Effect::NodesUpgraded
            | Effect::Declared(Declared::WritesLost) => none,
        }
    }

    /// See [`Properties::process`].
    pub fn process(&self) -> Option<Process> {
        self.properties().process
    }

    /// Whether the effect applies to the named component on the target nodes. This selects probes and logs; the
    /// judge's table of impacts decides what a fault excuses.
    pub fn hits(&self, program: &str) -> bool {
        match self.properties().reach {
            Reach::Nothing => false,
            Reach::Component(process) => process.is_named(program),
            Reach::EchoPods => program == "workload",
            Reach::Everything => true,
        }
    }

    /// If a process restarts, returns it, the number of restarts and the pause after each restart.
    pub fn restarts(&self) -> Option<(Process, u32, Span)> {
        let properties: Properties = self.properties();
        let Disruption::Restart { times, every, .. } = properties.disruption? else { return None };
        Some((properties.process?, times, every))
    }

    /// See [`Properties::freezes`].
    pub fn freezes(&self) -> bool {
        self.properties().freezes
    }

    /// See [`NodeEvent::takes_node`].
    pub fn takes_node(&self) -> bool {
        self.properties().node_event.is_some_and(NodeEvent::takes_node)
    }

    /// See [`Properties::takes_cluster`].
    pub fn takes_cluster(&self) -> bool {
        self.properties().takes_cluster
    }

    /// See [`NodeEvent::halts_node`].
    pub fn halts_node(&self) -> bool {
        self.properties().node_event.is_some_and(NodeEvent::halts_node)
    }
}

/// Whether a fault on these TCP ports affects `port`. An empty list means all ports.
fn covers(ports: &[u16], port: u16) -> bool {
    ports.is_empty() || ports.contains(&port)
}

fn covers_etcd(ports: &[u16]) -> bool {
    covers(ports, ETCD_CLIENT_PORT) || covers(ports, ETCD_PEER_PORT)
}
