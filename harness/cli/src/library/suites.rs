//! Runs experiments as tests, in a binary with `harness = false`.

use std::{
    path::Path,
    process::ExitCode,
    sync::{Arc, Mutex, PoisonError},
};

use anyhow::{Result, ensure};
use libtest_mimic::{Arguments, Completion, Failed, Trial};
use recoup_model::plan::Plan;

use super::{Defaults, TestSession, TestStatus, environment, error::describe, reap_if_asked};
use crate::{
    input::{
        baseline,
        select::{load_files, require_suite_files, select},
    },
    output::{tell, terminal::terminal},
};

/// libtest's exit code for tests that failed.
const FAILED: u8 = 101;

/// Runs each experiment in a directory of suite files, including subdirectories, as a test. Call this
/// function from the `main` of a test with `harness = false`:
///
/// ```no_run
/// fn main() -> std::process::ExitCode {
///     recoup::test_suites("tests/chaos")
/// }
/// ```
///
/// The experiment `shop/quorum-loss` is the test `shop::quorum-loss`; filters, `--list` and nextest work as usual. A
/// test passes only if its experiment does. Without a cluster, or without a suite file, the tests fail.
///
/// # Caveats
/// To undo faults after a kill, recoup starts the test binary a second time. Code in `main` before this call
/// therefore runs twice.
pub fn test_suites(dir: impl AsRef<Path>) -> ExitCode {
    let dir = dir.as_ref();
    let load = || {
        ensure!(
            dir.exists(),
            "{}: there is no such directory; the path is relative to the crate",
            dir.display()
        );
        let mut plans = load_files(&require_suite_files(dir)?)?;
        // Switching clusters takes minutes.
        plans.sort_by(|a, b| a.profile.cmp(&b.profile));
        Ok(plans)
    };
    test_plans(load, &Defaults::of_users())
}

/// Installs the application of an Application file, and runs each experiment against it as a test.
/// `experiments` takes the same names as `recoup run`, and an empty list selects the quick set. Otherwise,
/// this function behaves like [`test_suites`].
///
/// ```no_run
/// fn main() -> std::process::ExitCode {
///     recoup::test_app("tests/shop.yaml", &["etcd/leader-loss", "etcd/quorum-loss"])
/// }
/// ```
pub fn test_app(file: impl AsRef<Path>, experiments: &[&str]) -> ExitCode {
    let load = || {
        let mut plans =
            select(&Vec::from_iter(experiments.iter().map(ToString::to_string)), experiments.is_empty())?;
        plans.sort_by(|a, b| a.profile.cmp(&b.profile));
        Ok(plans)
    };
    test_plans(load, &Defaults { app: Some(file.as_ref().to_owned()), ..Defaults::of_users() })
}

/// Runs the plans that `load` returns as tests.
pub fn test_plans(load: impl FnOnce() -> Result<Vec<Plan>>, defaults: &Defaults) -> ExitCode {
    if let Some(exit) = reap_if_asked() {
        return exit;
    }
    let mut arguments = Arguments::from_args();
    // Experiments disturb each other, and a cluster can only be broken in one way at a time.
    arguments.test_threads = Some(1);
    let load = || {
        let mut plans = load()?;
        // Apply the baseline before the filters, because under nextest each process selects only one
        // experiment.
        if let Some(file) = environment::baseline().filter(|_| !arguments.list) {
            baseline::apply(&file, &mut plans)?;
        }
        anyhow::Ok(plans)
    };
    load().and_then(|plans| run(&arguments, &plans, defaults)).unwrap_or_else(|error| {
        terminal().finish();
        tell(&format!("error: {}", describe(&error)));
        ExitCode::from(FAILED)
    })
}

fn run(arguments: &Arguments, plans: &[Plan], defaults: &Defaults) -> Result<ExitCode> {
    let shared = Arc::new(Mutex::new(None));
    let trials = || plans.iter().map(|plan| trial(plan, Arc::clone(&shared), defaults));
    let is_selected = |trial: &Trial| !arguments.is_filtered_out(trial) && !arguments.is_ignored(trial);
    let selected = plans.iter().zip(trials()).filter(|(_, trial)| is_selected(trial));
    let selected: Vec<Plan> = selected.map(|(plan, _)| plan.clone()).collect();
    if arguments.list || selected.is_empty() {
        // Do not contact Docker: listing tests must neither depend on it nor wait for it.
        return Ok(libtest_mimic::run(arguments, trials().collect()).exit_code());
    }
    let live = TestSession::from_env(&selected, defaults)?;
    let warning = live.chosen().ok().and_then(|chosen| chosen.warning());
    if let Ok(chosen) = live.chosen() {
        tell(&chosen.to_string());
    }
    *shared.lock().unwrap_or_else(PoisonError::into_inner) = Some(live);
    // Marking a test as SIMULATED must not change what the filters select.
    let mark = |trial: Trial| match &warning {
        Some(_) if is_selected(&trial) => trial.with_kind("SIMULATED"),
        _ => trial,
    };
    let conclusion = libtest_mimic::run(arguments, trials().map(mark).collect());
    let live = shared.lock().unwrap_or_else(PoisonError::into_inner).take();
    live.map(TestSession::finish).transpose()?;
    if let Some(warning) = warning {
        tell(&warning);
    }
    Ok(conclusion.exit_code())
}

fn trial(plan: &Plan, live: Arc<Mutex<Option<TestSession>>>, defaults: &Defaults) -> Trial {
    let id = plan.id.clone();
    let trial = Trial::ignorable_test(id.replace('/', "::"), move || {
        // A poisoned lock is safe to use: the session heals the cluster before it uses it.
        let mut live = live.lock().unwrap_or_else(PoisonError::into_inner);
        match live.as_mut().map(|live| live.run(&id)) {
            Some(TestStatus::Passed) => Ok(Completion::Completed),
            Some(TestStatus::Skipped(reason)) => Ok(Completion::ignored_with(reason)),
            Some(TestStatus::Failed(text)) => Err(Failed::from(text)),
            None => Err(Failed::from("the session is over")),
        }
    });
    trial.with_ignored_flag(defaults.built_in && !plan.smoke)
}
