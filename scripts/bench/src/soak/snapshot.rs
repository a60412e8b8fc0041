//! Takes and compares node snapshots.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use recoup_clusters::Nodes;
use recoup_model::{action::NodeAction, snapshot::NAMESPACE};

/// The lines of each node's snapshot.
pub type Snapshot = BTreeMap<String, Vec<String>>;

/// Takes a snapshot of each node. A failure is recorded as a line of the snapshot.
pub async fn snapshot(nodes: &dyn Nodes, names: &[String]) -> Snapshot {
    let looks = names.iter().map(|name| async move {
        let lines = match nodes.act(name, &NodeAction::Snapshot).await {
            Ok(report) => report.snapshot,
            Err(error) => vec![format!("no snapshot: {error}")],
        };
        (name.clone(), lines)
    });
    join_all(looks).await.into_iter().collect()
}

/// Added and removed lines, with their node. Missing namespace lines are ignored.
#[must_use]
pub fn differences(before: &Snapshot, after: &Snapshot) -> Vec<String> {
    let mut found = Vec::new();
    let empty = Vec::new();
    for node in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
        let old = before.get(node).unwrap_or(&empty);
        let new = after.get(node).unwrap_or(&empty);
        found.extend(new.iter().filter(|line| !old.contains(line)).map(|line| format!("{node}: + {line}")));
        let gone = old.iter().filter(|line| !new.contains(line) && !line.starts_with(NAMESPACE));
        found.extend(gone.map(|line| format!("{node}: - {line}")));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn added_and_removed_lines_are_both_reported() {
        let snapshot = |lines: &[&str]| {
            Snapshot::from([(
                "n".to_owned(),
                lines.iter().map(|line| (*line).to_owned()).collect::<Vec<_>>(),
            )])
        };
        assert!(differences(&snapshot(&["a", "b"]), &snapshot(&["a", "b"])).is_empty());
        assert_eq!(differences(&snapshot(&["a", "b"]), &snapshot(&["b", "c"])), ["n: + c", "n: - a"]);
        assert_eq!(differences(&snapshot(&["a"]), &Snapshot::new()), ["n: - a"]);
        let load = "recoup's namespace: recoup-load";
        assert_eq!(differences(&snapshot(&["a"]), &snapshot(&["a", load])), [format!("n: + {load}")]);
        assert!(differences(&snapshot(&["a", load]), &snapshot(&["a"])).is_empty());
    }
}
