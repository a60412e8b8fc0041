//! Every built-in experiment as a test: `cargo test -p recoup-tests --test suites -- --include-ignored`.
//!
//! The quick set runs by default. `RECOUP_CLUSTER=kind|sim|auto` chooses the cluster; in CI, `auto` never simulates,
//! and the tests fail if no cluster is available. `RECOUP_NAME` or `RECOUP_ADOPT` names the cluster, `RECOUP_KEEP=1`
//! keeps a cluster that the tests created, `RECOUP_RUNS` is the directory for the record, and `RECOUP_RETRIES` is how
//! often an inconclusive experiment is retried. This program sets `RECOUP_REAP` to start itself as the run's reaper.

use std::{
    process::ExitCode,
    sync::{Arc, Mutex, PoisonError},
};

use libtest_mimic::{Arguments, Completion, Failed, Trial};
use recoup_model::plan::{Plan, builtin::builtin};
use recoup_tests::live::{Ended, Live, reap};

fn main() -> ExitCode {
    if let Some(reaped) = reap() {
        return match reaped {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                eprintln!("error: {error:#}");
                ExitCode::from(101)
            }
        };
    }
    let mut arguments = Arguments::from_args();
    // Experiments disturb each other, and a cluster can only be broken in one way at a time.
    arguments.test_threads = Some(1);
    match run(&arguments) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::from(101)
        }
    }
}

fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let plans = builtin()?;
    if arguments.list {
        // Does not ask Docker: the names must not depend on its answer, and the list must not wait for it.
        let nothing = Arc::default();
        let trials = plans.into_iter().map(|plan| trial(plan, Arc::clone(&nothing), false)).collect();
        return Ok(libtest_mimic::run(arguments, trials).exit_code());
    }
    let mut live = Live::from_env(&plans)?;
    let warning = match live.chosen() {
        Ok(chosen) => {
            let warning = chosen.warning();
            match &warning {
                Some(warning) => eprintln!("{warning}"),
                None => eprintln!("cluster: {}, because {}", chosen.kind, chosen.why),
            }
            warning
        }
        Err(missing) => {
            eprintln!("no cluster: {missing}");
            None
        }
    };
    let simulated = warning.is_some();
    live.select(|plan| {
        let trial = trial(plan.clone(), Arc::default(), simulated);
        !arguments.is_filtered_out(&trial) && !arguments.is_ignored(&trial)
    });
    let live = Arc::new(Mutex::new(Some(live)));
    let trials = plans.into_iter().map(|plan| trial(plan, Arc::clone(&live), simulated)).collect();
    let conclusion = libtest_mimic::run(arguments, trials);
    let live = live.lock().unwrap_or_else(PoisonError::into_inner).take();
    for line in live.map(Live::finish).transpose()?.unwrap_or_default() {
        eprintln!("{line}");
    }
    if let Some(warning) = warning {
        eprintln!("{warning}");
    }
    Ok(conclusion.exit_code())
}

fn trial(plan: Plan, live: Arc<Mutex<Option<Live>>>, simulated: bool) -> Trial {
    let name = plan.id.replace('/', "::");
    let slow = !plan.smoke;
    let trial = Trial::ignorable_test(name, move || {
        // A poisoned lock is harmless: the session heals the cluster before it uses it.
        let mut live = live.lock().unwrap_or_else(PoisonError::into_inner);
        match live.as_mut().map(|live| live.run(&plan)) {
            Some(Ended::Passed) => Ok(Completion::Completed),
            Some(Ended::Skipped(reason)) => Ok(Completion::ignored_with(reason)),
            Some(Ended::Failed(text)) => Err(Failed::from(text)),
            None => Err(Failed::from("the session is over")),
        }
    });
    trial.with_ignored_flag(slow).with_kind(if simulated { "SIMULATED" } else { "" })
}
