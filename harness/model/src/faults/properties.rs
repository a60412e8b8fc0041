//! The questions that the planner, the engine and the judge ask about an [effect](super::Effect).

use super::NodeEvent;
use crate::{action::Process, time::Span};

/// The properties of one effect. The defaults describe a fault that disturbs no component in a known way.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Properties {
    /// Whether the step counts as a fault.
    pub role: Role,
    /// The affected component, or `None` if the effect is on a node, a network or the entire cluster.
    pub process: Option<Process>,
    /// The components on the target nodes whose probes and logs matter.
    pub reach: Reach,
    /// How `process` stops running. recoup then predicts its recovery, and compares its PIDs afterwards.
    pub disruption: Option<Disruption>,
    /// Whether `process`, or else the entire node, keeps stale state and acts on it after the fault.
    pub freezes: bool,
    /// What happens to the target nodes as a whole.
    pub node_event: Option<NodeEvent>,
    /// Whether the workers are targets too, so that nothing in the cluster runs.
    pub takes_cluster: bool,
    /// Whether the API servers and etcd are certainly unaffected, so that they need fewer probes.
    pub spares_api: bool,
    /// The target nodes whose kubelet certainly stops renewing its Lease.
    pub stops_heartbeats: OnNodes,
    /// How that kubelet returns after the undo, if recoup can predict the time.
    pub kubelet_return: Option<KubeletReturn>,
    /// The target nodes whose etcd member is certainly separated from the others until the undo.
    pub stops_member: OnNodes,
    /// The target nodes on which the result depends on etcd's quorum.
    pub disturbs_etcd: OnNodes,
    /// Whether the API server of a target node stops, or serves its clients badly.
    pub disturbs_api: bool,
    /// Whether the API fails for all clients, whichever node is the target.
    pub stops_api: bool,
    /// The components that recoup's probes cannot reach.
    pub silences: Vec<Silence>,
    /// Whether a sound cluster needs more CPU time during the effect than in the baseline.
    pub needs_spare_cpu: bool,
    /// The added network delay.
    pub delay: Span,
}

/// How a step counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// The step breaks something, and needs evidence.
    #[default]
    Fault,
    /// The step sends requests, and needs evidence. Times count from it only if no step breaks anything.
    Load,
    /// The step does what a user does, and needs no evidence.
    UserAction,
}

/// The components on a target node to which an effect applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reach {
    /// No component.
    #[default]
    Nothing,
    /// One Kubernetes component.
    Component(Process),
    /// The container of recoup's echo pods.
    EchoPods,
    /// Every component.
    Everything,
}

/// How a process stops running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "`Effect` explains the fields")]
pub enum Disruption {
    /// The process exits, and its supervisor restarts it.
    Restart { graceful: bool, times: u32, every: Span },
    /// The process exits, and stays down until the undo.
    Hold { manifest_removed: bool },
    /// The process is frozen until the undo.
    Freeze,
}

/// The roles of the target nodes on which a property holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnNodes {
    /// No node.
    #[default]
    None,
    /// Only workers.
    Workers,
    /// Only control plane nodes.
    ControlPlane,
    /// Every node.
    All,
}

impl OnNodes {
    /// Whether the property holds on a control plane node, or else on a worker.
    pub fn includes(self, is_control_plane: bool) -> bool {
        match self {
            OnNodes::None => false,
            OnNodes::Workers => !is_control_plane,
            OnNodes::ControlPlane => is_control_plane,
            OnNodes::All => true,
        }
    }

    /// These nodes if `condition` holds, and otherwise none.
    pub(super) fn only_if(self, condition: bool) -> OnNodes {
        if condition { self } else { OnNodes::None }
    }
}

/// How a kubelet returns to work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KubeletReturn {
    /// The same process continues.
    Resume,
    /// A new process starts.
    Start,
    /// The node boots.
    Boot,
}

/// A component on a target node that does not respond.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Silence {
    /// The component.
    pub process: Process,
    /// Whether requests hang instead of failing with "connection refused".
    pub hangs: bool,
    /// How long the component is certainly silent.
    pub lasts: SilenceLength,
}

/// The minimum length of a [`Silence`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SilenceLength {
    /// Until the undo.
    UntilUndo,
    /// Until the component has restarted.
    UntilRestart,
    /// Possibly no time, because a graceful shutdown may take as long as the fault.
    Unknown,
}

impl Properties {
    /// An effect on one component.
    pub(super) fn of_component(process: Process) -> Properties {
        Properties {
            process: Some(process),
            reach: Reach::Component(process),
            spares_api: !matches!(process, Process::Etcd | Process::KubeApiserver),
            disturbs_etcd: OnNodes::All.only_if(process == Process::Etcd),
            disturbs_api: process == Process::KubeApiserver,
            ..Properties::default()
        }
    }

    /// An effect that keeps one component from working until the undo.
    pub(super) fn of_stopped(process: Process, kubelet_return: KubeletReturn) -> Properties {
        Properties {
            stops_heartbeats: OnNodes::All.only_if(process == Process::Kubelet),
            kubelet_return: (process == Process::Kubelet).then_some(kubelet_return),
            stops_member: OnNodes::All.only_if(process == Process::Etcd),
            ..Properties::of_component(process)
        }
    }

    /// An effect that keeps all components of a node from working until the undo.
    pub(super) fn of_lost_node(event: NodeEvent, kubelet_return: KubeletReturn) -> Properties {
        Properties {
            reach: Reach::Everything,
            node_event: Some(event),
            disturbs_api: true,
            stops_heartbeats: OnNodes::All,
            kubelet_return: Some(kubelet_return),
            stops_member: OnNodes::ControlPlane,
            disturbs_etcd: OnNodes::ControlPlane,
            // Health ports are probed from the node itself, which is down as well.
            silences: [Process::KubeApiserver, Process::Etcd].map(Silence::hanging).into(),
            ..Properties::default()
        }
    }
}

impl Silence {
    /// Requests to the component hang until the undo.
    pub(super) fn hanging(process: Process) -> Silence {
        Silence { process, hangs: true, lasts: SilenceLength::UntilUndo }
    }
}
