//! The session that the tests of one program share, on the cluster that environment variables select.

use std::{
    fs::{self, File, TryLockError},
    future::pending,
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::Duration,
};

use anyhow::{Context, Result, anyhow, bail};
use recoup_clusters::{
    Discarded, Provider, driver,
    select::{ClusterOption, SelectedProvider, provider, select_provider},
};
use recoup_engine::{
    EngineError, Listener, Session, Settings,
    reader::read_run,
    runtime,
    signals::{self, Signals},
};
use recoup_model::{
    cluster::topology::ProviderKind,
    plan::Plan,
    remedy::{self, Remedy},
    result::{RunResult, Verdict},
};
use tokio::runtime::Runtime;

use super::{
    environment::{self, Defaults, Environment},
    error::describe,
    outcome::explain,
};
use crate::{consent, terminal::terminal};

/// Time between two looks at whether the other tests have finished.
const TURN_PERIOD: Duration = Duration::from_millis(100);

/// The outcome of an experiment as a test result.
#[derive(Debug)]
pub enum Ended {
    /// It passed.
    Passed,
    /// It cannot run on this cluster.
    Skipped(String),
    /// It did not pass; the text says why.
    Failed(String),
}

/// The session, started with the first experiment.
pub struct Live {
    environment: Environment,
    built_in: bool,
    chosen: Result<SelectedProvider, String>,
    plans: Vec<Plan>,
    active_run: Option<ActiveRun>,
    /// An experiment has passed or failed, and was not merely skipped.
    tested: bool,
}

impl Live {
    /// Reads the variables, and finds out which provider there is for the first plan. Changes nothing.
    ///
    /// # Errors
    /// If a variable has an invalid value, or an experiment names a program that is not allowed.
    pub fn from_env(plans: &[Plan], defaults: &Defaults) -> Result<Live> {
        if defaults.built_in {
            // `cargo test` runs in a checkout, whose user may have no `recoup` in the PATH.
            remedy::call_as("cargo recoup");
        }
        let environment = Environment::read(defaults)?;
        let mut plans = plans.to_vec();
        assign_drivers(&mut plans)?;
        check_host_access(&environment, &plans)?;
        let chosen = choose(&environment, &plans.first().context("there is no experiment")?.profile)?;
        Ok(Live { environment, built_in: defaults.built_in, chosen, plans, active_run: None, tested: false })
    }

    /// The settings for new runs.
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.environment.settings
    }

    /// The provider that was chosen, or why there is none.
    ///
    /// # Errors
    /// What is missing.
    pub fn chosen(&self) -> Result<&SelectedProvider, &String> {
        self.chosen.as_ref()
    }

    /// Runs the experiment with that id on the shared cluster of its profile.
    pub fn run(&mut self, id: &str) -> Ended {
        let kind = match &self.chosen {
            Ok(chosen) => chosen.kind,
            Err(missing) => return Ended::Failed(missing.clone()),
        };
        if self.settings().cancel.is_cancelled() {
            return Ended::Failed("INCONCLUSIVE: interrupted before it began".into());
        }
        let ended = self
            .try_run(kind, id)
            .unwrap_or_else(|error| Ended::Failed(format!("INCONCLUSIVE: {}", describe(&error))));
        self.tested |= !matches!(ended, Ended::Skipped(_));
        ended
    }

    fn try_run(&mut self, kind: ProviderKind, id: &str) -> Result<Ended> {
        let plan = self.plans.iter().find(|plan| plan.id == id).context("it was not selected")?;
        let active_run = match self.active_run.take() {
            Some(active_run) => active_run,
            None => {
                ActiveRun::start(&self.environment, kind, &self.plans, Arc::new(|_| ()))?.with_signals()?
            }
        };
        let ActiveRun { session, runtime, dir, .. } = self.active_run.insert(active_run);
        let ran = runtime.block_on(async {
            session.run_or_skip(plan).await.inspect_err(|error| session.give_up(plan, error))
        });
        let result = match ran? {
            Ok(result) => result,
            Err(reason) if self.built_in => return Ok(Ended::Skipped(reason)),
            // As with `recoup run DIR`: what the user has written must be measured.
            Err(reason) => return Ok(Ended::Failed(format!("SKIPPED, so nothing was measured: {reason}"))),
        };
        let busy = result.spoiled() && result.machine.is_some_and(|machine| machine.was_contended());
        Ok(match result.verdict {
            Verdict::Pass => Ended::Passed,
            _ if busy && self.environment.ignore_busy => {
                terminal().say(&explain(&result, dir));
                Ended::Skipped("the machine was too busy in every try".to_owned())
            }
            _ => Ended::Failed(explain(&result, dir)),
        })
    }

    /// Ends the run: writes the reports, and deletes a cluster that it created unless it is to be kept.
    ///
    /// # Errors
    /// If reports cannot be written, faults are left, a cluster cannot be deleted, or every experiment was skipped.
    pub fn finish(self) -> Result<()> {
        let Some(active_run) = self.active_run else { return Ok(()) };
        let finished = active_run.finish(|run| {
            if !self.built_in {
                terminal().say(recoup_report::brief(run).trim_end());
            }
        });
        terminal().finish();
        finished?;
        // nextest starts a process for each experiment: only the merged records show whether anything was tested.
        if !self.tested && !environment::is_nextest() {
            bail!("nothing was tested, because every experiment was skipped");
        }
        Ok(())
    }
}

/// Gives operations the driver of RECOUP_DRIVER, reads the manifests, and refuses programs that are not allowed.
pub fn assign_drivers(plans: &mut [Plan]) -> Result<()> {
    let given = environment::driver();
    given.as_deref().map(consent::allow).transpose().context("RECOUP_DRIVER")?;
    for plan in &*plans {
        if let Some(named) = driver::named_by(plan).find(|named| driver::check(named).is_err()) {
            bail!("{} would run the program {named:?}: if you trust it, name it in RECOUP_DRIVER", plan.id);
        }
    }
    consent::assign_drivers(plans, given.as_deref())?;
    crate::upgrade::assign_release(plans, std::env::var("RECOUP_UPGRADE_TO").ok().as_deref())?;
    crate::manifests::read(plans, &[], environment::allows_programs()?)
}

/// Refuses a suite's kind configuration that reaches into this machine, unless a variable names or allows it.
fn check_host_access(environment: &Environment, plans: &[Plan]) -> Result<()> {
    let Environment { settings, cluster, .. } = environment;
    let is_allowed = environment::allows_host_access()? || settings.kind_config.is_some();
    if is_allowed || settings.adopt || *cluster == ClusterOption::Sim {
        return Ok(());
    }
    for plan in plans {
        if let Some(access) = crate::run::host_access(plan, &settings.wanted(&plan.profile)?) {
            bail!("{access}: if you trust that file, set RECOUP_ALLOW_HOST_ACCESS=1");
        }
    }
    Ok(())
}

/// The provider for a profile, or why there is none and what to do.
pub fn choose(environment: &Environment, profile: &str) -> Result<Result<SelectedProvider, String>> {
    let wanted = environment.settings.wanted(profile)?;
    let runtime = runtime::real_time()?;
    let (chosen, cure) = match &environment.existing {
        Some(existing) => {
            let why = format!("RECOUP_DISRUPT names the context {}", wanted.name);
            let chosen = SelectedProvider { kind: ProviderKind::Existing, why, fell_back: false };
            let usable = runtime.block_on(existing.provider().usable(&wanted));
            (usable.map(|()| chosen), "RECOUP_DISRUPT must name a context in KUBECONFIG or ~/.kube/config")
        }
        None => (
            runtime.block_on(select_provider(environment.cluster, &wanted)),
            "these tests need Docker and kind, or RECOUP_DISRUPT=CONTEXT for a cluster that they may break",
        ),
    };
    Ok(chosen.map_err(|error| {
        format!("there is no cluster to run on: {}\n  help: {cure}", describe(&error.into()))
    }))
}

/// A run with its runtime.
pub struct ActiveRun {
    // Dropped before the runtime that its tasks live in.
    pub session: Session,
    signals: Option<Signals>,
    settings: Settings,
    pub provider: Arc<dyn Provider>,
    pub dir: PathBuf,
    pub runtime: Runtime,
    /// See [`wait_for_turn`].
    _turn: Option<File>,
}

impl ActiveRun {
    /// Starts a run of these plans, once no other test uses a real cluster.
    pub fn start(
        environment: &Environment,
        kind: ProviderKind,
        plans: &[Plan],
        listener: Listener,
    ) -> Result<ActiveRun> {
        let settings = environment.settings.clone();
        let _turn = if kind.simulated() { None } else { Some(wait_for_turn(&settings)?) };
        let runtime = runtime::of(kind)?;
        let inside = runtime.enter();
        let provider = match &environment.existing {
            Some(existing) => Arc::new(existing.provider()),
            None => provider(kind),
        };
        let session = Session::start(settings.clone(), Arc::clone(&provider), plans, listener)?;
        drop(inside);
        let dir = session.dir().to_owned();
        Ok(ActiveRun { session, signals: None, settings, provider, dir, runtime, _turn })
    }

    /// From now on, Ctrl-C cancels the run instead of ending the process.
    fn with_signals(mut self) -> Result<ActiveRun> {
        let inside = self.runtime.enter();
        let signals = signals::listen(self.settings.cancel.clone(), |line| terminal().say(line))?;
        drop(inside);
        signals.watch_undos(self.session.undoing());
        self.signals = Some(signals);
        Ok(self)
    }

    /// Writes the reports, passes the results to `show`, and deletes the clusters that are not to be kept.
    pub fn finish(self, show: impl FnOnce(&RunResult)) -> Result<()> {
        let ActiveRun { session, signals, provider, dir, runtime, _turn, .. } = self;
        let (finished, teardown) = runtime.block_on(session.finish());
        let run = match &finished {
            Ok(run) => run.clone(),
            Err(_) => read_run(&dir, false)?.recorded,
        };
        recoup_report::write_all(&dir, &run)?;
        show(&run);
        let say = |message: String| terminal().say(&message);
        say(format!("record and reports: {}", dir.display()));
        if let Err(EngineError::Unhealed { left, .. }) = &finished {
            return Err(anyhow!("{left} faults are left: {}", Remedy::heal_run(&dir)));
        }
        finished?;
        let interrupted = async {
            match &signals {
                Some(signals) => signals.next().await,
                None => pending().await,
            }
        };
        for (name, left) in runtime.block_on(teardown.tear_down(&say, interrupted))? {
            match left {
                _ if provider.kind().simulated() => {}
                Discarded::Complete => {
                    say(format!("cluster {name} is kept; to delete it: kind delete cluster --name {name}"));
                }
                Discarded::Deleted => say(format!("cluster {name} is deleted; RECOUP_KEEP=1 keeps it")),
                Discarded::Nothing | Discarded::Foreign => {}
            }
        }
        Ok(())
    }
}

/// Locks the directory of all runs. libtest's threads and nextest's processes start at the same time, and all but one
/// would find the cluster in use, or create it a second time.
fn wait_for_turn(settings: &Settings) -> Result<File> {
    let runs: &Path = &settings.runs;
    let name = || runs.display().to_string();
    let dir = fs::create_dir_all(runs).and_then(|()| File::open(runs)).with_context(name)?;
    let mut is_told = false;
    loop {
        match dir.try_lock() {
            Ok(()) => return Ok(dir),
            Err(TryLockError::Error(error)) => return Err(error).with_context(name),
            Err(TryLockError::WouldBlock) if settings.cancel.is_cancelled() => {
                bail!(EngineError::Interrupted)
            }
            Err(TryLockError::WouldBlock) => {}
        }
        if !std::mem::replace(&mut is_told, true) {
            terminal().say(&format!("waiting for the other tests that record in {}", name()));
        }
        thread::sleep(TURN_PERIOD);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_gets_its_turn_only_when_no_other_has_it() {
        let dir = tempfile::tempdir().unwrap();
        let settings = Settings { runs: dir.path().join("runs"), ..Settings::default() };
        let first = wait_for_turn(&settings).unwrap();
        let impatient = Settings { runs: settings.runs.clone(), ..Settings::default() };
        impatient.cancel.cancel();
        assert!(wait_for_turn(&impatient).is_err());
        let second = thread::spawn(move || wait_for_turn(&settings));
        drop(first);
        second.join().unwrap().unwrap();
    }
}
