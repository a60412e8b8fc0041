//! A run: its directory, its record, and the clusters that its experiments share.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::Duration,
};

use recoup_clusters::{
    Attempt, Cluster, ClusterCreation, ClusterError, ClusterLock, ClusterRequest, Holder, Profile, Provider,
    ownership::Role,
};
use recoup_model::{
    acceptance::LEFT_OUT,
    analysis::leftovers::ByNode,
    cluster::{
        observation::{Observation, Observed},
        topology::Fingerprint,
    },
    faults::Step,
    plan::{EarlierTry, Plan},
    record::event::{Event, FORMAT, Stage},
    remedy::Remedy,
    result::{ExperimentResult, RunResult, Verdict},
    suite,
    trials::repetition::trial_seed,
};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::{
    EVENTS, EngineError,
    context::Context,
    experiment,
    heal::{self, heal_cluster},
    in_flight::{AbortOnDrop, InFlight},
    leftovers::{find_last_leftovers, find_remaining_leftovers},
    overhead,
    reader::read_results,
    reaper::Reaper,
    recorder::{Clock, Listener, Recorder},
    remote::RemoteControl,
    requirements::{cluster_lacks, profile_lacks, with_needed_nodes},
    set_up_failures::SetUpFailures,
    shared::SharedSetup,
    signals::{PendingUndos, unless_cancelled},
    teardown::{Locks, Teardown},
    undo::undo_all,
    undo_log::{Scope, UndoLog},
};

/// The default number of tries for an inconclusive experiment.
pub const TRIES: u32 = 2;

/// Builds the command that starts the reaper for a run's directory.
pub type ReaperCommand = Arc<dyn Fn(&Path) -> Command + Send + Sync>;

/// The settings of a run.
#[derive(Clone, Default)]
pub struct Settings {
    /// The directory of all runs. The run creates its own in it: `<started>-<seed>`.
    pub runs: PathBuf,
    /// The seed of all random choices.
    pub seed: u64,
    /// The cluster's name; by default [`Profile::cluster_name`].
    pub name: Option<String>,
    /// A kind configuration that replaces the profile of every experiment.
    pub kind_config: Option<PathBuf>,
    /// A user's kind configuration gets the nodes that these experiments need.
    pub nodes_for: Arc<[Plan]>,
    /// See [`ClusterRequest::field_manager`].
    pub field_manager: Option<&'static str>,
    /// The node image.
    pub image: Option<String>,
    /// The Kubernetes version.
    pub version: Option<String>,
    /// Use a cluster that recoup did not create.
    pub adopt: bool,
    /// The IngressClass whose controller is tested.
    pub ingress_class: Option<String>,
    /// Delete the clusters that this run creates when it ends.
    pub delete: bool,
    /// If an experiment does not pass, leave its set-up in place and skip the later ones.
    pub keep_failed: bool,
    /// The maximum number of tries if recoup or its machine makes an experiment inconclusive; at least one.
    pub tries: u32,
    /// How to start the run's reaper, if any (see [`crate::reaper`]). Simulated runs never have one, because their
    /// clusters end with the process.
    pub reaper: Option<ReaperCommand>,
    /// Lets an application stay installed from one session to the next. The caller heals the cluster after the last one.
    pub shared: Option<SharedSetup>,
    /// Cancelled on Ctrl-C: the current experiment is aborted, and its faults are undone.
    pub cancel: CancellationToken,
}

/// The profile that stands for the kind configuration at this path.
pub fn profile_of_file(kind_config: &Path) -> String {
    suite::beside("", &kind_config.to_string_lossy())
}

impl Settings {
    /// The cluster for the experiments of a profile.
    pub fn wanted(&self, profile: &str) -> Result<ClusterRequest, ClusterError> {
        Ok(self.request(self.load_profile(profile)?))
    }

    /// Loads the profile that is used where a suite names this one, with its added nodes.
    pub fn load_profile(&self, named: &str) -> Result<Profile, ClusterError> {
        let profile = Profile::load(&self.profile(named))?;
        let plans =
            self.nodes_for.iter().filter(|plan| !self.adopt && self.profile(&plan.profile) == profile.name);
        Ok(with_needed_nodes(&profile, plans))
    }

    /// The profile that is used where a suite names this one.
    fn profile(&self, named: &str) -> String {
        self.kind_config.as_deref().map_or_else(|| named.to_owned(), profile_of_file)
    }

    fn request(&self, profile: Profile) -> ClusterRequest {
        ClusterRequest {
            image: self.image.clone(),
            version: self.version.clone(),
            adopt: self.adopt,
            ingress_class: self.ingress_class.clone(),
            field_manager: self.field_manager,
            seed: self.seed,
            ..ClusterRequest::of(profile, self.name.clone())
        }
    }
}

/// Time between two attempts to lock a cluster that is being created.
const LOCK_PERIOD: Duration = Duration::from_millis(500);
/// How long a controlled experiment waits for the cluster to recover from what came before it.
const RECOVERY_LIMIT: Duration = Duration::from_secs(150);
const HEALTH_PERIOD: Duration = Duration::from_millis(500);
const LIST_LIMIT: Duration = Duration::from_secs(5);

/// A run in progress.
pub struct Session {
    settings: Settings,
    provider: Arc<dyn Provider>,
    dir: PathBuf,
    recorder: Recorder,
    undo_log: UndoLog,
    /// As they were first read: a kind configuration may be edited during the run.
    profiles: BTreeMap<String, Profile>,
    /// By profile.
    clusters: BTreeMap<String, KnownCluster>,
    /// By profile.
    set_up_failures: BTreeMap<String, SetUpFailures>,
    locks: Locks,
    /// The profile of the cluster that was recorded most recently.
    current: Option<String>,
    /// The experiment whose set-up stays in place, and the command that removes it.
    kept: Option<(String, Remedy)>,
    /// Set while a program controls the experiment.
    remote: Option<RemoteControl>,
    shared: SharedSetup,
    overhead: JoinSet<()>,
    reaper: Option<Reaper>,
    in_flight: AbortOnDrop,
}

/// A cluster that this run has used.
struct KnownCluster {
    handle: Arc<dyn Cluster>,
    /// The last experiment was inconclusive, or nodes have joined or left, so the next one connects again.
    reconnect: bool,
    /// The cluster's nodes at the time of connecting; only for clusters that others may change.
    nodes: Option<BTreeSet<String>>,
    /// Node snapshots around an experiment that left something behind.
    leftovers: Option<ByNode>,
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
        let (dir, recorder) = start_record(&settings.runs, settings.seed, experiments, listener)?;
        let undo_log = UndoLog::open(&dir)?;
        let (mut overhead, mut reaper) = (JoinSet::new(), None);
        // Under virtual time, this process' CPU time means nothing.
        if !provider.kind().simulated() {
            overhead = overhead::watch(&recorder);
            reaper =
                settings.reaper.as_ref().and_then(|command| start_reaper(command(&dir), &dir, &recorder));
        }
        Ok(Session {
            shared: settings.shared.clone().unwrap_or_default(),
            remote: None,
            settings,
            provider,
            dir,
            recorder,
            undo_log,
            profiles: BTreeMap::new(),
            clusters: BTreeMap::new(),
            set_up_failures: BTreeMap::new(),
            locks: Locks::new(),
            current: None,
            kept: None,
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

    /// The run's directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The cluster of a profile, created or adopted on the first call. Faults left by dead runs are undone first.
    pub async fn cluster(&mut self, profile: &str) -> Result<Arc<dyn Cluster>, EngineError> {
        let profile = &*self.settings.profile(profile);
        self.set_up_failures_of(profile).check()?;
        if self.current.as_deref() != Some(profile) {
            self.remove_shared().await;
        }
        self.notice_changed_nodes(profile).await;
        let known = self.clusters.get(profile).filter(|known| !known.reconnect);
        let (cluster, created) = match known.map(|known| Arc::clone(&known.handle)) {
            Some(cluster) if self.current.as_deref() == Some(profile) => return Ok(cluster),
            Some(cluster) => (cluster, false),
            None => self
                .obtain(profile)
                .await
                .inspect_err(|error| self.set_up_failures_of(profile).note_error(error))?,
        };
        let leftovers = self.clusters.get(profile).and_then(|known| known.leftovers.clone());
        if let Some(snapshots) = leftovers.filter(|_| !created) {
            let checking = find_remaining_leftovers(&cluster, snapshots);
            let left = unless_cancelled(&self.settings.cancel, checking).await?;
            if !left.is_empty() {
                let remedy = self.describe_remedy(cluster.fingerprint());
                let (cluster, what) = (cluster.fingerprint().cluster.clone(), left.join("; "));
                return Err(ClusterError::LeftBehind { cluster, what, remedy }.into());
            }
        }
        let nodes = self.list_nodes(&cluster).await;
        let known = KnownCluster { handle: Arc::clone(&cluster), reconnect: false, nodes, leftovers: None };
        self.clusters.insert(profile.to_owned(), known);
        self.current = Some(profile.to_owned());
        let fingerprint = Box::new(cluster.fingerprint().clone());
        let configuration = Some(Box::new(cluster.configuration().clone()));
        self.recorder.record(Event::ClusterReady { fingerprint, created, configuration });
        Ok(cluster)
    }

    /// The profile that is used where a suite names this one.
    fn profile(&mut self, named: &str) -> Result<Profile, ClusterError> {
        let name = self.settings.profile(named);
        let profile = self.profiles.remove(&name).map_or_else(|| self.settings.load_profile(&name), Ok)?;
        self.profiles.insert(name, profile.clone());
        Ok(profile)
    }

    /// Ends the run if the user's pod network is missing: the workload would wait for Ready nodes in vain.
    async fn check_pod_network(&mut self, plan: &Plan, cluster: &dyn Cluster) -> Result<(), ClusterError> {
        if !plan.setup.is_empty() || !self.profile(&plan.profile)?.has_own_pod_network() {
            return Ok(());
        }
        let attempt = Attempt { number: 0, timeout: LIST_LIMIT };
        match cluster.observe(&Observation::Nodes, attempt).await {
            Ok(Observed::Nodes(nodes)) if nodes.iter().all(|node| node.ready != "True") => {
                let what = format!("cluster {} has no pod network", cluster.fingerprint().cluster);
                let file = &plan.profile;
                let why = format!(
                    "{file} sets disableDefaultCNI, so apply a CNI plugin with `setup:` in the suite or with --setup FILE"
                );
                Err(ClusterError::Blocked { what, why })
            }
            _ => Ok(()),
        }
    }

    fn set_up_failures_of(&mut self, profile: &str) -> &mut SetUpFailures {
        self.set_up_failures.entry(profile.to_owned()).or_default()
    }

    /// Marks the cluster for reconnection if nodes have joined or left.
    async fn notice_changed_nodes(&mut self, profile: &str) {
        let Some(known) = self.clusters.get(profile).filter(|known| !known.reconnect) else { return };
        let (Some(before), Some(now)) = (&known.nodes, self.list_nodes(&known.handle).await) else { return };
        let joined = now.difference(before).map(|node| format!("{node} has joined"));
        let changes: Vec<String> =
            joined.chain(before.difference(&now).map(|node| format!("{node} has left"))).collect();
        if changes.is_empty() {
            return;
        }
        self.recorder.note(format!("the cluster's nodes have changed: {}", changes.join(", ")));
        if let Some(known) = self.clusters.get_mut(profile) {
            known.reconnect = true;
        }
    }

    /// Lists the nodes of an adopted cluster through its API; `None` for other clusters or if the request fails.
    async fn list_nodes(&self, cluster: &Arc<dyn Cluster>) -> Option<BTreeSet<String>> {
        if !self.settings.adopt {
            return None;
        }
        let attempt = Attempt { number: 0, timeout: LIST_LIMIT };
        match cluster.observe(&Observation::Nodes, attempt).await {
            Ok(Observed::Nodes(nodes)) => Some(nodes.into_iter().map(|node| node.name).collect()),
            _ => None,
        }
    }

    fn heal_command(&self, cluster: &Fingerprint) -> Remedy {
        if cluster.provider.needs_context() {
            Remedy::HealContext(cluster.cluster.clone())
        } else {
            Remedy::heal_run(&self.dir)
        }
    }

    /// Advice for a cluster with leftovers. Only clusters that recoup created may be deleted.
    fn describe_remedy(&self, cluster: &Fingerprint) -> String {
        let heal = self.heal_command(cluster);
        if cluster.provider.needs_context() || cluster.profile.is_empty() {
            format!("heal it (`{heal}`)")
        } else {
            format!("heal it (`{heal}`), or delete it (`{}`)", Remedy::cluster_down(&cluster.cluster))
        }
    }

    /// Locks, heals and connects to the cluster of a profile, or creates it; true if it was created.
    async fn obtain(&mut self, profile: &str) -> Result<(Arc<dyn Cluster>, bool), EngineError> {
        let profile = self.profile(profile)?;
        let mut wanted = self.settings.request(profile);
        let (undo_log, kind, delete) = (self.undo_log.clone(), self.provider.kind(), self.settings.delete);
        let token = ClusterCreation::unique_token(&self.undo_log.run());
        let noted = token.clone();
        wanted.creation = ClusterCreation::new(token, move |cluster| {
            let (undo_log, token) = (undo_log.clone(), noted.clone());
            async move {
                let path = format!("{cluster} is not created, because it could not be recorded");
                let creation =
                    move |undo_log: &UndoLog| undo_log.begin_creation(kind, &cluster, &token, delete);
                let written = undo_log.write_within_limit(creation).await;
                written.map_err(|error| ClusterError::File { path, source: std::io::Error::other(error) })
            }
        });
        self.undo_the_rest().await;
        self.check_undone()?;
        let cancel = self.settings.cancel.clone();
        let name = &wanted.name;
        unless_cancelled(&cancel, self.lock(name)).await??;
        let mut lock = self.locks.get(name).cloned();
        let own = self.shared.entries();
        let healing =
            heal_cluster(&self.settings.runs, &*self.provider, name, lock.as_deref(), wanted.adopt, &own);
        for message in unless_cancelled(&cancel, healing).await?? {
            self.recorder.note(message);
        }
        let recorder = self.recorder.clone();
        let progress = move |message: String| recorder.progress(message);
        let holder = Holder::this_process(Role::Run, &self.dir);
        let obtaining = async {
            tokio::select! {
                obtained = self.provider.obtain(&wanted, &progress) => obtained,
                refused = keep_locked(&*self.provider, name, &holder, &mut lock) => Err(refused),
            }
        };
        let obtained = unless_cancelled(&cancel, obtaining).await;
        self.locks.extend(lock.map(|lock| (name.clone(), lock)));
        let (cluster, created) = obtained??;
        if created {
            let name = name.clone();
            self.undo_log.write_within_limit(move |undo_log| undo_log.made(&name)).await?;
        }
        // The cluster may have been created since the last attempt to lock it.
        unless_cancelled(&cancel, self.lock(name)).await??;
        Ok((cluster, created))
    }

    /// Takes or renews a cluster's lock. Does nothing if there is no such cluster yet.
    async fn lock(&mut self, cluster: &str) -> Result<(), EngineError> {
        if let Some(lock) = self.locks.get(cluster) {
            if lock.is_held() {
                return Ok(());
            }
            match lock.renew().await {
                Err(ClusterError::NoSuchCluster(_)) => drop(self.locks.remove(cluster)),
                renewed => return Ok(renewed?),
            }
        }
        let holder = Holder::this_process(Role::Run, &self.dir);
        let lock = heal::lock(&*self.provider, cluster, &holder).await?;
        self.locks.extend(lock.map(|lock| (cluster.to_owned(), lock)));
        Ok(())
    }

    /// Runs an experiment. If the cluster lacks something that it needs, skips it and returns what is missing.
    ///
    /// # Errors
    /// As [`Session::experiment`].
    pub async fn run_or_skip(
        &mut self,
        plan: &Plan,
    ) -> Result<Result<ExperimentResult, String>, EngineError> {
        if let Some((id, _)) = &self.kept {
            let reason =
                format!("{LEFT_OUT}, which --keep-failed implies: the set-up of {id} stays in place");
            self.skip(plan, &reason);
            return Ok(Err(reason));
        }
        let mut lacks = Vec::new();
        // The profile says nothing about the nodes of an adopted cluster.
        if !self.settings.adopt {
            let profile = self.profile(&plan.profile)?;
            lacks = profile_lacks(plan, &profile);
            lacks.extend(self.provider.lacks(&profile));
        }
        if plan.lacks_release() {
            lacks.push("it needs a release to upgrade to (--upgrade-to, or RECOUP_UPGRADE_TO)".to_owned());
        }
        if lacks.is_empty() {
            lacks = cluster_lacks(plan, self.cluster(&plan.profile).await?.as_ref());
        }
        if lacks.is_empty() {
            let result = self.experiment(plan).await?;
            if result.verdict != Verdict::Skipped {
                return Ok(Ok(result));
            }
            let unmet = self.recorder.experiment().into_iter().find_map(|record| match record.event {
                Event::RequirementUnmet { reason } => Some(reason),
                _ => None,
            });
            return Ok(unmet.map_or(Ok(result), Err));
        }
        let lacks = lacks.join("; ");
        self.skip(plan, &lacks);
        Ok(Err(lacks))
    }

    /// As [`Session::run_or_skip`], under remote control. [`crate::Settings::tries`] must be 1: a second try would inject
    /// faults that the caller does not know of.
    ///
    /// # Errors
    /// As [`Session::experiment`]; [`EngineError::Interrupted`] if it was aborted.
    pub async fn run_controlled(
        &mut self,
        plan: &Plan,
        remote: RemoteControl,
    ) -> Result<Result<ExperimentResult, String>, EngineError> {
        // An aborted experiment has undone its faults, but has not waited for the recovery.
        let cluster = self.cluster(&plan.profile).await?;
        let recovering = async {
            while !cluster.health().await.is_empty() {
                tokio::time::sleep(HEALTH_PERIOD).await;
            }
        };
        // If the cluster stays unhealthy, the experiment's own check says so.
        unless_cancelled(&remote.abort, tokio::time::timeout(RECOVERY_LIMIT, recovering)).await?.ok();
        self.remote = Some(remote);
        let ran = self.run_or_skip(plan).await;
        self.remote = None;
        ran
    }

    /// Runs and judges one experiment. Retries it if recoup or its machine made it inconclusive, and while it is
    /// slower than its baseline and that is not confirmed. An error in the harness makes the result inconclusive.
    ///
    /// # Errors
    /// If the record cannot be written, the run was cancelled, or there is no usable cluster.
    pub async fn experiment(&mut self, plan: &Plan) -> Result<ExperimentResult, EngineError> {
        let mut plan = Plan { profile: self.settings.profile(&plan.profile), ..plan.clone() };
        let mut earlier = Vec::new();
        loop {
            let result = self.try_experiment(&plan, &earlier).await?;
            let (started, reasons, seen) = (result.started, result.reasons.clone(), result.seen());
            earlier.push(EarlierTry { started, reasons, seen });
            let healthy = self.recorder.experiment().iter().any(
                |record| matches!(&record.event, Event::Health { stage: Stage::After, problems } if problems.is_empty()),
            );
            if let Some(check) = &mut plan.regression {
                check.suspects.extend(result.suspect.clone());
            }
            let spoiled_tries = earlier.len() - plan.suspects();
            let may_retry = result.suspect.is_some() || spoiled_tries < self.settings.tries as usize;
            if !may_retry || !result.spoiled() || !healthy || self.kept.is_some() {
                return Ok(result);
            }
            match self.cluster(&plan.profile).await {
                Ok(_) => {}
                Err(EngineError::Cluster(error)) => {
                    self.recorder.note(format!("{} is not retried: {error}", plan.id));
                    return Ok(result);
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn try_experiment(
        &mut self,
        plan: &Plan,
        earlier: &[EarlierTry],
    ) -> Result<ExperimentResult, EngineError> {
        let cluster = self.cluster(&plan.profile).await?;
        self.check_pod_network(plan, &*cluster).await?;
        // The lock is lost if a node restarts or its connection breaks.
        let cancel = self.settings.cancel.clone();
        unless_cancelled(&cancel, self.lock(&cluster.fingerprint().cluster)).await??;
        // A try that confirms a suspect makes its own choices.
        let seed = trial_seed(self.settings.seed, &plan.id, plan.trial).wrapping_add(plan.suspects() as u64);
        let mut context = self.context(cluster, seed);
        if let Some(remote) = &self.remote {
            (context.cancel, context.remote) = (remote.abort.clone(), Some(remote.clone()));
        }
        context.is_game = plan.gameday.is_some();
        context.keeps_failed = self.settings.keep_failed;
        for step in &plan.steps {
            if let Step::Delete(delete) = step {
                context.recreated.push(delete.object.clone());
            }
        }
        let result = experiment::run(&context, plan, earlier, &*self.provider, &self.shared).await;
        if context.has_kept.get().is_some() {
            self.kept = Some((plan.id.clone(), self.heal_command(context.cluster.fingerprint())));
        }
        let failures = self.set_up_failures.entry(plan.profile.clone()).or_default();
        match &result {
            Ok(_) => failures.note_experiment(plan, &self.recorder.experiment()),
            Err(error) => failures.note_error(error),
        }
        self.undo_the_rest().await;
        if result.as_ref().is_ok_and(|result| result.verdict == Verdict::Inconclusive)
            && let Some(known) = self.clusters.get_mut(&plan.profile)
        {
            known.reconnect = true;
            known.leftovers = find_last_leftovers(&self.recorder);
        }
        // The provider replaces a cluster that is still marked as in doubt.
        if plan.rebuilds().is_some()
            && let Some(known) = self.clusters.get_mut(&plan.profile)
        {
            known.reconnect = true;
        }
        result
    }

    fn context(&self, cluster: Arc<dyn Cluster>, seed: u64) -> Context {
        let lock = self.locks.get(&cluster.fingerprint().cluster).cloned();
        let (recorder, undo_log) = (self.recorder.clone(), self.undo_log.clone());
        Context::new(
            cluster,
            lock,
            recorder,
            undo_log,
            self.settings.cancel.clone(),
            self.in_flight.0.clone(),
            seed,
        )
    }

    /// Removes the shared set-up from the cluster that was used last.
    async fn remove_shared(&self) {
        let Some(known) = self.current.as_ref().and_then(|profile| self.clusters.get(profile)) else {
            return;
        };
        if let Err(error) = self.shared.remove(&self.context(Arc::clone(&known.handle), 0)).await {
            self.recorder.note(error.to_string());
            self.undo_the_rest().await;
        }
    }

    /// Retries the undos that failed during the experiment, with a fresh connection to the nodes: a node may be gone,
    /// or Docker may have restarted.
    async fn undo_the_rest(&self) {
        let in_flight = &self.in_flight.0;
        in_flight.settle().await;
        let mut pending = self.undo_log.pending_in(..Scope::Session);
        // An undo must not overtake its change. Skipped entries are undone before the cluster is next used.
        pending.retain(|entry| !in_flight.is_changing(&entry.node, entry.step));
        let may_change = in_flight.may_change();
        for (entry, outcome) in undo_all(Some(&self.undo_log), &*self.provider, pending, may_change).await {
            let how = match outcome {
                Ok(true) => "undone at the second try".to_owned(),
                Ok(false) => "nothing is left to undo".to_owned(),
                Err(error) => format!("the second try to undo it failed, too: {error}"),
            };
            self.recorder.note(format!("{entry}: {how}"));
        }
        if self.undo_log.pending_in(..Scope::Session).is_empty() {
            in_flight.forget_lost();
        }
    }

    fn check_undone(&self) -> Result<(), EngineError> {
        match self.undo_log.pending_in(..Scope::Session).len() {
            0 => Ok(()),
            left => Err(EngineError::Unhealed { left, dir: self.dir.clone() }),
        }
    }

    /// Records that an experiment is skipped.
    pub fn skip(&mut self, plan: &Plan, reason: &str) {
        let (id, hypothesis, reason) = (plan.id.clone(), plan.hypothesis.clone(), reason.to_owned());
        self.recorder.record(Event::ExperimentSkipped { id, hypothesis, reason });
    }

    /// Records the error that ended a try of an experiment. If that one has no result, it is inconclusive, and
    /// so is every later one that the run does not carry out.
    pub fn give_up(&mut self, plan: &Plan, error: &EngineError) {
        // The last line of the record says so.
        if !matches!(error, EngineError::Interrupted) {
            // The error itself is reported in full, once.
            let reason = error.to_string().lines().next().unwrap_or_default().to_owned();
            self.recorder.record(Event::ExperimentAborted { id: plan.id.clone(), reason });
        }
    }

    /// Ends the run, whatever its outcome: completes the record and reads the results from it. Cluster cleanup is left
    /// to the [`Teardown`], so that reports can be written first.
    ///
    /// The results are an error if the record cannot be written or read, or faults could not be undone.
    pub async fn finish(mut self) -> (Result<RunResult, EngineError>, Teardown) {
        if self.settings.shared.is_none()
            || self.kept.is_some()
            || !self.shared.hand_over(&self.undo_log).await
        {
            self.remove_shared().await;
        }
        self.overhead.abort_all();
        let interrupted = self.settings.cancel.is_cancelled();
        self.recorder.record(Event::RunFinished { interrupted });
        let synced = self.recorder.sync().await.and_then(|()| self.check_undone());
        let results = synced.and_then(|()| Ok(read_results(&self.dir)?));
        let clusters = self.clusters.into_values().map(|known| known.handle).collect();
        let Session { undo_log, provider, reaper, locks, kept, .. } = self;
        (
            results,
            Teardown { undo_log, provider, reaper, clusters, locks, keeps_objects: kept.is_some(), kept },
        )
    }
}

/// Starts the reaper. Without one, the nodes' own deadlines and `recoup heal` still clean up after a killed run.
fn start_reaper(command: Command, dir: &Path, recorder: &Recorder) -> Option<Reaper> {
    let started = Reaper::start(command, dir);
    if let Err(error) = &started {
        recorder.note(format!(
            "the reaper could not be started ({error}): if this process is killed, the nodes undo its faults after \
             their deadlines, and `{}` undoes the rest",
            Remedy::heal_run(dir)
        ));
    }
    started.ok()
}

/// Locks a cluster while it is being created, as soon as it has nodes, and again if it is created again. Ends only if
/// another process holds the lock.
async fn keep_locked(
    provider: &dyn Provider,
    cluster: &str,
    holder: &Holder,
    lock: &mut Option<Arc<dyn ClusterLock>>,
) -> ClusterError {
    loop {
        let taken = match lock {
            Some(lock) if lock.is_held() => Ok(()),
            Some(lock) => lock.renew().await,
            None => provider.lock(cluster, holder).await.map(|taken| *lock = Some(taken)),
        };
        // A process that is healing the cluster releases the lock soon.
        if let Err(error @ ClusterError::InUse { briefly: false, .. }) = taken {
            return error;
        }
        tokio::time::sleep(LOCK_PERIOD).await;
    }
}

/// Creates a run's directory and writes the first line of its record.
pub(crate) fn start_record(
    runs: &Path,
    seed: u64,
    experiments: &[Plan],
    listener: Listener,
) -> Result<(PathBuf, Recorder), EngineError> {
    let started = jiff::Timestamp::now();
    let (run, dir) = create_dir(runs, seed, started)?;
    let recorder = Recorder::create(&dir.join(EVENTS), Clock::start(), listener)?;
    recorder.record(Event::RunStarted {
        format: FORMAT,
        run,
        recoup: env!("CARGO_PKG_VERSION").into(),
        started: started.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
        seed,
        experiments: experiments.iter().map(|plan| plan.id.clone()).collect(),
    });
    Ok((dir, recorder))
}

/// Creates the run's directory and returns the run's name with it. Runs that start in the same second with the same seed
/// get a number.
fn create_dir(runs: &Path, seed: u64, started: jiff::Timestamp) -> Result<(String, PathBuf), EngineError> {
    std::fs::create_dir_all(runs).map_err(|source| EngineError::Record(runs.to_owned(), source))?;
    let stem = format!("{}-{seed}", started.strftime("%Y%m%dT%H%M%SZ"));
    let (mut run, mut number) = (stem.clone(), 1);
    loop {
        let dir = runs.join(&run);
        match std::fs::create_dir(&dir) {
            Ok(()) => return Ok((run, dir)),
            Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => {}
            Err(source) => return Err(EngineError::Record(dir, source)),
        }
        number += 1;
        run = format!("{stem}-{number}");
    }
}
