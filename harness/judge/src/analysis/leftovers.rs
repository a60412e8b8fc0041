//! Finds changes that faults left behind on nodes, by comparing snapshots from before the baseline and after
//! the undo.

use std::collections::BTreeMap;

use recoup_model::{
    action::NodeAction,
    maintenance::Task,
    record::event::{Event, Record, Stage},
    snapshot::{ADDRESS, ETCD_DATA, MANIFEST, NAMESPACE, OLD_NAMESPACE, STARTED, STATE},
};

/// The snapshots of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeSnapshots {
    /// The snapshot from before the baseline.
    pub before: Option<Vec<String>>,
    /// The snapshot from after the undo.
    pub after: Option<Vec<String>>,
    /// Whether a step restarted the node between the snapshots.
    pub restarted: bool,
    /// Whether a maintenance procedure permanently changed the node's static pod manifests.
    pub rebuilt: bool,
}

/// Snapshots by node.
pub type ByNode = BTreeMap<String, NodeSnapshots>;

/// Adds an event, if it is about snapshots.
pub(crate) fn push(snapshots: &mut ByNode, event: &Event) {
    match event {
        Event::SnapshotTaken { stage, node, lines } => {
            let of_node = snapshots.entry(node.clone()).or_default();
            let which = match stage {
                Stage::Before => &mut of_node.before,
                Stage::After => &mut of_node.after,
            };
            *which = Some(lines.clone());
        }
        Event::Injected {
            node,
            action: recoup_model::actions::Action::Node(NodeAction::StopNode | NodeAction::ShutDownNode),
            ..
        } => {
            snapshots.entry(node.clone()).or_default().restarted = true;
        }
        Event::Injected {
            node,
            action:
                recoup_model::actions::Action::Node(NodeAction::Maintain {
                    task: Task::AddLearner | Task::StartKubeadm { .. },
                }),
            ..
        } => snapshots.entry(node.clone()).or_default().rebuilt = true,
        _ => {}
    }
}

/// Collects the node snapshots from `records`.
pub fn collect_snapshots<'a>(records: impl IntoIterator<Item = &'a Record>) -> ByNode {
    let mut snapshots = ByNode::new();
    records.into_iter().for_each(|record| push(&mut snapshots, &record.event));
    snapshots
}

/// Describes each difference between the snapshots in one sentence.
///
/// If the cluster is not `healthy`, stopped systemd units and remaining namespaces are ignored, because they
/// are symptoms of the cluster's failure.
pub fn find_leftovers(snapshots: &ByNode, healthy: bool) -> Vec<String> {
    let mut sentences = Vec::new();
    for (node, found) in snapshots {
        match (&found.before, &found.after) {
            (Some(before), Some(after)) => {
                // A relay that predates the experiment runs for the entire session, and its rules change with
                // the pods.
                let is_of_relay = |line: &String| line.contains("recoup:relay");
                let has_relay = before.iter().any(is_of_relay);
                let stays = |line: &&String| {
                    !((has_relay && is_of_relay(line))
                        || line.starts_with(ETCD_DATA)
                        || (found.restarted && (line.starts_with(STARTED) || is_set_at_boot(line)))
                        || (found.rebuilt && line.starts_with(MANIFEST)))
                };
                let stay = |all: &[String]| all.iter().filter(stays).cloned().collect::<Vec<_>>();
                sentences.extend(compare(node, &stay(before), &stay(after), healthy));
            }
            (Some(_), None) => {
                sentences.push(format!("{node} was not checked for leftovers after the experiment"));
            }
            (None, Some(_)) => {
                sentences.push(format!(
                    "{node} was not checked before the experiment, so recoup cannot tell whether a fault \
                     left changes behind"
                ));
            }
            (None, None) => {}
        }
    }
    sentences
}

/// Whether a line describes a setting that is not recoup's, and that a node loses or creates when it boots.
fn is_set_at_boot(line: &str) -> bool {
    ["packet filter: ", "drop-in /run/"].iter().any(|prefix| line.starts_with(prefix))
        && !line.contains("recoup")
}

/// Describes how the nodes that a step restarted differ from their running state before the fault.
pub(crate) fn boot_changes(snapshots: &ByNode) -> Vec<String> {
    let mut sentences = Vec::new();
    for (node, found) in snapshots.iter().filter(|(_, found)| found.restarted) {
        let (Some(before), Some(after)) = (&found.before, &found.after) else { continue };
        for (change, lines) in
            [("with a new", surplus(after, before)), ("without its", surplus(before, after))]
        {
            let changed = lines.into_iter().filter(|line| is_set_at_boot(line)).take(3);
            sentences.extend(changed.map(|line| format!("{node} booted {change} {line}")));
        }
    }
    sentences
}

/// The nodes that a step restarted, and whose etcd member then started without its data.
pub(crate) fn lost_etcd_data(snapshots: &ByNode) -> Vec<&String> {
    let has_lost = |found: &NodeSnapshots| {
        let (Some(before), Some(after)) = (&found.before, &found.after) else { return false };
        // A member that is not running has no line, and a node may run several.
        let is_replaced: bool = [surplus(before, after), surplus(after, before)]
            .iter()
            .all(|lines| lines.iter().any(|line| line.starts_with(ETCD_DATA)));
        found.restarted && !found.rebuilt && is_replaced
    };
    snapshots.iter().filter(|(_, found)| has_lost(found)).map(|(node, _)| node).collect()
}

fn compare(node: &str, before: &[String], after: &[String], healthy: bool) -> Vec<String> {
    let mut sentences = Vec::new();
    let is_namespace = |line: &str| line.starts_with(NAMESPACE) || line.starts_with(OLD_NAMESPACE);
    let counts = |line: &&String| healthy || !(line.starts_with(STATE) || is_namespace(line));
    let new: Vec<&String> = surplus(after, before).into_iter().filter(counts).collect();
    let gone = surplus(before, after).into_iter().filter(counts);
    let gone: Vec<&String> = gone.filter(|line| !is_namespace(line)).collect();
    let now = addresses(&new);
    let earlier = addresses(&gone);
    if !now.is_empty() || !earlier.is_empty() {
        let list = |found: &[&str]| if found.is_empty() { "none".to_owned() } else { found.join(", ") };
        let now = list(&now);
        let earlier = list(&earlier);
        sentences.push(format!("the address of {node} changed from {earlier} to {now}"));
    }
    if new.iter().any(|line| line.starts_with(STARTED)) {
        sentences.push(format!("{node} restarted during the experiment, although no step restarted it"));
    }
    for (what, lines) in [("left behind", new), ("missing after the experiment", gone)] {
        let reported = |line: &String| line.starts_with(ADDRESS) || line.starts_with(STARTED);
        let rest: Vec<&str> = lines.into_iter().filter(|line| !reported(line)).map(String::as_str).collect();
        if !rest.is_empty() {
            sentences.push(format!("{what} on {node}: {}", rest.join("; ")));
        }
    }
    sentences
}

fn addresses<'a>(lines: &[&'a String]) -> Vec<&'a str> {
    lines.iter().filter_map(|line| line.strip_prefix(ADDRESS)).collect()
}

/// The multiset difference `these - those`. Each line of `those` cancels only one equal line of `these`.
fn surplus<'a>(these: &'a [String], those: &[String]) -> Vec<&'a String> {
    let mut those: Vec<&String> = those.iter().collect();
    let unmatched = |line: &&String| match those.iter().position(|other| other == line) {
        Some(place) => {
            those.swap_remove(place);
            false
        }
        None => true,
    };
    these.iter().filter(unmatched).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use recoup_model::time::Offset;

    const STEADY: [&str; 3] =
        ["address 172.18.0.3/16", "manifest etcd.yaml: sha256 1", "state of kubelet.service: active"];

    fn snapshot_taken(stage: Stage, lines: &[&str]) -> Event {
        Event::SnapshotTaken {
            stage,
            node: "cp1".into(),
            lines: lines.iter().map(ToString::to_string).collect(),
        }
    }

    /// The leftovers on a node with these snapshots.
    fn left(before: &[&str], after: &[&str], healthy: bool) -> Vec<String> {
        let mut found = ByNode::new();
        push(&mut found, &snapshot_taken(Stage::Before, before));
        push(&mut found, &snapshot_taken(Stage::After, after));
        find_leftovers(&found, healthy)
    }

    fn with(line: &'static str) -> Vec<&'static str> {
        [&STEADY[..], &[line]].concat()
    }

    #[test]
    fn every_difference_is_reported() {
        assert_eq!(left(&STEADY, &STEADY, true), [""; 0]);
        let more = with("stopped process: etcd");
        assert_eq!(left(&STEADY, &more, true), ["left behind on cp1: stopped process: etcd"]);
        let gone = left(&more, &STEADY, true);
        assert_eq!(gone, ["missing after the experiment on cp1: stopped process: etcd"]);
        let twice = [&more[..], &more[3..]].concat();
        assert_eq!(left(&more, &twice, true).len(), 1, "a second process of the same name");
        let mut once = ByNode::new();
        push(&mut once, &snapshot_taken(Stage::Before, &STEADY));
        assert!(find_leftovers(&once, true)[0].contains("was not checked for leftovers"));
    }

    #[test]
    fn another_address_is_reported_even_if_the_cluster_is_unhealthy() {
        let moved = [&["address 172.18.0.9/16"], &STEADY[1..]].concat();
        assert_eq!(
            left(&STEADY, &moved, false),
            ["the address of cp1 changed from 172.18.0.3/16 to 172.18.0.9/16"]
        );
    }

    /// Docker was restarted during a run, and its cluster was not healthy afterwards.
    #[test]
    fn a_restart_is_reported_unless_the_experiment_did_it() {
        let before = with("started at tick 100 of its machine");
        let after = with("started at tick 900 of its machine");
        assert_eq!(
            left(&before, &after, false),
            ["cp1 restarted during the experiment, although no step restarted it"]
        );
        assert_eq!(left(&before, &before, true), [""; 0]);
        let restarted = Event::Injected {
            step: 1,
            node: "cp1".into(),
            action: NodeAction::StopNode.into(),
            began: Offset(0),
            ended: Offset(0),
            report: Box::default(),
        };
        let events =
            [snapshot_taken(Stage::Before, &before), restarted, snapshot_taken(Stage::After, &after)];
        let records = events.map(|event| Record { at: Offset(0), event });
        assert_eq!(find_leftovers(&collect_snapshots(&records), true), [""; 0]);
    }

    #[test]
    fn a_firewall_that_starts_at_boot_is_not_a_leftover() {
        let after = ["packet filter: policy DROP", "packet filter: recoup:1"].map(String::from).to_vec();
        let node =
            NodeSnapshots { before: Some(Vec::new()), after: Some(after), restarted: true, rebuilt: false };
        let found = ByNode::from([("w1".to_owned(), node)]);
        assert_eq!(find_leftovers(&found, true), ["left behind on w1: packet filter: recoup:1"]);
        assert_eq!(boot_changes(&found), ["w1 booted with a new packet filter: policy DROP"]);
    }

    #[test]
    fn failed_units_and_namespaces_of_an_unhealthy_cluster_are_no_leftovers() {
        let down = [&STEADY[..2], &["state of kubelet.service: failed"]].concat();
        assert_eq!(left(&STEADY, &down, false), [""; 0]);
        assert_eq!(left(&STEADY, &down, true).len(), 2, "nothing else would report it");
        let more = with("recoup's namespace: recoup-load");
        assert_eq!(left(&STEADY, &more, true), ["left behind on cp1: recoup's namespace: recoup-load"]);
        assert_eq!(left(&STEADY, &more, false), [""; 0]);
        assert_eq!(left(&more, &STEADY, true), [""; 0]);
    }
}
