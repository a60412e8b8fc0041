//! Snapshots of the nodes before the baseline and after everything was undone. Differences are leftovers of
//! faults.

use std::sync::Arc;

use futures::future::join_all;
use recoup_clusters::{Cluster, ClusterError};
use recoup_judge::analysis::leftovers::{ByNode, collect_snapshots, find_leftovers};
use recoup_model::{
    action::NodeAction,
    record::event::{Event, Stage},
};

use crate::record::recorder::Recorder;

/// Each node's state, or why it could not be read.
pub type Snapshots = Vec<(String, Result<Vec<String>, ClusterError>)>;

/// Takes a snapshot of every node at once.
pub async fn take_snapshots(cluster: &Arc<dyn Cluster>) -> Snapshots {
    let nodes = cluster.fingerprint().nodes.iter().map(|node| async {
        let found = cluster.act(&node.name, &NodeAction::Snapshot).await;
        (node.name.clone(), found.map(|report| report.snapshot))
    });
    join_all(nodes).await
}

/// Records the snapshots. The judge detects a node that lacks its first or its final snapshot.
///
/// # Errors
/// The error of the first node that could not be read. The other nodes are still recorded.
pub fn record(recorder: &Recorder, stage: Stage, snapshots: Snapshots) -> Result<(), ClusterError> {
    let mut outcome = Ok(());
    for (node, found) in snapshots {
        match found {
            Ok(lines) => {
                if stage == Stage::Before {
                    note_foreign_rules(recorder, &node, &lines);
                }
                recorder.record(Event::SnapshotTaken { stage, node, lines });
            }
            Err(error) => outcome = outcome.and(Err(error)),
        }
    }
    outcome
}

fn note_foreign_rules(recorder: &Recorder, node: &str, snapshot: &[String]) {
    for line in snapshot {
        let is_rule = line.starts_with("packet filter: ") || line.contains(" netem ");
        if is_rule && !line.contains("recoup") {
            recorder.note(format!(
                "{node} has a rule that delays or drops packets, and recoup did not create it: {line}"
            ));
        }
    }
}

/// Returns the snapshots from before and after the last experiment, if they differ.
pub fn find_last_leftovers(recorder: &Recorder) -> Option<ByNode> {
    let snapshots = collect_snapshots(&recorder.experiment());
    (!find_leftovers(&snapshots, true).is_empty()).then_some(snapshots)
}

/// Compares the nodes as they are now with the first snapshots: some leftovers may have disappeared since.
pub async fn find_remaining_leftovers(cluster: &Arc<dyn Cluster>, mut snapshots: ByNode) -> Vec<String> {
    for (node, found) in &mut snapshots {
        found.after = cluster.act(node, &NodeAction::Snapshot).await.ok().map(|report| report.snapshot);
    }
    find_leftovers(&snapshots, true)
}
