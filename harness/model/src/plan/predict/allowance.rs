//! Times that no setting determines: how long programs take to start, and the delays of a busy machine. Allowances are added
//! to upper bounds only.

use std::time::Duration;

/// An upper bound for a time that no setting determines.
pub(super) struct Allowance {
    pub(super) value: Duration,
    pub(super) what: &'static str,
    pub(super) source: &'static str,
}

/// Each allowance: its milliseconds, what it is for, and its source.
macro_rules! allowances {
    ($($(#[$doc:meta])* $name:ident: $millis:literal, $what:literal, $source:literal;)*) => {
        $($(#[$doc])* pub(super) const $name: Allowance =
            Allowance { value: Duration::from_millis($millis), what: $what, source: $source };)*
    };
}

allowances! {
    /// The command and its evidence take seconds on a busy machine.
    ACT: 3000, "a command on a node", "allowance: 0.1s measured on an idle machine";
    /// `plegRelistPeriod`
    NOTICE: 1000, "the kubelet lists its containers", "constant of the kubelet: every 1s";
    CONTAINER_START: 5000, "the container starts",
        "allowance: Kubernetes' service level for a whole pod is 5s, about 1s measured";
    /// Ready 1.3 s after SIGKILL, including the start of the container (Kubernetes 1.36 in kind).
    ETCD_START: 5000, "etcd opens its log and its ports", "allowance: about 1s measured";
    /// Ready 5.7 s after SIGKILL (1.36).
    API_START: 20_000, "the API server starts and fills its caches", "allowance: 4 to 6s measured";
    /// From the start to a successful health check.
    KUBELET_START: 5000, "the kubelet starts", "allowance: 1 to 2s measured";
    NODE_START: 40_000, "the node boots and starts its kubelet", "allowance: about 10s measured with kind";
    /// The controllers fill their caches first.
    CONTROLLERS_START: 10_000, "the new lease holder starts its controllers", "allowance: about 2s measured";
    SCHEDULER_START: 5000, "the new lease holder fills its caches", "allowance: less than 1s measured";
    /// A vote is written before it is given, and the new leader's first entry before it counts.
    VOTES: 500, "votes are written to disk", "allowance: 5 to 25ms measured";
    RESUME: 10_000, "the thawed process catches up and reconnects", "allowance: 0.2 to 2.4s measured";
    POD_START: 5000, "a pod is scheduled and started", "Kubernetes' service level for pod startup (p99)";
    /// The workload ends at once on SIGTERM.
    POD_STOP: 5000, "the kubelet stops the pod's container", "allowance: 0.3 to 2s measured";
    CONTROLLER: 2000, "a controller handles the change",
        "Kubernetes' service level for two mutating API calls, 1s each (p99)";
    /// `--node-eviction-rate`. A zone of kind's has two nodes.
    ZONE_TAINT: 10_000, "the zone's control plane may be tainted first",
        "default of kube-controller-manager: a node per zone every 10s";
    LB_RETRIES: 3000, "the load balancer retries the dead server", "default of HAProxy: 3 retries, 1s apart";
    /// `backOffPeriod`
    BACK_OFF: 10_000, "restart back-off, if the container was already restarted", "constant of the kubelet: 10s";
    /// On `Stop`, etcd waits for a new leader for up to `ReqTimeout`: 5 s and two election timeouts.
    HAND_OVER: 7000, "the terminated member first transfers leadership", "constant of etcd: 5s and two election timeouts";
    /// `ReqTimeout`, which the initial check of the data takes if a peer accepts connections and does not respond. 27 s in
    /// OpenShift's etcd 3.6.13 (measured).
    HASHES: 5000, "members that start together wait for each other's hashes",
        "constant of etcd: 5s and two election timeouts";
    DRAIN: 60_000, "the terminated API server first finishes requests", "default of --request-timeout";
    GRACE: 1000, "grace period of the deleted pod", "terminationGracePeriodSeconds of the workload";
    /// apimachinery, net/http.go
    PING: 45_000, "the client closes the silent connection",
        "constants of Kubernetes' clients: a ping after 30s, 15s for its response";
    /// kubeadm's liveness probe requests `/livez`, which includes etcd. The eighth failure comes at most 80 s after the first
    /// request, and may run into its timeout.
    LIVENESS: 95_000, "the kubelet stops the API server, because its liveness probe fails without etcd",
        "kubeadm's liveness probe: 8 failures 10s apart, timeout 15s";
    /// Without an API server, each attempt to delete the mirror pod takes 34 s, and the kubelet's loop waits for it.
    MIRROR_POD: 102_000, "the kubelet waits for its own API server to delete the mirror pod",
        "allowance: three attempts of 34s; 40 to 95s measured on Kubernetes 1.36";
    STATIC_POD_GRACE: 30_000, "grace period of the static pod", "default of terminationGracePeriodSeconds";
}

/// For other work on the machine: all nodes share it, and it often has only two cores. It delays a process by a second or
/// two, and longer work in proportion.
pub(super) fn busy_machine(rest: Duration) -> Allowance {
    Allowance {
        value: (rest / 5).max(Duration::from_secs(2)),
        what: "delays on a busy machine",
        source: "allowance: a fifth of the rest, at least 2s",
    }
}

/// The pause of an API server's etcd client (gRPC) before its next attempt to connect. Pauses begin with 1 s and grow by a
/// factor of 1.6 with a jitter of 0.2, so after an outage L the next attempt is at most 1.2 * (1 s + 0.6 L) away.
pub(super) fn reconnect_to_etcd(outage: Duration) -> Allowance {
    Allowance {
        value: (Duration::from_secs(1) + outage.mul_f64(0.6)).mul_f64(1.2),
        what: "the API server reconnects to its etcd member: 1.2 * (1s + 0.6 of the outage)",
        source: "constants of gRPC's connection back-off: factor 1.6, jitter 0.2",
    }
}

/// An API server's etcd client closes a connection after this long without a response (keep-alive 30 s + 10 s).
pub(super) const ETCD_KEEPALIVE: Duration = Duration::from_secs(40);

/// client-go multiplies the pause between two attempts for a Lease by up to 1 + `JitterFactor`.
pub(super) const JITTER: f64 = 2.2;

/// A kubelet multiplies the pause between two renewals of its node Lease by up to this.
pub(super) const NODE_LEASE_JITTER: f64 = 1.04;
