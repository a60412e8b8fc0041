//! Orders undos, and repeats them for runs that died or lost contact with a node.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use recoup_clusters::{ClusterError, Nodes, Objects, Provider};
use recoup_model::{
    actions::{Action, ApiAction, DriverCommand},
    cluster::observation::FailureCause,
};
use tokio::{
    sync::OnceCell,
    time::{Instant, sleep},
};

use super::{
    belonging::other_cluster,
    controllers::prepare_removal,
    undo_log::{Entry, SETUP, UndoLog},
};
use crate::perform::{UNDO_RETRY_TIMEOUT, lacks_response, request_with_retries};

/// A command that a dead harness has sent may still be on its way to the node, so undos are repeated after
/// this long. A `docker exec` takes 0.1 s, and seconds on a busy host.
pub(crate) const IN_FLIGHT: Duration = Duration::from_secs(3);
/// The maximum number of passes. Each pass undoes the changes that arrived since the previous pass.
pub(crate) const PASSES: u32 = 4;

/// Runs undos and marks them as done in the undo log. Returns for each undo whether it changed something, or
/// why it failed.
///
/// The undos of steps run first: nodes in parallel, and the latest undo first on each node. The setup is
/// undone afterwards, because restoring flags restarts static pods that the undo of a step may need.
///
/// If `in_flight` is set, commands may still arrive, so undos are repeated until a pass changes nothing.
pub(crate) async fn undo_all(
    undo_log: Option<&UndoLog>,
    provider: &dyn Provider,
    entries: Vec<Entry>,
    in_flight: bool,
) -> Vec<(Entry, Result<bool, ClusterError>)> {
    let (entries, mut finished) = match undo_log {
        Some(undo_log) => without_other_clusters(undo_log, provider, entries).await,
        None => (entries, Vec::new()),
    };
    let began = Instant::now();
    let (setup, steps): (Vec<Entry>, Vec<Entry>) = entries.into_iter().partition(|entry| entry.step == SETUP);
    for entries in [steps, setup] {
        restart_controllers(provider, &entries).await;
        let mut outcomes = undo_once(provider, &entries, |_| !in_flight).await;
        // Entries that still changed something in the last pass.
        let mut still_changing: BTreeSet<u64> = BTreeSet::new();
        let mut passes = 1;
        let mut limit = PASSES;
        while in_flight && !entries.is_empty() && passes < limit {
            sleep(IN_FLIGHT.saturating_sub(began.elapsed()).max(IN_FLIGHT / 3)).await;
            let open = entries.iter().filter(|entry| !is_left_to_finalizer(entry, outcomes.get(&entry.id)));
            let again = undo_once(provider, &Vec::from_iter(open.cloned()), |changed| !changed).await;
            passes += 1;
            let changed = again.iter().filter(|(_, outcome)| matches!(outcome, Ok(true)));
            still_changing = changed.map(|(id, _)| *id).collect();
            // Add a pass if a node became reachable only in the last pass.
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
                tracing::warn!(%error, "an undo succeeded, but the undo log could not be updated");
            }
            finished.push((entry, outcome));
        }
    }
    finished
}

/// Separates the entries of clusters whose name now leads to another cluster, and returns those with their outcomes.
async fn without_other_clusters(
    undo_log: &UndoLog,
    provider: &dyn Provider,
    mut entries: Vec<Entry>,
) -> (Vec<Entry>, Vec<(Entry, Result<bool, ClusterError>)>) {
    let mut outcomes: Vec<(Entry, Result<bool, ClusterError>)> = Vec::new();
    for name in BTreeSet::from_iter(entries.iter().map(|entry| entry.cluster.clone())) {
        let Some(ClusterError::OtherCluster { cluster, server }) =
            other_cluster(undo_log, provider, &name).await
        else {
            continue;
        };
        for entry in Vec::from_iter(entries.extract_if(.., |entry| entry.cluster == name)) {
            let outcome: Result<bool, ClusterError> = if provider.kind().needs_context() {
                Err(ClusterError::OtherCluster { cluster: cluster.clone(), server: server.clone() })
            } else {
                // The names of kind clusters are unique, so the entry's cluster was deleted together with its faults.
                undo_log.write_within_limit(move |undo_log| undo_log.done(entry.id)).await.ok();
                Ok(false)
            };
            outcomes.push((entry, outcome));
        }
    }
    (entries, outcomes)
}

/// Restarts the controllers of the setups that `entries` remove. If this fails, the removals report the
/// remaining objects.
async fn restart_controllers(provider: &dyn Provider, entries: &[Entry]) {
    let removals: Vec<Entry> =
        entries.iter().filter(|entry| entry.step == SETUP && is_removal(entry)).cloned().collect();
    for of_cluster in removals.chunk_by(|entry, next| entry.cluster == next.cluster) {
        if let Ok(api) = provider.objects(&of_cluster[0].cluster).await
            && let Err(error) = prepare_removal(&*api, of_cluster, UNDO_RETRY_TIMEOUT).await
        {
            tracing::debug!(%error, "the controllers were not restarted");
        }
    }
}

fn is_removal(entry: &Entry) -> bool {
    matches!(entry.undo, Action::Api(ApiAction::Remove { .. } | ApiAction::Uninstall { .. }))
}

/// Returns true if a removal deleted its object, but a finalizer keeps it terminating. Such a removal is not
/// repeated: no delayed command can change it, and each pass would time out again while the cluster is
/// locked.
fn is_left_to_finalizer(entry: &Entry, outcome: Option<&Result<bool, ClusterError>>) -> bool {
    is_removal(entry)
        && matches!(outcome, Some(Err(ClusterError::Api { failure, .. })) if failure.is(FailureCause::Terminating))
}

/// The error for an undo that still changes something after [`PASSES`] passes.
pub(crate) fn unsettled(undo: &Action, node: &str) -> ClusterError {
    ClusterError::TimedOut {
        waited: IN_FLIGHT * (PASSES - 1),
        what: format!("{} to find nothing left to undo", undo.name_on(node)),
        last: "the last attempt still found a fault to undo, so delayed commands may still arrive".to_owned(),
    }
}

/// Runs each undo once. `is_final` receives whether the undo changed something, and returns true if no
/// further pass is needed. Only then is the node's deadline cleared, so that the node still undoes the fault
/// if this process dies too.
async fn undo_once(
    provider: &dyn Provider,
    entries: &[Entry],
    is_final: impl Fn(bool) -> bool,
) -> BTreeMap<u64, Result<bool, ClusterError>> {
    let mut clusters = BTreeMap::new();
    for Entry { cluster, .. } in entries {
        clusters.insert(cluster, Access { provider, cluster, nodes: OnceCell::new(), api: OnceCell::new() });
    }
    let clusters = &clusters;
    let is_final = &is_final;
    let undo = |entry: Entry, is_api_down| async move {
        let retry_timeout = if is_api_down { Duration::ZERO } else { UNDO_RETRY_TIMEOUT };
        match clusters[&entry.cluster].undo(&entry, retry_timeout, is_final).await {
            // The fault is gone if its node is.
            Err(ClusterError::NoSuchCluster(_) | ClusterError::NoSuchNode(_)) => Ok(false),
            outcome => outcome,
        }
    };
    in_order(entries.to_vec(), undo).await.into_iter().map(|(entry, outcome)| (entry.id, outcome)).collect()
}

/// Calls `undo` for each of `entries`, which must be sorted latest first. Entries of one [`Entry::lane`] run
/// sequentially, and lanes run in parallel. The second argument of `undo` is true if the API did not respond
/// to an earlier undo of the lane.
pub(crate) async fn in_order<F: Future<Output = Result<bool, ClusterError>>>(
    entries: Vec<Entry>,
    undo: impl Fn(Entry, bool) -> F,
) -> Vec<(Entry, Result<bool, ClusterError>)> {
    let mut lanes: BTreeMap<_, Vec<Entry>> = BTreeMap::new();
    for entry in entries {
        lanes.entry((entry.cluster.clone(), entry.lane())).or_default().push(entry);
    }
    let undo = &undo;
    let lanes = lanes.into_values().map(|mut entries| async move {
        keep_rbac_for_last(&mut entries);
        let mut outcomes = Vec::new();
        let mut is_api_down = false;
        for entry in entries {
            let outcome = undo(entry.clone(), is_api_down).await;
            is_api_down |= outcome.as_ref().is_err_and(lacks_response);
            outcomes.push((entry, outcome));
        }
        outcomes
    });
    join_all(lanes).await.into_iter().flatten().collect()
}

/// Moves RBAC objects to the end of each series of setup removals. A controller needs its permissions to
/// finalize custom resources, even if the RBAC objects were applied after those resources.
fn keep_rbac_for_last(entries: &mut [Entry]) {
    let removes_setup = |entry: &Entry| entry.step == SETUP && is_removal(entry);
    for removals in entries.chunk_by_mut(|one, next| removes_setup(one) && removes_setup(next)) {
        removals.sort_by_key(|entry| {
            matches!(&entry.undo, Action::Api(ApiAction::Remove { object, .. })
                if object.kind.ends_with(".rbac.authorization.k8s.io"))
        });
    }
}

/// The connections to a cluster's nodes and API. Each is opened when an undo first needs it.
struct Access<'a> {
    provider: &'a dyn Provider,
    cluster: &'a str,
    nodes: OnceCell<Arc<dyn Nodes>>,
    api: OnceCell<Arc<dyn Objects>>,
}

impl Access<'_> {
    async fn undo(
        &self,
        entry: &Entry,
        retry_timeout: Duration,
        is_final: impl Fn(bool) -> bool,
    ) -> Result<bool, ClusterError> {
        // The undo log may come from somebody else, and must not make recoup run anything but undos.
        let (is_undo, former) = match &entry.undo {
            Action::Node(undo) => (true, ApiAction::in_place_of(undo)),
            Action::Api(undo) => (undo.is_undo(), None),
            Action::Driver(operation) => (operation.command == DriverCommand::Undo, None),
        };
        if !is_undo {
            let missing =
                format!("{entry} is not a valid undo, because it would start or query a driver operation");
            let remedy = "recoup never writes such an entry, so remove it from the undo log".to_owned();
            return Err(ClusterError::Missing { missing, remedy });
        }
        let mut changed = false;
        for action in
            former.map_or_else(|| vec![entry.undo.clone()], |all| all.into_iter().map(Action::Api).collect())
        {
            changed |= self.perform(entry, &action, retry_timeout).await?;
        }
        if let Some(clearing) = entry.clearing().filter(|_| is_final(changed)) {
            self.perform(entry, &clearing, retry_timeout).await?;
        }
        Ok(changed)
    }

    async fn perform(
        &self,
        entry: &Entry,
        action: &Action,
        retry_timeout: Duration,
    ) -> Result<bool, ClusterError> {
        let Access { provider, cluster, nodes, api } = self;
        let unreached = |what: &str, error| match error {
            ClusterError::NoSuchCluster(_) => error,
            error => {
                let status = format!("{what} could not be reached");
                ClusterError::Command { command: entry.to_string(), status, output: error.to_string() }
            }
        };
        match action {
            Action::Node(action) => {
                let nodes = nodes.get_or_try_init(|| provider.nodes(cluster)).await;
                Ok(nodes
                    .map_err(|error| unreached("the nodes", error))?
                    .act(&entry.node, action)
                    .await?
                    .changed)
            }
            Action::Api(action) => {
                let api = api.get_or_try_init(|| provider.objects(cluster)).await;
                Ok(request_with_retries(
                    &**api.map_err(|error| unreached("the API", error))?,
                    action,
                    retry_timeout,
                )
                .await?
                .changed)
            }
            Action::Driver(action) => Ok(provider.drivers().operate(action).await?.changed),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn a_custom_resource_is_removed_before_the_rbac_of_a_later_apply() {
        let objects = ["a/Role.rbac.authorization.k8s.io/r", "a/Widget.example.com/w", "a/Deployment.apps/d"];
        let order = async |step: u32| {
            let entries = objects.iter().zip(1..).map(|(object, id)| {
                let undo = json!({"api": "remove", "object": object, "withDependents": true});
                let entry =
                    json!({"id": id, "provider": "kind", "cluster": "c", "node": "", "step": step, "undo": undo});
                serde_json::from_value(entry).unwrap()
            });
            let done = in_order(entries.collect(), |_, _| async { Ok(true) }).await;
            done.into_iter().map(|(entry, _)| entry.id).collect::<Vec<u64>>()
        };
        assert_eq!(order(SETUP).await, [2, 3, 1]);
        assert_eq!(order(1).await, [1, 2, 3]);
    }
}
