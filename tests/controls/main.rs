//! Controls: deliberately broken clusters and harnesses, on which experiments must fail or be inconclusive. Each file
//! in suites/controls becomes the tests `controls::sim::NAME` and `controls::kind::NAME`.
//!
//! All simulated controls run by default, each also without its defect for comparison. Controls on a real cluster
//! need `RECOUP_CLUSTER=kind` and, outside the quick set, `--include-ignored`. A table of results is printed at the
//! end and saved with the records: in `RECOUP_RUNS`, or by default in recoup-runs (real cluster) or
//! target/tmp/controls (simulation). `RECOUP_KEEP=1` keeps a cluster that the tests created. If a test is killed, its
//! reaper undoes the defect; so does `recoup heal --runs` on the table's folder. `UPDATE_CONTROLS=1` saves the
//! real cluster's results in suites/controls/caught.json.

mod cluster;
mod control;
mod defect_actions;
mod harness;
mod run;
mod table;

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::{Arc, Mutex, PoisonError},
};

use anyhow::{Context, Result, anyhow};
use control::{Control, ControlFile, controls};
use libtest_mimic::{Arguments, Completion, Failed, Trial};
use recoup::internal::{TestSession, reap_if_asked};
use recoup_clusters::select::provider;
use recoup_engine::Settings;
use recoup_model::{cluster::topology::ProviderKind, plan::builtin::with_unsafe, result::Verdict};
use run::{ControlResult, Runner};
use table::Row;

fn main() -> ExitCode {
    if let Some(exit) = reap_if_asked() {
        return exit;
    }
    match run(Arguments::from_args()) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::from(101)
        }
    }
}

/// suites/controls/schema.json is generated from the types of the control files. `UPDATE_SCHEMA=1` regenerates it.
fn schema_is_current() -> Result<()> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../suites/controls/schema.json");
    let mut requested = schemars::schema_for!(ControlFile).to_value();
    // The key order of JSON maps depends on the Cargo features that other crates enable.
    requested.sort_all_objects();
    if env::var_os("UPDATE_SCHEMA").is_some() {
        fs::write(&path, serde_json::to_string_pretty(&requested)? + "\n")?;
    }
    let found: serde_json::Value = serde_json::from_str(&fs::read_to_string(&path)?)?;
    anyhow::ensure!(
        found == requested,
        "suites/controls/schema.json differs from the types: set UPDATE_SCHEMA=1"
    );
    Ok(())
}

/// The maximum number of attempts for a control on a busy host. One attempt takes two minutes.
const MAX_ATTEMPTS: u32 = 2;

struct ControlSuite {
    settings: Settings,
    /// Why controls on a real cluster are skipped. `None` if a real cluster was requested and is available.
    skip_reason: Option<String>,
    /// The directory for the results table and the defects' undo logs.
    dir: PathBuf,
    created_clusters: Arc<Mutex<Vec<String>>>,
    rows: Mutex<Vec<Row>>,
}

fn run(mut arguments: Arguments) -> Result<ExitCode> {
    let mut plans = with_unsafe()?;
    let kind = env::var("RECOUP_CLUSTER").is_ok_and(|value| value == "kind");
    if kind {
        recoup::internal::assign_release(&mut plans, env::var("RECOUP_UPGRADE_TO").ok().as_deref())?;
    }
    let controls = controls(&plans)?;
    if kind {
        // A cluster can only be broken in one way at a time.
        arguments.test_threads = Some(1);
    }
    // Listing the tests must not wait for Docker.
    let suite = (!arguments.list).then(|| suite(kind, &plans)).transpose()?.map(Arc::new);
    let mut trials = vec![Trial::test("schema", || schema_is_current().map_err(Failed::from))];
    for control in controls {
        for provider in control.spec.on.clone() {
            let suite = suite.clone();
            let control = control.clone();
            let name = format!("controls::{provider}::{}", control.name);
            let slow = provider == ProviderKind::Kind && !(kind && control.spec.smoke);
            let trial = Trial::ignorable_test(name, move || match &suite {
                Some(suite) => suite.trial(&control, provider),
                None => Ok(Completion::ignored()),
            });
            trials.push(trial.with_ignored_flag(slow));
        }
    }
    let conclusion = libtest_mimic::run(&arguments, trials);
    suite.map_or(Ok(()), |suite| suite.finish())?;
    Ok(conclusion.exit_code())
}

fn suite(kind: bool, plans: &[recoup_model::plan::Plan]) -> Result<ControlSuite> {
    let live = TestSession::from_env(plans, &recoup_tests::defaults())?;
    let skip_reason = match live.chosen() {
        Ok(chosen) if kind && chosen.kind == ProviderKind::Kind => None,
        Ok(_) => Some("needs a real cluster: set RECOUP_CLUSTER=kind".to_owned()),
        Err(missing) => Some(missing.to_string()),
    };
    let mut settings = live.settings().clone();
    if !kind && env::var_os("RECOUP_RUNS").is_none() {
        settings.runs = Path::new(env!("CARGO_TARGET_TMPDIR")).join("controls");
    }
    let stamp = format!("controls-{}", settings.seed);
    let dir = settings.runs.join(stamp);
    Ok(ControlSuite { settings, skip_reason, dir, created_clusters: Arc::default(), rows: Mutex::default() })
}

impl ControlSuite {
    fn trial(&self, control: &Control, provider: ProviderKind) -> Result<Completion, Failed> {
        if provider == ProviderKind::Kind
            && let Some(reason) = &self.skip_reason
        {
            return Ok(Completion::ignored_with(reason));
        }
        let ended = self.try_trial(control, provider);
        let outcome = match &ended {
            Ok(ControlResult::Skipped(reason)) => return Ok(Completion::ignored_with(reason)),
            Ok(ControlResult::Ran(outcome)) => Some(outcome),
            Err(_) => None,
        };
        let row = Row::new(control, provider, outcome);
        self.rows.lock().unwrap_or_else(PoisonError::into_inner).push(row);
        let outcome = match ended {
            Ok(ControlResult::Ran(outcome)) => outcome,
            Ok(ControlResult::Skipped(reason)) => return Ok(Completion::ignored_with(reason)),
            Err(error) => return Err(Failed::from(format!("the control could not run: {error:#}"))),
        };
        if outcome.caught {
            return Ok(Completion::Completed);
        }
        let expect = &control.spec.expect;
        let expected = expect.with(provider);
        let because = expect.because.as_deref().unwrap_or("anything");
        Err(Failed::from(format!("expected {expected} because of {because:?}, but got\n{}", outcome.text)))
    }

    fn try_trial(&self, control: &Control, provider: ProviderKind) -> Result<ControlResult> {
        let mut settings = self.settings.clone();
        // The next control reuses the cluster. Created clusters are deleted after the last control.
        settings.delete = false;
        // Many controls expect an inconclusive verdict, so retries are off.
        settings.tries = 1;
        if provider == ProviderKind::Sim {
            settings.reaper = None;
            settings.adopt = false;
            settings.name = None;
            settings.runs = self.dir.join(&control.name);
            if env::var_os("RECOUP_SEED").is_none() {
                settings.seed = 1;
            }
        }
        // Keep this undo log apart from the runs, or a session would mistake the defect for another run's fault.
        let undo_log = self.dir.join(format!("{}-defect", control.name));
        let runner = Runner { settings, created_clusters: Arc::clone(&self.created_clusters) };
        let mut ended = runner.run(control, provider, &undo_log)?;
        // Retry if the host was busy and the result is inconclusive for a reason other than the defect.
        for attempt in 2..=MAX_ATTEMPTS + 1 {
            let ControlResult::Ran(outcome) = &ended else { break };
            if !outcome.busy || outcome.caught || outcome.actual != Verdict::Inconclusive {
                break;
            }
            if attempt > MAX_ATTEMPTS {
                return Ok(ControlResult::Skipped(format!(
                    "the host was busy in all {MAX_ATTEMPTS} attempts"
                )));
            }
            eprintln!("{}: retrying because the host was busy:\n{}", control.name, outcome.text);
            let undo_log = self.dir.join(format!("{}-defect-{attempt}", control.name));
            ended = runner.run(control, provider, &undo_log)?;
        }
        if provider == ProviderKind::Sim {
            let baseline = runner.without_defect(control)?;
            anyhow::ensure!(
                baseline.verdict == control.spec.expect.without,
                "without the defect the verdict is {} instead of {}, so the control proves nothing: {:#?}",
                baseline.verdict,
                control.spec.expect.without,
                baseline.reason_texts()
            );
        }
        Ok(ended)
    }

    /// Prints and writes the table, and deletes any cluster that the tests created.
    fn finish(&self) -> Result<()> {
        let rows = self.rows.lock().unwrap_or_else(PoisonError::into_inner);
        if rows.is_empty() {
            return Ok(());
        }
        let text = table::table(&rows);
        fs::create_dir_all(&self.dir)?;
        let file = self.dir.join("controls.md");
        fs::write(&file, &text).with_context(|| file.display().to_string())?;
        eprintln!("{text}\ntable: {}", file.display());
        if env::var_os("UPDATE_CONTROLS").is_some() {
            let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../suites/controls/caught.json");
            table::save_results(&rows, &root)?;
        }
        let mut created_clusters =
            std::mem::take(&mut *self.created_clusters.lock().unwrap_or_else(PoisonError::into_inner));
        created_clusters.sort();
        created_clusters.dedup();
        if self.skip_reason.is_some() || !self.settings.delete {
            return Ok(());
        }
        let runtime = recoup_engine::runtime::real_time()?;
        for name in created_clusters {
            let deleted = runtime
                .block_on(provider(ProviderKind::Kind).delete(&name, &|message| eprintln!("{message}")));
            deleted.map_err(|error| anyhow!("cluster {name}: {error}"))?;
        }
        Ok(())
    }
}
