//! The processes of Kubernetes components.

use std::fmt;

#[cfg(feature = "schema")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The container names of kindnet, Flannel, Calico, Cilium, Antrea, kube-router, Amazon VPC CNI and
/// OVN-Kubernetes.
const POD_NETWORK_CONTAINERS: [&str; 8] = [
    "kindnet-cni",
    "kube-flannel",
    "calico-node",
    "cilium-agent",
    "antrea-agent",
    "kube-router",
    "aws-node",
    "ovnkube-controller",
];

/// A Kubernetes component that runs as a process on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Process {
    /// The etcd member.
    Etcd,
    /// The API server.
    KubeApiserver,
    /// The controller-manager.
    KubeControllerManager,
    /// The scheduler.
    KubeScheduler,
    /// The kubelet.
    Kubelet,
    /// kube-proxy.
    KubeProxy,
    /// The container runtime.
    Containerd,
    /// The CNI daemon, for example kindnetd.
    PodNetworkDaemon,
}

impl Process {
    /// All components, starting with the control plane.
    pub const ALL: [Process; 8] = [
        Process::Etcd,
        Process::KubeApiserver,
        Process::KubeControllerManager,
        Process::KubeScheduler,
        Process::Kubelet,
        Process::KubeProxy,
        Process::Containerd,
        Process::PodNetworkDaemon,
    ];

    /// The name of the binary, or a generic name if the component has several implementations. The kernel's
    /// `comm` shows only the first 15 characters.
    pub fn program(self) -> &'static str {
        match self {
            Process::Etcd => "etcd",
            Process::KubeApiserver => "kube-apiserver",
            Process::KubeControllerManager => "kube-controller-manager",
            Process::KubeScheduler => "kube-scheduler",
            Process::Kubelet => "kubelet",
            Process::KubeProxy => "kube-proxy",
            Process::Containerd => "containerd",
            Process::PodNetworkDaemon => "pod-network-daemon",
        }
    }

    /// The possible container names of a component that cannot be identified by its binary name.
    pub fn containers(self) -> &'static [&'static str] {
        if self == Process::PodNetworkDaemon { &POD_NETWORK_CONTAINERS } else { &[] }
    }

    /// Whether `name` is the component's name or that of its container.
    pub fn is_named(self, name: &str) -> bool {
        self.program() == name || self.containers().contains(&name)
    }
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.program())
    }
}

/// Identifies a process, even if its PID is reused.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ProcessId {
    /// The PID on the node.
    pub pid: u32,
    /// Field 22 of `/proc/<pid>/stat`: the start time of the process, in clock ticks since boot.
    pub started: u64,
}
