//! Serializable actions on a node.
//!
//! recoup writes a fault's undo action to the undo log before it injects the fault, so that any process can
//! run the undo later.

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

/// A control plane static pod, named after its manifest in /etc/kubernetes/manifests.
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
    /// The process that runs in the pod.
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

/// A kube-proxy mode that an experiment can select.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum KubeProxyMode {
    /// Requires Kubernetes 1.33 or later.
    Nftables,
}

impl fmt::Display for KubeProxyMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

/// A Unix signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(JsonSchema))]
#[serde(rename_all = "UPPERCASE")]
pub enum Signal {
    /// Kills the process immediately.
    Kill,
    /// Tells the process to shut down gracefully.
    Term,
    /// Freezes the process until it receives CONT.
    Stop,
    /// Resumes a frozen process.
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

/// The direction of packets, relative to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Direction {
    /// Packets to the node or its pods.
    Incoming,
    /// Packets from the node or its pods.
    Outgoing,
    /// Packets from the node itself, but not from its pods.
    FromNode,
}

/// Packets to drop on one node.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DropRule {
    /// Identifies the rule: it is part of the rule's comment.
    pub tag: String,
    /// The peers' IP addresses. An empty list matches all peers.
    pub peers: Vec<String>,
    /// TCP source or destination ports. An empty list matches all packets.
    pub ports: Vec<u16>,
    /// Drops packets in this direction only; needs `peers`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only: Option<Direction>,
}

/// How recoup prevents a static pod's process from restarting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum HoldMethod {
    /// Moves the pod's manifest aside. Records up to format 6 always use this method.
    #[default]
    Manifest,
    /// Freezes the container's monitor process (containerd's shim or CRI-O's conmon), so that the kubelet
    /// does not notice that the container exited.
    Runtime,
}

/// An action on one node. Undo actions are idempotent: they do nothing if there is nothing to undo.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "do")]
#[expect(missing_docs, reason = "fields whose names say what they are")]
pub enum NodeAction {
    /// Sends a signal to every process of a component. If `only` is set, just that process receives it, so
    /// that an undo cannot affect a newer process.
    Signal { process: Process, signal: Signal, only: Option<ProcessId> },
    /// Terminates a static pod's process and prevents its restart. `kill` selects SIGKILL instead of SIGTERM.
    StaticPodHold {
        pod: StaticPod,
        kill: bool,
        #[serde(default)]
        by: HoldMethod,
    },
    /// Lets a static pod restart, whichever [`HoldMethod`] was used.
    StaticPodRestore { pod: StaticPod },
    /// Kills a containerized component and prevents its restart.
    ContainerHold { process: Process },
    /// Undoes `ContainerHold`, so that the container can restart.
    ContainerRelease { process: Process },
    /// `systemctl stop`.
    UnitStop { unit: Unit },
    /// `systemctl start`. Also resets the unit's start rate limit.
    UnitStart { unit: Unit },
    /// `systemctl restart`. Containers keep running, and a kubelet forgets their restart back-off.
    UnitRestart { unit: Unit },
    /// Overrides settings of a unit's `[Service]` section, for example `Restart=no`, with a drop-in under
    /// /run. The unit is not restarted.
    UnitOverride { unit: Unit, settings: BTreeMap<String, String> },
    /// Removes the drop-in, and starts the unit if it does not run.
    UnitOverrideRemove { unit: Unit },
    /// Changes flags (named without dashes) of a static pod's command, and keeps a copy of its manifest.
    ManifestArgs { pod: StaticPod, args: BTreeMap<String, String> },
    /// Restores the manifest that `ManifestArgs` changed.
    ManifestRestore { pod: StaticPod },
    /// Read-only: the processes of a static pod that run with all of these flags.
    RunsWith { pod: StaticPod, args: BTreeMap<String, String> },
    /// Records a pending undo on the node, and schedules the node to run it after `after`, even if recoup has
    /// exited. The note survives node restarts until `DeadlineClear` removes it.
    DeadlineSet {
        /// Consists of letters, digits and `-`. The suffix `-N` is the number of the undo log entry, and
        /// orders the notes of a run.
        id: String,
        after: Span,
        undo: Box<NodeAction>,
        /// The step to undo, counted from 1. The setup is step 0.
        #[serde(default)]
        step: u32,
    },
    /// Removes the note of a pending undo and cancels its deadline.
    DeadlineClear { id: String },
    /// Read-only: everything on the node that a fault may leave behind, one line each, in a fixed order.
    #[serde(rename = "survey")]
    Snapshot,
    /// Freezes every process of the node.
    Pause,
    /// Resumes a paused node.
    Unpause,
    /// Powers the node off without a graceful shutdown.
    StopNode,
    /// Shuts the node down cleanly, and waits until it is off.
    ShutDownNode,
    /// Powers the node on.
    StartNode,
    /// Drops packets.
    DropAdd { rule: DropRule },
    /// Drops all packets to and from other hosts, except those of the node agent. `DropRemove` undoes it.
    Isolate { tag: String },
    /// Drops the packets between a component and the API server. `DropRemove` with the same tag undoes it.
    Disconnect { process: Process, tag: String },
    /// Removes every packet filter rule with that tag.
    DropRemove { tag: String },
    /// Sends a signal to the server process in an echo pod.
    SignalPod { pod: String, signal: Signal },
    /// Read-only: the processes of a component.
    Inspect { process: Process },
    /// Read-only: polls on the node until a component's process starts or exits.
    AwaitProcess(ProcessWait),
    /// Read-only: how many packets the rules with that tag have dropped.
    DropCount { tag: String },
    /// Read-only: whether the node is paused or powered off.
    InspectNode,
    /// Adds delay or packet loss between the node and its peers. Replaces a rule with the same tag.
    SlowAdd {
        rule: SlowRule,
        /// The rule expires after this long.
        life: Span,
        /// Seed for jitter and loss, if the mechanism supports one.
        seed: u64,
        /// The delay mechanism. The default is the best one that the node supports, and the report says which
        /// was used.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<DelayMethod>,
    },
    /// Removes the rule with that tag.
    SlowRemove { tag: String },
    /// Read-only: how many packets a rule has delayed and lost.
    SlowCount { tag: String },
    /// Read-only: measures the actual delay by timing `times` consecutive TCP handshakes with `to`
    /// (`ADDRESS:PORT`).
    RoundTrips { to: String, times: u32 },
    /// Sets resource limits on a component's processes. The limits also apply after a container restart.
    LimitSet { process: Process, limit: Limit },
    /// Restores the limits that a component had before.
    LimitClear { process: Process },
    /// Read-only: the effect of a component's limit so far.
    LimitCount { process: Process },
    /// Writes to the node's etcd member until the quota is exhausted and etcd raises the NOSPACE alarm.
    EtcdFill,
    /// Deletes the keys of `EtcdFill`, compacts, defragments every member in turn and disarms the alarm. One
    /// node does this for all members. See <https://etcd.io/docs/v3.6/op-guide/maintenance/>.
    EtcdFree,
    /// Read-only: the database size and quota of the node's etcd member.
    #[serde(rename = "etcdLook")]
    ReadEtcdSpace,
    /// Backs up a component's certificates and replaces them with expired ones, signed with the CA key on the
    /// node.
    CertificateExpire { process: Process },
    /// Restores the original certificates. If `process` is the kubelet, also restarts it.
    CertificateRestore { process: Process },
    /// Read-only: whether a client of the node's API server or etcd member finds its certificate expired.
    CertificateCheck { process: Process },
    /// A legacy undo from the undo logs and notes of release 0.1.0. The harness runs it through the API.
    LoadClear,
    /// Read-only: kube-proxy's own metrics and its CPU time.
    #[serde(rename = "proxyLook")]
    ReadProxyStatus,
    /// A legacy undo from the undo logs and notes of release 0.1.0. The harness runs it through the API.
    ProxyModeRestore { mode: KubeProxyMode },
    /// Signals all processes of the containers with these IDs. SIGTERM goes only to each container's first
    /// process.
    SignalContainers { pod: String, containers: Vec<String>, signal: Signal },
    /// Read-only: the processes of these containers.
    InspectContainers { containers: Vec<String> },
    /// Runs an action in a container's network namespace, or in an empty namespace if the container has
    /// exited.
    InContainer { container: String, action: Box<NodeAction> },
    /// A task of a maintenance procedure.
    Maintain { task: Task },
    /// Signs a copy of a certificate for the key of recoup's proxy. Nothing stays on the node.
    CertificateReissue(Reissue),
    /// Starts the relay that redirects API clients to recoup's proxy.
    RelayStart(RelaySettings),
    /// Removes the relay and its rules.
    RelayStop,
    /// Creates the journal of the canary containers.
    CanariesPrepare,
    /// Writes the manifest of the static echo pod, or removes it.
    /// `copy` distinguishes the pods of trials that run at the same time.
    CanaryStaticPod {
        manifest: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        copy: Option<u16>,
    },
    /// Read-only: the processes and UDP flows of the canaries, and their journal without the first `skip`
    /// entries.
    CanariesInspect { skip: usize },
    /// Removes the journal and the static echo pod.
    CanariesRemove,
}

impl NodeAction {
    /// A human-readable description, for example `stopping kubelet.service`.
    pub fn name(&self) -> String {
        match self {
            NodeAction::Signal { process, signal, .. } => format!("{signal} to {process}"),
            NodeAction::StaticPodHold { pod, .. } => format!("stopping static pod {}", pod.process()),
            NodeAction::StaticPodRestore { pod } => format!("restoring static pod {}", pod.process()),
            NodeAction::ContainerHold { process } => format!("stopping the {process} container"),
            NodeAction::ContainerRelease { process } => format!("allowing {process} to restart"),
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
            NodeAction::StopNode => "cutting the power".into(),
            NodeAction::ShutDownNode => "shutting down".into(),
            NodeAction::StartNode => "restoring the power".into(),
            NodeAction::DropAdd { rule } => format!("adding packet filter {}", rule.tag),
            NodeAction::Isolate { .. } => "cutting the node off the network".into(),
            NodeAction::Disconnect { process, .. } => format!("disconnecting {process} from the API server"),
            NodeAction::DropRemove { tag } => format!("removing packet filter {tag}"),
            NodeAction::SignalPod { pod, signal } => format!("{signal} to pod {pod}"),
            NodeAction::Inspect { process } => format!("reading the processes of {process}"),
            NodeAction::AwaitProcess(wait) => format!("waiting for {} to start or exit", wait.process),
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
            NodeAction::EtcdFree => "freeing space in etcd".into(),
            NodeAction::ReadEtcdSpace => "reading etcd's size".into(),
            NodeAction::CertificateExpire { process } => format!("expiring the certificate of {process}"),
            NodeAction::CertificateRestore { process } => format!("restoring the certificate of {process}"),
            NodeAction::CertificateCheck { process } => format!("checking the certificate of {process}"),
            NodeAction::LoadClear => "removing the load generator's objects".into(),
            NodeAction::ReadProxyStatus => "reading kube-proxy's metrics".into(),
            NodeAction::ProxyModeRestore { .. } => "restoring the mode of kube-proxy".into(),
            NodeAction::SignalContainers { pod, signal, .. } => format!("{signal} to pod {pod}"),
            NodeAction::InspectContainers { .. } => "reading the processes of containers".into(),
            NodeAction::InContainer { action, .. } => format!("{} in a pod", action.name()),
            NodeAction::Maintain { task } => task.name().into(),
            NodeAction::CertificateReissue(_) => "signing a certificate for the proxy".into(),
            NodeAction::RelayStart(_) => "starting the relay for API connections".into(),
            NodeAction::CanariesPrepare => "creating the journal of the canaries".into(),
            NodeAction::CanaryStaticPod { .. } => "changing the static echo pod".into(),
            NodeAction::CanariesInspect { .. } => "inspecting the canaries".into(),
            NodeAction::CanariesRemove => "removing the files of the canaries".into(),
            NodeAction::RelayStop => "stopping the relay for API connections".into(),
        }
    }

    /// The timeout of a slow action, which moves data or waits for etcd. Returns `None` for other actions.
    pub fn time_limit(&self) -> Option<Duration> {
        match self {
            NodeAction::Maintain { task: Task::FetchRelease { .. } } => Some(Duration::from_secs(600)),
            // Long enough to write 256 MiB through three members on one busy host, and to defragment each
            // member.
            NodeAction::EtcdFill | NodeAction::EtcdFree | NodeAction::Maintain { .. } => {
                Some(Duration::from_secs(120))
            }
            // A driver waits for its cloud provider.
            NodeAction::StopNode | NodeAction::ShutDownNode | NodeAction::StartNode => {
                Some(Duration::from_secs(180))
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
    /// The identity of the process.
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
    /// The node is powered off (`InspectNode`).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stopped: bool,
    /// Whether the action changed anything. An undo that had nothing to undo reports `false`.
    pub changed: bool,
    /// The result of `Snapshot`.
    #[serde(default, rename = "survey", skip_serializing_if = "Vec::is_empty")]
    pub snapshot: Vec<String>,
    /// The mechanism that the action used, if it has several, for example `systemd timer`.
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
    /// The result of a maintenance task's check.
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
    /// The proxy mode, for example `iptables`.
    pub mode: Option<String>,
    /// The CPU time of kube-proxy and its child processes.
    pub cpu: Span,
    /// The number of rule syncs. IPv4 and IPv6 are counted separately.
    pub syncs: u64,
    /// The total duration of all rule syncs.
    pub syncing: Span,
    /// The number of EndpointSlice changes that kube-proxy has programmed.
    pub changes: u64,
    /// The total network programming latency of the EndpointSlice changes.
    pub programming: Span,
    /// How long ago a change was last queued.
    pub queued: Option<Span>,
    /// How long ago the rules were last synced.
    pub synced: Option<Span>,
    /// The number of rules. In ipvs mode, the number of virtual servers plus their endpoints.
    pub rules: Option<u64>,
}

/// A feature of a cluster provider. Each fault lists the capabilities that it requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "the names say it")]
pub enum Capability {
    Signal,
    StaticPods,
    Systemd,
    Pause,
    StopNode,
    ShutDownNode,
    PacketFilter,
    EtcdAccess,
    /// The audit log shows which instance of a component made each write.
    AuditLog,
    /// Packets can be delayed, by netem or NFQUEUE.
    SlowNetwork,
    CpuLimit,
    IoLimit,
    Metrics,
    EtcdQuota,
    /// API latency grows with the request rate, so a load ramp can find the saturation point.
    RequestLimit,
    /// Control plane nodes have kubeadm's certificates, the CA key and openssl.
    Certificates,
    /// kube-proxy implements Services.
    KubeProxy,
    /// kube-proxy reads its configuration from kubeadm's ConfigMap.
    ProxyMode,
    PodNetworkDaemon,
    RequestLoad,
    /// Ingresses are served: by the cluster's own controller or by recoup's stand-in.
    Ingress,
    /// The host-local IPAM plugin assigns pod IPs, so recoup can choose the next IP.
    PodAddresses,
    MemoryLimit,
    /// recoup created the cluster and can recreate it, so permanent changes are allowed.
    Disposable,
    /// The API has a load balancer, which actions address as [`LOAD_BALANCER`].
    LoadBalancer,
}

/// The name under which an action addresses the API's load balancer. No node can have this name.
pub const LOAD_BALANCER: &str = "(load balancer)";

impl fmt::Display for Capability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Capability::Signal => "a way to send signals to processes",
            Capability::StaticPods => "static pods",
            Capability::Systemd => "systemd units",
            Capability::Pause => "nodes that can be paused",
            Capability::StopNode => "nodes that can be powered off",
            Capability::ShutDownNode => "nodes that can be shut down cleanly",
            Capability::PacketFilter => "packet filters",
            Capability::EtcdAccess => "access to etcd",
            Capability::AuditLog => "audit logs",
            Capability::SlowNetwork => "a way to delay packets",
            Capability::MemoryLimit => "cgroup memory limits",
            Capability::Disposable => "a kind cluster that recoup created and may change permanently",
            Capability::LoadBalancer => {
                "kind's load balancer, which only a cluster with several control plane nodes has"
            }
            Capability::CpuLimit => "cgroup CPU limits",
            Capability::IoLimit => "cgroup disk I/O limits",
            Capability::Metrics => "metrics of controller-managers and schedulers",
            Capability::EtcdQuota => "an etcd quota that recoup can exhaust",
            Capability::RequestLimit => "API servers that request load can saturate",
            Capability::Certificates => "kubeadm's certificates and CA key",
            Capability::KubeProxy => "kube-proxy",
            Capability::ProxyMode => "a kube-proxy whose mode can be changed",
            Capability::PodNetworkDaemon => "a CNI daemon that recoup recognizes",
            Capability::RequestLoad => "a client certificate for request load",
            Capability::Ingress => {
                "an ingress controller (of the only or the default IngressClass, or of --ingress-class)"
            }
            Capability::PodAddresses => "pod IPs from the host-local IPAM plugin",
        })
    }
}
