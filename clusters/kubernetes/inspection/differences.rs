//! Finds control plane instances that cannot replace each other, because they differ or take over too slowly.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use recoup_model::{
    cluster::{
        function::ClusterFunction::{self, *},
        risk::RiskTrigger,
        topology::Node,
    },
    credentials::is_secret_name,
    humanize,
};

use super::{NODES, Risks, facts::Facts, risk};
use crate::kubernetes::{
    objects::json::text,
    settings::node::{Flags, parse_duration},
};

/// The components, each with the functions that it provides.
const COMPONENTS: [(&str, &[ClusterFunction]); 4] = [
    ("etcd", &[Api]),
    ("kube-apiserver", &[Api, InClusterApi]),
    ("kube-controller-manager", &[Controllers, ServiceRouting]),
    ("kube-scheduler", &[Scheduler]),
];

/// Parts of the names of flags whose values belong to one node, or that have no effect on a failover.
const OWN_FLAGS: [&str; 7] = [
    "advertise",
    "bind-address",
    "listen-",
    "initial-cluster",
    "etcd-servers",
    "external-hostname",
    "log-level",
];

/// Parts of the names of flags whose files must be equal on all nodes.
const SHARED_FILES: [&str; 7] = [
    "service-account-",
    "ca-file",
    "cluster-signing-",
    "encryption-provider",
    "token-auth",
    "authentication-config",
    "authorization-config",
];

/// Timers that delay a failover: the component, the flag, and the functions that wait for it.
const TIMERS: [(&str, &str, &[ClusterFunction]); 4] = [
    ("kube-controller-manager", "leader-elect-lease-duration", &[Controllers, Dns]),
    ("kube-scheduler", "leader-elect-lease-duration", &[Scheduler]),
    ("kube-controller-manager", "node-monitor-grace-period", &[Dns, Applications]),
    ("kube-controller-manager", "node-monitor-period", &[Dns, Applications]),
];
/// With a longer timer, the built-in failover experiments may miss their budgets.
const LONGEST_TIMER: Duration = Duration::from_secs(60);

pub(super) fn check(facts: &Facts, risks: &mut Risks) {
    for (component, functions) in COMPONENTS {
        let instances = facts.flags(component);
        let mut differs = |what: String, values: Vec<(String, &str)>, is_shown: bool| {
            if let Some(groups) = describe_groups(values, is_shown) {
                let evidence = format!("{component} has different {what}: {groups}");
                risks.add(risk(
                    "nodes-differ",
                    RiskTrigger::ApiServerLoss(functions.to_vec()),
                    facts.plane_names(),
                    evidence,
                    "Use the same on all control plane nodes",
                ));
            }
        };
        let names: BTreeSet<&str> =
            instances.iter().flat_map(|(_, flags)| flags.iter().map(|(name, _)| name)).collect();
        for name in names
            .into_iter()
            .filter(|name| !["name", "v"].contains(name) && !OWN_FLAGS.iter().any(|own| name.contains(own)))
        {
            let values: Vec<(String, &str)> = instances
                .iter()
                .map(|(node, flags)| (general_value(flags, name, node), &*node.name))
                .collect();
            let is_shown = !is_secret_name(name) && values.iter().all(|(value, _)| is_plain(value));
            differs(format!("values of --{name}"), values, is_shown);
        }
        let tags = facts.control_planes().filter_map(|node| {
            Some((
                text(&facts.container(&node.name, component)?["image"]).rsplit(':').next()?.to_owned(),
                &*node.name,
            ))
        });
        differs("versions".to_owned(), tags.collect(), true);
        for (flag, hashes) in shared_files(facts, component) {
            differs(format!("content in the file of {flag}"), hashes, false);
        }
        for (node, flags) in &instances {
            takeover(facts, component, &node.name, flags, risks);
        }
    }
}

/// A flag's value without the name and address of its node.
fn general_value(flags: &Flags, name: &str, node: &Node) -> String {
    let Some(value) = flags.get(name) else { return "unset".to_owned() };
    let mut parts: Vec<&str> = value.split(',').collect();
    parts.sort_unstable();
    let value = parts.join(",");
    // A list of all nodes is the same everywhere, so only paths are generalized.
    if value.starts_with('/') {
        value.replace(&node.name, "NODE").replace(&node.address.to_string(), "NODE")
    } else {
        value
    }
}

/// Whether a value cannot be a credential: a path, a URL, a number, a duration, a CIDR or a list of switches.
fn is_plain(value: &str) -> bool {
    let is_switch =
        |part: &str| ["true", "false", "unset"].iter().any(|word| part.rsplit('=').next() == Some(word));
    value.starts_with(['/', '*'])
        || value.starts_with("https://")
        || value.split(',').all(is_switch)
        || parse_duration(value).is_some()
        || value.chars().all(|c| c.is_ascii_digit() || "./".contains(c))
}

/// Describes which nodes have which value, if the values differ.
fn describe_groups(values: Vec<(String, &str)>, is_shown: bool) -> Option<String> {
    let mut groups: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    values.into_iter().for_each(|(value, node)| groups.entry(value).or_default().push(node));
    let mut groups = Vec::from_iter(groups);
    groups.sort_by(|(_, a), (_, b)| a.cmp(b));
    let described = groups.iter().enumerate().map(|(index, (value, nodes))| {
        let shown = if is_shown || value == "unset" {
            value
        } else if index == 0 {
            "one"
        } else {
            "another"
        };
        format!("{shown} on {}", humanize::list(nodes))
    });
    (groups.len() > 1).then(|| described.collect::<Vec<String>>().join("; "))
}

/// The hashes of the files that all instances must share, by flag, each with its node.
fn shared_files<'f>(facts: &'f Facts, component: &str) -> BTreeMap<String, Vec<(String, &'f str)>> {
    let mut hashes: BTreeMap<String, Vec<(String, &str)>> = BTreeMap::new();
    for (node, host) in &facts.hosts {
        for file in host.needed_files() {
            if file.component == component
                && SHARED_FILES.iter().any(|part| file.setting.contains(part))
                && let Some(found) = file.path.and_then(|path| host.files.get(&path))
            {
                hashes.entry(file.setting).or_default().push((found.get("hash").to_owned(), node));
            }
        }
    }
    hashes
}

fn takeover(facts: &Facts, component: &str, node: &str, flags: &Flags, risks: &mut Risks) {
    if flags.get("leader-elect") == Some("false") {
        let evidence =
            format!("{component} on {NODES} has --leader-elect=false, so several instances act at once");
        risks.add_from(
            node,
            risk("leader-election", RiskTrigger::Unknown, [node], evidence, "Enable leader election"),
        );
    }
    let mut slow = |setting: String, functions: &[ClusterFunction]| {
        let evidence =
            format!("{component} on {NODES} has {setting}, which delays the reaction to a lost node");
        let nodes = facts.nodes.iter().map(|node| &node.name);
        risks.add_from(
            node,
            risk(
                "slow-failover",
                RiskTrigger::NodeLoss(functions.to_vec()),
                nodes,
                evidence,
                "Use a value near the default",
            ),
        );
    };
    for (_, flag, functions) in TIMERS.iter().filter(|(of, ..)| *of == component) {
        if let Some(value) = flags.get(flag).filter(|value| parse_duration(value) > Some(LONGEST_TIMER)) {
            slow(format!("--{flag}={value}"), functions);
        }
    }
    // An election may take twice this many milliseconds, and controllers exit after 10 s without writes.
    if let Some(millis) =
        flags.get("election-timeout").filter(|millis| millis.parse::<u32>().is_ok_and(|millis| millis > 5000))
    {
        slow(format!("--election-timeout={millis}"), &[Api]);
    }
}
