//! Actions on a node, as data: a fault's undo is written to the undo log before anything is done, and any process can
//! carry it out later.

use std::{collections::BTreeMap, fmt, time::Duration};

#[cfg(feature = "schema")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use crate::process::{Process, ProcessId};
use crate::{
    await_process::{ProcessWait, WaitReport},
    canary::NodeInspection,
    impairment::{DelayMethod, EtcdSpace, Limit, Limited, SlowRule, Slowed},
    maintenance::{Condition, Task},
    relay::{Reissue, Reissued, RelaySettings},
    time::Span,
};

/// A static pod of the control plane, named as its manifest in /etc/kubernetes/manifests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum StaticPod {
    /// The etcd member.
    Etcd,
    /// The API server.
    KubeApiserver,
    /// The controller-manager.
    KubeControllerManager,
    /// The scheduler.
    KubeScheduler,
}

impl StaticPod {
    /// The pod's one process.
    pub fn process(self) -> Process {
        match self {
            StaticPod::Etcd => Process::Etcd,
            StaticPod::KubeApiserver => Process::KubeApiserver,
            StaticPod::KubeControllerManager => Process::KubeControllerManager,
            StaticPod::KubeScheduler => Process::KubeScheduler,
        }
    }
}

/// A systemd unit of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Unit {
    /// `kubelet.service`.
    Kubelet,
    /// `containerd.service`.
    Containerd,
}

impl Unit {
    /// The unit's main process.
    pub fn process(self) -> Process {
        match self {
            Unit::Kubelet => Process::Kubelet,
            Unit::Containerd => Process::Containerd,
        }
    }
}

/// A mode of kube-proxy that an experiment can choose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum KubeProxyMode {
    /// From Kubernetes 1.33 on.
    Nftables,
}

impl fmt::Display for KubeProxyMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

/// A signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(JsonSchema))]
#[serde(rename_all = "UPPERCASE")]
pub enum Signal {
    /// Ends the process at once.
    Kill,
    /// Asks it to end.
    Term,
    /// Freezes it until CONT.
    Stop,
    /// Thaws it.
    Cont,
}

impl Signal {
    /// The name that `kill -s` takes.
    pub fn name(self) -> String {
        format!("{self:?}").to_uppercase()
    }
}

impl fmt::Display for Signal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SIG{}", self.name())
    }
}

/// A direction of packets, as their node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Direction {
    /// They arrive at the node or its pods.
    Incoming,
    /// They leave the node or its pods.
    Outgoing,
    /// They leave the node itself, not its pods.
    FromNode,
}

/// Packets to drop on one node.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DropRule {
    /// Identifies the rule: it is part of the rule's comment.
    pub tag: String,
    /// Addresses of the other party; empty means all.
    pub peers: Vec<String>,
    /// TCP ports, on either side; empty means all packets.
    pub ports: Vec<u16>,
    /// Drops packets in this direction only; needs `peers`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only: Option<Direction>,
}

/// How a static pod's process is kept from restarting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum HoldMethod {
    /// Its manifest is moved aside. Records up to format 6 know only this.
    #[default]
    Manifest,
    /// The container runtime's process for it (containerd's shim, CRI-O's conmon) is frozen, so that the kubelet does
    /// not learn that it has ended.
    Runtime,
}

/// An action on one node. Those that serve as an undo are idempotent: they do nothing where there is nothing to undo.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "do")]
#[expect(missing_docs, reason = "fields whose names say what they are")]
pub enum NodeAction {
    /// Sends a signal to every process of a component, or only to `only`, so that an undo hits no other process.
    Signal { process: Process, signal: Signal, only: Option<ProcessId> },
    /// Ends a static pod's process (`kill`: by SIGKILL), and keeps it from being started again.
    StaticPodHold {
        pod: StaticPod,
        kill: bool,
        #[serde(default)]
        by: HoldMethod,
    },
    /// Lets a static pod be started again, by whichever means it was held.
    StaticPodRestore { pod: StaticPod },
    /// Kills a component's process in a container, and keeps it from being started again.
    ContainerHold { process: Process },
    /// Lets a container that `ContainerHold` keeps down start again.
    ContainerRelease { process: Process },
    /// `systemctl stop`.
    UnitStop { unit: Unit },
    /// `systemctl start`. Clears a start limit that was hit.
    UnitStart { unit: Unit },
    /// `systemctl restart`. Containers keep running, and a kubelet forgets their restart back-off.
    UnitRestart { unit: Unit },
    /// Changes settings of a unit's `[Service]` section, as in `Restart=no`, by a drop-in below /run. The unit is not
    /// restarted.
    UnitOverride { unit: Unit, settings: BTreeMap<String, String> },
    /// Removes the drop-in, and starts the unit if it does not run.
    UnitOverrideRemove { unit: Unit },
    /// Changes flags (named without dashes) of a static pod's command, and keeps a copy of its manifest.
    ManifestArgs { pod: StaticPod, args: BTreeMap<String, String> },
    /// Puts the manifest back as it was before `ManifestArgs`.
    ManifestRestore { pod: StaticPod },
    /// Reads only: the processes of a static pod that run with all of these flags.
    RunsWith { pod: StaticPod, args: BTreeMap<String, String> },
    /// Notes on the node that an undo is pending, and has the node carry it out by itself after a time, even if recoup is
    /// gone. The note stays until `DeadlineClear`, also when the node restarts.
    DeadlineSet {
        /// Letters, digits and `-`. Ends with `-` and the number of its undo log entry, which orders the notes of a run.
        id: String,
        after: Span,
        undo: Box<NodeAction>,
        /// The step that it undoes, from 1; 0 for the setup before the first step.
        #[serde(default)]
        step: u32,
    },
    /// The undo is no longer pending: removes the note and cancels the deadline.
    DeadlineClear { id: String },
    /// Reads only: everything on the node that a fault may leave behind, one line each, in a fixed order.
    #[serde(rename = "survey")]
    Snapshot,
    /// Freezes every process of the node.
    Pause,
    /// Thaws the node.
    Unpause,
    /// Switches the node off, without asking its processes to end.
    StopNode,
    /// Switches the node on again.
    StartNode,
    /// Drops packets.
    DropAdd { rule: DropRule },
    /// Drops the packets between a component and the API server. `DropRemove` with the same tag undoes it.
    Disconnect { process: Process, tag: String },
    /// Removes every packet filter rule with that tag.
    DropRemove { tag: String },
    /// Sends a signal to the workload's process in a pod.
    SignalPod { pod: String, signal: Signal },
    /// Reads only: the processes of a component.
    Inspect { process: Process },
    /// Reads only, repeatedly on the node itself, until a component's process has started or ended.
    AwaitProcess(ProcessWait),
    /// Reads only: how many packets the rules with that tag have dropped.
    DropCount { tag: String },
    /// Reads only: whether the node is paused or switched off.
    InspectNode,
    /// Delays or loses packets between the node and others. Replaces a rule with the same tag.
    SlowAdd {
        rule: SlowRule,
        /// The rule ends by itself after this long.
        life: Span,
        /// Seed for jitter and loss, if the mechanism supports one.
        seed: u64,
        /// The mechanism; by default the best one that the node has. The report names the one that was used.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<DelayMethod>,
    },
    /// Removes the rule with that tag.
    SlowRemove { tag: String },
    /// Reads only: how many packets a rule has delayed and lost.
    SlowCount { tag: String },
    /// Reads only: how long each of `times` TCP handshakes with an `ADDRESS:PORT` takes, one after the other. This shows
    /// how late packets really are.
    RoundTrips { to: String, times: u32 },
    /// Limits what a component's processes may use, including those of a container that is restarted.
    LimitSet { process: Process, limit: Limit },
    /// Restores the limits that a component had before.
    LimitClear { process: Process },
    /// Reads only: the effect of a component's limit so far.
    LimitCount { process: Process },
    /// Writes into etcd, through the node's own member, until its quota is used up and an alarm is raised.
    EtcdFill,
    /// Deletes what `EtcdFill` wrote, compacts, defragments every member in turn and disarms the alarm. One node does this
    /// for all members.
    EtcdFree,
    /// Reads only: the size and quota of the node's member.
    #[serde(rename = "etcdLook")]
    ReadEtcdSpace,
    /// Replaces a component's certificates by ones that have expired, signed with the CA's key on the node, and keeps the
    /// originals.
    CertificateExpire { process: Process },
    /// Puts the original certificates back, and restarts the kubelet if they are the kubelet's.
    CertificateRestore { process: Process },
    /// Reads only: whether a client of the node's API server or etcd member finds its certificate expired.
    CertificateCheck { process: Process },
    /// An undo in the undo logs and notes of release 0.1.0. The harness carries it out through the API.
    LoadClear,
    /// Reads only: kube-proxy's own metrics and its CPU time.
    #[serde(rename = "proxyLook")]
    ReadProxyStatus,
    /// An undo in the undo logs and notes of release 0.1.0. The harness carries it out through the API.
    ProxyModeRestore { mode: KubeProxyMode },
    /// Signals the processes of a pod's containers, by the containers' ids. TERM goes to the first process of each alone.
    SignalContainers { pod: String, containers: Vec<String>, signal: Signal },
    /// Reads only: the processes of these containers.
    InspectContainers { containers: Vec<String> },
    /// Carries out an action in the network of the container with that id, or in an empty one if it has ended.
    InContainer { container: String, action: Box<NodeAction> },
    /// A task of a maintenance procedure.
    Maintain { task: Task },
    /// Signs a copy of a certificate for the key of recoup's proxy. Nothing stays on the node.
    CertificateReissue(Reissue),
    /// Starts the relay that leads API clients to recoup's proxy.
    RelayStart(RelaySettings),
    /// Removes the relay and its rules.
    RelayStop,
    /// Creates the journal of the canary containers.
    CanariesPrepare,
    /// Writes the manifest of the static canary pod, or removes it.
    CanaryStaticPod { manifest: Option<String> },
    /// Reads only: the processes and UDP flows of the canaries, and their journal without the first `skip` entries.
    CanariesInspect { skip: usize },
    /// Removes the journal and the static canary pod.
    CanariesRemove,
}

impl NodeAction {
    /// A description for people, as in `stopping kubelet.service`.
    pub fn name(&self) -> String {
        match self {
            NodeAction::Signal { process, signal, .. } => format!("{signal} to {process}"),
            NodeAction::StaticPodHold { pod, .. } => format!("holding down static pod {}", pod.process()),
            NodeAction::StaticPodRestore { pod } => format!("restoring static pod {}", pod.process()),
            NodeAction::ContainerHold { process } => format!("holding down {process}"),
            NodeAction::ContainerRelease { process } => format!("letting {process} start again"),
            NodeAction::UnitStop { unit } => format!("stopping {}.service", unit.process()),
            NodeAction::UnitStart { unit } => format!("starting {}.service", unit.process()),
            NodeAction::UnitRestart { unit } => format!("restarting {}.service", unit.process()),
            NodeAction::UnitOverride { unit, .. } => {
                format!("changing settings of {}.service", unit.process())
            }
            NodeAction::UnitOverrideRemove { unit } => {
                format!("restoring settings of {}.service", unit.process())
            }
            NodeAction::ManifestArgs { pod, .. } => format!("changing flags of static pod {}", pod.process()),
            NodeAction::ManifestRestore { pod } => format!("restoring flags of static pod {}", pod.process()),
            NodeAction::RunsWith { pod, .. } => format!("reading the flags of {}", pod.process()),
            NodeAction::DeadlineSet { id, undo, .. } => format!("setting deadline {id} for {}", undo.name()),
            NodeAction::DeadlineClear { id } => format!("clearing deadline {id}"),
            NodeAction::Snapshot => "taking a snapshot of the node".into(),
            NodeAction::Pause => "pausing the node".into(),
            NodeAction::Unpause => "unpausing the node".into(),
            NodeAction::StopNode => "switching the node off".into(),
            NodeAction::StartNode => "switching the node on".into(),
            NodeAction::DropAdd { rule } => format!("adding packet filter {}", rule.tag),
            NodeAction::Disconnect { process, .. } => format!("disconnecting {process} from the API server"),
            NodeAction::DropRemove { tag } => format!("removing packet filter {tag}"),
            NodeAction::SignalPod { pod, signal } => format!("{signal} to pod {pod}"),
            NodeAction::Inspect { process } => format!("reading the processes of {process}"),
            NodeAction::AwaitProcess(wait) => format!("waiting for a change of {}", wait.process),
            NodeAction::DropCount { tag } => format!("counting packets of filter {tag}"),
            NodeAction::InspectNode => "reading the state of the node".into(),
            NodeAction::SlowAdd { rule, .. } => format!("adding packet delay {}", rule.tag),
            NodeAction::SlowRemove { tag } => format!("removing packet delay {tag}"),
            NodeAction::SlowCount { tag } => format!("counting packets of delay {tag}"),
            NodeAction::RoundTrips { to, .. } => format!("timing handshakes with {to}"),
            NodeAction::LimitSet { process, .. } => format!("limiting {process}"),
            NodeAction::LimitClear { process } => format!("restoring the limits of {process}"),
            NodeAction::LimitCount { process } => format!("reading the limits of {process}"),
            NodeAction::EtcdFill => "filling etcd".into(),
            NodeAction::EtcdFree => "freeing etcd".into(),
            NodeAction::ReadEtcdSpace => "reading etcd's size".into(),
            NodeAction::CertificateExpire { process } => format!("expiring the certificate of {process}"),
            NodeAction::CertificateRestore { process } => format!("restoring the certificate of {process}"),
            NodeAction::CertificateCheck { process } => format!("checking the certificate of {process}"),
            NodeAction::LoadClear => "removing what a request load created".into(),
            NodeAction::ReadProxyStatus => "reading kube-proxy's metrics".into(),
            NodeAction::ProxyModeRestore { .. } => "restoring the mode of kube-proxy".into(),
            NodeAction::SignalContainers { pod, signal, .. } => format!("{signal} to pod {pod}"),
            NodeAction::InspectContainers { .. } => "reading the processes of containers".into(),
            NodeAction::InContainer { action, .. } => format!("{} in a pod", action.name()),
            NodeAction::Maintain { task } => task.name().into(),
            NodeAction::CertificateReissue(_) => "signing a certificate for the proxy".into(),
            NodeAction::RelayStart(_) => "starting the relay of API connections".into(),
            NodeAction::CanariesPrepare => "creating the journal of the canaries".into(),
            NodeAction::CanaryStaticPod { .. } => "changing the static canary pod".into(),
            NodeAction::CanariesInspect { .. } => "inspecting the canaries".into(),
            NodeAction::CanariesRemove => "removing the files of the canaries".into(),
            NodeAction::RelayStop => "stopping the relay of API connections".into(),
        }
    }

    /// The time limit of an action that moves data or waits for etcd; none for one that takes a moment.
    pub fn time_limit(&self) -> Option<Duration> {
        match self {
            NodeAction::Maintain { task: Task::FetchRelease { .. } } => Some(Duration::from_secs(600)),
            // Long enough to write 256 MiB through three members on one busy machine, and to defragment each.
            NodeAction::EtcdFill | NodeAction::EtcdFree | NodeAction::Maintain { .. } => {
                Some(Duration::from_secs(120))
            }
            _ => None,
        }
    }
}

impl From<Task> for NodeAction {
    fn from(task: Task) -> NodeAction {
        NodeAction::Maintain { task }
    }
}

/// One process of a component.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ProcessState {
    /// Which process.
    #[serde(rename = "process")]
    pub id: ProcessId,
    /// Field 3 of `/proc/<pid>/stat`: `T` when stopped.
    pub state: char,
}

/// The result of an action.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ActionReport {
    /// The component's processes that were signalled, limited or found.
    pub processes: Vec<ProcessState>,
    /// Packets dropped so far (`DropCount`).
    pub packets: u64,
    /// The node is paused (`InspectNode`).
    pub paused: bool,
    /// The node is switched off (`InspectNode`).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stopped: bool,
    /// Something was changed; false for an undo that found nothing to undo.
    pub changed: bool,
    /// What `Snapshot` found.
    #[serde(default, rename = "survey", skip_serializing_if = "Vec::is_empty")]
    pub snapshot: Vec<String>,
    /// The mechanism that was used, if there are several, as in `systemd timer`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub how: Option<String>,
    /// The effect of a packet delay (`SlowCount`, `SlowRemove`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slowed: Option<Slowed>,
    /// The times of successful handshakes, shortest first (`RoundTrips`).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub round_trips: Vec<Span>,
    /// A component's limits (`LimitSet`, `LimitCount`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limited: Option<Limited>,
    /// How full etcd is (`EtcdFill`, `EtcdFree`, `ReadEtcdSpace`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub space: Option<EtcdSpace>,
    /// The component's certificate has expired (`CertificateCheck`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expired: Option<bool>,
    /// When the awaited change was seen (`AwaitProcess`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waited: Option<WaitReport>,
    /// kube-proxy's work so far (`ReadProxyStatus`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<ProxyWork>,
    /// What a task of a procedure has found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<Condition>,
    /// The result of `CertificateReissue`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reissued: Option<Reissued>,
    /// The result of `CanariesInspect`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub canaries: Option<NodeInspection>,
}

/// kube-proxy's work since it started, from its own metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ProxyWork {
    /// The mode that it works in, as in `iptables`.
    pub mode: Option<String>,
    /// CPU time of its process, and of the programs that it has run.
    pub cpu: Span,
    /// How often it has synced its rules; IPv4 and IPv6 are counted separately.
    pub syncs: u64,
    /// How long all of these syncs took together.
    pub syncing: Span,
    /// The number of changed EndpointSlices that are in the rules.
    pub changes: u64,
    /// The sum of the times from each of these changes until the rules contained it.
    pub programming: Span,
    /// How long ago a change was last queued.
    pub queued: Option<Span>,
    /// How long ago the rules were last synced.
    pub synced: Option<Span>,
    /// The number of its rules; in ipvs mode, of its virtual servers and their endpoints.
    pub rules: Option<u64>,
}

/// Something that a provider can do to its nodes; a fault names what it needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "the names say it")]
pub enum Capability {
    Signal,
    StaticPods,
    Systemd,
    Pause,
    StopNode,
    PacketFilter,
    EtcdAccess,
    /// The API servers record who writes, by instance.
    AuditLog,
    /// Packets can be delayed, by netem or NFQUEUE.
    SlowNetwork,
    CpuLimit,
    IoLimit,
    Metrics,
    EtcdQuota,
    /// API servers answer later the more they are asked, so that a growing request load finds their limit.
    RequestLimit,
    /// Control planes have kubeadm's certificates, the key of their CA, and openssl.
    Certificates,
    /// kube-proxy implements Services.
    KubeProxy,
    /// kube-proxy's settings are where kubeadm puts them.
    ProxyMode,
    PodNetworkDaemon,
    RequestLoad,
    /// Ingresses are served: by the cluster's own controller or by recoup's stand-in.
    Ingress,
    /// The network plugin host-local gives out the addresses of pods, so that recoup can choose the next one.
    PodAddresses,
    MemoryLimit,
    /// recoup created the cluster and can create it again, so it may be changed for good.
    Disposable,
}

impl fmt::Display for Capability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Capability::Signal => "processes that take signals",
            Capability::StaticPods => "static pods",
            Capability::Systemd => "systemd units",
            Capability::Pause => "nodes that can be paused",
            Capability::StopNode => "nodes that can be switched off",
            Capability::PacketFilter => "packet filters",
            Capability::EtcdAccess => "access to etcd",
            Capability::AuditLog => "audit logs",
            Capability::SlowNetwork => "slow networks",
            Capability::MemoryLimit => "limits of memory",
            Capability::Disposable => "a kind cluster that recoup created and may change for good",
            Capability::CpuLimit => "limits of processor time",
            Capability::IoLimit => "limits of disk access",
            Capability::Metrics => "metrics of controller-managers and schedulers",
            Capability::EtcdQuota => "an etcd quota that can be used up",
            Capability::RequestLimit => "a limit of request load",
            Capability::Certificates => "kubeadm's certificates with the key of their CA",
            Capability::KubeProxy => "kube-proxy",
            Capability::ProxyMode => "a kube-proxy whose mode can be changed",
            Capability::PodNetworkDaemon => "a pod network whose daemon recoup knows",
            Capability::RequestLoad => "a client certificate for request load",
            Capability::Ingress => {
                "an ingress controller (of the only or the default IngressClass, or of --ingress-class)"
            }
            Capability::PodAddresses => "pod addresses from the network plugin host-local",
        })
    }
}
