//! Allowances: times that no cluster setting determines, such as process startup and delays from CPU
//! contention. They are added only to the upper bound of a prediction.

use std::time::Duration;

/// An upper bound for a time that no setting determines.
pub(super) struct Allowance {
    pub(super) value: Duration,
    pub(super) what: &'static str,
    pub(super) source: &'static str,
}

/// Defines allowances as `NAME: milliseconds, description, source;`.
macro_rules! allowances {
    ($($(#[$doc:meta])* $name:ident: $millis:literal, $what:literal, $source:literal;)*) => {
        $($(#[$doc])* pub(super) const $name: Allowance =
            Allowance { value: Duration::from_millis($millis), what: $what, source: $source };)*
    };
}

allowances! {
    /// Running a command and verifying its effect can take seconds on a busy host.
    ACT: 3000, "recoup runs a command on a node", "allowance: 0.1s measured on an idle host";
    /// `genericPlegRelistPeriod` in
    /// <https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/kubelet/kubelet.go>.
    NOTICE: 1000, "the kubelet lists its containers", "constant of the kubelet: every 1s";
    CONTAINER_START: 5000, "the container starts",
        "allowance: the Kubernetes SLO for pod startup is 5s, about 1s measured";
    /// Ready 1.3 s after SIGKILL, including the start of the container (Kubernetes 1.36 in kind).
    ETCD_START: 5000, "etcd opens its write-ahead log and its ports", "allowance: about 1s measured";
    /// Ready 5.7 s after SIGKILL (1.36).
    API_START: 20_000, "the API server starts and fills its caches", "allowance: 4 to 6s measured";
    /// From the start to a successful health check.
    KUBELET_START: 5000, "the kubelet starts", "allowance: 1 to 2s measured";
    NODE_START: 40_000, "the node boots and starts its kubelet", "allowance: about 10s measured with kind";
    /// The controllers fill their caches first.
    CONTROLLERS_START: 10_000, "the new lease holder starts its controllers", "allowance: about 2s measured";
    SCHEDULER_START: 5000, "the new lease holder fills its caches", "allowance: less than 1s measured";
    /// A member persists its vote before sending it, and the new leader must persist its first entry.
    VOTES: 500, "votes are written to disk", "allowance: 5 to 25ms measured";
    RESUME: 10_000, "the resumed process catches up and reconnects", "allowance: 0.2 to 2.4s measured";
    /// <https://github.com/kubernetes/community/blob/master/sig-scalability/slos/pod_startup_latency.md>
    POD_START: 5000, "a pod is scheduled and started", "Kubernetes SLO for pod startup (p99)";
    /// Echo pods exit immediately on SIGTERM.
    POD_STOP: 5000, "the kubelet stops the pod's container", "allowance: 0.3 to 2s measured";
    CONTROLLER: 2000, "a controller handles the change",
        "Kubernetes SLO for two mutating API calls, 1s each (p99)";
    /// A zone in recoup's kind clusters has two nodes. See `--node-eviction-rate` in
    /// <https://github.com/kubernetes/kubernetes/blob/v1.36.2/cmd/kube-controller-manager/app/options/nodelifecyclecontroller.go>.
    ZONE_TAINT: 10_000, "the zone's control plane node may be tainted first",
        "default of kube-controller-manager: a node per zone every 10s";
    LB_RETRIES: 3000, "the load balancer retries the failed API server", "default of HAProxy: 3 retries, 1s apart";
    /// `initialCrashLoopBackOff` in
    /// <https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/kubelet/kubelet.go>.
    BACK_OFF: 10_000, "restart back-off, if the container was already restarted", "constant of the kubelet: 10s";
    /// On `Stop`, etcd waits for a new leader for up to 5 s plus two election timeouts. See `ReqTimeout` in
    /// <https://github.com/etcd-io/etcd/blob/v3.6.8/server/config/config.go>.
    HAND_OVER: 7000, "the terminated member first transfers leadership", "constant of etcd: 5s and two election timeouts";
    /// The initial corruption check waits for `ReqTimeout` if a peer accepts connections but does not
    /// respond. See `getPeerHashKVs` in
    /// <https://github.com/etcd-io/etcd/blob/v3.6.8/server/etcdserver/corrupt.go>. OpenShift's etcd 3.6.13
    /// was measured to wait 27 s.
    HASHES: 5000, "members that start together wait for each other's hashes",
        "constant of etcd: 5s and two election timeouts";
    /// `ShutdownTimeout` in <https://github.com/kubernetes/apiserver/blob/v0.36.0/pkg/server/config.go>.
    DRAIN: 60_000, "the terminating API server drains in-flight requests", "default of --request-timeout";
    GRACE: 1000, "grace period of the deleted pod", "terminationGracePeriodSeconds of the echo pods";
    /// `readIdleTimeoutSeconds` and `pingTimeoutSeconds` in
    /// <https://github.com/kubernetes/apimachinery/blob/v0.36.2/pkg/util/net/http.go>.
    PING: 45_000, "the client closes the unresponsive connection",
        "defaults of client-go: an HTTP/2 ping after 30s, 15s for its response";
    /// kubeadm's liveness probe requests `/livez`, which checks etcd. The eighth probe starts at most 80 s
    /// after the first, and may take its full timeout. See `LivenessProbe` in
    /// <https://github.com/kubernetes/kubernetes/blob/v1.36.2/cmd/kubeadm/app/util/staticpod/utils.go>.
    LIVENESS: 95_000, "the kubelet stops the API server, because its liveness probe fails without etcd",
        "kubeadm's liveness probe: 8 failures 10s apart, timeout 15s";
    /// Without an API server, each attempt to delete the mirror pod takes 34 s, and the kubelet's loop waits for it.
    MIRROR_POD: 102_000, "the kubelet waits for its own API server to delete the mirror pod",
        "allowance: three attempts of 34s; 40 to 95s measured on Kubernetes 1.36";
    /// `DefaultTerminationGracePeriodSeconds` in
    /// <https://github.com/kubernetes/api/blob/v0.36.2/core/v1/types.go>.
    STATIC_POD_GRACE: 30_000, "grace period of the static pod", "default of terminationGracePeriodSeconds";
}

/// The allowance for CPU contention. All nodes share one host, which often has only two cores. Contention
/// delays a process by a second or two, and longer work proportionally.
pub(super) fn busy_host(rest: Duration) -> Allowance {
    Allowance {
        value: (rest / 5).max(Duration::from_secs(2)),
        what: "delays on a busy host",
        source: "allowance: a fifth of the other terms, at least 2s",
    }
}

/// How long an API server's etcd client may wait before it reconnects.
///
/// gRPC's back-off starts at 1 s and grows by a factor of 1.6 with a jitter of 0.2. After an outage of length
/// L, the next attempt is therefore at most 1.2 * (1 s + 0.6 L) away. See `DefaultConfig` in
/// <https://github.com/grpc/grpc-go/blob/v1.82.1/backoff/backoff.go>.
pub(super) fn reconnect_to_etcd(outage: Duration) -> Allowance {
    Allowance {
        value: (Duration::from_secs(1) + outage.mul_f64(0.6)).mul_f64(1.2),
        what: "the API server reconnects to its etcd member: 1.2 * (1s + 0.6 of the outage)",
        source: "constants of gRPC's connection back-off: factor 1.6, jitter 0.2",
    }
}

/// An API server's etcd client closes a connection after this long without a response (keep-alive 30 s + 10
/// s). See `keepaliveTime` in
/// <https://github.com/kubernetes/apiserver/blob/v0.36.0/pkg/storage/storagebackend/factory/etcd3.go>.
pub(super) const ETCD_KEEPALIVE: Duration = Duration::from_secs(40);

/// client-go multiplies the retry period by up to 1 + `JitterFactor`. See `acquire` in
/// <https://github.com/kubernetes/client-go/blob/v0.36.2/tools/leaderelection/leaderelection.go>.
pub(super) const JITTER: f64 = 2.2;

/// The maximum factor by which jitter stretches a kubelet's node Lease renewal interval. See `Run` in
/// <https://github.com/kubernetes/component-helpers/blob/v0.36.2/apimachinery/lease/controller.go>.
pub(super) const NODE_LEASE_JITTER: f64 = 1.04;
