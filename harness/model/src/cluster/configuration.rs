//! The cluster's settings that determine recovery times, each with its source.

use std::{collections::BTreeMap, fmt, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{observation::LEASES, safeguard::Safeguard};
use crate::{defaults::number, time::Span};

/// The keys of [`Configuration::settings`].
pub mod names {
    /// The names of component flags, without the leading dashes.
    #[expect(missing_docs, reason = "the flags are documented by Kubernetes and etcd")]
    pub mod flags {
        pub const LEASE_DURATION: &str = "leader-elect-lease-duration";
        pub const RENEW_DEADLINE: &str = "leader-elect-renew-deadline";
        pub const RETRY_PERIOD: &str = "leader-elect-retry-period";
        pub const NODE_GRACE: &str = "node-monitor-grace-period";
        pub const NODE_MONITOR: &str = "node-monitor-period";
        pub const ETCD_HEARTBEAT: &str = "heartbeat-interval";
        pub const ETCD_ELECTION: &str = "election-timeout";
    }
    /// etcd's `--heartbeat-interval`.
    pub const ETCD_HEARTBEAT: &str = "etcdHeartbeatInterval";
    /// etcd's `--election-timeout`. Each member waits for a random time between one and two timeouts.
    pub const ETCD_ELECTION: &str = "etcdElectionTimeout";
    /// The controller-manager's `--node-monitor-grace-period`.
    pub const NODE_GRACE: &str = "nodeMonitorGracePeriod";
    /// The controller-manager's `--node-monitor-period`.
    pub const NODE_MONITOR: &str = "nodeMonitorPeriod";
    /// How often a kubelet renews its node Lease: a quarter of `nodeLeaseDurationSeconds`. See
    /// `nodeLeaseRenewIntervalFraction` in
    /// <https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/kubelet/kubelet.go>.
    pub const NODE_LEASE_RENEWAL: &str = "nodeLeaseRenewal";
    /// The kubelet's `nodeStatusUpdateFrequency`.
    pub const NODE_STATUS: &str = "nodeStatusUpdateFrequency";
    /// The kubelet's `fileCheckFrequency`, at which it reads the manifests of static pods.
    pub const FILE_CHECK: &str = "fileCheckFrequency";
    /// `RestartSec` of `kubelet.service`.
    pub const KUBELET_RESTART: &str = "kubeletRestartSec";
    /// `RestartSec` of `containerd.service`.
    pub const CONTAINERD_RESTART: &str = "containerdRestartSec";
    /// The default `tolerationSeconds` of pods for nodes that are not ready or unreachable.
    pub const TOLERATION: &str = "defaultToleration";
    /// kube-proxy's `minSyncPeriod`.
    pub const PROXY_SYNC: &str = "kubeProxyMinSyncPeriod";
    /// All keys.
    pub const ALL: [&str; 11] = [
        ETCD_HEARTBEAT,
        ETCD_ELECTION,
        NODE_GRACE,
        NODE_MONITOR,
        NODE_LEASE_RENEWAL,
        NODE_STATUS,
        FILE_CHECK,
        KUBELET_RESTART,
        CONTAINERD_RESTART,
        TOLERATION,
        PROXY_SYNC,
    ];
}

/// A configured duration and its source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Setting {
    /// The value. If instances of the component differ, this is the smallest value.
    pub value: Span,
    /// The largest value, if instances differ.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub most: Option<Span>,
    /// Where the value came from, for example `--leader-elect-lease-duration of kube-scheduler`, or
    /// `default of Kubernetes 1.20`.
    pub source: String,
}

impl Setting {
    /// A setting that is the same for all instances.
    pub fn new(value: impl Into<Duration>, source: impl Into<String>) -> Setting {
        Setting { value: Span(value.into()), most: None, source: source.into() }
    }

    /// The largest value of any instance.
    pub fn most(&self) -> Span {
        self.most.unwrap_or(self.value).max(self.value)
    }

    /// Combines the settings of two instances.
    pub fn and(&self, other: &Setting) -> Setting {
        let least = self.value.min(other.value);
        let most = self.most().max(other.most());
        let source = if self.source == other.source {
            self.source.clone()
        } else {
            format!("{}; {}", self.source, other.source)
        };
        Setting { value: least, most: (most > least).then_some(most), source }
    }
}

/// A value other than a duration, with its source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[expect(missing_docs, reason = "documented on `Setting`")]
pub struct Sourced<T> {
    pub value: T,
    pub source: String,
}

impl<T> Sourced<T> {
    /// A value with its source.
    pub fn new(value: T, source: impl Into<String>) -> Sourced<T> {
        Sourced { value, source: source.into() }
    }
}

/// A configured number and its source.
pub type Count = Sourced<u32>;

/// Whether a component releases its Lease on SIGTERM, so that candidates do not have to wait for it to
/// expire. The value is `None` if this is unknown.
pub type Release = Sourced<Option<bool>>;

/// A component's leader election, with client-go's settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[expect(missing_docs, reason = "named as the flags")]
pub struct Election {
    pub lease_duration: Setting,
    pub renew_deadline: Setting,
    /// The time between two attempts to acquire the Lease. Jitter multiplies it by 1 to 2.2.
    pub retry_period: Setting,
    pub release: Release,
}

/// The load balancer in front of the API servers, with the settings of its health checks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[expect(missing_docs, reason = "named after the HAProxy settings")]
pub struct Balancer {
    /// `haproxy` or `envoy`.
    pub program: String,
    /// Time from the end of a check to the start of the next.
    pub interval: Setting,
    pub timeout: Setting,
    /// The number of consecutive failed checks after which an API server receives no new connections.
    pub fall: Count,
    /// The number of consecutive successful checks after which it receives new connections again.
    pub rise: Count,
    /// The timeout for connecting to an API server.
    pub connect: Setting,
}

/// The settings of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Configuration {
    /// Kubernetes' minor version: 20 for 1.20.
    pub minor: u32,
    /// Number of control plane nodes, each with an etcd member.
    #[serde(default = "number::<3>")]
    pub control_planes: u32,
    /// Leader elections, by Lease.
    pub elections: BTreeMap<String, Election>,
    /// The load balancer; none if there is only one API server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub balancer: Option<Balancer>,
    /// All other settings, by their names in [`names`].
    pub settings: BTreeMap<String, Setting>,
    /// The certificates on the nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub certificates: Vec<Certificate>,
    /// The safeguards that are missing on every API server.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lacks: Vec<Safeguard>,
    /// Warnings about settings that could not be read, differ between instances or will soon cause problems,
    /// and about parts of the cluster that recoup cannot observe.
    #[serde(rename = "doubts")]
    pub warnings: Vec<String>,
}

/// A certificate of a control plane component or a kubelet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Certificate {
    /// The node.
    pub node: String,
    /// The certificate file or kubeconfig that contains the certificate. For a certificate that was read from
    /// a TLS port, the port, for example `of port 6443`.
    pub file: String,
    /// The expiry date, for example `2027-12-21`.
    pub expires: String,
    /// The number of full days that remained when recoup read the certificate. Negative if it had expired.
    pub days_left: i64,
}

impl Certificate {
    /// Whether the certificate has expired or expires within 30 days.
    ///
    /// kubeadm's certificates are valid for a year. A kubelet rotates its own when 10 to 30 % of the lifetime
    /// remains: see `jitteryDuration` in
    /// <https://github.com/kubernetes/client-go/blob/v0.36.2/util/certificate/certificate_manager.go>.
    pub fn expires_soon(&self) -> bool {
        self.days_left < 30
    }

    /// Describes the remaining lifetime, for example `12 days left, until 2027-12-21`.
    pub fn time_left(&self) -> String {
        let Certificate { expires, days_left, .. } = self;
        match days_left {
            ..0 => format!("expired on {expires}"),
            _ => format!("{days_left} days left, until {expires}"),
        }
    }

    /// Groups certificates by file and expiry day, earliest first. Returns one certificate and all nodes of each group.
    pub fn by_expiry(certificates: &[Certificate]) -> Vec<(&Certificate, Vec<&str>)> {
        let mut groups: BTreeMap<(i64, &str), (&Certificate, Vec<&str>)> = BTreeMap::new();
        for one in certificates {
            let (_, nodes) = groups.entry((one.days_left, one.file.as_str())).or_insert((one, Vec::new()));
            nodes.push(&one.node);
        }
        groups.into_values().collect()
    }
}

impl fmt::Display for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let has = if self.days_left < 0 { "" } else { "has " };
        write!(f, "the certificate {} on {} {has}{}", self.file, self.node, self.time_left())
    }
}

impl Configuration {
    /// The defaults of a Kubernetes version on a cluster created by kubeadm and kind. recoup uses them for
    /// settings that it has not read from a cluster.
    pub fn documented(minor: u32, control_planes: u32) -> Configuration {
        let default = |what: &str| format!("default of {what}");
        let version = format!("default of Kubernetes 1.{minor}");
        let seconds = Duration::from_secs;
        let settings = [
            // `TickMs` and `ElectionMs` in
            // <https://github.com/etcd-io/etcd/blob/v3.6.8/server/embed/config.go>.
            (names::ETCD_HEARTBEAT, Duration::from_millis(100), default("etcd")),
            (names::ETCD_ELECTION, seconds(1), default("etcd")),
            // Raised from 40 s by kubernetes/kubernetes#126287. See `NodeMonitorGracePeriod` in
            // <https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/controller/nodelifecycle/config/v1alpha1/defaults.go>.
            (names::NODE_GRACE, seconds(if minor >= 32 { 50 } else { 40 }), version.clone()),
            // `NodeMonitorPeriod` in
            // <https://github.com/kubernetes/cloud-provider/blob/v0.36.2/config/v1alpha1/defaults.go>.
            (names::NODE_MONITOR, seconds(5), version.clone()),
            // A quarter of `nodeLeaseDurationSeconds` (40). For this and the next two, see
            // `SetDefaults_KubeletConfiguration` in
            // <https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/kubelet/apis/config/v1beta1/defaults.go>.
            (names::NODE_LEASE_RENEWAL, seconds(10), version.clone()),
            (names::NODE_STATUS, seconds(10), version.clone()),
            (names::FILE_CHECK, seconds(20), version.clone()),
            // `RestartSec` in
            // <https://github.com/kubernetes-sigs/kind/tree/v0.32.0/images/base/files/etc/systemd/system>.
            (names::KUBELET_RESTART, seconds(1), default("kind's kubelet.service")),
            (names::CONTAINERD_RESTART, seconds(1), default("kind's containerd.service")),
            // `defaultNotReadyTolerationSeconds` in
            // <https://github.com/kubernetes/kubernetes/blob/v1.36.2/plugin/pkg/admission/defaulttolerationseconds/admission.go>.
            (names::TOLERATION, seconds(300), version.clone()),
            // `minSyncPeriod` in
            // <https://github.com/kubernetes-sigs/kind/blob/v0.32.0/pkg/cluster/internal/kubeadm/config.go>.
            (names::PROXY_SYNC, seconds(1), default("kind's kube-proxy")),
        ];
        let settings = settings.map(|(name, value, source)| (name.to_owned(), Setting::new(value, source)));
        let elections = LEASES.map(|lease| (lease.to_owned(), Election::documented(lease, minor)));
        Configuration {
            minor,
            control_planes,
            elections: elections.into(),
            balancer: (control_planes > 1).then(Balancer::haproxy),
            settings: settings.into(),
            certificates: Vec::new(),
            lacks: Vec::new(),
            warnings: Vec::new(),
        }
    }

    /// The setting `name`, or its default if it was not read from the cluster.
    pub fn setting(&self, name: &str) -> Setting {
        let documented = || Configuration::documented(self.minor, self.control_planes).settings.remove(name);
        let found = self.settings.get(name).cloned().or_else(documented);
        found.unwrap_or_else(|| Setting::new(Duration::ZERO, format!("there is no setting {name}")))
    }

    /// The leader election settings for `lease`, or the defaults if they were not read from the cluster.
    pub fn election(&self, lease: &str) -> Election {
        self.elections.get(lease).cloned().unwrap_or_else(|| Election::documented(lease, self.minor))
    }
}

impl Election {
    /// The defaults of kube-controller-manager and kube-scheduler. See
    /// `RecommendedDefaultLeaderElectionConfiguration` in
    /// <https://github.com/kubernetes/component-base/blob/v0.36.0/config/v1alpha1/defaults.go>.
    pub fn documented(lease: &str, minor: u32) -> Election {
        let source = format!("default of Kubernetes 1.{minor}");
        let setting = |seconds| Setting::new(Duration::from_secs(seconds), source.clone());
        Election {
            lease_duration: setting(15),
            renew_deadline: setting(10),
            retry_period: setting(2),
            release: Release::documented(lease, minor),
        }
    }
}

impl Release {
    /// Whether the holder of `lease` releases it on SIGTERM by default in Kubernetes 1.`minor`.
    ///
    /// - kube-scheduler sets `ReleaseOnCancel` since kubernetes/kubernetes#100305, between 1.20 and 1.22:
    ///   <https://github.com/kubernetes/kubernetes/blob/v1.36.2/cmd/kube-scheduler/app/options/options.go>.
    /// - kube-controller-manager needs the feature gate `ControllerManagerReleaseLeaderElectionLockOnExit`,
    ///   which is off at least up to 1.36:
    ///   <https://github.com/kubernetes/kubernetes/blob/v1.36.2/cmd/kube-controller-manager/app/controllermanager.go>.
    ///
    /// Up to 1.36, a few releases in a thousand fail because a renewal is in progress (client-go retries
    /// since March 2026). The Lease then expires as it does after SIGKILL, so the scheduler's value is
    /// unknown for these versions.
    pub fn documented(lease: &str, minor: u32) -> Release {
        let value = match lease {
            "kube-scheduler" if minor >= 37 => Some(true),
            "kube-scheduler" if minor <= 20 => Some(false),
            "kube-controller-manager" if minor <= 36 => Some(false),
            _ => None,
        };
        Release { value, source: format!("Kubernetes 1.{minor}") }
    }
}

impl Balancer {
    /// HAProxy as configured by kind up to 0.31. Health checks use HAProxy's defaults. See
    /// `DefaultConfigTemplate` in
    /// <https://github.com/kubernetes-sigs/kind/blob/v0.31.0/pkg/cluster/internal/loadbalancer/config.go>.
    pub fn haproxy() -> Balancer {
        let source = "default of HAProxy";
        Balancer {
            program: "haproxy".into(),
            interval: Setting::new(Duration::from_secs(2), source),
            // Without `timeout check`, the interval is also the timeout.
            timeout: Setting::new(Duration::from_secs(2), source),
            fall: Count::new(3, source),
            rise: Count::new(2, source),
            connect: Setting::new(Duration::from_secs(5), "timeout connect of kind's haproxy.cfg"),
        }
    }

    /// Envoy as configured by kind 0.32 and later. For the health checks, see `ProxyCDSConfigTemplate` in
    /// <https://github.com/kubernetes-sigs/kind/blob/v0.32.0/pkg/cluster/internal/loadbalancer/config.go>.
    pub fn envoy() -> Balancer {
        let source = "default of kind's Envoy";
        Balancer {
            program: "envoy".into(),
            interval: Setting::new(Duration::from_secs(2), source),
            timeout: Setting::new(Duration::from_secs(3), source),
            fall: Count::new(2, source),
            rise: Count::new(1, source),
            connect: Setting::new(Duration::from_secs(5), "default of Envoy"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_grace_period_follows_the_version() {
        let grace = |minor| Configuration::documented(minor, 3).setting(names::NODE_GRACE).value;
        assert_eq!(
            (grace(20), grace(31), grace(32)),
            (Span::seconds(40), Span::seconds(40), Span::seconds(50))
        );
    }

    #[test]
    fn every_name_has_a_documented_value_with_a_source() {
        let documented = Configuration::documented(36, 3);
        for name in names::ALL {
            let setting = documented.settings.get(name).unwrap_or_else(|| panic!("{name} has no value"));
            assert!(!setting.source.is_empty() && !setting.value.0.is_zero(), "{name}");
        }
        assert_eq!(documented.settings.len(), names::ALL.len());
    }

    #[test]
    fn different_instances_give_an_interval() {
        let a = Setting::new(Duration::from_secs(15), "a");
        let both = a.and(&Setting::new(Duration::from_secs(60), "b"));
        assert_eq!((both.value, both.most()), (Span::seconds(15), Span::seconds(60)));
        assert_eq!(both.source, "a; b");
        assert_eq!(a.and(&a), a);
    }

    #[test]
    fn a_configuration_of_an_older_record_can_be_read() {
        let text = r#"{"minor": 20, "elections": {}, "settings": {}, "doubts": []}"#;
        let read: Configuration = serde_json::from_str(text).expect("an older record");
        assert_eq!((read.control_planes, read.balancer), (3, None));
    }
}
