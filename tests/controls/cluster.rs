//! Applies a defect to the cluster's nodes at its onset and undoes it through an undo log.

use std::{
    sync::{Arc, Mutex as Lock, PoisonError},
    time::Duration,
};

use anyhow::{Context, Result};
use async_trait::async_trait;
use recoup_clusters::{Cluster, ClusterError, Fixture, LoadSettings, LoadTarget, Nodes};
use recoup_engine::undo_log::UndoLog;
use recoup_model::{
    action::{ActionReport, NodeAction, Signal},
    suite::WorkloadSpec,
};
use recoup_tests::faulty::Interceptor;
use tokio::{
    sync::Mutex,
    task::AbortHandle,
    time::{Instant, sleep},
};

use crate::{
    control::{ClusterDefect, Flapping, NodeDefect, Onset},
    defect_actions::{DefectAction, affected_nodes, failed, injects, plan_actions, register_undo, undo_all},
};

/// The kubelet checks manifests every 20 s. After that, a 60 s lease may have to expire and a container may be in
/// back-off.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(300);
/// The time between polls.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A killed container runs again within this time, back-off included.
const RESTART_TIMEOUT: Duration = Duration::from_secs(60);

/// Applies and removes one cluster defect.
pub struct ClusterControl {
    defect: ClusterDefect,
    undo_log: UndoLog,
    cluster: Lock<Option<Arc<dyn Cluster>>>,
    state: Mutex<State>,
    flapping: Lock<Option<AbortHandle>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Pending,
    Applied,
    Removed,
}

impl ClusterControl {
    /// Does not apply the defect yet.
    pub fn new(defect: ClusterDefect, undo_log: UndoLog) -> ClusterControl {
        ClusterControl {
            defect,
            undo_log,
            cluster: Lock::default(),
            state: Mutex::new(State::Pending),
            flapping: Lock::default(),
        }
    }

    fn cluster(&self) -> Result<Arc<dyn Cluster>> {
        let known = self.cluster.lock().unwrap_or_else(PoisonError::into_inner);
        known.clone().context("the harness has no cluster yet")
    }

    /// Applies the defect once. Each undo is written to the undo log before its action runs.
    async fn apply_defect(&self, targeted: Option<&str>) -> Result<()> {
        let mut state = self.state.lock().await;
        if *state != State::Pending {
            return Ok(());
        }
        *state = State::Applied;
        let cluster = self.cluster()?;
        let actions = plan_actions(&*cluster, &self.defect, targeted).await?;
        for planned in &actions {
            register_undo(&self.undo_log, &*cluster, &planned.node, planned.undo.clone())?;
        }
        let done = actions.iter().map(|planned| cluster.act(&planned.node, &planned.action));
        futures::future::try_join_all(done).await?;
        self.wait_for_pod_exit(&*cluster, &actions).await
    }

    /// Waits for a killed static pod to leave the process table, which takes a moment.
    async fn wait_for_pod_exit(&self, cluster: &dyn Cluster, actions: &[DefectAction]) -> Result<()> {
        let NodeDefect::StaticPodDown(pod) = self.defect.what else { return Ok(()) };
        let inspect = NodeAction::Inspect { process: pod.process() };
        for node in affected_nodes(actions) {
            let deadline = Instant::now() + RESTART_TIMEOUT;
            while !cluster.act(&node, &inspect).await?.processes.is_empty() {
                anyhow::ensure!(Instant::now() < deadline, "{} on {node} did not exit", pod.process());
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// Applies a defect with `from: start`, then waits until the misconfigured cluster is healthy.
    ///
    /// # Errors
    /// If the defect cannot be applied or the cluster does not become healthy.
    pub async fn start(&self, cluster: &Arc<dyn Cluster>) -> Result<()> {
        if self.defect.from != Onset::Start {
            return Ok(());
        }
        self.obtained(cluster);
        let before = self.running(&**cluster).await?;
        self.apply_defect(None).await?;
        self.wait_for_restart(&**cluster, &before).await?;
        wait_until_healthy(&**cluster).await
    }

    /// Removes the defect and waits until the cluster is healthy again.
    ///
    /// # Errors
    /// If a node is unreachable or the cluster stays unhealthy. The cluster must not be reused.
    pub async fn end(&self) -> Result<()> {
        let Ok(cluster) = self.cluster() else { return Ok(()) };
        let before = self.running(&*cluster).await?;
        let was_applied = self.remove_defect().await?;
        if was_applied {
            self.wait_for_restart(&*cluster, &before).await?;
        }
        wait_until_healthy(&*cluster).await
    }

    async fn remove_defect(&self) -> Result<bool> {
        let mut state = self.state.lock().await;
        let was_applied = std::mem::replace(&mut *state, State::Removed) == State::Applied;
        if let Some(flapping) = self.flapping.lock().unwrap_or_else(PoisonError::into_inner).take() {
            flapping.abort();
        }
        let cluster = self.cluster()?;
        undo_all(&self.undo_log, &*cluster).await?;
        Ok(was_applied)
    }

    /// For a `flags` defect, the current processes of the static pod that the change will restart.
    async fn running(&self, cluster: &dyn Cluster) -> Result<Vec<(String, NodeAction, ActionReport)>> {
        let NodeDefect::Flags(flags) = &self.defect.what else { return Ok(Vec::new()) };
        let inspect = NodeAction::Inspect { process: flags.pod.process() };
        let mut running = Vec::new();
        for planned in plan_actions(cluster, &self.defect, None).await? {
            let report = cluster.act(&planned.node, &inspect).await?;
            running.push((planned.node, inspect.clone(), report));
        }
        Ok(running)
    }

    async fn wait_for_restart(
        &self,
        cluster: &dyn Cluster,
        before: &[(String, NodeAction, ActionReport)],
    ) -> Result<()> {
        let deadline = Instant::now() + SETTLE_TIMEOUT;
        for (node, inspect, old) in before {
            loop {
                let now = cluster.act(node, inspect).await?.processes;
                let new = !now.is_empty() && now.iter().all(|p| old.processes.iter().all(|o| o.id != p.id));
                if new {
                    break;
                }
                anyhow::ensure!(Instant::now() < deadline, "{node} does not run with the changed flags");
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// Repeatedly stops and resumes the echo pod's process once it has restarted.
    async fn flap(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        pod: &str,
        settings: Flapping,
        old: ActionReport,
    ) {
        let mut state = self.state.lock().await;
        if *state != State::Pending {
            return;
        }
        *state = State::Applied;
        let send = |signal| NodeAction::SignalPod { pod: pod.to_owned(), signal };
        let stop = send(Signal::Stop);
        let thaw = send(Signal::Cont);
        let armed =
            self.cluster().and_then(|cluster| register_undo(&self.undo_log, &*cluster, node, thaw.clone()));
        if armed.is_err() {
            return;
        }
        let nodes = Arc::clone(nodes);
        let node = node.to_owned();
        let task = tokio::spawn(async move {
            let back = Instant::now() + RESTART_TIMEOUT;
            while Instant::now() < back {
                // SIGCONT does not affect a running process, so this only lists the processes.
                let seen = nodes.act(&node, &thaw).await.map(|seen| seen.processes).unwrap_or_default();
                if seen.iter().any(|process| old.processes.iter().all(|gone| gone.id != process.id)) {
                    break;
                }
                sleep(POLL_INTERVAL / 5).await;
            }
            let end = Instant::now() + settings.lasts.0;
            while Instant::now() < end {
                sleep(settings.up.0).await;
                // A container that is just restarting has no process to freeze.
                let _ = nodes.act(&node, &stop).await;
                sleep(settings.down.0).await;
                let _ = nodes.act(&node, &thaw).await;
            }
        });
        *self.flapping.lock().unwrap_or_else(PoisonError::into_inner) = Some(task.abort_handle());
    }
}

/// Waits up to [`SETTLE_TIMEOUT`] for the cluster to become healthy.
async fn wait_until_healthy(cluster: &dyn Cluster) -> Result<()> {
    let deadline = Instant::now() + SETTLE_TIMEOUT;
    loop {
        let problems = cluster.health().await;
        if problems.is_empty() {
            return Ok(());
        }
        anyhow::ensure!(Instant::now() < deadline, "the cluster stays unhealthy: {}", problems.join("; "));
        sleep(POLL_INTERVAL).await;
    }
}

#[async_trait]
impl Interceptor for ClusterControl {
    fn obtained(&self, cluster: &Arc<dyn Cluster>) {
        *self.cluster.lock().unwrap_or_else(PoisonError::into_inner) = Some(Arc::clone(cluster));
    }

    async fn fixture(
        &self,
        cluster: &Arc<dyn Cluster>,
        workload: &WorkloadSpec,
    ) -> Result<Fixture, ClusterError> {
        if self.defect.from == Onset::Workload {
            self.apply_defect(None).await.map_err(|error| failed(&error))?;
        }
        cluster.fixture(workload).await
    }

    async fn act(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        if self.defect.from != Onset::Fault || !injects(action) {
            return nodes.act(node, action).await;
        }
        match (&self.defect.what, action) {
            (NodeDefect::Flapping(settings), NodeAction::SignalPod { pod, .. }) => {
                let report = nodes.act(node, action).await?;
                self.flap(nodes, node, pod, *settings, report.clone()).await;
                Ok(report)
            }
            (NodeDefect::Flapping(_), _) => nodes.act(node, action).await,
            _ => {
                self.apply_defect(Some(node)).await.map_err(|error| failed(&error))?;
                nodes.act(node, action).await
            }
        }
    }

    /// A load has no action on a node, so its preparation marks the injection.
    async fn load(
        &self,
        cluster: &Arc<dyn Cluster>,
        requested: &LoadSettings,
    ) -> Result<Arc<dyn LoadTarget>, ClusterError> {
        if self.defect.from == Onset::Fault && !matches!(self.defect.what, NodeDefect::Flapping(_)) {
            let first = cluster.fingerprint().nodes.first().map(|node| node.name.as_str());
            self.apply_defect(first).await.map_err(|error| failed(&error))?;
        }
        cluster.load(requested).await
    }

    /// Removes a defect that began with the fault. Otherwise the harness would report it as a leftover.
    async fn health(&self, cluster: &Arc<dyn Cluster>) -> Vec<String> {
        let in_place = *self.state.lock().await == State::Applied;
        if self.defect.from == Onset::Fault
            && in_place
            && let Err(error) = self.remove_defect().await
        {
            return vec![format!("the defect could not be removed: {error:#}")];
        }
        cluster.health().await
    }
}
