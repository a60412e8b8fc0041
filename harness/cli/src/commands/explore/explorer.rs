//! What the jobs of a search share: how a scenario runs, and how a broken cluster is replaced.

use std::{cell::RefCell, time::Instant};

use anyhow::{Context as _, Result};
use recoup_clusters::{Cluster, ClusterError};
use recoup_engine::{EngineError, Execution, recorder::Recorder};
use recoup_explore::{Search, Task};
use recoup_model::{
    faults::Step,
    plan::from_suite,
    record::event::Event,
    result::{ExperimentResult, ExplorationResult, ReasonKind},
};
use recoup_runner::{Options, Prepared, Run};
use tokio::sync::Mutex;

use super::{files::FindingFiles, progress::Progress};
use crate::{commands::launch::prepare_generated, exit::Exit};

/// The state that the jobs of a search share.
pub(super) struct Explorer {
    pub search: RefCell<Search>,
    pub options: Options,
    /// A plan that has only the profile of the clusters.
    pub cluster_plan: Prepared,
    /// The recorder of the first job.
    pub recorder: Recorder,
    pub files: FindingFiles,
    pub progress: Progress,
    /// Held while a job stops or creates nodes. Docker gives the IP address of a stopped node to the next container that
    /// starts, even if that belongs to another cluster.
    pub addresses: Mutex<()>,
}

/// Whether an error means that an earlier scenario has broken the cluster.
pub(super) fn is_broken_cluster(error: &EngineError) -> bool {
    match error {
        EngineError::Cluster(ClusterError::InUse { .. } | ClusterError::Foreign { .. }) => false,
        error => matches!(error, EngineError::Cluster(_) | EngineError::Unhealed { .. }),
    }
}

pub(super) fn is_unhealthy(result: &ExperimentResult) -> bool {
    result.has_reason(ReasonKind::Health)
}

/// The first line of an error, unless it is an interruption.
pub(super) fn summarize(error: &anyhow::Error) -> Option<String> {
    if Exit::of_error(error) == Exit::Interrupted {
        return None;
    }
    error.to_string().lines().next().map(str::to_owned)
}

impl Explorer {
    /// Records the result so far, so that the findings survive a crash of this process.
    pub fn record(&self, error: Option<String>) {
        let search = self.search.borrow();
        let findings = search.investigations().iter().map(|one| self.files.finding(one)).collect();
        let totals = search.totals();
        let exploration =
            Box::new(ExplorationResult { findings, error: error.or(totals.error.clone()), ..totals });
        self.recorder.record(Event::Explored { exploration });
    }

    /// Connects to the job's cluster, or creates it. With `damage`, the current cluster is deleted first.
    pub async fn provide_cluster(&self, run: &mut Run, damage: Option<&str>) -> Result<(), EngineError> {
        let _addresses = self.addresses.lock().await;
        if let Some(reason) = damage {
            self.progress.say(&format!("replacing a broken cluster: {reason}"));
            run.delete_cluster().await?;
        }
        let cluster = run.cluster(&self.cluster_plan).await?;
        self.files.kubernetes.get_or_init(|| cluster.fingerprint().kubernetes.clone());
        Ok(())
    }

    pub async fn prepare(&self, task: &Task) -> Result<Prepared> {
        let mut plans = from_suite::load(&task.id, &task.scenario.suite(&task.id, &self.files.suite))?;
        let mut plan = plans.pop().context("a scenario has no plan")?;
        plan.trial = task.trial;
        prepare_generated(self.options.clone(), plan).await
    }

    pub async fn run_task(&self, run: &mut Run, task: &Task, plan: &Prepared) -> Result<ExperimentResult> {
        let stops_node = plan.steps.iter().any(|step| matches!(step, Step::StopNode(_)));
        let _addresses = if stops_node { Some(self.addresses.lock().await) } else { None };
        let cluster = run.cluster(plan).await?;
        let began = Instant::now();
        let mut result = match run.experiment(plan, None).await? {
            Execution::Ran(result) => *result,
            Execution::Skipped { why } => ExperimentResult::because(ReasonKind::Unmet.of("").spoiled(why)),
        };
        // For example, an undo has failed, or the API servers are gone.
        if !result.never_began()
            && !is_unhealthy(&result)
            && let Err(error) = run.cluster(plan).await
            && is_broken_cluster(&error)
        {
            result.add(
                ReasonKind::Health.of("").failed(format!("the cluster was unusable afterwards: {error}")),
            );
        }
        if let Some(diagnostics) = &mut result.diagnostics {
            // Each job has its own directory.
            diagnostics.folder = run.dir().join(&diagnostics.folder).display().to_string();
        }
        self.finish_task(task, &result, began, &*cluster)?;
        Ok(result)
    }

    /// Passes a result to the search, and updates the findings that it has changed.
    fn finish_task(
        &self,
        task: &Task,
        result: &ExperimentResult,
        began: Instant,
        cluster: &dyn Cluster,
    ) -> Result<()> {
        let known = self.search.borrow().investigations().len();
        let occurred = self.search.borrow_mut().record(task, result, began.elapsed());
        self.record(None);
        let search = self.search.borrow();
        self.progress.show_result(task, result, &occurred, &search);
        for (index, investigation) in search.investigations().iter().enumerate() {
            if index >= known || task.investigation.is_some_and(|(own, _)| own == index) {
                self.files.write(investigation, cluster)?;
            }
            if index >= known {
                self.progress
                    .say(&format!("new finding {}: {}", investigation.name, investigation.failure.message));
            }
        }
        Ok(())
    }
}
