//! Every duration of the model with its source. "Measured" means: on kind clusters of Kubernetes 1.20 and 1.36 with
//! three control planes.

use std::time::Duration;

/// The minor version of Kubernetes that is modelled: 50 s grace period, a scheduler that releases its lease.
pub const MINOR: u32 = 33;

pub const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

pub const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// How long a cluster has been running when it is handed out.
pub const WARM_UP: Duration = secs(60);
/// How often every component checks whether something is due.
pub const TICK: Duration = ms(50);

/// etcd's `--election-timeout`: members draw theirs from once to twice this (raft.go, resetRandomizedElectionTimeout).
pub const ELECTION: Duration = secs(1);
/// A request that raft does not answer: 5 s and two election timeouts (etcd's `ReqTimeout`).
pub const ETCD_REQUEST_TIMEOUT: Duration = secs(7);
/// From SIGTERM to the exit of a process that has nothing to finish.
pub const EXIT: Duration = ms(50);

/// keep-alive of an API server's etcd client: 30 s + 10 s (apiserver, storage/storagebackend/factory/etcd3.go).
pub const ETCD_KEEPALIVE: Duration = secs(40);
// The load balancer of kind up to 0.31: HAProxy with its documented defaults.

/// `inter`.
pub const LB_INTERVAL: Duration = secs(2);
/// `fall`.
pub const LB_FALL: u32 = 3;
/// `rise`.
pub const LB_RISE: u32 = 2;
/// `timeout connect` in kind's configuration: a connection that leads to no server is given up.
pub const LB_CONNECT: Duration = secs(5);
/// Silence until an HTTP/2 client pings plus the ping's timeout (apimachinery, net/http.go: 30 s + 15 s).
pub const PING_GIVES_UP: Duration = secs(45);

/// A candidate waits for up to this many retry periods: 1 + `JitterFactor`.
pub const JITTER: f64 = 2.2;
/// From acquisition to working controllers: informers fill their caches.
pub const CACHES: Duration = ms(600);

/// Node lease renewal: a quarter of its 40 s (`nodeLeaseRenewIntervalFraction`).
pub const NODE_LEASE: Duration = secs(10);
/// The kubelet stretches that by up to so much.
pub const NODE_LEASE_JITTER: f64 = 1.04;
/// `--node-monitor-grace-period`: 50 s from 1.32.
pub const NODE_GRACE: Duration = secs(50);
/// `--node-monitor-period`.
pub const NODE_MONITOR: Duration = secs(5);
/// Tolerations that the DefaultTolerationSeconds admission adds.
pub const TOLERATION: Duration = secs(300);
/// A runtime that did not answer for this long makes its node not ready (kubelet's `runtimeState`).
pub const RUNTIME_DOWN: Duration = secs(30);
/// The kubelet lists containers every second (PLEG's relist) and then starts what is missing.
pub const NOTICE: Duration = ms(600);
/// A changed manifest directory: inotify, and the next sync of the pod.
pub const MANIFEST: Duration = ms(900);
/// Back-off before the second restart of a container; doubles (kubelet.go, `backOffPeriod`).
pub const BACK_OFF: Duration = secs(10);
/// The largest (`MaxContainerBackOff`).
pub const BACK_OFF_MAX: Duration = secs(300);
/// A container that ran twice the maximum starts afresh (flowcontrol.Backoff).
pub const BACK_OFF_RESET: Duration = secs(600);
/// The kubelet ends an API server that fails 8 liveness probes 10 s apart (kubeadm's manifests).
pub const LIVENESS: Duration = secs(80);
/// `terminationGracePeriodSeconds`, after which SIGKILL follows. An API server drains for as long (measured on 1.36).
pub const GRACE: Duration = secs(30);
/// `RestartSec` of kubelet and containerd in kind.
pub const RESTART_SEC: Duration = secs(1);
/// A workload pod from its binding to a serving process.
pub const POD_START: Duration = ms(1500);
/// From a serving process to a Ready condition.
pub const POD_READY: Duration = ms(300);
/// From a deletion mark to the pod's end: the workload ends at once on SIGTERM.
pub const POD_STOP: Duration = ms(600);
/// `minSyncPeriod` of kube-proxy in kind.
pub const PROXY_SYNC: Duration = secs(1);
