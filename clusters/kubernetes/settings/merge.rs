//! Merges the settings of all nodes. If instances differ, the result is a range and an entry in `warnings`.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;
use recoup_model::cluster::{
    configuration::{Configuration, Election, Release, Setting, names},
    observation::LEASES,
    safeguard::Safeguard,
};
use recoup_node::Settings;
use serde_json::Value;

use super::{
    certificates,
    node::{Flags, SettingsError, kubelet_flags, parse_duration, pod_flags, read_file, unit_restart},
};
use crate::ClusterError;

/// A node with its settings, or why they could not be read.
pub struct NodeSettings {
    pub name: String,
    pub control_plane: bool,
    pub settings: Result<Settings, ClusterError>,
}

/// A static pod on one control plane node.
struct Instance<'a> {
    node: &'a str,
    flags: Flags,
    settings: &'a Settings,
}

type ParseFlag = fn(&str) -> Option<Duration>;

/// The settings that come from flags of static pods. A setting with two flags becomes a range that covers
/// both values.
const FLAGS: [(&str, &str, &str, ParseFlag); 6] = [
    (names::ETCD_HEARTBEAT, "etcd", names::flags::ETCD_HEARTBEAT, parse_millis),
    (names::ETCD_ELECTION, "etcd", names::flags::ETCD_ELECTION, parse_millis),
    (names::NODE_GRACE, "kube-controller-manager", names::flags::NODE_GRACE, parse_duration),
    (names::NODE_MONITOR, "kube-controller-manager", names::flags::NODE_MONITOR, parse_duration),
    (names::TOLERATION, "kube-apiserver", "default-unreachable-toleration-seconds", parse_seconds),
    (names::TOLERATION, "kube-apiserver", "default-not-ready-toleration-seconds", parse_seconds),
];

fn parse_millis(text: &str) -> Option<Duration> {
    text.parse().ok().map(Duration::from_millis)
}

fn parse_seconds(text: &str) -> Option<Duration> {
    text.parse().ok().map(Duration::from_secs)
}

/// The configuration of a cluster without its kube-proxy and load balancer. A setting that could not be read gets its
/// documented default and an entry in `warnings`.
pub fn merge(nodes: &[NodeSettings], minor: u32) -> Configuration {
    let planes = nodes.iter().filter(|node| node.control_plane).count();
    let documented = Configuration::documented(minor, u32::try_from(planes).unwrap_or(u32::MAX));
    let mut config = documented.clone();
    let mut warnings = Vec::new();
    let mut read = Vec::new();
    for node in nodes {
        match &node.settings {
            Ok(settings) => read.push((node, settings)),
            Err(why) => warnings.push(format!(
                "could not read the settings of {}, so recoup assumes the documented defaults: {why}",
                node.name
            )),
        }
    }
    let mut pods: BTreeMap<&str, Vec<Instance>> = BTreeMap::new();
    for pod in ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"] {
        let instances = pods.entry(pod).or_default();
        for &(node, settings) in read.iter().filter(|(node, _)| node.control_plane) {
            let node = node.name.as_str();
            match pod_flags(settings, pod) {
                Ok(flags) => instances.push(Instance { node, flags, settings }),
                Err(why) => warnings.push(format!(
                    "could not read the flags of {pod} on {node}, so recoup assumes the documented \
                     defaults: {why}"
                )),
            }
        }
    }
    let servers = &pods["kube-apiserver"];
    let is_lacking = |safeguard: &Safeguard| {
        let lacks =
            |server: &Instance<'_>| safeguard.is_lacking(|name| server.flags.get(name), pods["etcd"].len());
        !servers.is_empty() && servers.len() == planes && servers.iter().all(lacks)
    };
    config.lacks = Safeguard::ALL.into_iter().filter(is_lacking).collect();

    let mut merged: BTreeMap<&str, Setting> = BTreeMap::new();
    for (name, pod, flag, parse) in FLAGS {
        let label = format!("--{flag} of {pod}");
        let mut values = Vec::new();
        for Instance { node, flags, .. } in &pods[pod] {
            let text = flags.get(flag);
            let value = text.and_then(parse);
            if let (Some(text), None) = (text, value) {
                warnings.push(format!("could not parse --{flag}={text} of {pod} on {node}"));
            }
            let setting = value.map(|value| Setting::new(value, label.clone()));
            values.push((*node, setting.unwrap_or_else(|| documented.setting(name))));
        }
        if let Some(setting) = merge_instances(&label, values, &mut warnings) {
            let both = merged.get(name).map(|other| other.and(&setting));
            merged.insert(name, both.unwrap_or(setting));
        }
    }
    for lease in LEASES {
        // With these flags, no instance holds the default Lease.
        let is_elsewhere = |Instance { flags, .. }: &Instance<'_>| {
            flags.get("leader-elect") == Some("false")
                || flags.get("leader-elect-resource-name").is_some_and(|name| name != lease)
        };
        if pods[lease].iter().any(is_elsewhere) {
            warnings.push(format!(
                "{lease} does not use the Lease kube-system/{lease} for leader election, so recoup does \
                 not observe that Lease"
            ));
            config.elections.remove(lease);
            continue;
        }
        let election = merge_elections(lease, &pods[lease], minor, &mut warnings);
        config.elections.insert(lease.to_owned(), election);
    }
    let mut by_name: BTreeMap<&str, Vec<(&str, Setting)>> = BTreeMap::new();
    for (node, settings) in read {
        for (name, setting) in read_kubelet(&node.name, settings, &documented, &mut warnings) {
            by_name.entry(name).or_default().push((&node.name, setting));
        }
        let certificates = certificates::read(&node.name, settings, Timestamp::now(), &mut warnings);
        config.certificates.extend(certificates);
    }
    for (name, values) in by_name {
        merged.extend(merge_instances(name, values, &mut warnings).map(|setting| (name, setting)));
    }
    config.settings.extend(merged.into_iter().map(|(name, setting)| (name.to_owned(), setting)));
    config.warnings = warnings;
    config
}

/// Merges the values that the nodes have for one setting. Returns `None` if `values` is empty.
fn merge_instances(label: &str, values: Vec<(&str, Setting)>, warnings: &mut Vec<String>) -> Option<Setting> {
    let first = values.first()?.1.clone();
    if values.iter().all(|(_, setting)| setting.value == first.value) {
        return Some(first);
    }
    let described: Vec<String> =
        values.iter().map(|(node, setting)| format!("{} on {node}", setting.value)).collect();
    warnings.push(format!("{label} differs between instances: {}", described.join(", ")));
    Some(values.iter().skip(1).fold(first, |all, (_, setting)| all.and(setting)))
}

fn merge_elections(
    lease: &str,
    instances: &[Instance<'_>],
    minor: u32,
    warnings: &mut Vec<String>,
) -> Election {
    let documented = Election::documented(lease, minor);
    let mut times: [Vec<(&str, Setting)>; 3] = Default::default();
    let mut releases = Vec::new();
    for Instance { node, flags, settings } in instances {
        let file = match read_file(settings, "scheduler config").filter(|_| lease == "kube-scheduler") {
            None if flags.get("config").is_some() => Err(SettingsError::NoConfigFile),
            file => file.unwrap_or(Ok(Value::Null)),
        };
        let file = file.unwrap_or_else(|why| {
            warnings.push(format!("the configuration file of {lease} on {node} could not be read: {why}"));
            Value::Null
        });
        if flags.gate(&["CoordinatedLeaderElection"]).is_some_and(|(_, on)| on) {
            warnings.push(format!(
                "{lease} on {node} uses coordinated leader election, which the predicted failover time \
                 does not take into account"
            ));
        }
        let given = [
            (names::flags::LEASE_DURATION, "leaseDuration", &documented.lease_duration),
            (names::flags::RENEW_DEADLINE, "renewDeadline", &documented.renew_deadline),
            (names::flags::RETRY_PERIOD, "retryPeriod", &documented.retry_period),
        ];
        for (values, (flag, key, default)) in times.iter_mut().zip(given) {
            // A flag on the command line has precedence over the file.
            let in_flag = flags.get(flag).and_then(parse_duration);
            let in_flag = in_flag.map(|value| Setting::new(value, format!("--{flag} of {lease}")));
            let in_file = file["leaderElection"][key]
                .as_str()
                .and_then(parse_duration)
                .filter(|value| !value.is_zero());
            let in_file =
                in_file.map(|value| Setting::new(value, format!("leaderElection in the file of {lease}")));
            values.push((*node, in_flag.or(in_file).unwrap_or_else(|| default.clone())));
        }
        releases.push(match flags.gate(&["Release", "LeaderElection"]) {
            Some((gate, on)) => Release { value: Some(on), source: format!("feature gate {gate}") },
            None => Release::documented(lease, minor),
        });
    }
    let [lease_duration, renew_deadline, retry_period] = times;
    let mut merge_times = |what: &str, values, default| {
        merge_instances(&format!("{what} of {lease}"), values, warnings).unwrap_or(default)
    };
    let differ = releases.iter().any(|release| release.value != releases[0].value);
    Election {
        lease_duration: merge_times("lease duration", lease_duration, documented.lease_duration),
        renew_deadline: merge_times("renew deadline", renew_deadline, documented.renew_deadline),
        retry_period: merge_times("retry period", retry_period, documented.retry_period),
        release: if differ {
            Release { value: None, source: "instances that differ".into() }
        } else {
            releases.into_iter().next().unwrap_or(documented.release)
        },
    }
}

/// Reads a node's kubelet settings, and how systemd restarts the kubelet and containerd.
fn read_kubelet(
    node: &str,
    settings: &Settings,
    documented: &Configuration,
    warnings: &mut Vec<String>,
) -> Vec<(&'static str, Setting)> {
    let file = read_file(settings, "kubelet config");
    let file = file.unwrap_or(Err(SettingsError::NoKubeletConfig));
    let file = file.unwrap_or_else(|why| {
        warnings.push(format!("the kubelet's configuration file on {node} could not be read: {why}"));
        Value::Null
    });
    let flags = kubelet_flags(settings);
    let pick = |name: &'static str, flag: &str, key: &str| {
        let in_flag =
            flags.get(flag).and_then(parse_duration).map(|value| (value, format!("--{flag} of the kubelet")));
        let in_file =
            || Some((parse_duration(file[key].as_str()?)?, format!("{key} of the kubelet's config.yaml")));
        // Zero means the default.
        let given = in_flag.or_else(in_file).filter(|(value, _)| !value.is_zero());
        (name, given.map_or_else(|| documented.setting(name), |(value, source)| Setting::new(value, source)))
    };
    let lease = file["nodeLeaseDurationSeconds"].as_u64().filter(|seconds| *seconds > 0);
    let renewal = lease.map(|seconds| {
        // The kubelet renews its Lease after a quarter of the duration (`nodeLeaseRenewIntervalFraction`).
        let period = Duration::from_secs(seconds) / 4;
        Setting::new(period, "a quarter of the kubelet's nodeLeaseDurationSeconds")
    });
    let mut found = vec![
        pick(names::FILE_CHECK, "file-check-frequency", "fileCheckFrequency"),
        pick(names::NODE_STATUS, "node-status-update-frequency", "nodeStatusUpdateFrequency"),
        (names::NODE_LEASE_RENEWAL, renewal.unwrap_or_else(|| documented.setting(names::NODE_LEASE_RENEWAL))),
    ];
    for (name, unit) in [(names::KUBELET_RESTART, "kubelet"), (names::CONTAINERD_RESTART, "containerd")] {
        let Some((restart, pause)) = unit_restart(settings, unit) else {
            warnings.push(format!("RestartSec of {unit}.service on {node} could not be read"));
            continue;
        };
        if restart != "always" && restart != "on-failure" {
            warnings.push(format!(
                "{unit}.service on {node} has Restart={restart}, so systemd may not restart it after a crash"
            ));
        }
        found.push((name, Setting::new(pause, format!("RestartSec of {unit}.service"))));
    }
    found
}

#[cfg(test)]
mod tests {
    use recoup_model::time::Span;

    use super::*;
    use crate::kubernetes::settings::node::recorded;

    const NODE: &str = include_str!("../../tests/settings/control-plane-1.20.txt");

    fn node(name: &str, text: &str) -> NodeSettings {
        NodeSettings { name: name.into(), control_plane: true, settings: Ok(recorded(text)) }
    }

    #[test]
    fn a_real_cluster_of_defaults_has_documented_values_and_no_warnings() {
        let config = merge(&[node("a", NODE), node("b", NODE), node("c", NODE)], 20);
        assert_eq!(config.warnings, Vec::<String>::new());
        let documented = Configuration::documented(20, 3);
        for name in names::ALL {
            assert_eq!(config.setting(name).value, documented.setting(name).value, "{name}");
        }
        assert_eq!(config.setting(names::KUBELET_RESTART).source, "RestartSec of kubelet.service");
        assert_eq!(config.election("kube-scheduler"), documented.election("kube-scheduler"));
        assert_eq!(config.control_planes, 3);
    }

    #[test]
    fn an_instance_that_differs_is_included_and_reported() {
        let other = NODE.replace(
            "    - --leader-elect=true\n    - --port=0\n    image: registry.example/kube-scheduler",
            "    - --leader-elect=true\n    - --leader-elect-lease-duration=60s\n    image: registry.example/kube-scheduler",
        );
        assert_ne!(other, NODE);
        let config = merge(&[node("a", NODE), node("b", &other)], 20);
        let lease = config.election("kube-scheduler").lease_duration;
        assert_eq!((lease.value, lease.most()), (Span::seconds(15), Span::seconds(60)));
        assert_eq!(
            config.warnings,
            ["lease duration of kube-scheduler differs between instances: 15 s on a, 60 s on b"]
        );
        assert_eq!(config.election("kube-controller-manager").lease_duration.most, None);
    }

    /// Otherwise the cluster would never be healthy: nobody renews that Lease.
    #[test]
    fn a_component_without_leader_election_has_no_lease() {
        let alone = NODE.replace(
            "    - --leader-elect=true\n    - --port=0\n    image: registry.example/kube-scheduler",
            "    - --leader-elect=false\n    - --port=0\n    image: registry.example/kube-scheduler",
        );
        assert_ne!(alone, NODE);
        let config = merge(&[node("a", &alone)], 20);
        assert_eq!(config.elections.keys().collect::<Vec<_>>(), ["kube-controller-manager"]);
        assert_eq!(config.warnings.len(), 1, "{:?}", config.warnings);
    }

    #[test]
    fn an_unreadable_setting_is_reported_and_gets_the_documented_default() {
        let error = ClusterError::Kubernetes { doing: "read".into(), source: "no response".into() };
        let dead = NodeSettings { settings: Err(error), ..node("b", "") };
        let config = merge(&[node("a", NODE), dead], 20);
        assert_eq!(config.warnings.len(), 1, "{:?}", config.warnings);
        assert!(config.warnings[0].contains("settings of b") && config.warnings[0].contains("no response"));
        let empty = merge(&[node("a", "")], 20);
        assert!(
            empty.warnings.iter().any(|warning| warning.contains("flags of etcd on a")),
            "{:?}",
            empty.warnings
        );
        assert_eq!(
            empty.setting(names::ETCD_ELECTION),
            Configuration::documented(20, 1).setting(names::ETCD_ELECTION)
        );
    }

    #[test]
    fn tuned_flags_files_and_units_are_followed_with_their_sources() {
        let tuned = NODE
            .replace(
                "    - etcd\n",
                "    - etcd\n    - --election-timeout=5000\n    - --heartbeat-interval=500\n",
            )
            .replace("fileCheckFrequency: 0s", "fileCheckFrequency: 2s\nnodeLeaseDurationSeconds: 8")
            .replace("RestartUSec=1s", "RestartUSec=10s")
            .replace(
                "    - kube-apiserver\n",
                "    - kube-apiserver\n    - --default-unreachable-toleration-seconds=30\n",
            );
        let config = merge(&[node("a", &tuned)], 20);
        let value = |name| (config.setting(name).value, config.setting(name).source);
        assert_eq!(value(names::ETCD_ELECTION), (Span::seconds(5), "--election-timeout of etcd".into()));
        assert_eq!(value(names::ETCD_HEARTBEAT).0, Span::millis(500));
        assert_eq!(value(names::FILE_CHECK).0, Span::seconds(2));
        assert_eq!(value(names::NODE_LEASE_RENEWAL).0, Span::seconds(2));
        assert_eq!(value(names::KUBELET_RESTART).0, Span::seconds(10));
        let toleration = config.setting(names::TOLERATION);
        assert_eq!((toleration.value, toleration.most()), (Span::seconds(30), Span::seconds(300)));
    }

    #[test]
    fn a_unit_without_automatic_restart_is_reported() {
        let text = NODE.replacen("Restart=always", "Restart=no", 1);
        let config = merge(&[node("a", &text)], 20);
        assert!(config.warnings[0].contains("Restart=no"), "{:?}", config.warnings);
    }
}
