//! The functions of a cluster: what its users need from it, whichever component provides that.

use std::{fmt, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Declares each function together with its [`Properties`].
macro_rules! functions {
    ($($(#[$attribute:meta])* $function:ident { $($properties:tt)* })*) => {
        /// Something that a cluster does for its users.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "kebab-case")]
        pub enum ClusterFunction {
            $($(#[$attribute])* $function),*
        }

        impl ClusterFunction {
            const ALL: &[ClusterFunction] = &[$(Self::$function),*];

            /// How recoup names, tests and ranks the function.
            pub fn properties(self) -> &'static Properties {
                match self {
                    $(Self::$function => const { &Properties { $($properties)* } }),*
                }
            }
        }
    };
}

functions! {
    /// The API serves clients through the load balancer, on new and on keep-alive connections.
    Api {
        key: "api", name: "API access", heading: ["", "API"],
        // If one of three servers is dead, 30 requests in 10 s all miss it with a probability of 1 in 190,000.
        group: Group::Core, scope: Scope::Cluster, attempts: request(333, 2000),
        needs: Needs::Nothing, component: Some("kube-apiserver"), severity_rank: 0,
    }
    /// Every worker reaches a ready API server through the Service `kubernetes`. With `pod-network`, the server
    /// must accept a pod's ServiceAccount token.
    InClusterApi {
        key: "in-cluster-api", name: "in-cluster API access", heading: ["in-cluster", "API"],
        group: Group::Core, scope: Scope::Workers, attempts: request(333, 2000),
        needs: Needs::SenderPods, component: Some("kube-proxy"), severity_rank: 2,
    }
    /// The controller-manager acts on a changed Deployment.
    Controllers {
        key: "controllers", name: "the controller-manager", heading: ["", "controllers"],
        group: Group::Core, scope: Scope::Cluster, attempts: operation(4000, 15_000, 6),
        needs: Needs::Image, component: Some("kube-controller-manager"), severity_rank: 3,
    }
    /// The scheduler binds a new pod.
    Scheduler {
        key: "scheduler", name: "scheduling", heading: ["", "scheduler"],
        group: Group::Core, scope: Scope::Cluster, attempts: operation(5000, 20_000, 6),
        needs: Needs::Image, component: Some("kube-scheduler"), severity_rank: 3,
    }
    /// Every node renews its Lease.
    Heartbeats {
        key: "heartbeats", name: "the node heartbeat", heading: ["", "heartbeats"],
        group: Group::Core, scope: Scope::Nodes, attempts: request(2000, 3000),
        needs: Needs::Nothing, component: Some("kubelet"), severity_rank: 2,
    }
    /// Every worker starts a new pod. With `pod-network`, the pod must also resolve a name and reach the API.
    NewPods {
        key: "new-pods", name: "pod startup", heading: ["new", "pods"],
        group: Group::Core, scope: Scope::Workers, attempts: operation(5000, 20_000, 6),
        needs: Needs::Image, component: Some("kubelet"), severity_rank: 3,
    }
    /// Every worker routes requests to a new Service.
    ServiceRouting {
        key: "service-routing", name: "Service routing", heading: ["Service", "routing"],
        group: Group::Core, scope: Scope::Workers, attempts: operation(4000, 15_000, 6),
        needs: Needs::SenderPods, component: Some("kube-proxy"), severity_rank: 2,
    }
    /// Every worker resolves the name of an existing Service.
    Dns {
        key: "dns", name: "DNS", heading: ["", "DNS"],
        group: Group::Core, scope: Scope::WorkersAndTarget, attempts: request(333, 2000),
        needs: Needs::SenderPods, component: Some("coredns"), severity_rank: 1,
    }
    /// Every worker resolves the name of a new Service.
    NewNames {
        key: "new-names", name: "DNS for new Services", heading: ["new", "names"],
        group: Group::Core, scope: Scope::Workers, attempts: operation(4000, 15_000, 6),
        needs: Needs::SenderPods, component: Some("coredns"), severity_rank: 3,
    }
    /// Every worker reaches the running echo pods through their Service. With `--app`, the application's
    /// streams must work too.
    #[serde(alias = "apps")]
    Applications {
        key: "applications", name: "application traffic", heading: ["", "apps"],
        group: Group::Core, scope: Scope::EchoPods, attempts: request(333, 2000),
        needs: Needs::SenderPods, component: Some("kube-proxy"), severity_rank: 1,
    }
    /// A pod on every worker reaches a pod on another node. If an experiment tests this function, the requests for
    /// `in-cluster-api`, `service-routing`, `dns` and `new-names` also come from pods instead of the host network.
    PodNetwork {
        key: "pod-network", name: "the pod network", heading: ["pod", "network"],
        group: Group::Offered, scope: Scope::WorkersAndTarget, attempts: request(1000, 2000),
        needs: Needs::RelayedClientPods, component: Some("kubelet"), severity_rank: 1,
    }
    /// The Deployments of the cluster's add-ons have a ready pod, and their DaemonSets are ready on every node.
    AddOns {
        key: "add-ons", name: "an add-on", heading: ["", "add-ons"],
        group: Group::Offered, scope: Scope::Objects, attempts: request(2000, 3000),
        needs: Needs::Nothing, component: None, severity_rank: 5,
    }
    /// Every APIService that was available responds.
    AggregatedApis {
        key: "aggregated-apis", name: "an aggregated API", heading: ["aggregated", "APIs"],
        group: Group::Offered, scope: Scope::Objects, attempts: request(1000, 6000),
        needs: Needs::Nothing, component: None, severity_rank: 4,
    }
    /// The API servers reach every admission webhook with `failurePolicy: Fail`, and every conversion webhook.
    Webhooks {
        key: "webhooks", name: "a webhook", heading: ["", "webhooks"],
        group: Group::Offered, scope: Scope::Objects, attempts: request(1000, 6000),
        needs: Needs::Nothing, component: None, severity_rank: 3,
    }
    /// An approved CertificateSigningRequest is signed.
    CertificateSigning {
        key: "certificate-signing", name: "certificate signing", heading: ["certificate", "signing"],
        group: Group::Offered, scope: Scope::Cluster, attempts: operation(6000, 15_000, 6),
        needs: Needs::Nothing, component: Some("kube-controller-manager"), severity_rank: 4,
    }
    /// The API servers read the log of a pod on every worker, and run a command in it.
    LogsAndExec {
        key: "logs-and-exec", name: "access to logs and exec", heading: ["logs,", "exec"],
        group: Group::Offered, scope: Scope::WorkersAndTarget, attempts: operation(6000, 15_000, 6),
        needs: Needs::ClientPods, component: None, severity_rank: 5,
    }
    /// An empty namespace is deleted.
    NamespaceDeletion {
        key: "namespace-deletion", name: "namespace deletion", heading: ["namespace", "deletion"],
        // The namespace controller waits for 5 s, and then sends two requests for each kind.
        group: Group::Offered, scope: Scope::Cluster, attempts: operation(15_000, 30_000, 15),
        needs: Needs::Nothing, component: Some("kube-controller-manager"), severity_rank: 4,
    }
    /// Every worker forwards requests to a node port.
    NodePorts {
        key: "node-ports", name: "node port traffic", heading: ["node", "ports"],
        group: Group::Offered, scope: Scope::Workers, attempts: request(1000, 2000),
        needs: Needs::RelayedClientPods, component: Some("kube-proxy"), severity_rank: 1,
    }
    /// A PVC of the default StorageClass is bound.
    Volumes {
        key: "volumes", name: "volume provisioning", heading: ["", "volumes"],
        // Each attempt may create a disk in a cloud.
        group: Group::Offered, scope: Scope::Cluster, attempts: operation(20_000, 45_000, 30),
        needs: Needs::Nothing, component: None, severity_rank: 4,
    }
    /// Every worker reaches the echo pods through the cluster's ingress controller.
    Ingress {
        key: "ingress", name: "ingress traffic", heading: ["", "ingress"],
        group: Group::Offered, scope: Scope::Workers, attempts: request(1000, 2000),
        needs: Needs::SenderPods, component: None, severity_rank: 1,
    }
    /// Every other workload keeps a ready pod, and has all its replicas again after the fault.
    Workloads {
        key: "workloads", name: "a workload", heading: ["", "workloads"],
        group: Group::User, scope: Scope::Cluster, attempts: request(2000, 3000),
        needs: Needs::Nothing, component: None, severity_rank: 3,
    }
    /// The Services of those workloads respond to the request of their pods' readiness probe.
    Services {
        key: "services", name: "traffic to a Service", heading: ["", "Services"],
        group: Group::User, scope: Scope::Objects, attempts: request(1000, 2000),
        needs: Needs::SenderPods, component: None, severity_rank: 1,
    }
    /// The addresses of LoadBalancer Services respond to that request from outside of the cluster.
    LoadBalancers {
        key: "load-balancers", name: "traffic to a load balancer", heading: ["load", "balancers"],
        group: Group::User, scope: Scope::Objects, attempts: request(500, 2000),
        needs: Needs::Nothing, component: None, severity_rank: 1,
    }
    /// The Services and load balancers of those workloads accept ten new connections per second. Any response counts,
    /// except that `maintainNode` also looks for server errors that no shutdown explains.
    NewConnections {
        key: "new-connections", name: "a new connection", heading: ["new", "connections"],
        group: Group::User, scope: Scope::Objects, attempts: request(100, 2000),
        needs: Needs::Nothing, component: None, severity_rank: 1,
    }
    /// Those Services and load balancers respond to five HTTP requests per second on keep-alive connections.
    KeepAlive {
        key: "keep-alive", name: "a keep-alive connection", heading: ["", "keep-alive"],
        group: Group::User, scope: Scope::Objects, attempts: request(200, 2000),
        needs: Needs::Nothing, component: None, severity_rank: 1,
    }
    /// Each target node has rejoined: the node, its pods in `kube-system`, its API server and its etcd
    /// member work, and the Service `kubernetes` uses its API server. Only for `recovers`.
    Rejoin {
        key: "rejoin", name: "the returning node", heading: ["", "rejoin"],
        group: Group::Core, scope: Scope::Nodes, attempts: request(2000, 3000),
        needs: Needs::Nothing, component: Some("kubelet"), severity_rank: 2,
    }
}

/// How recoup names, tests and ranks a function.
pub struct Properties {
    /// The name in suite files, stream names and results.
    pub key: &'static str,
    /// The name in sentences. It is always singular.
    pub name: &'static str,
    /// The two lines above its column in a table.
    pub heading: [&'static str; 2],
    /// Which clusters have the function.
    pub group: Group,
    /// Which streams test the function.
    pub scope: Scope,
    /// The timing of those streams.
    pub attempts: Attempts,
    /// Which of recoup's pods the test needs.
    pub needs: Needs,
    /// The container or systemd unit whose log may explain a failure.
    pub component: Option<&'static str>,
    /// The rank of a failure. 0 affects users the most.
    pub severity_rank: usize,
}

/// Which clusters have a function.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Group {
    /// Every cluster has the function.
    Core,
    /// recoup requires the function only if the cluster offers it.
    Offered,
    /// The function belongs to the user's applications, which get a verdict of their own.
    User,
}

/// Which streams test a function.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// One stream.
    Cluster,
    /// A stream for each node.
    Nodes,
    /// A stream for each worker.
    Workers,
    /// A stream for each worker, and for the control plane node that reboots, because pods also run there.
    WorkersAndTarget,
    /// A stream for each object that provides the function.
    Objects,
    /// The streams of the probe `workload`.
    EchoPods,
}

/// Which of recoup's pods the test of a function needs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    /// No pods.
    Nothing,
    /// The image, to create or change pods.
    Image,
    /// The sender pods, which send or relay the requests.
    SenderPods,
    /// The client pods.
    ClientPods,
    /// The client pods, and the sender pods that relay requests to them.
    RelayedClientPods,
}

/// The timing of a function's attempts.
pub struct Attempts {
    /// The time between two attempts, in milliseconds.
    pub period: u64,
    /// The timeout of an attempt, in milliseconds.
    pub timeout: u64,
    /// Set if an attempt changes an object and waits for the effect. If that takes longer, it counts as an outage.
    pub slow_after: Option<Duration>,
}

const fn request(period: u64, timeout: u64) -> Attempts {
    Attempts { period, timeout, slow_after: None }
}

const fn operation(period: u64, timeout: u64, slow_after_seconds: u64) -> Attempts {
    Attempts { period, timeout, slow_after: Some(Duration::from_secs(slow_after_seconds)) }
}

impl ClusterFunction {
    /// The functions that every cluster has, in the order of the reports.
    pub fn core() -> impl Iterator<Item = ClusterFunction> + Clone {
        Self::ALL.iter().copied().filter(|function| !function.is_discovered())
    }

    /// All functions, in the order of the reports.
    pub fn all() -> impl Iterator<Item = ClusterFunction> + Clone {
        Self::core().chain(Self::ALL.iter().copied().filter(|function| function.is_discovered()))
    }

    /// Whether recoup requires the function only if the cluster offers it.
    pub fn is_discovered(self) -> bool {
        self.properties().group != Group::Core
    }

    /// Whether the function belongs to the user's applications.
    pub fn is_of_user(self) -> bool {
        self.properties().group == Group::User
    }

    /// See [`Properties::key`].
    pub fn key(self) -> &'static str {
        self.properties().key
    }

    /// The function with this [key](Self::key).
    pub fn from_key(key: &str) -> Option<ClusterFunction> {
        Self::all().find(|function| function.key() == key)
    }

    /// Whether an attempt changes an object and waits for the effect, instead of sending one request.
    pub fn is_operation(self) -> bool {
        self.properties().attempts.slow_after.is_some()
    }

    /// Whether the function has a stream for each object that provides it.
    pub fn is_per_object(self) -> bool {
        self.properties().scope == Scope::Objects
    }

    /// Whether recoup's sender pods on the workers send or relay the requests.
    pub fn needs_sender_pods(self) -> bool {
        matches!(self.properties().needs, Needs::SenderPods | Needs::RelayedClientPods)
    }

    /// Whether the function cannot be measured without recoup's client pods.
    pub fn needs_client_pods(self) -> bool {
        matches!(self.properties().needs, Needs::ClientPods | Needs::RelayedClientPods)
    }

    /// Whether measuring the function needs the image of recoup's pods.
    pub fn needs_image(self) -> bool {
        self.properties().needs != Needs::Nothing
    }

    /// The functions that a component provides, with its main function first.
    pub fn provided_by(component: &str) -> &'static [ClusterFunction] {
        use ClusterFunction::*;
        match component {
            "etcd" => &[Api],
            "kube-apiserver" => &[Api, InClusterApi, AggregatedApis, Webhooks, LogsAndExec],
            "kube-controller-manager" => {
                &[Controllers, ServiceRouting, CertificateSigning, NamespaceDeletion, Volumes]
            }
            "kube-scheduler" => &[Scheduler],
            "kubelet" => &[Heartbeats, NewPods, Dns, LogsAndExec],
            "containerd" => &[NewPods, LogsAndExec],
            "kube-proxy" => &[ServiceRouting, InClusterApi],
            "coredns" => &[NewNames, Dns],
            // Most other system pods belong to the network plugin.
            _ => &[PodNetwork, NewPods, ServiceRouting],
        }
    }

    /// Whether a failure of `cause` can make this function fail too.
    pub fn depends_on(self, cause: ClusterFunction) -> bool {
        use ClusterFunction::*;
        let needs_only_control_plane: bool = matches!(self, Api | Controllers | CertificateSigning);
        self != cause
            && match cause {
                Api | Rejoin => self != Api,
                // Without the controllers, the pods of a lost node stay in their Services.
                Controllers => !matches!(self, Api | Scheduler | Heartbeats | InClusterApi | Rejoin),
                Heartbeats => !needs_only_control_plane && self != Rejoin,
                PodNetwork => !needs_only_control_plane && !matches!(self, Scheduler | Heartbeats | Rejoin),
                ServiceRouting => {
                    !needs_only_control_plane && !matches!(self, Scheduler | Heartbeats | PodNetwork | Rejoin)
                }
                InClusterApi => {
                    matches!(
                        self,
                        NewPods | NewNames | AddOns | AggregatedApis | Volumes | Ingress | Workloads
                    )
                }
                Dns => matches!(self, NewPods | NewNames | AddOns | Workloads),
                AggregatedApis => self == NamespaceDeletion,
                _ => false,
            }
    }
}

impl fmt::Display for ClusterFunction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.properties().name)
    }
}
