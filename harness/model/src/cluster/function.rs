//! The functions of a cluster: what its users need from it, whichever component provides that.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Something that a cluster does for its users.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ClusterFunction {
    /// The API serves clients through the load balancer, on new and on keep-alive connections.
    Api,
    /// Every worker reaches a ready API server through the Service `kubernetes`.
    InClusterApi,
    /// The controller-manager acts on a changed Deployment.
    Controllers,
    /// The scheduler binds a new pod.
    Scheduler,
    /// Every node renews its Lease.
    Heartbeats,
    /// Every worker starts a new pod.
    NewPods,
    /// Every worker routes requests to a new Service.
    ServiceRouting,
    /// Every worker resolves the name of an existing Service.
    Dns,
    /// Every worker resolves the name of a new Service.
    NewNames,
    /// Every worker reaches the running echo pods through their Service. With `--app`, the application's
    /// streams must work too.
    Applications,
    /// Each target node does its share again: the node, its pods in `kube-system`, its API server and its etcd
    /// member work, and the Service `kubernetes` uses its API server. Only for `recovers`.
    Rejoin,
}

impl ClusterFunction {
    /// All functions, in the order of the reports.
    pub const ALL: [ClusterFunction; 11] = [
        Self::Api,
        Self::InClusterApi,
        Self::Controllers,
        Self::Scheduler,
        Self::Heartbeats,
        Self::NewPods,
        Self::ServiceRouting,
        Self::Dns,
        Self::NewNames,
        Self::Applications,
        Self::Rejoin,
    ];

    /// The name in suite files, stream names and results.
    pub fn key(self) -> &'static str {
        match self {
            Self::Api => "api",
            Self::InClusterApi => "in-cluster-api",
            Self::Controllers => "controllers",
            Self::Scheduler => "scheduler",
            Self::Heartbeats => "heartbeats",
            Self::NewPods => "new-pods",
            Self::ServiceRouting => "service-routing",
            Self::Dns => "dns",
            Self::NewNames => "new-names",
            Self::Applications => "applications",
            Self::Rejoin => "rejoin",
        }
    }

    /// The function with this [key](Self::key).
    pub fn from_key(key: &str) -> Option<ClusterFunction> {
        Self::ALL.into_iter().find(|function| function.key() == key)
    }

    /// Whether an attempt changes an object and waits for the effect, instead of sending one request.
    pub fn is_operation(self) -> bool {
        matches!(
            self,
            Self::Controllers | Self::Scheduler | Self::NewPods | Self::ServiceRouting | Self::NewNames
        )
    }

    /// Whether recoup's sender pods on the workers send the requests.
    pub fn needs_sender_pods(self) -> bool {
        matches!(
            self,
            Self::InClusterApi | Self::ServiceRouting | Self::Dns | Self::NewNames | Self::Applications
        )
    }

    /// Whether measuring the function needs the image of recoup's pods.
    pub fn needs_image(self) -> bool {
        self.needs_sender_pods() || self.is_operation()
    }

    /// The container or systemd unit whose log may explain a failure.
    pub fn component(self) -> &'static str {
        match self {
            Self::Api => "kube-apiserver",
            Self::InClusterApi | Self::ServiceRouting | Self::Applications => "kube-proxy",
            Self::Controllers => "kube-controller-manager",
            Self::Scheduler => "kube-scheduler",
            Self::Heartbeats | Self::NewPods | Self::Rejoin => "kubelet",
            Self::Dns | Self::NewNames => "coredns",
        }
    }
}

/// The name in sentences. It is always singular, for example `Service routing`.
impl fmt::Display for ClusterFunction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Api => "API access",
            Self::InClusterApi => "in-cluster API access",
            Self::Controllers => "the controller-manager",
            Self::Scheduler => "scheduling",
            Self::Heartbeats => "the node heartbeat",
            Self::NewPods => "pod startup",
            Self::ServiceRouting => "Service routing",
            Self::Dns => "DNS",
            Self::NewNames => "DNS for new Services",
            Self::Applications => "application traffic",
            Self::Rejoin => "the returning node",
        })
    }
}
