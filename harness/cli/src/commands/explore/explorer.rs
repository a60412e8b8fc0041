//! Runs the scenarios of a search, and replaces the clusters that they break.

use std::time::Instant;

use anyhow::{Context as _, Result};
use recoup_clusters::ClusterError;
use recoup_engine::{Conducted, EngineError};
use recoup_explore::{Search, Task};
use recoup_model::{
    plan::from_suite,
    record::event::Event,
    result::{ExperimentResult, ExplorationResult, Kind},
};
use recoup_runner::{Options, Prepared, Run};

use super::{files::FindingFiles, progress::Progress};
use crate::exit::{CliError, Exit};

/// The search stops if this number of scenarios in a row cannot start. A new cluster has not helped then.
const FAILED_STARTS: u32 = 3;

pub(super) struct Explorer {
    pub run: Run,
    pub options: Options,
    pub search: Search,
    pub files: FindingFiles,
    pub progress: Progress,
}

/// Whether an error means that an earlier scenario has broken the cluster.
fn is_broken_cluster(error: &EngineError) -> bool {
    match error {
        EngineError::Cluster(ClusterError::InUse { .. } | ClusterError::Foreign { .. }) => false,
        error => matches!(error, EngineError::Cluster(_) | EngineError::Unhealed { .. }),
    }
}

impl Explorer {
    /// Searches until the time is over, and records the result however the search ends.
    pub async fn run(&mut self) -> Result<()> {
        self.record(None);
        let outcome = self.run_tasks().await;
        let error = outcome.as_ref().err().filter(|error| Exit::of_error(error) != Exit::Interrupted);
        self.record(error.and_then(|error| Some(error.to_string().lines().next()?.to_owned())));
        outcome
    }

    /// Records the result so far, so that the findings survive a crash of this process.
    fn record(&self, error: Option<String>) {
        let findings = self.search.investigations().iter().map(|one| self.files.finding(one)).collect();
        let exploration = Box::new(ExplorationResult { findings, error, ..self.search.totals().clone() });
        self.run.recorder().record(Event::Explored { exploration });
    }

    async fn run_tasks(&mut self) -> Result<()> {
        let mut failed_starts: u32 = 0;
        while let Some(task) = self.search.next_task(self.progress.elapsed()) {
            self.progress.show_task(&task, &self.search);
            let plan = self.prepare(&task).await?;
            let result = match self.run_task(&task, &plan).await {
                Err(error)
                    if self.search.totals().scenarios > 0
                        && error.downcast_ref().is_some_and(is_broken_cluster) =>
                {
                    self.replace_cluster(&error.to_string()).await?;
                    self.run_task(&task, &plan).await?
                }
                result => result?,
            };
            failed_starts = if result.never_began() { failed_starts + 1 } else { 0 };
            let reasons = result.reasons.join("; ");
            if failed_starts == FAILED_STARTS {
                let message = format!("{FAILED_STARTS} scenarios in a row could not start: {reasons}");
                return Err(CliError::new(
                    Exit::Inconclusive,
                    message,
                    "run again with --verbose for details",
                )
                .into());
            }
            if failed_starts == FAILED_STARTS - 1
                || result.grounds.iter().any(|one| one.topic.kind == Kind::Health)
            {
                self.replace_cluster(&reasons).await?;
            }
        }
        Ok(())
    }

    async fn prepare(&self, task: &Task) -> Result<Prepared> {
        let mut plans = from_suite::load(&task.id, &task.scenario.suite(&task.id, &self.files.suite))?;
        plans.iter_mut().for_each(|plan| plan.trial = task.trial);
        let options = self.options.clone();
        tokio::task::spawn_blocking(move || options.prepare(plans))
            .await??
            .pop()
            .context("a scenario has no plan")
    }

    async fn run_task(&mut self, task: &Task, plan: &Prepared) -> Result<ExperimentResult> {
        let cluster = self.run.cluster(plan).await?;
        let began = Instant::now();
        let result = match self.run.experiment(plan, None).await? {
            Conducted::Ran(result) => *result,
            Conducted::Skipped { why } => ExperimentResult::because(Kind::Unmet.of("").spoiled(why)),
        };
        let known = self.search.investigations().len();
        let occurred = self.search.record(task, &result, began.elapsed());
        self.progress.show_result(task, &result, &occurred, &self.search);
        self.files.kubernetes.clone_from(&cluster.fingerprint().kubernetes);
        self.record(None);
        for (index, investigation) in self.search.investigations().iter().enumerate() {
            if index >= known || task.investigation.is_some_and(|(own, _)| own == index) {
                self.files.write(investigation, &*cluster)?;
            }
            if index >= known {
                self.progress
                    .say(&format!("new finding {}: {}", investigation.name, investigation.failure.message));
            }
        }
        Ok(result)
    }

    async fn replace_cluster(&mut self, reason: &str) -> Result<(), EngineError> {
        self.progress.say(&format!("replacing the cluster, which is broken: {reason}"));
        self.run.delete_cluster().await
    }
}
