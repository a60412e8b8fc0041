//! Undoes the faults of runs that are dead or have lost contact with a node, and may still have commands in flight.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures::future::join_all;
use recoup_clusters::{ClusterError, Nodes, Provider};
use recoup_model::action::{DriverCommand, NodeAction};
use tokio::time::{Instant, sleep};

use crate::undo_log::{Entry, SETUP, UndoLog};

/// A command that a dead harness has sent may still be on its way to the node, so undos are repeated after this long.
/// A `docker exec` takes 0.1 s, and seconds on a busy machine.
pub(crate) const IN_FLIGHT: Duration = Duration::from_secs(3);
/// The maximum number of passes, each of which undoes what has arrived since the one before.
pub(crate) const PASSES: u32 = 4;

/// Carries out undos and notes them in the undo log: those of steps first, on all nodes at once and latest first on each.
/// Flags are restored after them, because that restarts static pods that the undo of a step may need. Returns for each
/// undo whether it changed something, or why it failed.
///
/// If `in_flight` is set, commands may still arrive, so undos are repeated until a pass changes nothing.
pub(crate) async fn undo_all(
    undo_log: Option<&UndoLog>,
    provider: &dyn Provider,
    entries: Vec<Entry>,
    in_flight: bool,
) -> Vec<(Entry, Result<bool, ClusterError>)> {
    let began = Instant::now();
    let (setup, steps): (Vec<Entry>, Vec<Entry>) = entries.into_iter().partition(|entry| entry.step == SETUP);
    let mut finished = Vec::new();
    for entries in [steps, setup] {
        let mut outcomes = undo_once(provider, &entries, |_| !in_flight).await;
        // Entries that still changed something in the last pass.
        let mut still_changing: BTreeSet<u64> = BTreeSet::new();
        let (mut passes, mut limit) = (1, PASSES);
        while in_flight && !entries.is_empty() && passes < limit {
            sleep(IN_FLIGHT.saturating_sub(began.elapsed()).max(IN_FLIGHT / 3)).await;
            let again = undo_once(provider, &entries, |changed| !changed).await;
            passes += 1;
            let changed = again.iter().filter(|(_, outcome)| matches!(outcome, Ok(true)));
            still_changing = changed.map(|(id, _)| *id).collect();
            // A node that was reached only in the last pass gets another one.
            if passes == limit && still_changing.iter().any(|id| matches!(outcomes.get(id), Some(Err(_)))) {
                limit += 1;
            }
            let settled = again.values().all(|outcome| matches!(outcome, Ok(false)));
            for (id, outcome) in again {
                let before = matches!(outcomes.get(&id), Some(Ok(true)));
                outcomes.insert(id, outcome.map(|changed| changed || before));
            }
            if settled {
                break;
            }
        }
        for entry in entries {
            let Some(mut outcome) = outcomes.remove(&entry.id) else { continue };
            if still_changing.contains(&entry.id) {
                outcome = Err(unsettled(&entry.undo, &entry.node));
            }
            if outcome.is_ok()
                && let Some(undo_log) = undo_log
                && let Err(error) = undo_log.write_within_limit(move |undo_log| undo_log.done(entry.id)).await
            {
                tracing::warn!(%error, "an undo was carried out but could not be recorded");
            }
            finished.push((entry, outcome));
        }
    }
    finished
}

/// The error for an undo that still changes something after [`PASSES`] passes.
pub(crate) fn unsettled(undo: &NodeAction, node: &str) -> ClusterError {
    ClusterError::TimedOut {
        waited: IN_FLIGHT * (PASSES - 1),
        what: format!("{} on {node} to find nothing left to undo", undo.name()),
        last: "the last attempt still undid something, so commands sent before may still arrive".to_owned(),
    }
}

/// Carries out each undo once. `is_final` decides, given whether the undo changed something, if it was the last one
/// needed. Only then is the node's deadline cleared: until then it is the safety net in case this process dies too.
async fn undo_once(
    provider: &dyn Provider,
    entries: &[Entry],
    is_final: impl Fn(bool) -> bool,
) -> BTreeMap<u64, Result<bool, ClusterError>> {
    let mut by_node: BTreeMap<(&str, &str), Vec<&Entry>> = BTreeMap::new();
    for entry in entries {
        by_node.entry((&entry.cluster, &entry.node)).or_default().push(entry);
    }
    let is_final = &is_final;
    let nodes = by_node.into_iter().map(|((cluster, _), entries)| async move {
        let nodes = provider.nodes(cluster).await;
        let mut outcomes = Vec::new();
        for entry in entries {
            let outcome = match &nodes {
                Ok(nodes) => undo_on(&**nodes, entry, is_final).await,
                Err(ClusterError::NoSuchCluster(_)) => Ok(false),
                Err(error) => Err(ClusterError::Command {
                    command: entry.to_string(),
                    status: "the nodes could not be reached".into(),
                    output: error.to_string(),
                }),
            };
            // The fault is gone if its node is.
            let outcome =
                if matches!(outcome, Err(ClusterError::NoSuchNode(_))) { Ok(false) } else { outcome };
            outcomes.push((entry.id, outcome));
        }
        outcomes
    });
    join_all(nodes).await.into_iter().flatten().collect()
}

async fn undo_on(
    nodes: &dyn Nodes,
    entry: &Entry,
    is_final: impl Fn(bool) -> bool,
) -> Result<bool, ClusterError> {
    // The consent to a driver's undos is none to the operations that somebody else's file asks of it.
    if let NodeAction::Operate(operation) = &entry.undo
        && operation.command != DriverCommand::Undo
    {
        let missing = format!("{entry} is listed as an undo, but would start or query an operation");
        let remedy = "recoup writes no such entry; remove it".to_owned();
        return Err(ClusterError::Missing { missing, remedy });
    }
    let changed = nodes.act(&entry.node, &entry.undo).await?.changed;
    if is_final(changed) {
        entry.clear_deadline(nodes).await?;
    }
    Ok(changed)
}
