//! The state of a run, from its start to its end.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::Duration,
};

use recoup_clusters::{Cluster, Profile, Provider, application::Log};
use recoup_judge::analysis::leftovers::ByNode;
use recoup_model::{
    cluster::{client::Client, risk::Risk},
    faults::Step,
    plan::Plan,
    record::event::Event,
    remedy::Remedy,
    result::RunResult,
};
use recoup_proxy::Proxy;
use tokio::{task::JoinSet, time::timeout};

use super::{
    informer_backoff::InformerBackoff,
    settings::{ClusterKey, Settings, WorkerRole},
    teardown::{Locks, Teardown},
};
use crate::{
    context::{ActiveFaults, Changes, CleanupPolicy, Context, Monitoring, Protection, SetupState, Targeting},
    error::EngineError,
    experiment::setup_failures::SetupFailures,
    interception::{self, relays::Interception},
    probing::overhead,
    record::{
        directory::start_record,
        jobs::JOBS,
        reader::read_results,
        recorder::{Listener, Recorder},
    },
    remote::RemoteControl,
    setup::{shared::SharedSetup, stand_ins::StandIns},
    signals::PendingUndos,
    undo::{
        in_flight::{AbortOnDrop, InFlight},
        order::undo_all,
        reaper::Reaper,
        undo_log::{Scope, UndoLog},
    },
};

/// A run in progress.
pub struct Session {
    pub(super) settings: Settings,
    pub(super) provider: Arc<dyn Provider>,
    pub(super) dir: PathBuf,
    pub(super) recorder: Recorder,
    pub(super) undo_log: UndoLog,
    /// Each profile is read only once, because the user may edit a kind configuration during the run.
    pub(super) profiles: BTreeMap<String, Profile>,
    /// The clusters used so far.
    pub(super) clusters: BTreeMap<ClusterKey, KnownCluster>,
    /// The setup failures of each cluster.
    pub(super) setup_failures: BTreeMap<ClusterKey, SetupFailures>,
    /// The risks of each inspected cluster, by the cluster's UID.
    pub(super) risks: BTreeMap<String, Vec<Risk>>,
    /// The UIDs of the clusters on which an experiment has taken a node out of service.
    pub(super) lost_nodes: BTreeSet<String>,
    /// The UID of the cluster of the previous experiment, if that has passed.
    pub(super) passed_on: Option<String>,
    /// The results of [`Session::idle_permille`], by the cluster's UID.
    pub(super) idle_loads: BTreeMap<String, u32>,
    /// The experiment after which a node did not recover, by the cluster's UID.
    pub(super) unrecovered: BTreeMap<String, String>,
    /// What the guards protect on each cluster that recoup did not create, by the cluster's UID.
    pub(super) protections: BTreeMap<String, Protection>,
    /// Whether an experiment of the run has a node event.
    pub(super) has_node_events: bool,
    pub(super) informer_backoff: InformerBackoff,
    pub(super) locks: Locks,
    /// The cluster that was recorded most recently.
    pub(super) current: Option<ClusterKey>,
    /// The experiment whose setup stays in place, and the command that removes it.
    pub(super) retained_setup: Option<(String, Remedy)>,
    /// Set while a library user controls the experiment.
    pub(super) remote: Option<RemoteControl>,
    pub(super) shared: SharedSetup,
    pub(super) proxy: Proxy,
    interception: Interception,
    pub(super) stand_ins: StandIns,
    pub(super) overhead: JoinSet<()>,
    pub(super) reaper: Option<Reaper>,
    pub(super) in_flight: AbortOnDrop,
}

/// A cluster that this run has used.
pub(super) struct KnownCluster {
    pub(super) handle: Arc<dyn Cluster>,
    /// Whether the next experiment must reconnect, because the last one was inconclusive or nodes joined or
    /// left.
    pub(super) reconnect: bool,
    /// The cluster's nodes at the time of connecting; only for clusters that others may change.
    pub(super) nodes: Option<BTreeSet<String>>,
    /// The node snapshots from before and after an experiment that left changes behind.
    pub(super) leftovers: Option<ByNode>,
}

impl Session {
    /// Creates the run's directory and begins its record.
    pub fn start(
        settings: Settings,
        provider: Arc<dyn Provider>,
        experiments: &[Plan],
        listener: Listener,
    ) -> Result<Session, EngineError> {
        experiments
            .iter()
            .try_for_each(|plan| recoup_clusters::kubernetes::check_local_inputs(&plan.declared))?;
        let parent = match &settings.job {
            Some(WorkerRole::Additional { run }) => run.join(JOBS),
            Some(WorkerRole::First) | None => settings.runs.clone(),
        };
        let (dir, recorder) = start_record(&parent, settings.seed, experiments, listener)?;
        let undo_log = UndoLog::open(&dir)?;
        let mut overhead = JoinSet::new();
        let mut reaper = None;
        // Under virtual time, this process' CPU time means nothing.
        if !provider.kind().simulated() {
            overhead = overhead::watch(&recorder);
            reaper =
                settings.reaper.as_ref().and_then(|command| start_reaper(command(&dir), &dir, &recorder));
        }
        Ok(Session {
            shared: settings.shared.clone().unwrap_or_default(),
            remote: None,
            proxy: Proxy::default(),
            interception: Interception::default(),
            stand_ins: StandIns::default(),
            settings,
            provider,
            dir,
            recorder,
            undo_log,
            profiles: BTreeMap::new(),
            clusters: BTreeMap::new(),
            setup_failures: BTreeMap::new(),
            risks: BTreeMap::new(),
            lost_nodes: BTreeSet::new(),
            passed_on: None,
            idle_loads: BTreeMap::new(),
            unrecovered: BTreeMap::new(),
            protections: BTreeMap::new(),
            has_node_events: experiments.iter().any(Plan::has_node_event),
            informer_backoff: InformerBackoff::default(),
            locks: Locks::new(),
            current: None,
            retained_setup: None,
            overhead,
            reaper,
            in_flight: AbortOnDrop(InFlight::default()),
        })
    }

    /// The pending undos, which are printed on a repeated Ctrl-C.
    pub fn undoing(&self) -> PendingUndos {
        PendingUndos { undo_log: Arc::clone(&self.undo_log.state), in_flight: self.in_flight.0.clone() }
    }

    /// The run's recorder, for events that come from outside while an experiment runs.
    pub fn recorder(&self) -> Recorder {
        self.recorder.clone()
    }

    /// Makes the next experiment reinstall the shared application. `why` completes the message "reinstalling
    /// APP, because …".
    pub fn reinstall(&self, why: &str) {
        self.shared.discard(why);
    }

    /// Reads the logs and events of the application since its installation, without the values of Secrets.
    pub async fn application_logs(&self) -> Vec<Log> {
        const TIMEOUT: Duration = Duration::from_secs(30);
        let of_process = self.stand_ins.process().map(|process| Log {
            of: Client::LOCAL.to_string(),
            is_application: true,
            lines: process.log_since(jiff::Timestamp::MIN),
        });
        let mut logs = Vec::from_iter(of_process);
        if let Some(application) = self.shared.application() {
            logs.extend(timeout(TIMEOUT, application.collect(&[])).await.unwrap_or_default().logs);
            application.release_logs().await;
        }
        logs
    }

    /// The run's directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Creates the context for an experiment with these `steps`.
    pub(super) fn context(&self, cluster: Arc<dyn Cluster>, steps: &[Step], seed: u64) -> Context {
        let lock = self.locks.get(&cluster.fingerprint().cluster).cloned();
        let changes = Changes::new(
            Arc::clone(&cluster),
            lock,
            self.recorder.clone(),
            self.undo_log.clone(),
            self.in_flight.0.clone(),
            steps,
        );
        let cleanup = CleanupPolicy {
            keeps_failed: self.settings.keep_failed,
            deletes_application_state: self.settings.is_check,
        };
        Context {
            cluster,
            recorder: self.recorder.clone(),
            cancel: self.settings.cancel.clone(),
            changes,
            faults: ActiveFaults::default(),
            targeting: Targeting::new(seed),
            protection: None,
            setup: SetupState::new(self.stand_ins.clone(), cleanup),
            monitoring: Monitoring::new(self.settings.is_check),
            follows_pass: false,
            idle_permille: 0,
            proxy: self.proxy.clone(),
            interception: self.interception.clone(),
        }
    }

    /// Returns a context for the most recently used cluster.
    fn last_context(&self) -> Option<Context> {
        let known = self.clusters.get(self.current.as_ref()?)?;
        Some(self.context(Arc::clone(&known.handle), &[], 0))
    }

    /// Stops the relays that are still running on the most recently used cluster.
    pub(super) async fn stop_relays(&self) {
        if let Some(context) = self.last_context()
            && let Err(error) = interception::stop(&context).await
        {
            self.recorder.note(error.to_string());
            self.undo_the_rest().await;
        }
    }

    /// Removes the shared setup from the cluster that was used last.
    pub async fn remove_shared(&self) {
        if let Some(context) = self.last_context()
            && let Err(error) = self.shared.remove(&context).await
        {
            self.recorder.note(error.to_string());
            self.undo_the_rest().await;
        }
    }

    /// Retries the undos that failed during the experiment, with a fresh connection to the nodes: a node may
    /// be gone, or Docker may have restarted.
    pub(super) async fn undo_the_rest(&self) {
        let in_flight = &self.in_flight.0;
        in_flight.settle().await;
        let mut pending = self.undo_log.pending_in(..Scope::Session);
        // An undo must not overtake its change. Skipped entries are undone before the cluster is next used.
        pending.retain(|entry| !in_flight.is_changing(&entry.node, entry.step));
        let may_change = in_flight.may_change();
        for (entry, outcome) in undo_all(Some(&self.undo_log), &*self.provider, pending, may_change).await {
            let how = match outcome {
                Ok(true) => "undone on the second attempt".to_owned(),
                Ok(false) => "nothing was left to undo".to_owned(),
                Err(error) => format!("the second attempt to undo the fault also failed: {error}"),
            };
            self.recorder.note(format!("{entry}: {how}"));
        }
        if self.undo_log.pending_in(..Scope::Session).is_empty() {
            in_flight.forget_lost();
        }
    }

    pub(super) fn check_undone(&self) -> Result<(), EngineError> {
        match self.undo_log.pending_in(..Scope::Session).len() {
            0 => Ok(()),
            left => Err(EngineError::Unhealed { left, dir: self.dir.clone() }),
        }
    }

    /// Ends the run, whatever its outcome: completes the record and reads the results from it. Cluster
    /// cleanup is left to the [`Teardown`], so that reports can be written first.
    ///
    /// The results are an error if the record cannot be written or read, or faults could not be undone.
    pub async fn finish(mut self) -> (Result<RunResult, EngineError>, Teardown) {
        let may_stay =
            self.settings.shared.is_some() && self.retained_setup.is_none() && self.stand_ins.is_empty();
        if !may_stay || !self.shared.hand_over(&self.undo_log).await {
            self.remove_shared().await;
        }
        self.stop_relays().await;
        self.overhead.abort_all();
        let interrupted = self.settings.cancel.is_cancelled();
        self.recorder.record(Event::RunFinished { interrupted });
        let synced = self.recorder.sync().await.and_then(|()| self.check_undone());
        let results = synced.and_then(|()| Ok(read_results(&self.dir)?));
        let clusters = self.clusters.into_values().map(|known| known.handle).collect();
        let Session { undo_log, provider, reaper, locks, retained_setup, .. } = self;
        (
            results,
            Teardown {
                undo_log,
                provider,
                reaper,
                clusters,
                locks,
                keeps_objects: retained_setup.is_some(),
                retained_setup,
            },
        )
    }
}

/// Starts the reaper. Without one, the nodes' own deadlines and `recoup heal` still clean up after a killed
/// run.
fn start_reaper(command: Command, dir: &Path, recorder: &Recorder) -> Option<Reaper> {
    let started = Reaper::start(command, dir);
    if let Err(error) = &started {
        recorder.note(format!(
            "recoup could not start its cleanup process, the reaper ({error}). If recoup is killed, the \
             nodes undo the faults after a timeout, and `{}` undoes the rest",
            Remedy::heal_run(dir)
        ));
    }
    started.ok()
}
