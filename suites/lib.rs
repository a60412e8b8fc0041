//! The suite files that are embedded in the recoup binary.

/// Embeds the listed suite files. Add each new built-in suite to the list below.
macro_rules! suites {
    ($($name:literal),* $(,)?) => {
        /// The built-in suite files, by name.
        pub const SUITES: &[(&str, &str)] =
            &[$(($name, include_str!(concat!($name, ".yaml")))),*];
    };
}

suites![
    // First, because a member that was restarted by another experiment has no round-trip times for a while.
    "etcd/slow-member",
    "failover/control-plane",
    "failover/worker",
    "failover/overlap",
    "failover/power-cut",
    "failover/eviction",
    "etcd/member-loss",
    "etcd/manifest-removed",
    "etcd/leader-loss",
    "etcd/quorum-loss",
    "etcd/cpu-starved",
    "etcd/slow-disk",
    "etcd/full-disk",
    "apiserver/instance-loss",
    "apiserver/slow-network",
    "apiserver/load",
    "controller-manager/lease-expiry",
    "controller-manager/lease-tuning",
    "controller-manager/under-load",
    "scheduler/lease-expiry",
    "scheduler/under-load",
    "kubelet/down",
    "kubelet/crash-patterns",
    "kubelet/partition",
    "node/loss",
    "node/zone-loss",
    "node/zone-partition",
    "runtime/containerd-down",
    "runtime/containerd-crash",
    "workload/kill",
    "workload/latency",
    "slo/pod-start",
    "slo/pod-heal",
    "slo/scale",
    "slo/api-server-down",
    "kube-proxy/down",
    "kube-proxy/balance",
    "kube-proxy/draining",
    "kube-proxy/many-services",
    "ingress/reload",
    "ingress/timeouts",
    "cni/daemon-down",
    "cni/node-restart",
    "admission/webhook-down",
    "dns/api-outage",
    "dns/pod-loss",
    "requests/controller-manager",
    "requests/scheduler",
    "requests/kubelet",
    "requests/kube-proxy",
    "requests/coredns",
    "apiserver/aggregated-api-down",
    "apiserver/noisy-client",
    "apiserver/list-storm",
    "apiserver/graceful-restart",
    "apiserver/load-balancer-outage",
    "etcd/defragmentation",
    "certificates/expiry",
    "state/kubelet",
    "state/containerd",
    "state/kube-proxy",
    "state/controller-manager",
    "state/scheduler",
    "state/apiserver",
    "state/etcd",
    "state/node",
    // Late, because evicted pods do not return to their nodes.
    "drain/nodes",
    // Last, because they change the cluster permanently.
    "certificates/key-rotation",
    "etcd/member-replacement",
    "etcd/restore",
    "upgrade/control-plane",
];

/// The built-in acceptance files, by name, and the suites that they include.
pub const ACCEPTANCE: [(&str, &str); 9] = [
    ("customer", include_str!("acceptance/customer.yaml")),
    ("managed", include_str!("acceptance/managed.yaml")),
    ("self-managed", include_str!("acceptance/self-managed.yaml")),
    ("provider/steady.yaml", include_str!("acceptance/provider/steady.yaml")),
    ("provider/operation.yaml", include_str!("acceptance/provider/operation.yaml")),
    ("provider/state.yaml", include_str!("acceptance/provider/state.yaml")),
    ("provider/pods.yaml", include_str!("acceptance/provider/pods.yaml")),
    ("provider/applications.yaml", include_str!("acceptance/provider/applications.yaml")),
    ("provider/functions.yaml", include_str!("acceptance/provider/functions.yaml")),
];

/// The scenarios of game days.
pub const SCENARIOS: &str = include_str!("gameday/scenarios.yaml");

/// The manifests of the canaries, and the changes that a `change` step can make to them.
pub const CANARIES: &str = include_str!("canaries/canaries.yaml");

/// The known issues of upstream Kubernetes.
pub const KNOWN_ISSUES: &str = include_str!("canaries/known-issues.yaml");

/// The JSON schema of suite files.
pub const SCHEMA: &str = include_str!("schema.json");
