//! The session that all experiments of `suites.rs` share, on the cluster that environment variables select.

use std::{
    env,
    path::{Path, PathBuf},
    process::Command,
    sync::{Arc, mpsc},
    thread,
    time::{SystemTime, UNIX_EPOCH},
};

use anyhow::{Context, Result, anyhow};
use recoup_clusters::{
    Discarded, Provider, driver,
    select::{ClusterOption, SelectedProvider, provider, select_provider},
};
use recoup_engine::{
    EngineError, Session, Settings, TRIES,
    reader::read_run,
    reaper, runtime,
    signals::{self, Signals},
};
use recoup_model::{
    cluster::topology::ProviderKind,
    plan::Plan,
    remedy::{self, Remedy},
    result::{ExperimentResult, Verdict},
};
use tokio::runtime::Runtime;
use tokio_util::sync::CancellationToken;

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
    settings: Settings,
    /// RECOUP_BUSY=ignore: the test does not fail if every attempt was inconclusive because the machine was busy.
    ignore_busy: bool,
    chosen: Result<SelectedProvider, String>,
    plans: Vec<Plan>,
    active_run: Option<ActiveRun>,
    /// An experiment has passed or failed, and was not merely skipped.
    tested: bool,
}

struct ActiveRun {
    // Dropped before the runtime that its tasks live in.
    session: Session,
    signals: Signals,
    provider: Arc<dyn Provider>,
    dir: PathBuf,
    runtime: Runtime,
}

impl Live {
    /// Reads RECOUP_CLUSTER, RECOUP_NAME, RECOUP_ADOPT, RECOUP_RUNS, RECOUP_KEEP, RECOUP_RETRIES and RECOUP_BUSY, and
    /// finds out which provider there is. Changes nothing.
    ///
    /// # Errors
    /// If a variable has an invalid value, or an experiment names a program that [`driver::allow`] has not allowed.
    pub fn from_env(plans: &[Plan]) -> Result<Live> {
        // `cargo test` runs in a checkout, whose user may have no `recoup` in the PATH.
        remedy::call_as("cargo recoup");
        for plan in plans {
            if let Some(named) = driver::named_by(plan).find(|named| driver::check(named).is_err()) {
                anyhow::bail!(
                    "{} would run the program {named:?}, which tests do not allow; nothing was run",
                    plan.id
                );
            }
        }
        let read = |name: &str| env::var(name).ok().filter(|value| !value.is_empty());
        let option: ClusterOption = match read("RECOUP_CLUSTER") {
            Some(text) => text.parse().map_err(|error| anyhow!("RECOUP_CLUSTER: {error}"))?,
            None => ClusterOption::Auto,
        };
        let adopt = read("RECOUP_ADOPT");
        let keep = read("RECOUP_KEEP").is_some_and(|value| value == "1") || adopt.is_some();
        let here = Path::new(env!("CARGO_MANIFEST_DIR"));
        let runs = read("RECOUP_RUNS").map(PathBuf::from);
        let settings = Settings {
            runs: runs.unwrap_or_else(|| here.parent().unwrap_or(here).join("recoup-runs")),
            seed: match read("RECOUP_SEED") {
                Some(text) => {
                    text.parse().with_context(|| format!("RECOUP_SEED: {text:?} is not a number"))?
                }
                None => {
                    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_secs() % 1_000_000)
                }
            },
            adopt: adopt.is_some(),
            ingress_class: None,
            name: adopt.or_else(|| read("RECOUP_NAME")),
            kind_config: read("RECOUP_KIND_CONFIG").map(Into::into),
            image: None,
            version: read("RECOUP_KUBERNETES"),
            delete: !keep,
            tries: match read("RECOUP_RETRIES") {
                Some(text) => {
                    let retries: u32 =
                        text.parse().with_context(|| format!("RECOUP_RETRIES: {text:?} is not a number"))?;
                    retries.saturating_add(1)
                }
                // The former variable counts the first try too.
                None => match read("RECOUP_TRIES") {
                    Some(text) => text
                        .parse::<std::num::NonZeroU32>()
                        .with_context(|| format!("RECOUP_TRIES: {text:?} is not a number above 0"))?
                        .get(),
                    None => TRIES,
                },
            },
            reaper: Some(Arc::new(reaper)),
            cancel: CancellationToken::new(),
        };
        let first = plans.first().context("there is no experiment")?;
        let wanted = settings.wanted(&first.profile)?;
        let chosen = runtime::real_time()?
            .block_on(select_provider(option, &wanted))
            .map_err(|error| error.to_string());
        let ignore_busy = match read("RECOUP_BUSY").as_deref() {
            None | Some("fail") => false,
            Some("ignore") => true,
            Some(other) => anyhow::bail!("RECOUP_BUSY: {other:?} is neither fail nor ignore"),
        };
        Ok(Live { settings, ignore_busy, chosen, plans: plans.to_vec(), active_run: None, tested: false })
    }

    /// Names the experiments that will be run. The record lists them, and counts those that it lacks as inconclusive.
    pub fn select(&mut self, is_selected: impl Fn(&Plan) -> bool) {
        self.plans.retain(is_selected);
    }

    /// The settings for new runs.
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The provider that was chosen, or why there is none.
    ///
    /// # Errors
    /// What is missing.
    pub fn chosen(&self) -> Result<&SelectedProvider, &String> {
        self.chosen.as_ref()
    }

    /// Runs one experiment on the shared cluster of its profile.
    pub fn run(&mut self, plan: &Plan) -> Ended {
        let kind = match &self.chosen {
            Ok(chosen) => chosen.kind,
            Err(missing) => return Ended::Failed(format!("there is no cluster to run on: {missing}")),
        };
        if self.settings.cancel.is_cancelled() {
            return Ended::Failed("INCONCLUSIVE: interrupted before it began".into());
        }
        let ended = self
            .try_run(kind, plan)
            .unwrap_or_else(|error| Ended::Failed(format!("INCONCLUSIVE: {error:#}")));
        self.tested |= !matches!(ended, Ended::Skipped(_));
        ended
    }

    fn try_run(&mut self, kind: ProviderKind, plan: &Plan) -> Result<Ended> {
        let active_run = match self.active_run.take() {
            Some(active_run) => active_run,
            None => self.start(kind)?,
        };
        let ActiveRun { session, runtime, dir, .. } = self.active_run.insert(active_run);
        let dir = dir.clone();
        runtime.block_on(async {
            let result =
                match session.run_or_skip(plan).await.inspect_err(|error| session.give_up(plan, error))? {
                    Ok(result) => result,
                    Err(skip_reason) => return Ok(Ended::Skipped(skip_reason)),
                };
            let busy = result.spoiled() && result.machine.is_some_and(|machine| machine.was_contended());
            Ok(match result.verdict {
                Verdict::Pass => Ended::Passed,
                _ if busy && self.ignore_busy => {
                    eprintln!("{}", explain(&result, &dir));
                    Ended::Skipped("the machine was too busy in every attempt".to_owned())
                }
                _ => Ended::Failed(explain(&result, &dir)),
            })
        })
    }

    fn start(&self, kind: ProviderKind) -> Result<ActiveRun> {
        let runtime = runtime::of(kind)?;
        let provider = provider(kind);
        let (session, signals) = {
            let _inside = runtime.enter();
            let signals = signals::listen(self.settings.cancel.clone(), spawn_stderr_writer())?;
            let session =
                Session::start(self.settings.clone(), Arc::clone(&provider), &self.plans, Arc::new(|_| ()))?;
            signals.watch_undos(session.undoing());
            (session, signals)
        };
        let dir = session.dir().to_owned();
        Ok(ActiveRun { session, signals, provider, dir, runtime })
    }

    /// Ends the run: writes the reports, and deletes a cluster that it created unless it is to be kept. Returns the
    /// lines to show.
    ///
    /// # Errors
    /// If reports cannot be written, faults are left, a cluster cannot be deleted, or every experiment was skipped.
    pub fn finish(self) -> Result<Vec<String>> {
        let Some(ActiveRun { session, signals, provider, dir, runtime }) = self.active_run else {
            return Ok(Vec::new());
        };
        let (finished, teardown) = runtime.block_on(session.finish());
        let run = match &finished {
            Ok(run) => run.clone(),
            Err(_) => read_run(&dir, false)?.recorded,
        };
        recoup_report::write_all(&dir, &run)?;
        let mut lines = vec![format!("record and reports: {}", dir.display())];
        if let Err(EngineError::Unhealed { left, .. }) = &finished {
            return Err(anyhow!("{left} faults are left: {}", Remedy::heal_run(&dir)));
        }
        finished?;
        let progress = |message: String| eprintln!("{message}");
        for (name, left) in runtime.block_on(teardown.tear_down(&progress, signals.next()))? {
            match left {
                _ if provider.kind() == ProviderKind::Sim => {}
                Discarded::Complete => {
                    lines.push(format!("cluster {name} is kept: {}", Remedy::cluster_down(&name)));
                }
                Discarded::Deleted => {
                    lines.push(format!("cluster {name} is deleted; RECOUP_KEEP=1 keeps it"));
                }
                Discarded::Nothing | Discarded::Foreign => {}
            }
        }
        // nextest starts a process for each experiment: only the merged records show whether anything was tested.
        if !self.tested && env::var_os("NEXTEST_RUN_ID").is_none() {
            anyhow::bail!("nothing was tested, because every experiment was skipped\n{}", lines.join("\n"));
        }
        Ok(lines)
    }
}

/// The variable that passes the run's directory to its reaper: see [`reap`].
const REAP: &str = "RECOUP_REAP";

/// How this program starts its reaper.
fn reaper(run: &Path) -> Command {
    let mut command = Command::new(env::current_exe().unwrap_or_default());
    command.env(REAP, run);
    command
}

/// Watches the run if this process was started as a reaper; otherwise returns `None`. Call it first in `main`.
///
/// # Errors
/// If the run's undo log cannot be read, or something could not be undone.
pub fn reap() -> Option<Result<()>> {
    let dir = PathBuf::from(env::var_os(REAP)?);
    let watched = || {
        let watch = reaper::watch(&dir, std::io::stdin(), std::io::stdout(), provider);
        match runtime::real_time()?.block_on(watch)? {
            0 => Ok(()),
            left => Err(anyhow!("{left} things could not be undone")),
        }
    };
    Some(watched())
}

/// Writes lines to stderr from a separate thread, so that a blocked terminal does not block the caller.
fn spawn_stderr_writer() -> impl Fn(&str) + Send + Sync + 'static {
    let (sender, receiver) = mpsc::channel::<String>();
    thread::spawn(move || receiver.iter().for_each(|line| eprintln!("{line}")));
    move |line| drop(sender.send(line.to_owned()))
}

/// Explains why an experiment did not pass: the reasons, all figures, and the location of the record.
#[must_use]
pub fn explain(result: &ExperimentResult, dir: &Path) -> String {
    let mut text = format!("{}: {}\n", result.verdict, result.hypothesis);
    if result.simulated {
        text += "SIMULATED: this says nothing about any real cluster\n";
    }
    for (number, earlier) in (1..).zip(&result.earlier) {
        text += &format!("try {number} was inconclusive: {}\n", earlier.reasons.join("; "));
        text.extend(earlier.seen.iter().map(|seen| format!("  observed in that attempt: {seen}\n")));
    }
    for reason in &result.reasons {
        text += &format!("- {reason}\n");
    }
    for outcome in &result.milestones {
        text += &format!(
            "  {} {}: {} ({})\n",
            outcome.verdict, outcome.milestone.name, outcome.measure, outcome.detail
        );
    }
    for assertion in &result.assertions {
        text += &format!("  {} {}: {}\n", assertion.verdict, assertion.name, assertion.detail);
    }
    text + &format!("report: {}", dir.join("report.html").display())
}
