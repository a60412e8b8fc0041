//! The requests that probes send to a cluster, and their results and failures.
//!
//! An [`Observation`] is a single attempt from one observation point. It is never retried, and it says which instance
//! responded.

use std::{collections::BTreeMap, fmt, net::IpAddr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{data_hash::DataHash, discovery::ExposedWorkload, function::ClusterFunction};
use crate::{
    action::{Process, StaticPod},
    humanize,
    time::Span,
};

/// The API server that a request is sent to.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Endpoint {
    /// The load balancer, or the only API server if there is none.
    Lb,
    /// The API server on this control plane node, reached directly at the node's address.
    Node(String),
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Endpoint::Lb => "lb",
            Endpoint::Node(node) => node,
        })
    }
}

/// Whether a request opens a new connection. New and keep-alive connections see outages of different lengths.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Conn {
    /// A new TLS connection with HTTP/1.1, closed after the response.
    New,
    /// A keep-alive HTTP/2 connection with client-go's health check: a ping after 30 s without data, with a
    /// 15 s timeout. See `readIdleTimeoutSeconds` in
    /// <https://github.com/kubernetes/apimachinery/blob/v0.36.2/pkg/util/net/http.go>.
    ///
    /// Through the load balancer, quorum reads, cached reads and writes each have their own connection,
    /// possibly to different API servers.
    Reused,
}

/// The connection of a request through an ingress controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum IngressConn {
    /// A new connection, closed after the response.
    New,
    /// A keep-alive HTTP/1.1 connection. If the controller closes it between two requests, the next request
    /// uses a new connection.
    KeepAlive,
    /// A long-lived WebSocket. Each attempt sends a ping.
    #[serde(alias = "reused")]
    WebSocket,
}

/// How fresh a read must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Freshness {
    /// A quorum read, which requires etcd.
    Linearizable,
    /// `resourceVersion=0`: the API server may respond from its watch cache.
    Cache,
}

/// The route of a request to the echo pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Route {
    /// Directly to the pod that ran on the node when the experiment began, without kube-proxy.
    Pod,
    /// To the Service's cluster IP, through kube-proxy's rules on that node.
    Service,
}

/// A component with a health check on a port of its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HealthPort {
    /// The kubelet.
    Kubelet,
    /// kube-proxy.
    KubeProxy,
}

impl HealthPort {
    /// The component's process.
    pub fn process(self) -> Process {
        match self {
            HealthPort::Kubelet => Process::Kubelet,
            HealthPort::KubeProxy => Process::KubeProxy,
        }
    }

    /// The default healthz port, which recoup reaches on the node's loopback address. See
    /// <https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/cluster/ports/ports.go>.
    pub fn port(self) -> u16 {
        match self {
            HealthPort::Kubelet => 10248,
            HealthPort::KubeProxy => 10256,
        }
    }
}

/// The number of slots of an [`Observation::ApiWrite`] stream. The first write is overwritten after 6.8
/// minutes at 10 attempts per second, and after 82 s at 50. The invariant counts overwritten writes
/// separately, because it cannot tell whether they were lost.
pub const SLOTS: u64 = 4096;

/// One request or check, sent from one observation point.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
#[expect(missing_docs, reason = "`member`, `node` and `from` are nodes, `via` is an API server")]
pub enum Observation {
    /// Reads one small object.
    ApiRead { via: Endpoint, conn: Conn, from: Freshness },
    /// Writes the attempt's number `n` into slot `n %` [`SLOTS`] of this stream's own ConfigMaps.
    ApiWrite { via: Endpoint, conn: Conn },
    /// Reads the slot of the last acknowledged [`Observation::ApiWrite`] of any stream, by a quorum read.
    ApiReadBack { via: Endpoint },
    /// Writes the attempt's number, and waits until a long-lived watch delivers it.
    ApiWatch { via: Endpoint },
    /// Reads the status of one etcd member: its leader and raft term.
    EtcdStatus { member: String },
    /// Reads the hash of one etcd member's data up to `revision`. Revision 0 means the latest.
    EtcdHash { member: String, revision: i64 },
    /// A linearizable put through one member, below `/recoup/`; the key is the attempt's number.
    EtcdPut { member: String },
    /// Reads a component's Lease in kube-system, for example `kube-scheduler`, through a different API server
    /// each time.
    Lease { name: String },
    /// Reads the nodes with their Ready condition and taints. Uses a watch if available, and otherwise a
    /// different API server each time.
    Nodes,
    /// Reads the echo pods, in the same way as `Nodes`.
    Pods,
    /// Lists the running containers of the control plane's pods.
    ControlPlane,
    /// Scales a small Deployment between 0 and 1 and waits until its status agrees.
    Converge,
    /// Creates a pod and waits until it is scheduled.
    Schedule,
    /// Whether a kubelet renews its node Lease: the revision of the Lease's key. It is read from a different etcd member each
    /// time, because the API servers may be down.
    NodeLease { node: String },
    /// An HTTP request to the echo pods, sent from a node's own network.
    Workload { from: String, to: Route },
    /// A request to the echo pods through the ingress controller, sent from a node's own network.
    Ingress { from: String, conn: IngressConn },
    /// An HTTP request from one node to another, between recoup's sender pods there.
    Mesh { from: String, to: String },
    /// An HTTP request between echo pods on two nodes, over the pod network.
    PodMesh { from: String, to: String },
    /// The selected series of a component's own `/metrics`.
    Metrics { component: StaticPod, node: String },
    /// An HTTP request to an address outside of the Kubernetes API, on a new connection. The name is its host and port.
    Url { name: String },
    /// A component's own health check, sent from its node.
    Health { node: String, component: HealthPort },
    /// Tests a function of the cluster, for one node if every node needs that function.
    Function { function: ClusterFunction, node: Option<String> },
    /// Tests an object that provides a function, for example `APIService v1beta1.metrics.k8s.io`.
    Offering { function: ClusterFunction, object: String },
    /// An attempt of the stream that a suite declares under this name (see [`crate::streams`]), sent from a node's own
    /// network or by recoup itself. An `operation` waits for the previous one.
    Declared { name: String, from: Option<String>, operation: bool },
}

impl Observation {
    /// Whether each attempt must wait for the previous attempt to finish, because both change the same
    /// object.
    pub fn is_sequential(&self) -> bool {
        matches!(
            self,
            Observation::Converge | Observation::Schedule | Observation::Declared { operation: true, .. }
        ) || matches!(self, Observation::Function { function, .. } if function.is_operation())
    }

    /// The function that the observation tests, with its node or its object.
    pub fn tested_function(&self) -> Option<(ClusterFunction, Option<&str>)> {
        match self {
            Observation::Function { function, node } => Some((*function, node.as_deref())),
            Observation::Offering { function, object } => Some((*function, Some(object))),
            _ => None,
        }
    }

    /// The stream's name, which patterns in suites match: segments separated by `/`.
    ///
    /// `api/read/<endpoint>/<conn>`, `api/cached/…`, `api/write/…`, `api/watch/<endpoint>/reused`, `api/readback/<endpoint>`,
    /// `etcd/status/<node>`,
    /// `etcd/put/<node>`, `lease/<name>`, `nodelease/<node>`, `nodes`, `pods`, `control-plane`, `converge`, `schedule`,
    /// `workload/pod/<node>`, `workload/service/<node>`, `ingress/<conn>/<node>`, `mesh/<from>/<to>`, `podmesh/<from>/<to>`,
    /// `health/<component>/<node>`, `health/<function>[/<node or object>]`,
    /// `metrics/<component>/<node>`, `url/<name>`; declared ones are `<name>` or `<name>/<node>`.
    pub fn stream(&self) -> String {
        let word = |conn: &Conn| match conn {
            Conn::New => "new",
            Conn::Reused => "reused",
        };
        match self {
            Observation::ApiRead { via, conn, from: Freshness::Linearizable } => {
                format!("api/read/{via}/{}", word(conn))
            }
            Observation::ApiRead { via, conn, from: Freshness::Cache } => {
                format!("api/cached/{via}/{}", word(conn))
            }
            Observation::ApiWrite { via, conn } => format!("api/write/{via}/{}", word(conn)),
            Observation::ApiWatch { via } => format!("api/watch/{via}/reused"),
            Observation::ApiReadBack { via } => format!("api/readback/{via}"),
            Observation::EtcdHash { member, .. } => format!("etcd/hash/{member}"),
            Observation::EtcdStatus { member } => format!("etcd/status/{member}"),
            Observation::EtcdPut { member } => format!("etcd/put/{member}"),
            Observation::Lease { name } => format!("lease/{name}"),
            Observation::Nodes => "nodes".into(),
            Observation::Pods => "pods".into(),
            Observation::ControlPlane => "control-plane".into(),
            Observation::Converge => "converge".into(),
            Observation::Schedule => "schedule".into(),
            Observation::NodeLease { node } => format!("nodelease/{node}"),
            Observation::Workload { from, to: Route::Pod } => format!("workload/pod/{from}"),
            Observation::Workload { from, to: Route::Service } => format!("workload/service/{from}"),
            Observation::Ingress { from, conn: IngressConn::New } => format!("ingress/new/{from}"),
            Observation::Ingress { from, conn: IngressConn::KeepAlive } => {
                format!("ingress/keep-alive/{from}")
            }
            Observation::Ingress { from, conn: IngressConn::WebSocket } => {
                format!("ingress/websocket/{from}")
            }
            Observation::Metrics { component, node } => format!("metrics/{}/{node}", component.process()),
            Observation::Url { name } => format!("url/{name}"),
            Observation::Function { function, node: None } => format!("health/{}", function.key()),
            Observation::Function { function, node: Some(node) } => {
                format!("health/{}/{node}", function.key())
            }
            Observation::Offering { function, object } => {
                format!("health/{}/{}", function.key(), object.to_lowercase().replace([' ', '/'], "."))
            }
            Observation::Declared { name, from: None, .. } => name.clone(),
            Observation::Declared { name, from: Some(node), .. } => format!("{name}/{node}"),
            Observation::Mesh { from, to } => format!("mesh/{from}/{to}"),
            Observation::PodMesh { from, to } => format!("podmesh/{from}/{to}"),
            Observation::Health { node, component } => format!("health/{}/{node}", component.process()),
        }
    }
}

/// A node in the API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "named after the Kubernetes API")]
pub struct NodeState {
    pub name: String,
    /// `True`, `False` or `Unknown`.
    pub ready: String,
    /// Sorted, for example `node.kubernetes.io/unreachable:NoExecute`.
    pub taints: Vec<String>,
    /// The kubelet's version, for example `v1.36.2`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub version: String,
    /// The first `InternalIP`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
}

impl NodeState {
    /// Whether the node was made unschedulable by `kubectl cordon`, by `kubectl drain`, or by an autoscaler
    /// that is removing it.
    pub fn is_cordoned(&self) -> bool {
        let keys =
            ["node.kubernetes.io/unschedulable", "ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted"];
        let closes =
            |taint: &String| taint.strip_suffix(":NoSchedule").is_some_and(|key| keys.contains(&key));
        self.taints.iter().any(closes)
    }
}

/// An echo pod in the API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "named after the Kubernetes API")]
pub struct PodState {
    pub name: String,
    pub node: Option<String>,
    pub ip: Option<String>,
    pub ready: bool,
    /// Marked for deletion.
    pub deleting: bool,
    pub restarts: u32,
}

impl PodState {
    /// True if the pod is ready and not being deleted.
    pub fn serves(&self) -> bool {
        self.ready && !self.deleting
    }
}

/// A container in the API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[expect(missing_docs, reason = "named after the Kubernetes API")]
pub struct ContainerState {
    pub node: String,
    pub pod: String,
    /// The container's name, for example `kube-scheduler`.
    pub name: String,
    /// The container ID. It changes with every restart, and is empty before the first start.
    pub id: String,
}

impl ContainerState {
    /// The container's name for messages, for example `container kube-scheduler on cp1`.
    pub fn title(&self) -> String {
        format!("container {} on {}", self.name, self.node)
    }

    /// The last 8 characters of the container ID, which are enough to detect a restart.
    pub fn short_id(&self) -> &str {
        self.id.get(self.id.len().saturating_sub(8)..).unwrap_or(&self.id)
    }
}

/// The result of a successful observation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Observed {
    /// A response whose content does not matter.
    Answered,
    /// A server error in response to the request of a pod's probe. A server that shuts down may send it on purpose.
    ServerError { status: u16 },
    /// Like `Answered`, on a new connection that took this long to open.
    Connected { after: Span },
    /// A response from an API server. `certificate` is the newest one that was seen at its address.
    Identified { certificate: String },
    /// A write was acknowledged. `number` is the attempt's number.
    Acknowledged {
        number: u64,
        /// The revision of the write, if the response has one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        revision: Option<u64>,
    },
    /// A slot of the stream that writes through `writer`. `number` is the stored value, or `None` if the slot
    /// is empty.
    Slot { writer: Endpoint, slot: u64, number: Option<u64> },
    /// A member's hash.
    Hashed(DataHash),
    /// A Lease's key, with etcd's modification revision.
    Renewed { revision: u64 },
    /// An etcd member's status: its ID and its leader's ID (both hexadecimal), the raft term and the applied
    /// index.
    Member { id: String, leader: Option<String>, term: u64, applied: u64 },
    /// A Lease: `holderIdentity`, which begins with the node's name and `_`, and `renewTime`.
    Lease { holder: String, renewed: String },
    /// All nodes.
    Nodes(Vec<NodeState>),
    /// All echo pods.
    Pods(Vec<PodState>),
    /// Running containers.
    Containers(Vec<ContainerState>),
    /// A response from an echo pod.
    Served { pod: String },
    /// A component's metrics by name, in millionths of the series' unit, so that equal readings are equal.
    Metrics { values: BTreeMap<String, i64> },
    /// A pod was scheduled to a node.
    Scheduled { node: String },
    /// The nodes on which a Deployment has a ready pod.
    ReadyOn(Vec<String>),
    /// The nodes on which the pod of a DaemonSet was ready before the fault, and is not ready now.
    UnreadyOn(Vec<String>),
    /// The workloads that have no ready pod, or would have none without one node.
    Workloads(Vec<ExposedWorkload>),
}

/// The node of a Lease holder. Control plane components use the identity `HOSTNAME_UUID`: see
/// <https://github.com/kubernetes/kubernetes/blob/v1.36.2/cmd/kube-scheduler/app/options/options.go>.
pub fn holder_node(holder: &str) -> &str {
    holder.split('_').next().unwrap_or_default()
}

/// The category of a failed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum FailureClass {
    /// Connection refused: nothing listens on the port.
    Refused,
    /// The connection was closed before the response.
    Reset,
    /// The request timed out.
    Timeout,
    /// TLS failed.
    Tls,
    /// The server is unavailable (5xx, gRPC unavailable, no leader).
    Unavailable,
    /// Too many requests (429).
    Throttled,
    /// The server rejected the request (other 4xx).
    Rejected,
    /// The response could not be parsed.
    Malformed,
    /// The wrong pod responded, because of a stale route.
    Misrouted,
    /// recoup itself failed to make the observation. The sample does not count against the cluster.
    Observer,
}

impl fmt::Display for FailureClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FailureClass::Misrouted => f.write_str("served by another pod"),
            class => f.write_str(&format!("{class:?}").to_lowercase()),
        }
    }
}

/// What is known about a failure beyond its class and status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FailureCause {
    /// The request was never written, because its connection was closing.
    Unsent,
    /// The server reported that it did not process the request.
    Unprocessed,
    /// A PodDisruptionBudget does not allow the eviction.
    DisruptionBudget,
    /// The API server does not know one of the user's RBAC roles, which happens just after it starts.
    UnknownRole,
    /// The namespace is terminating, or its ServiceAccount or ResourceQuota status does not exist yet.
    NamespaceNotReady,
    /// The API server serves the kind, but the object does not exist.
    NoSuchObject,
    /// The object was recreated: it has the same name but a different UID.
    Replaced,
    /// The object is being deleted, and still had a finalizer when recoup's timeout expired.
    Terminating,
    /// A pod on the node reports that nothing listens on the node's etcd peer port.
    EtcdNotRunning,
}

/// A failed observation or request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[error("{class}: {message}")]
#[serde(from = "StoredFailure")]
pub struct Failure {
    /// The category of the failure.
    pub class: FailureClass,
    /// A human-readable description. No decision depends on it.
    pub message: String,
    /// The HTTP status, if there was a response. Present in record format 11 and later.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// The specific cause, if recoup handles that cause specially.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<FailureCause>,
}

impl Failure {
    /// A failure with its message truncated to 200 characters.
    pub fn new(class: FailureClass, message: impl fmt::Display) -> Failure {
        Failure::untruncated(class, message).shortened()
    }

    /// A failure with a message of any length.
    pub fn untruncated(class: FailureClass, message: impl fmt::Display) -> Failure {
        Failure { class, message: message.to_string(), status: None, cause: None }
    }

    /// A failure for a response whose status is not 2xx. The text is not truncated.
    pub fn answered(status: u16, text: impl fmt::Display) -> Failure {
        let class = match status {
            429 => FailureClass::Throttled,
            500..=599 => FailureClass::Unavailable,
            400..=499 => FailureClass::Rejected,
            _ => FailureClass::Malformed,
        };
        Failure { class, message: format!("{status} {text}"), status: Some(status), cause: None }
    }

    /// Truncates the message to 200 characters, which is the limit for samples.
    pub fn shortened(self) -> Failure {
        Failure { message: humanize::cut(self.message, 200), ..self }
    }

    /// The message without the leading HTTP status.
    pub fn text(&self) -> &str {
        self.status
            .and_then(|status| self.message.strip_prefix(&format!("{status} ")))
            .unwrap_or(&self.message)
    }

    /// Whether the failure has this cause.
    pub fn is(&self, cause: FailureCause) -> bool {
        self.cause == Some(cause)
    }
}

/// A failure in a record of any format.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredFailure {
    class: FailureClass,
    message: String,
    status: Option<u16>,
    cause: Option<FailureCause>,
}

impl From<StoredFailure> for Failure {
    /// Records before format 11 identify a blocked eviction only by its message. The cause is restored here,
    /// because the verdict of a drain depends on it.
    fn from(StoredFailure { class, message, mut status, mut cause }: StoredFailure) -> Failure {
        if status.is_none()
            && let Some((code, _)) = message.split_once(" a PodDisruptionBudget blocks")
        {
            status = code.parse().ok();
            cause = Some(FailureCause::DisruptionBudget);
        }
        Failure { class, message, status, cause }
    }
}

/// The Leases that the `leases` probe reads.
pub const LEASES: [&str; 2] = ["kube-controller-manager", "kube-scheduler"];

/// The components whose metrics are read.
pub const METERED: [StaticPod; 4] =
    [StaticPod::Etcd, StaticPod::KubeApiserver, StaticPod::KubeControllerManager, StaticPod::KubeScheduler];
