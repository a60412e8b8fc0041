//! The durations of the model, with their sources. Measured values come from kind clusters with three control
//! plane nodes, on Kubernetes 1.20 and 1.36.

use std::time::Duration;

/// The minor version of Kubernetes that is modelled: 50 s grace period, a scheduler that releases its lease.
pub const MINOR: u32 = 33;

pub const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

pub const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// How long the model runs before a new cluster is returned.
pub const WARM_UP: Duration = secs(60);
/// How often every component checks whether something is due.
pub const TICK: Duration = ms(50);

/// etcd's default `--election-timeout`: <https://etcd.io/docs/v3.5/tuning/>. Each member picks a random
/// timeout of one to two times this value (`resetRandomizedElectionTimeout` in raft.go).
pub const ELECTION: Duration = secs(1);
/// etcd's request timeout: 5 s plus two election timeouts. See `ReqTimeout` in
/// <https://github.com/etcd-io/etcd/blob/main/server/config/config.go>.
pub const ETCD_REQUEST_TIMEOUT: Duration = secs(7);
/// The time from SIGTERM to the exit of an idle process.
pub const EXIT: Duration = ms(50);

/// The time until an API server detects a hung etcd connection: `keepaliveTime` (30 s) plus
/// `keepaliveTimeout` (10 s) in
/// <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/storage/storagebackend/factory/etcd3.go>.
pub const ETCD_KEEPALIVE: Duration = secs(40);
// The load balancer of kind up to 0.31: HAProxy with its documented defaults.

/// The interval between health checks (`inter`).
pub const LB_INTERVAL: Duration = secs(2);
/// The number of consecutive failed checks that mark a backend as down (`fall`).
pub const LB_FALL: u32 = 3;
/// The number of consecutive successful checks that mark a backend as up (`rise`).
pub const LB_RISE: u32 = 2;
/// The timeout for connecting to a backend: `timeout connect` in
/// <https://github.com/kubernetes-sigs/kind/blob/v0.27.0/pkg/cluster/internal/loadbalancer/config.go>.
pub const LB_CONNECT: Duration = secs(5);
/// The time until client-go closes a dead HTTP/2 connection: `readIdleTimeoutSeconds` (30 s) plus
/// `pingTimeoutSeconds` (15 s) in
/// <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/util/net/http.go>.
pub const PING_GIVES_UP: Duration = secs(45);

/// A candidate waits for up to this many retry periods: 1 + `JitterFactor` in
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/leaderelection/leaderelection.go>.
pub const JITTER: f64 = 2.2;
/// The time that a new leader needs to sync its informer caches.
pub const CACHES: Duration = ms(600);

/// The renewal interval of a node's Lease, a quarter of its 40 s duration (`nodeLeaseRenewIntervalFraction`):
/// <https://kubernetes.io/docs/reference/node/node-status/#heartbeats>.
pub const NODE_LEASE: Duration = secs(10);
/// The maximum jitter factor that the kubelet applies to [`NODE_LEASE`].
pub const NODE_LEASE_JITTER: f64 = 1.04;
/// The default `--node-monitor-grace-period` since Kubernetes 1.32.
pub const NODE_GRACE: Duration = secs(50);
/// The default `--node-monitor-period`.
pub const NODE_MONITOR: Duration = secs(5);
/// The `tolerationSeconds` that the DefaultTolerationSeconds admission plugin adds to pods:
/// <https://github.com/kubernetes/kubernetes/blob/master/plugin/pkg/admission/defaulttolerationseconds/admission.go>.
pub const TOLERATION: Duration = secs(300);
/// A node becomes NotReady if its container runtime does not respond for this long (the kubelet's
/// `runtimeState`).
pub const RUNTIME_DOWN: Duration = secs(30);
/// The time until the kubelet restarts an exited container. Its PLEG relists the containers every second.
pub const NOTICE: Duration = ms(600);
/// The time until the kubelet acts on a changed static pod manifest: the inotify event plus the next pod
/// sync.
pub const MANIFEST: Duration = ms(900);
/// The back-off before the second restart of a container. It doubles each time (`backOffPeriod` in
/// kubelet.go).
pub const BACK_OFF: Duration = secs(10);
/// The maximum restart back-off (`MaxContainerBackOff`).
pub const BACK_OFF_MAX: Duration = secs(300);
/// The back-off resets after a container has run for twice the maximum. See `hasExpired` in
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/util/flowcontrol/backoff.go>.
pub const BACK_OFF_RESET: Duration = secs(600);
/// The kubelet restarts an API server after 8 failed liveness probes, 10 s apart (kubeadm's manifests).
pub const LIVENESS: Duration = secs(80);
/// `terminationGracePeriodSeconds`, after which SIGKILL follows. An API server drains for as long (measured on 1.36).
pub const GRACE: Duration = secs(30);
/// `RestartSec` of the kubelet and containerd units in kind:
/// <https://github.com/kubernetes-sigs/kind/blob/main/images/base/files/etc/systemd/system/kubelet.service>.
pub const RESTART_SEC: Duration = secs(1);
/// The time from the binding of an echo pod until its process starts.
pub const POD_START: Duration = ms(1500);
/// The time from the start of an echo pod's process until the pod is Ready.
pub const POD_READY: Duration = ms(300);
/// The time from `deletionTimestamp` until the pod is gone. Echo pods exit immediately on SIGTERM.
pub const POD_STOP: Duration = ms(600);
/// kube-proxy's `minSyncPeriod` in kind:
/// <https://github.com/kubernetes-sigs/kind/blob/main/pkg/cluster/internal/kubeadm/config.go>.
pub const PROXY_SYNC: Duration = secs(1);
