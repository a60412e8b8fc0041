//! Tracks actions that were sent to a node and have not completed yet.
//!
//! Docker cannot cancel a command, so the command runs even if nobody waits for it. Every action that changes
//! a node therefore runs in its own task, which continues when the waiting future is dropped (on Ctrl-C, or
//! when another fault failed). An undo is sent only when no change of its step is in flight on its node.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use recoup_clusters::{Cluster, ClusterError};
use recoup_model::{
    actions::{Action, ActionOutput, ApiAction},
    record::event::Event,
};
use tokio::{
    sync::watch,
    task::AbortHandle,
    time::{Instant, sleep, timeout_at},
};
use tracing::Instrument as _;

use super::{
    order::{IN_FLIGHT, PASSES, unsettled},
    undo_log::{Entry, UndoLog},
};
use crate::{
    perform::{UNDO_RETRY_TIMEOUT, lacks_response, perform, request_with_retries},
    record::recorder::Recorder,
    sync::{join, lock},
};

/// How long to wait for a response: a command on a kind node times out after 30 s.
pub(crate) const ANSWER_LIMIT: Duration = Duration::from_secs(35);

/// How long to wait for an undo, which first waits for the changes of its step and then clears the node's
/// deadline.
const UNDO_LIMIT: Duration = Duration::from_secs(200);

/// The actions of a run that are in flight, and those whose response was lost. Clones share the list.
#[derive(Clone, Default)]
pub(crate) struct InFlight {
    state: Arc<Mutex<State>>,
    /// Notified of every response.
    answered: watch::Sender<()>,
}

#[derive(Default)]
struct State {
    last_id: u64,
    sent: BTreeMap<u64, Sent>,
    /// The node and step of each change whose response was lost. Such a change may still be applied.
    lost: BTreeSet<(String, u32)>,
}

struct Sent {
    node: String,
    step: u32,
    /// The id of the undo log entry that this action undoes; `None` if the action is a change.
    undoes: Option<u64>,
    at: Instant,
    /// When to stop waiting for the response.
    until: Instant,
    task: Option<AbortHandle>,
}

impl Sent {
    fn is_change(&self, node: &str, step: u32) -> bool {
        self.undoes.is_none() && self.node == node && self.step == step
    }
}

/// Removes an action from the list when its task ends for any reason.
struct RemoveOnDrop(u64, InFlight);

impl Drop for RemoveOnDrop {
    fn drop(&mut self) {
        lock(&self.1.state).sent.remove(&self.0);
        self.1.answered.send_replace(());
    }
}

/// Aborts the tasks of a dropped session, as if its process had died. Nodes still run the commands that were
/// already sent.
pub(crate) struct AbortOnDrop(pub(crate) InFlight);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        let tasks: Vec<AbortHandle> =
            lock(&self.0.state).sent.values_mut().filter_map(|sent| sent.task.take()).collect();
        tasks.iter().for_each(AbortHandle::abort);
    }
}

impl InFlight {
    /// Sends an action that changes a node. If its response is lost, the undo of the step is repeated (see
    /// [`InFlight::undo`]).
    pub async fn act(
        &self,
        cluster: &Arc<dyn Cluster>,
        step: u32,
        node: &str,
        action: impl Into<Action>,
    ) -> Result<ActionOutput, ClusterError> {
        let action = action.into();
        let this = self.clone();
        let cluster = Arc::clone(cluster);
        let to = node.to_owned();
        self.change(node, step, answer_limit(&action), async move {
            let response = perform(&cluster, &to, &action).await;
            this.note_response(&to, step, &response);
            response
        })
        .await
    }

    /// Runs `work`, which changes a node, to completion even if the returned future is dropped.
    pub async fn change<T: Send + 'static>(
        &self,
        node: &str,
        step: u32,
        limit: Duration,
        work: impl Future<Output = T> + Send + 'static,
    ) -> T {
        self.run(node, step, None, limit, work).await
    }

    /// Marks a change as lost if its response does not show whether it was applied.
    pub fn note_response<T>(&self, node: &str, step: u32, response: &Result<T, ClusterError>) {
        if response.as_ref().is_err_and(is_lost) {
            self.mark_lost(node, step);
        }
    }

    /// Remembers that a change of this step may still be applied on this node.
    pub fn mark_lost(&self, node: &str, step: u32) {
        lock(&self.state).lost.insert((node.to_owned(), step));
    }

    async fn run<T: Send + 'static>(
        &self,
        node: &str,
        step: u32,
        undoes: Option<u64>,
        limit: Duration,
        work: impl Future<Output = T> + Send + 'static,
    ) -> T {
        let at = Instant::now();
        let sent = Sent { node: node.to_owned(), step, undoes, at, until: at + limit, task: None };
        let id = {
            let mut state = lock(&self.state);
            state.last_id += 1;
            let id = state.last_id;
            state.sent.insert(id, sent);
            id
        };
        let remove = RemoveOnDrop(id, self.clone());
        let working = async move {
            let _remove = remove;
            work.await
        };
        let task = tokio::spawn(working.in_current_span());
        if let Some(sent) = lock(&self.state).sent.get_mut(&id) {
            sent.task = Some(task.abort_handle());
        }
        join(task).await
    }

    /// Waits until no action is in flight. Each action is awaited up to its own time limit.
    pub async fn settle(&self) {
        self.settle_matching(|_| true).await;
    }

    async fn settle_matching(&self, matches: impl Fn(&Sent) -> bool) {
        let mut answered = self.answered.subscribe();
        loop {
            let until =
                lock(&self.state).sent.values().filter(|sent| matches(sent)).map(|sent| sent.until).max();
            let Some(until) = until.filter(|until| *until > Instant::now()) else { return };
            if timeout_at(until, answered.changed()).await.is_err() {
                return;
            }
        }
    }

    /// Runs an undo once no change of its step is in flight on its node. Then clears the node's deadline, and
    /// marks the undo as done in the undo log. With `recorder`, also records it. Returns false if nothing was
    /// left to undo.
    ///
    /// If the response to a change was lost, the undo is repeated until it finds nothing left to undo. Until
    /// then the deadline and the undo log entry stay.
    pub async fn undo(
        &self,
        cluster: &Arc<dyn Cluster>,
        undo_log: &UndoLog,
        entry: &Entry,
        recorder: Option<&Recorder>,
    ) -> Result<bool, ClusterError> {
        let undo = Undo {
            in_flight: self.clone(),
            cluster: Arc::clone(cluster),
            undo_log: undo_log.clone(),
            entry: entry.clone(),
            recorder: recorder.map(|recorder| (recorder.clone(), recorder.experiment_number())),
        };
        self.run(&entry.node, entry.step, Some(entry.id), UNDO_LIMIT, undo.carry_out()).await
    }

    /// Returns true while a change of this step is in flight on this node.
    pub fn is_changing(&self, node: &str, step: u32) -> bool {
        lock(&self.state).sent.values().any(|sent| sent.is_change(node, step))
    }

    /// True if a change is in flight or its response was lost, so that it may still be applied.
    pub fn may_change(&self) -> bool {
        let state = lock(&self.state);
        !state.lost.is_empty() || state.sent.values().any(|sent| sent.undoes.is_none())
    }

    /// Forgets lost responses. Call this once everything is undone.
    pub fn forget_lost(&self) {
        lock(&self.state).lost.clear();
    }

    /// Returns how long ago the undo of an undo log entry was sent, or `None` if it is not in flight.
    pub fn undo_sent(&self, entry: u64) -> Option<Duration> {
        let state = lock(&self.state);
        state.sent.values().find(|sent| sent.undoes == Some(entry)).map(|sent| sent.at.elapsed())
    }
}

struct Undo {
    in_flight: InFlight,
    cluster: Arc<dyn Cluster>,
    undo_log: UndoLog,
    entry: Entry,
    /// The recorder, and the number of the experiment that the undo belongs to.
    recorder: Option<(Recorder, u64)>,
}

impl Undo {
    async fn carry_out(self) -> Result<bool, ClusterError> {
        let Undo { in_flight, undo_log, entry, .. } = &self;
        let node = entry.node.as_str();
        let step = entry.step;
        in_flight.settle_matching(|sent| sent.is_change(node, step)).await;
        let mut changed = self.undo_once(true).await?;
        let lost = lock(&in_flight.state).lost.contains(&(node.to_owned(), step));
        let mut passes = 1;
        let mut may_return = lost || in_flight.is_changing(node, step);
        // Repeat until nothing is left to undo, and no delayed change can bring the fault back.
        while may_return {
            if passes == PASSES {
                return Err(unsettled(&entry.undo, node));
            }
            sleep(IN_FLIGHT).await;
            let again = self.undo_once(false).await?;
            changed |= again;
            passes += 1;
            may_return = again || in_flight.is_changing(node, step);
        }
        if let Some(clearing) = entry.clearing() {
            self.send(&clearing).await?;
        }
        let id = entry.id;
        if let Err(error) = undo_log.write_within_limit(move |undo_log| undo_log.done(id)).await {
            tracing::warn!(%error, "an undo succeeded, but the undo log could not be updated");
        }
        Ok(changed)
    }

    async fn send(&self, action: &Action) -> Result<ActionOutput, ClusterError> {
        match action {
            Action::Api(action) => {
                request_with_retries(&*self.cluster, action, UNDO_RETRY_TIMEOUT).await.map(ActionOutput::from)
            }
            Action::Node(_) | Action::Driver(_) => perform(&self.cluster, &self.entry.node, action).await,
        }
    }

    /// Sends the undo. Records it if it is the `first` one or if it changed something.
    async fn undo_once(&self, first: bool) -> Result<bool, ClusterError> {
        let Entry { node, step, undo, .. } = &self.entry;
        let began = self.recorder.as_ref().map(|(recorder, _)| recorder.clock().now());
        let changed = self.send(undo).await?.report.changed;
        if let (Some((recorder, experiment)), Some(began)) = (&self.recorder, began)
            && (first || changed)
        {
            let ended = recorder.clock().now();
            let step = *step;
            let node = node.clone();
            let action = undo.redacted();
            recorder.record_in(*experiment, Event::Undone { step, node, action, began, ended });
        }
        Ok(changed)
    }
}

/// How long to wait for the response to an action.
pub(crate) fn answer_limit(action: &Action) -> Duration {
    match action {
        Action::Node(action) => {
            action.time_limit().map_or(ANSWER_LIMIT, |limit| limit + Duration::from_secs(5))
        }
        Action::Api(ApiAction::Create { within, .. } | ApiAction::Install { within, .. }) => {
            within.0 + ANSWER_LIMIT
        }
        // A driver is killed after its own limit.
        Action::Driver(operation) => operation.within.0 + ANSWER_LIMIT,
        Action::Api(_) => ANSWER_LIMIT,
    }
}

/// True for errors after which it is unknown whether the action was or will be applied.
fn is_lost(error: &ClusterError) -> bool {
    lacks_response(error)
        || matches!(
            error,
            ClusterError::TimedOut { .. }
                | ClusterError::Docker { .. }
                | ClusterError::Kubernetes { .. }
                | ClusterError::Missing { .. }
        )
}

#[cfg(test)]
mod tests {
    use recoup_model::action::NodeAction;
    use std::future::pending;

    use recoup_model::cluster::topology::ProviderKind;

    use super::*;
    use crate::signals::PendingUndos;

    #[tokio::test(start_paused = true)]
    async fn a_missing_response_is_awaited_until_its_time_limit() {
        let in_flight = InFlight::default();
        let waiting = in_flight.clone();
        let change = tokio::spawn(async move { waiting.change("a", 1, ANSWER_LIMIT, pending::<()>()).await });
        tokio::task::yield_now().await;
        let began = Instant::now();
        in_flight.settle().await;
        assert_eq!(began.elapsed(), ANSWER_LIMIT);
        assert!(in_flight.may_change(), "the change may still be applied");
        drop(AbortOnDrop(in_flight.clone()));
        tokio::task::yield_now().await;
        assert!(!in_flight.may_change(), "a session that is gone has nothing in flight");
        change.abort();
    }

    #[tokio::test(start_paused = true)]
    async fn pending_undos_are_listed_with_their_node_and_time() {
        let dir = tempfile::tempdir().unwrap();
        let undo_log = UndoLog::open(dir.path()).unwrap();
        let register_undo =
            |node| undo_log.register_undo(ProviderKind::Kind, "c", node, 1, NodeAction::Unpause).unwrap().id;
        let _ = register_undo("a");
        let started = register_undo("b");
        let in_flight = InFlight::default();
        let undoing = in_flight.clone();
        let undo = tokio::spawn(async move {
            undoing.run("b", 1, Some(started), UNDO_LIMIT, sleep(Duration::from_secs(9))).await;
        });
        sleep(Duration::from_millis(1420)).await;
        let undos = PendingUndos { undo_log: Arc::clone(&undo_log.state), in_flight };
        drop(undo_log);
        UndoLog::open(dir.path()).expect("the reaper can open it");
        let lines = undos.lines();
        assert_eq!(
            lines,
            [
                "unpausing the node on b of c: started 1.42 s ago",
                "unpausing the node on a of c: not started yet"
            ]
        );
        undo.abort();
    }
}
