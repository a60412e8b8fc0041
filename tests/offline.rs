//! Runs of the engine on simulated clusters. Use under paused time.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, LazyLock, Mutex, PoisonError},
};

use anyhow::{Context, Result};
use recoup_clusters::{
    ClusterCreation, ClusterRequest, Nodes, Observer, Provider,
    sim::{CAPABILITIES, SimProvider},
};
use recoup_engine::{EngineError, Listener, Session, Settings, SharedSetup};
use recoup_model::{
    action::NodeAction,
    plan::{Plan, builtin::builtin, requirements::requirements},
    record::event::{Event, Record},
    result::{ExperimentResult, RunResult},
    yaml::SuiteError,
};
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

/// The name that a run gives the cluster of the profile `ha`.
pub const CLUSTER: &str = "recoup-ha";

/// The built-in experiments, which are read once for all tests.
static BUILTIN: LazyLock<Result<Vec<Plan>, SuiteError>> = LazyLock::new(builtin);

/// A multiplier for the number of seeds and timings that tests try. `RECOUP_THOROUGH=3` takes minutes.
#[must_use]
pub fn thoroughness() -> u32 {
    std::env::var("RECOUP_THOROUGH").ok().and_then(|value| value.parse().ok()).unwrap_or(1).max(1)
}

/// The built-in experiments that the simulation can run and whose id has one of these prefixes.
///
/// # Errors
/// If a suite file is invalid, or no experiment matches.
pub fn plans(prefixes: &[&str]) -> Result<Vec<Plan>> {
    let mut plans = BUILTIN.as_ref()?.clone();
    plans.retain(|plan| prefixes.iter().any(|prefix| plan.id.starts_with(prefix)));
    plans.retain(|plan| requirements(plan).capabilities.iter().all(|one| CAPABILITIES.contains(one)));
    plans.retain(|plan| requirements(plan).real.is_none() && plan.declared.is_empty());
    anyhow::ensure!(!plans.is_empty(), "no experiment matches {prefixes:?}");
    Ok(plans)
}

/// The built-in experiment of that id, whether or not simulated clusters can run it.
///
/// # Errors
/// If there is none.
pub fn plan(id: &str) -> Result<Plan> {
    let found = BUILTIN.as_ref()?.iter().find(|plan| plan.id == id);
    found.cloned().with_context(|| format!("no experiment {id}"))
}

/// A temporary folder, in memory if possible: on a disk, these tests would mostly wait for `fsync`.
fn folder() -> std::io::Result<TempDir> {
    let memory = Path::new("/dev/shm");
    if memory.is_dir() { tempfile::tempdir_in(memory) } else { tempfile::tempdir() }
}

/// A temporary directory for runs, with its own simulated clusters.
pub struct TestEnvironment {
    runs: TempDir,
    /// The provider of the simulated clusters.
    pub sim: Arc<SimProvider>,
    /// If set, sessions use this provider instead of `sim`.
    pub provider: Option<Arc<dyn Provider>>,
    /// The maximum number of attempts for an inconclusive experiment.
    pub tries: u32,
    /// Whether sessions treat clusters as if recoup had not created them.
    pub adopt: bool,
    /// If set, the application stays installed from one session to the next.
    pub shared: Option<SharedSetup>,
    /// Cancels all runs in this environment.
    pub cancel: CancellationToken,
    records: Arc<Mutex<Vec<Record>>>,
}

/// The output of a completed run.
pub struct FinishedRun {
    /// The run's directory.
    pub dir: PathBuf,
    /// The run's results.
    pub run: RunResult,
    /// The result of each experiment.
    pub experiments: Vec<Result<ExperimentResult, EngineError>>,
}

impl TestEnvironment {
    /// Creates an environment without clusters or runs.
    ///
    /// # Errors
    /// If the temporary directory cannot be created.
    pub fn new() -> Result<TestEnvironment> {
        Ok(TestEnvironment {
            runs: folder()?,
            sim: Arc::new(SimProvider::default()),
            provider: None,
            tries: 1,
            adopt: false,
            shared: None,
            cancel: CancellationToken::new(),
            records: Arc::default(),
        })
    }

    /// Creates the cluster [`CLUSTER`].
    ///
    /// # Errors
    /// If the cluster cannot be created.
    pub async fn make(&self, creation: ClusterCreation) -> Result<()> {
        let expected = ClusterRequest { seed: 1, creation, ..ClusterRequest::new("ha", None)? };
        self.sim.obtain(&expected, &|_| ()).await?;
        Ok(())
    }

    /// A snapshot of each node of [`CLUSTER`], covering everything that a fault may leave behind.
    ///
    /// # Errors
    /// If there is no such cluster, or a node does not respond.
    pub async fn snapshots(&self) -> Result<Vec<Vec<String>>> {
        let cluster = self.sim.cluster(CLUSTER).context("no cluster")?;
        let mut found = Vec::new();
        for node in &cluster.fingerprint().nodes {
            found.push(cluster.act(&node.name, &NodeAction::Snapshot).await?.snapshot);
        }
        Ok(found)
    }

    /// Runs an experiment and kills it at the first event that matches `should_kill`. Returns the run's directory.
    ///
    /// # Errors
    /// If the run cannot start, or ends before that event.
    pub async fn killed(&self, plan: &Plan, should_kill: fn(&Event) -> bool) -> Result<PathBuf> {
        let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
        let listener = move |record: &Record| {
            if should_kill(&record.event) {
                let _ = sender.send(());
            }
        };
        let mut session = self.session(std::slice::from_ref(plan), 1, listener)?;
        let dir = session.dir().to_owned();
        let plan = plan.clone();
        let task = tokio::spawn(async move { session.experiment(&plan).await.map(drop) });
        receiver.recv().await.context("the run finished before the event")?;
        task.abort();
        let ended = task.await.err().is_some_and(|error| error.is_cancelled());
        anyhow::ensure!(ended, "the run finished before it was killed");
        // Let the run's tasks finish.
        tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        Ok(dir)
    }

    /// The directory that contains all runs.
    #[must_use]
    pub fn runs(&self) -> &Path {
        self.runs.path()
    }

    /// The events that all runs have recorded so far.
    #[must_use]
    pub fn records(&self) -> Vec<Record> {
        self.records.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Starts a session that also passes each record to `listener`.
    ///
    /// # Errors
    /// If the session cannot be started.
    pub fn session(
        &self,
        plans: &[Plan],
        seed: u64,
        listener: impl Fn(&Record) + Send + Sync + 'static,
    ) -> Result<Session, EngineError> {
        let settings = Settings {
            runs: self.runs().to_owned(),
            seed,
            adopt: self.adopt,
            tries: self.tries,
            shared: self.shared.clone(),
            cancel: self.cancel.clone(),
            ..Settings::default()
        };
        let provider: Arc<dyn Provider> = match &self.provider {
            Some(provider) => Arc::clone(provider),
            None => Arc::<SimProvider>::clone(&self.sim),
        };
        let records = Arc::clone(&self.records);
        let listener: Listener = Arc::new(move |record| {
            records.lock().unwrap_or_else(PoisonError::into_inner).push(record.clone());
            listener(record);
        });
        Session::start(settings, provider, plans, listener)
    }

    /// Runs experiments to their end.
    ///
    /// # Errors
    /// If the session cannot be started or ended.
    pub async fn run(&self, plans: &[Plan], seed: u64) -> Result<FinishedRun> {
        self.run_with_listener(plans, seed, |_| {}).await
    }

    /// Like [`TestEnvironment::run`], but passes each record to `listener`.
    ///
    /// # Errors
    /// See [`TestEnvironment::run`].
    pub async fn run_with_listener(
        &self,
        plans: &[Plan],
        seed: u64,
        listener: impl Fn(&Record) + Send + Sync + 'static,
    ) -> Result<FinishedRun> {
        let mut session = self.session(plans, seed, listener)?;
        let dir = session.dir().to_owned();
        let mut experiments = Vec::new();
        for plan in plans {
            experiments.push(session.experiment(plan).await);
        }
        Ok(FinishedRun { dir, run: session.finish().await.0?, experiments })
    }
}
