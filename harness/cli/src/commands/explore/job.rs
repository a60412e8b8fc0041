//! One job of a search: takes tasks, and decides when its cluster must be replaced.

use std::time::Duration;

use anyhow::Result;
use recoup_explore::{PassTask, Task};
use recoup_runner::Run;
use recoup_search::{Job, Next, run_jobs};

use super::explorer::{Explorer, is_broken_cluster, is_unhealthy, summarize};
use crate::exit::{CliError, Exit};

/// A job stops after this number of consecutive scenarios fail to start. By then, it has replaced its cluster
/// once.
const FAILED_STARTS: u32 = 3;

/// A task of a job.
pub(super) enum Work {
    Connect,
    Pass(PassTask),
    Scenario(Task),
}

/// One job, with its own cluster.
pub(super) struct ExploreJob<'e> {
    explorer: &'e Explorer,
    run: &'e mut Run,
    has_other_jobs: bool,
    is_connected: bool,
    /// The number of consecutive scenarios that could not start.
    failed_starts: u32,
    /// Why the cluster must be replaced before the next task.
    damage: Option<String>,
}

/// Searches with one job for each run, and records the result even if the search fails.
pub(super) async fn search(explorer: &Explorer, runs: &mut [Run]) -> Result<()> {
    explorer.record(None);
    let has_several_jobs = runs.len() > 1;
    let jobs =
        runs.iter_mut().map(|run| std::future::ready(Some(ExploreJob::new(explorer, run, has_several_jobs))));
    let outcome: Result<()> = run_jobs(jobs).await.map(drop);
    explorer.record(outcome.as_ref().err().and_then(summarize));
    // The reports show the error. Exit code 3 would hide the findings from a CI job.
    let has_findings = !explorer.search.borrow().investigations().is_empty();
    outcome.or_else(|error| {
        if has_findings && Exit::of_error(&error) == Exit::Inconclusive { Ok(()) } else { Err(error) }
    })
}

impl<'e> ExploreJob<'e> {
    fn new(explorer: &'e Explorer, run: &'e mut Run, has_other_jobs: bool) -> ExploreJob<'e> {
        ExploreJob { explorer, run, has_other_jobs, is_connected: false, failed_starts: 0, damage: None }
    }

    async fn run_scenario(&mut self, task: &Task) -> Result<()> {
        let (explorer, run) = (self.explorer, &mut *self.run);
        if let Some(reason) = self.damage.take() {
            explorer.provide_cluster(run, Some(&reason)).await?;
        }
        let plan = explorer.prepare(task).await?;
        let result = match explorer.run_task(run, task, &plan).await {
            Err(error) if error.downcast_ref().is_some_and(is_broken_cluster) => {
                explorer.provide_cluster(run, Some(&error.to_string())).await?;
                explorer.run_task(run, task, &plan).await?
            }
            result => result?,
        };
        self.failed_starts = if result.never_began() { self.failed_starts + 1 } else { 0 };
        let reasons = result.explanation();
        if self.failed_starts == FAILED_STARTS {
            let message = format!("{FAILED_STARTS} scenarios in a row could not start: {reasons}");
            return Err(
                CliError::new(Exit::Inconclusive, message, "run again with --verbose for details").into()
            );
        }
        self.damage = (is_unhealthy(&result) || self.failed_starts == FAILED_STARTS - 1).then_some(reasons);
        Ok(())
    }
}

impl Job for ExploreJob<'_> {
    type Task = Work;
    type Error = anyhow::Error;

    fn next_task(&mut self) -> Next<Work> {
        let (mut search, progress) = (self.explorer.search.borrow_mut(), self.explorer.progress);
        if !std::mem::replace(&mut self.is_connected, true) {
            Next::Run(Work::Connect)
        } else if let Some(task) = search.next_pass(progress.elapsed()) {
            Next::Run(Work::Pass(task))
        } else if let Some(task) = search.next_task(progress.elapsed()) {
            progress.show_task(&task, &search);
            Next::Run(Work::Scenario(task))
        } else if search.pass.is_running() {
            Next::Wait
        } else {
            Next::End
        }
    }

    async fn perform(&mut self, work: Work) -> Result<()> {
        match work {
            Work::Connect => self.explorer.provide_cluster(self.run, None).await?,
            Work::Pass(task) => {
                self.damage = self.explorer.run_pass(self.run, &task, self.damage.as_deref()).await?
            }
            Work::Scenario(task) => self.run_scenario(&task).await?,
        }
        Ok(())
    }

    async fn pause(&self) {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }

    fn on_error(&self, error: &anyhow::Error) {
        if self.has_other_jobs
            && let Some(error) = summarize(error)
        {
            self.explorer.progress.say(&format!("a job stopped: {error}"));
        }
    }
}
