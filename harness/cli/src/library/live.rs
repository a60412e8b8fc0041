//! The session that the tests of one binary share, on the cluster that environment variables select.

use std::{path::Path, sync::Arc};

use anyhow::{Context, Result, bail};
use recoup_clusters::select::SelectedProvider;
use recoup_engine::{Execution, Settings};
use recoup_model::{plan::Plan, result::Verdict};
use recoup_runner::{Prepared, Runner};

use super::{
    active_run::{ActiveRun, NoClusterError, choose},
    environment::{self, Defaults},
    error::describe,
    outcome::explain,
    reaper::this_program,
};
use crate::output::terminal::terminal;

/// The outcome of an experiment as a test result.
#[derive(Debug)]
pub enum TestStatus {
    /// The experiment passed.
    Passed,
    /// The experiment cannot run on this cluster, for the given reason.
    Skipped(String),
    /// The experiment did not pass, for the given reason.
    Failed(String),
}

impl TestStatus {
    /// Combines the turns of an experiment with `forEach`. The test passes only if every turn does.
    fn and(self, next: TestStatus) -> TestStatus {
        match (self, next) {
            (TestStatus::Failed(first), TestStatus::Failed(second)) => {
                TestStatus::Failed(format!("{first}\n\n{second}"))
            }
            (failed @ TestStatus::Failed(_), _) | (_, failed @ TestStatus::Failed(_)) => failed,
            (TestStatus::Passed, other) | (other, _) => other,
        }
    }
}

/// The session, started with the first experiment.
pub struct TestSession {
    settings: Settings,
    ignore_busy: bool,
    built_in: bool,
    chosen: Result<Runner, NoClusterError>,
    plans: Vec<Prepared>,
    active_run: Option<ActiveRun>,
    /// An experiment has passed or failed, and was not merely skipped.
    tested: bool,
}

impl TestSession {
    /// Reads the environment variables, and selects the provider for the first plan. Does not touch a
    /// cluster.
    ///
    /// # Errors
    /// If a variable has an invalid value, or an experiment needs a command that is not allowed.
    pub fn from_env(plans: &[Plan], defaults: &Defaults) -> Result<TestSession> {
        let options = environment::options(defaults, this_program)?;
        let ignore_busy = environment::ignores_busy()?;
        let plans = options.prepare(plans.to_vec()).map_err(environment::reworded)?;
        anyhow::ensure!(!plans.is_empty(), "there is no experiment");
        let chosen = choose(&options, &plans)?;
        let settings = options.settings;
        let built_in = defaults.built_in;
        Ok(TestSession { settings, ignore_busy, built_in, chosen, plans, active_run: None, tested: false })
    }

    /// The settings for new runs.
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The provider that was chosen, or why there is none.
    ///
    /// # Errors
    /// If no provider can supply the cluster.
    pub fn chosen(&self) -> Result<&SelectedProvider, &NoClusterError> {
        self.chosen.as_ref().map(Runner::selected)
    }

    /// Runs the experiment with that id on the shared cluster of its profile.
    pub fn run(&mut self, id: &str) -> TestStatus {
        if self.settings().cancel.is_cancelled() {
            return TestStatus::Failed("INCONCLUSIVE: interrupted before it began".into());
        }
        let ended = self
            .try_run(id)
            .unwrap_or_else(|error| TestStatus::Failed(format!("INCONCLUSIVE: {}", describe(&error))));
        self.tested |= !matches!(ended, TestStatus::Skipped(_));
        ended
    }

    fn try_run(&mut self, id: &str) -> Result<TestStatus> {
        let runner = match &self.chosen {
            Ok(runner) => runner,
            Err(missing) => return Ok(TestStatus::Failed(missing.to_string())),
        };
        let plan = self.plans.iter().find(|plan| plan.id == id).context("the experiment was not selected")?;
        let active_run = match self.active_run.take() {
            Some(active_run) => active_run,
            None => ActiveRun::start(runner, &self.plans, Arc::new(|_| ()), true)?,
        };
        let ActiveRun { run, runtime, .. } = self.active_run.insert(active_run);
        let dir = run.dir().to_owned();
        let mut executions = Vec::new();
        for turn in runtime.block_on(run.turns(plan))? {
            executions.push(runtime.block_on(run.experiment(&turn, None))?);
        }
        Ok(executions
            .into_iter()
            .map(|execution| self.status(execution, &dir))
            .fold(TestStatus::Passed, TestStatus::and))
    }

    fn status(&self, execution: Execution, dir: &Path) -> TestStatus {
        let result = match execution {
            Execution::Ran(result) => *result,
            Execution::Skipped { why: reason } if self.built_in => return TestStatus::Skipped(reason),
            // As with `recoup run DIR`, skipping a user's own experiment must not count as a pass.
            Execution::Skipped { why: reason } => {
                return TestStatus::Failed(format!("SKIPPED, so nothing was measured: {reason}"));
            }
        };
        let busy = result.spoiled() && result.machine.is_some_and(|machine| machine.was_contended());
        match result.verdict {
            Verdict::Pass => TestStatus::Passed,
            _ if busy && self.ignore_busy => {
                terminal().say(&explain(&result, dir));
                TestStatus::Skipped("the host was too busy in every execution".to_owned())
            }
            _ => TestStatus::Failed(explain(&result, dir)),
        }
    }

    /// Finishes the run: writes the reports, and deletes newly created clusters unless they should be kept.
    ///
    /// # Errors
    /// If reports cannot be written, faults are left, a cluster cannot be deleted, or every experiment was skipped.
    pub fn finish(self) -> Result<()> {
        let Some(active_run) = self.active_run else { return Ok(()) };
        active_run.finish(|run| {
            // A passed test would hide its known issues.
            if !self.built_in || run.experiments.iter().any(|one| !one.violations().is_empty()) {
                terminal().say(recoup_report::brief(run).trim_end());
            }
        })?;
        // nextest starts a process for each experiment: only the merged records show whether anything was tested.
        if !self.tested && !environment::is_nextest() {
            bail!("nothing was tested, because every experiment was skipped");
        }
        Ok(())
    }
}
