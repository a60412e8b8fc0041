//! The processes of the components.

use std::fmt;

#[cfg(feature = "schema")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The containers of kind's pod network, Flannel, Calico, Cilium, Antrea, kube-router, Amazon's VPC CNI and OVN-Kubernetes.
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

/// A component's process, as a node's process table shows it.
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
    /// The daemon of the pod network, for example kindnetd.
    PodNetworkDaemon,
}

impl Process {
    /// Every component, those of control planes first.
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

    /// The program's name, or the component's if several programs implement it. The kernel's `comm` shows only the
    /// first 15 characters.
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

    /// The names of the containers that it may run in, for components that are not identified by program name.
    pub fn containers(self) -> &'static [&'static str] {
        if self == Process::PodNetworkDaemon { &POD_NETWORK_CONTAINERS } else { &[] }
    }

    /// True if `name` is the component's name or that of its container.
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
    /// Its PID on the node.
    pub pid: u32,
    /// Field 22 of `/proc/<pid>/stat`: clock ticks from the machine's start to the process's.
    pub started: u64,
}
