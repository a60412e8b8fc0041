//! The instances of a control plane component cannot replace each other, because they differ.

use std::collections::BTreeSet;

use recoup_model::{cluster::topology::Node, credentials::is_secret_name, trials::repetition::group};

use super::prelude::*;
use crate::kubernetes::{
    inspection::host::{NeededFile, stem},
    settings::node::{Flags, parse_duration},
};

pub(super) const RULE: RiskRule = RiskRule {
    name: "nodes-differ",
    example: "API servers have different flags, versions or service account keys.",
    is_speculative: true,
    compares_nodes: true,
    check,
};

const COMPONENTS: [&str; 4] = ["kube-apiserver", "etcd", "kube-controller-manager", "kube-scheduler"];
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
/// Parts of the names of flags that affect only one function.
const SPECIFIC: [(&str, ClusterFunction); 6] = [
    ("service-account-", ClusterFunction::InClusterApi),
    ("api-audiences", ClusterFunction::InClusterApi),
    ("root-ca-file", ClusterFunction::InClusterApi),
    ("cluster-signing-", ClusterFunction::CertificateSigning),
    ("kubelet-", ClusterFunction::LogsAndExec),
    ("proxy-client-", ClusterFunction::AggregatedApis),
];
const FIX: &str = "Use the same on all control plane nodes";

/// The nodes that have each value, ordered by node.
type Groups<'f> = Vec<(String, Vec<&'f str>)>;

/// A file, and its node.
type NodeFile<'f> = (&'f str, NeededFile);

fn check(facts: &Facts) -> Vec<Finding> {
    let mut found: Vec<Finding> = files(facts);
    for component in COMPONENTS {
        found.extend(flags(facts, component));
        let tags: Groups<'_> = group(facts.control_planes().filter_map(|node| {
            let image: &str = text(&facts.container(&node.name, component)?["image"]);
            Some((image.rsplit(':').next()?.to_owned(), &*node.name))
        }));
        if tags.len() > 1 {
            let evidence = format!("{component} has different versions: {}", describe(&tags, true));
            found.push(finding(facts, component, component, &tags, functions_of(component, ""), evidence));
        }
    }
    found
}

fn functions_of(component: &str, setting: &str) -> Vec<ClusterFunction> {
    let specific = SPECIFIC.iter().find(|(part, _)| setting.contains(part));
    specific.map_or_else(|| ClusterFunction::provided_by(component).to_vec(), |(_, function)| vec![*function])
}

/// A difference between standbys and the leader matters when they take over, and any other when a node is lost.
fn finding(
    facts: &Facts,
    object: &str,
    component: &str,
    groups: &Groups<'_>,
    functions: Vec<ClusterFunction>,
    evidence: String,
) -> Finding {
    match facts
        .leaders
        .get(component)
        .filter(|leader| groups.iter().any(|(_, nodes)| nodes.contains(&leader.as_str())))
    {
        Some(leader) => {
            let others = groups
                .iter()
                .filter(|(_, nodes)| !nodes.contains(&leader.as_str()))
                .flat_map(|(_, nodes)| nodes);
            Finding::new(object, RiskTrigger::Takeover(component.to_owned()), others, evidence, FIX)
                .breaks(&functions)
        }
        None => {
            Finding::new(object, RiskTrigger::ApiServerLoss(functions), facts.plane_names(), evidence, FIX)
        }
    }
}

fn partition<'f>(groups: &Groups<'f>) -> Vec<Vec<&'f str>> {
    groups.iter().map(|(_, nodes)| nodes.clone()).collect()
}

/// Flags that differ between the same nodes are one finding.
fn flags(facts: &Facts, component: &str) -> Vec<Finding> {
    let instances: Vec<(&Node, Flags)> = facts.flags(component);
    let names: BTreeSet<&str> =
        instances.iter().flat_map(|(_, flags)| flags.iter().map(|(name, _)| name)).collect();
    let shared = names
        .into_iter()
        .filter(|name| !["name", "v"].contains(name) && !OWN_FLAGS.iter().any(|own| name.contains(own)));
    let differing = shared.filter_map(|name| {
        let groups: Groups<'_> =
            group(instances.iter().map(|(node, flags)| (general_value(flags, name, node), &*node.name)));
        (groups.len() > 1).then(|| (partition(&groups), (name, groups)))
    });
    let findings = group(differing).into_iter().map(|(_, flags)| {
        let (name, groups) = &flags[0];
        let is_shown: bool = !is_secret_name(name) && groups.iter().all(|(value, _)| is_plain(value));
        let mut evidence =
            format!("{component} has different values of --{name}: {}", describe(groups, is_shown));
        if flags.len() > 1 {
            let others: String = humanize::list(flags[1..].iter().map(|(name, _)| format!("--{name}")));
            evidence += &format!("; the same nodes differ in {others}");
        }
        let functions = group(
            flags.iter().flat_map(|(name, _)| functions_of(component, name)).map(|function| (function, ())),
        );
        finding(
            facts,
            component,
            component,
            groups,
            functions.into_iter().map(|(function, _)| function).collect(),
            evidence,
        )
    });
    findings.collect()
}

/// Files that differ between the same nodes are one finding if they are a key pair, whichever components read them.
fn files(facts: &Facts) -> Vec<Finding> {
    // The hash of each file, by its component and its flag.
    let mut hashes = Vec::new();
    for component in COMPONENTS {
        for (node, host) in &facts.hosts {
            for file in host.needed_files().into_iter().filter(|file| file.component == component) {
                if SHARED_FILES.iter().any(|part| file.setting.contains(part))
                    && let Some(found) = file.path.as_ref().and_then(|path| host.files.get(path))
                {
                    hashes.push((
                        (component, file.setting.clone()),
                        (found.get("hash").to_owned(), (node.as_str(), file)),
                    ));
                }
            }
        }
    }
    let differing = group(hashes.into_iter()).into_iter().filter_map(|(_, files)| {
        let groups: Groups<'_> = group(files.iter().map(|(hash, (node, _))| (hash.clone(), *node)));
        let files: Vec<NodeFile<'_>> = files.into_iter().map(|(_, file)| file).collect();
        let pair: String = stem(files[0].1.path.as_ref()?).to_owned();
        (groups.len() > 1).then(|| ((partition(&groups), pair), (groups, files)))
    });
    group(differing).into_iter().map(|(_, settings)| of_files(facts, settings)).collect()
}

fn of_files(facts: &Facts, settings: Vec<(Groups<'_>, Vec<NodeFile<'_>>)>) -> Finding {
    let files = || settings.iter().flat_map(|(_, files)| files);
    let (groups, first) = (&settings[0].0, &settings[0].1[0].1);
    let paths: BTreeSet<&String> = files().filter_map(|(_, file)| file.path.as_ref()).collect();
    let readers: BTreeSet<&String> = files().map(|(_, file)| &file.component).collect();
    let changed: BTreeSet<&str> = files()
        .filter(|(node, file)| facts.hosts.get(*node).is_some_and(|host| host.has_changed(file)))
        .map(|(node, _)| *node)
        .collect();
    let mut evidence = format!(
        "The content of {} differs: {} (used by {})",
        humanize::list(&paths),
        describe(groups, false),
        humanize::list(readers)
    );
    let object = format!("File {}", first.path.as_deref().unwrap_or_default());
    let functions: Vec<ClusterFunction> = functions_of(&first.component, &first.setting);
    if changed.is_empty() {
        return finding(facts, &object, &first.component, groups, functions, evidence);
    }
    evidence +=
        &format!(". It changed on {} after the start, so a restart applies it", humanize::list(&changed));
    let found = Finding::new(object, RiskTrigger::Restart(first.component.clone()), &changed, evidence, FIX)
        .breaks(&functions);
    changed.iter().fold(found, |found, node| found.about(node, paths.iter().copied()))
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

/// Says which nodes have which value.
fn describe(groups: &Groups<'_>, is_shown: bool) -> String {
    let described = groups.iter().enumerate().map(|(index, (value, nodes))| {
        let shown: &str = match value.as_str() {
            "" => "an empty value",
            _ if is_shown || value == "unset" => value,
            _ if index == 0 => "one",
            _ => "another",
        };
        format!("{shown} on {}", humanize::list(nodes))
    });
    described.collect::<Vec<String>>().join("; ")
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;
    use crate::kubernetes::inspection::find_risks;
    use recoup_model::cluster::{function::ClusterFunction, risk::RiskTrigger};

    #[test]
    fn differences_do_not_reveal_credentials() {
        let found = find_risks(&cluster("first-credential", "second-credential"));
        assert!(found.len() == 2 && !format!("{found:?}").contains("credential"), "{found:?}");
    }

    #[test]
    fn the_flags_of_standbys_are_one_risk_that_a_takeover_tests() {
        let process = |file| {
            format!(
                "@@ process kube-controller-manager\n100\n--cluster-signing-cert-file={file}\n--cluster-signing-key-file={file}"
            )
        };
        let mut facts = cluster_with(&[&process("/ca"), &process(""), &process("")]);
        facts.leaders.insert("kube-controller-manager".into(), "cp1".into());
        let [risk] = &find_risks(&facts)[..] else { panic!("{}", risks(&facts)) };
        assert!(risk.evidence.contains("/ca on cp1; an empty value on cp2 and cp3"), "{risk}");
        assert_eq!(
            (&risk.trigger, risk.nodes.join(" ")),
            (&RiskTrigger::Takeover("kube-controller-manager".into()), "cp2 cp3".into())
        );
        assert_eq!(risk.predicted(), [ClusterFunction::CertificateSigning]);
    }

    #[test]
    fn a_replaced_key_pair_is_one_risk_that_a_reboot_tests() {
        let node = |hash, age| {
            format!(
                "@@ unit kube-apiserver\nLoadState=loaded\n@@ unit kube-controller-manager\nLoadState=loaded\n\
             @@ process kube-apiserver\n100\n--service-account-key-file=/sa.pub\n--service-account-signing-key-file=/sa.key\n\
             @@ process kube-controller-manager\n100\n--service-account-private-key-file=/sa.key\n\
             @@ file /sa.key\nhash={hash}\nage={age}\n@@ file /sa.pub\nhash={hash}\nage={age}"
            )
        };
        let facts = cluster_with(&[&node(1, 200), &node(1, 200), &node(2, 20)]);
        assert_eq!(risks(&facts), "nodes-differ cp3");
        let risk = &find_risks(&facts)[0];
        assert_eq!(
            (&risk.trigger, risk.predicted()),
            (&RiskTrigger::Restart("kube-apiserver".into()), &[ClusterFunction::InClusterApi][..])
        );
    }
}
