//! The state shared by all parts of an experiment.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::Future,
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};

use rand::{Rng, SeedableRng, rngs::StdRng, seq::SliceRandom};
use recoup_clusters::{Cluster, ClusterError, ClusterLock, Poll, application::Application};
use recoup_model::{
    action::ActionReport,
    actions::{Action, ApiAction, ApiReport, Outcome},
    cluster::{objects::ObjectRef, topology::NodeRole},
    faults::{EvidenceCheck, Step},
    record::event::Event,
    trials::seed::step_seed,
};
use recoup_proxy::Proxy;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;

use crate::{
    canaries::Canaries,
    error::ExperimentError,
    interception::relays::Interception,
    perform::{BRIEFLY, perform, request_with_retries},
    probing::probes::Latest,
    record::recorder::Recorder,
    remote::RemoteControl,
    setup::stand_ins::StandIns,
    sync::lock,
    undo::{
        in_flight::{ANSWER_LIMIT, InFlight, answer_limit},
        order::in_order,
        undo_log::{DISK_LIMIT, Entry, SETUP, Scope, UndoLog},
    },
};

/// How long to wait for a cluster to become healthy. It may still be recovering from the previous experiment,
/// and the restart back-off of a killed static pod doubles each time:
/// <https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#restart-policy>.
const HEALTHY_WITHIN: Duration = Duration::from_secs(150);
/// Replaces [`HEALTHY_WITHIN`] after the run is cancelled, when the user is waiting for recoup to exit.
const HEALTHY_WITHIN_CANCELLED: Duration = Duration::from_secs(30);
const HEALTH_PERIOD: Duration = Duration::from_millis(500);

type Background = Arc<Mutex<JoinSet<Result<(), ExperimentError>>>>;

/// An experiment in progress. Clones share its state.
#[derive(Clone)]
pub struct Context {
    pub cluster: Arc<dyn Cluster>,
    /// The cluster's lock.
    pub lock: Option<Arc<dyn ClusterLock>>,
    pub recorder: Recorder,
    pub undo_log: UndoLog,
    /// Cancelled on Ctrl-C.
    pub cancel: CancellationToken,
    /// Cancelled to end the faults early, once their milestones are reached.
    pub reached: CancellationToken,
    /// Set if a program controls the experiment.
    pub remote: Option<RemoteControl>,
    /// The rules for the clients behind the proxy.
    pub proxy: Proxy,
    /// The relays that lead clients to it.
    pub interception: Interception,
    /// What the setup runs on this host.
    pub stand_ins: StandIns,
    /// People look for the faults and mend them: the API gets no notes of their undos, and they need not
    /// last.
    pub is_game: bool,
    /// In a game, the checks which show that a fault on a node is still in place.
    pub unmended: Arc<Mutex<Vec<EvidenceCheck>>>,
    /// The user's application, once the plan's manifests are read. A simulated cluster has none.
    pub application: Arc<OnceLock<Arc<dyn Application>>>,
    /// The canaries, once their nodes are chosen.
    pub(crate) canaries: Arc<OnceLock<Canaries>>,
    /// The setup stays in place if the experiment does not pass.
    pub keeps_failed: bool,
    /// It is a job of a check.
    pub is_check: bool,
    /// Set if it has stayed.
    pub has_kept: Arc<OnceLock<()>>,
    /// The objects that steps delete and create again.
    pub recreated: Vec<ObjectRef>,
    /// The entries of the undo log whose fault is over, and that wait for the undo of a later change of their
    /// object.
    pub overdue: Arc<tokio::sync::Mutex<BTreeSet<u64>>>,
    /// Actions that nodes have not answered yet.
    pub in_flight: InFlight,
    /// The probes' last good responses.
    pub latest: Latest,
    /// Held while the nodes' deadlines for changed flags are extended, and while these are undone: a deadline
    /// that is set after its undo would never be cleared.
    pub flag_deadlines: Arc<tokio::sync::Mutex<()>>,
    /// The parts of the application whose nodes count as the workload's; unset without `--app`.
    pub aimed_at: Arc<OnceLock<BTreeSet<ObjectRef>>>,
    seed: u64,
    rng: Arc<Mutex<StdRng>>,
    background: Background,
    /// The nodes that each step hit.
    hit: Arc<Mutex<BTreeMap<u32, Vec<String>>>>,
    /// Answers of the API from before the first step.
    ahead: Arc<Mutex<Vec<(ApiAction, ApiReport)>>>,
}

impl Context {
    /// Starts an experiment. All random choices follow from the seed.
    pub fn new(
        cluster: Arc<dyn Cluster>,
        lock: Option<Arc<dyn ClusterLock>>,
        recorder: Recorder,
        undo_log: UndoLog,
        cancel: CancellationToken,
        in_flight: InFlight,
        seed: u64,
    ) -> Context {
        Context {
            cluster,
            lock,
            recorder,
            undo_log,
            cancel,
            reached: CancellationToken::new(),
            remote: None,
            proxy: Proxy::default(),
            interception: Interception::default(),
            stand_ins: StandIns::default(),
            is_game: false,
            unmended: Arc::default(),
            application: Arc::default(),
            canaries: Arc::default(),
            keeps_failed: false,
            is_check: false,
            has_kept: Arc::default(),
            recreated: Vec::new(),
            overdue: Arc::default(),
            in_flight,
            latest: Latest::default(),
            flag_deadlines: Arc::default(),
            aimed_at: Arc::default(),
            seed,
            rng: Arc::new(Mutex::new(StdRng::seed_from_u64(seed))),
            background: Arc::default(),
            hit: Arc::default(),
            ahead: Arc::default(),
        }
    }

    /// Returns the context for the last of `steps`, which has its own random number generator.
    pub fn for_step(&self, steps: &[Step]) -> Context {
        let rng = StdRng::seed_from_u64(step_seed(self.seed, steps));
        Context { rng: Arc::new(Mutex::new(rng)), ..self.clone() }
    }

    /// Shuffles with the step's random numbers.
    pub fn shuffle<T>(&self, items: &mut [T]) {
        items.shuffle(&mut *lock(&self.rng));
    }

    pub fn draw(&self) -> u64 {
        lock(&self.rng).next_u64()
    }

    /// Names of the nodes with a role, in the order of the fingerprint.
    pub fn nodes(&self, role: NodeRole) -> Vec<String> {
        self.cluster.fingerprint().with_role(role).map(|node| node.name.clone()).collect()
    }

    /// Waits for a limited time until the cluster is healthy. Returns the remaining problems.
    pub async fn wait_until_healthy(&self) -> Vec<String> {
        let poll = Poll::new(HEALTH_PERIOD, HEALTHY_WITHIN);
        loop {
            let problems = self.cluster.health().await;
            let limit = if self.cancel.is_cancelled() { HEALTHY_WITHIN_CANCELLED } else { HEALTHY_WITHIN };
            if problems.is_empty() || !poll.at_most(limit).again().await {
                return problems;
            }
        }
    }

    /// Runs a task in parallel with the steps, for example the undo at the end of a fault.
    pub fn spawn(&self, task: impl Future<Output = Result<(), ExperimentError>> + Send + 'static) {
        lock(&self.background).spawn(task.in_current_span());
    }

    /// Waits for all background tasks. Stops the others when one fails.
    pub async fn join_background(&self) -> Result<(), ExperimentError> {
        loop {
            let mut tasks = std::mem::take(&mut *lock(&self.background));
            if tasks.is_empty() {
                return Ok(());
            }
            while let Some(ended) = tasks.join_next().await {
                ended.map_err(|error| ExperimentError::Panicked(error.to_string()))??;
            }
        }
    }

    /// Stops all background tasks, so that nothing of an aborted experiment continues into the next one.
    pub async fn stop_background(&self) {
        let mut tasks = std::mem::take(&mut *lock(&self.background));
        tasks.shutdown().await;
    }

    /// Returns a guard that stops all background tasks when dropped. Otherwise they would keep running,
    /// because the tasks and the context hold references to each other.
    pub fn stop_on_drop(&self) -> StopOnDrop {
        StopOnDrop(Arc::clone(&self.background))
    }

    /// Keeps a response for a step that may find the API down.
    pub fn keep_ahead(&self, read: ApiAction, answer: ApiReport) {
        lock(&self.ahead).push((read, answer));
    }

    /// The response that was kept for this read.
    pub fn answer_ahead(&self, read: &ApiAction) -> Option<ApiReport> {
        lock(&self.ahead).iter().find(|(kept, _)| kept == read).map(|(_, answer)| answer.clone())
    }

    /// The nodes that a step hit.
    pub fn hit(&self, step: u32) -> Vec<String> {
        lock(&self.hit).get(&step).cloned().unwrap_or_default()
    }

    /// The nodes that any step has hit so far.
    pub fn all_hit(&self) -> Vec<String> {
        lock(&self.hit).values().flatten().cloned().collect()
    }

    pub fn begin_step(
        &self,
        step: u32,
        key: &'static str,
        targets: &[String],
        description: String,
    ) -> StepContext {
        let targets = targets.to_vec();
        lock(&self.hit).insert(step, targets.clone());
        self.recorder.record(Event::StepStarted { step, key: key.into(), targets, description });
        StepContext { context: self.clone(), step }
    }

    /// Writes an undo to the undo log and to the cluster. Call this before making the change. A node runs the
    /// undo by itself once `after` has elapsed, unless the deadline is cleared first.
    ///
    /// # Errors
    /// If the undo could not be stored in both places. The caller must not make the change.
    pub async fn register_undo(
        &self,
        step: u32,
        node: &str,
        undo: impl Into<Action>,
        after: Duration,
    ) -> Result<Entry, ExperimentError> {
        let undo = undo.into();
        let Context { cluster, undo_log, in_flight, is_game, .. } = self.clone();
        let is_secret = is_game && step != SETUP && matches!(undo, Action::Api(_));
        let to = node.to_owned();
        // Tracked as an in-flight change, so that a delayed request cannot set the deadline after it was
        // cleared.
        let arming = self.in_flight.change(node, step, DISK_LIMIT + ANSWER_LIMIT, async move {
            let provider = cluster.fingerprint().provider;
            let name = cluster.fingerprint().cluster.clone();
            let on = to.clone();
            let register_undo =
                move |undo_log: &UndoLog| undo_log.register_undo(provider, &name, &on, step, undo);
            let entry = undo_log.write_within_limit(register_undo).await?;
            if let Some(note) = entry.note(after).filter(|_| !is_secret) {
                let answer = match &note {
                    Action::Api(note) => {
                        request_with_retries(&*cluster, note, BRIEFLY).await.map(Outcome::from)
                    }
                    Action::Node(_) | Action::Driver(_) => perform(&cluster, &to, &note).await,
                };
                in_flight.note_answer(&to, step, &answer);
                let report = answer.map_err(ExperimentError::UndoNotNoted)?.report;
                tracing::debug!(node = to, how = ?report.how, "{}", note.name());
            }
            Ok(entry)
        });
        arming.await
    }

    /// Runs an undo and records it. Returns false if nothing was left to undo. See [`InFlight::undo`].
    #[tracing::instrument(skip_all, fields(node = entry.node, action = entry.undo.name()))]
    pub async fn undo(&self, entry: &Entry) -> Result<bool, ClusterError> {
        let is_recorded = self.overdue.lock().await.contains(&entry.id);
        self.in_flight
            .undo(&self.cluster, &self.undo_log, entry, Some(&self.recorder).filter(|_| !is_recorded))
            .await
    }

    /// Runs all pending undos of the steps: nodes in parallel, and the latest undo first on each node.
    /// Returns a message for each undo that failed. Failed undos stay in the undo log.
    pub async fn undo_all(&self) -> Vec<String> {
        // Wait first: an undo that is still being registered is not in the undo log yet.
        self.in_flight.settle().await;
        let undo =
            |entry, is_api_away| async move { if is_api_away { Ok(false) } else { self.undo(&entry).await } };
        let undone = in_order(self.undo_log.pending_in(..=Scope::Step), undo).await.into_iter();
        let problem =
            |entry: Entry, error| format!("the undo failed ({}): {error}", entry.undo.name_on(&entry.node));
        undone.filter_map(|(entry, outcome)| Some(problem(entry, outcome.err()?))).collect()
    }
}

/// See [`Context::stop_on_drop`].
pub struct StopOnDrop(Background);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        drop(std::mem::take(&mut *lock(&self.0)));
    }
}

/// A step in progress.
#[derive(Clone)]
pub struct StepContext {
    pub context: Context,
    /// The step's number, from 1.
    pub step: u32,
}

impl StepContext {
    /// Runs an action that is part of a fault. Records the action even if the caller stops waiting.
    #[tracing::instrument(skip_all, fields(node = node, action = action.name()))]
    pub async fn inject(&self, node: &str, action: Action) -> Result<ActionReport, ClusterError> {
        let Context { cluster, recorder, in_flight, .. } = self.context.clone();
        let step = self.step;
        let to = node.to_owned();
        let limit = answer_limit(&action);
        let experiment = recorder.experiment_number();
        let injecting = self.context.in_flight.change(node, step, limit, async move {
            let began = recorder.clock().now();
            let answer = perform(&cluster, &to, &action).await;
            in_flight.note_answer(&to, step, &answer);
            let report = answer?.report;
            let ended = recorder.clock().now();
            let recorded = Box::new(report.clone());
            if step != SETUP {
                let action = action.redacted();
                recorder.record_in(
                    experiment,
                    Event::Injected { step, node: to, action, began, ended, report: recorded },
                );
            }
            Ok(report)
        });
        injecting.await
    }
}
