//! A run: its experiments, its reports and its cleanup.

use std::{
    future::pending,
    path::{Path, PathBuf},
    sync::Arc,
};

use recoup_clusters::{Cluster, Discarded, Provider, application::Log};
use recoup_engine::{
    EngineError, Execution, RemoteControl, Session, Teardown, WorkerRole, reader::read_run,
    recorder::Recorder, signals::Signals,
};
use recoup_model::{
    plan::batch::BatchSource,
    result::{ReasonKind, RunResult, Verdict},
};
use recoup_report::{ReportError, write_all};

use crate::{error::RunnerError, options::Options, prepare::Prepared};

/// A run in progress.
pub struct Run {
    pub(crate) session: Session,
    pub(crate) options: Options,
    pub(crate) provider: Arc<dyn Provider>,
    pub(crate) signals: Option<Signals>,
}

impl Run {
    /// The run directory.
    pub fn dir(&self) -> &Path {
        self.session.dir()
    }

    /// The run's recorder, for events from outside the engine.
    pub fn recorder(&self) -> Recorder {
        self.session.recorder()
    }

    /// Makes the next experiment reinstall the application. `why` is shown to the user.
    pub fn reinstall(&self, why: &str) {
        self.session.reinstall(why);
    }

    /// Reads the logs and events of the application that a check has installed.
    pub async fn application_logs(&self) -> Vec<Log> {
        self.session.application_logs().await
    }

    /// Removes the application, as [`Run::finish`] would.
    pub async fn uninstall(&self) {
        self.session.remove_shared().await;
    }

    /// The provider of the run's clusters.
    pub fn provider(&self) -> &dyn Provider {
        &*self.provider
    }

    /// Locks and heals the plan's cluster, and creates the cluster if it does not exist.
    pub async fn cluster(&mut self, plan: &Prepared) -> Result<Arc<dyn Cluster>, EngineError> {
        self.session.cluster(&plan.profile).await
    }

    /// Deletes the cluster that was used last, so that the next experiment gets a new one.
    pub async fn delete_cluster(&mut self) -> Result<(), EngineError> {
        self.session.delete_cluster().await
    }

    /// Runs one experiment, or skips it if a requirement is not met. Errors are also written to the record.
    pub async fn experiment(
        &mut self,
        plan: &Prepared,
        remote: Option<RemoteControl>,
    ) -> Result<Execution, EngineError> {
        if let Some(reason) = self.options.consent.missing_driver(plan) {
            return Ok(self.session.skip(plan, vec![reason]));
        }
        let ran = match remote {
            Some(remote) => self.session.run_controlled(plan, remote).await,
            None => self.session.run_or_skip(plan).await,
        };
        ran.inspect_err(|error| self.session.give_up(plan, error))
    }

    /// Runs batches of trials. See [`Session::run_batches`].
    pub async fn batches(
        &mut self,
        plan: &Prepared,
        source: &dyn BatchSource,
    ) -> Result<Option<String>, EngineError> {
        self.session.run_batches(plan, source).await
    }

    /// Returns one experiment for each node if the plan has `forEach`, and otherwise the plan itself.
    pub async fn turns(&mut self, plan: &Prepared) -> Result<Vec<Prepared>, EngineError> {
        let turns = self.session.turns(plan).await.inspect_err(|error| self.session.give_up(plan, error))?;
        Ok(turns.into_iter().map(Prepared).collect())
    }

    /// Runs the experiments in their order.
    pub async fn all(&mut self, plans: &[Prepared]) -> Result<(), EngineError> {
        for (number, plan) in plans.iter().enumerate() {
            let turns = self.turns(plan).await?;
            for (turn, plan) in turns.iter().enumerate() {
                let verdict = self.experiment(plan, None).await?.verdict();
                if self.options.fail_fast && matches!(verdict, Verdict::Fail | Verdict::Inconclusive) {
                    let reason = ReasonKind::LeftOut
                        .skip(format!("stopped by --fail-fast: the result of {} was {verdict}", plan.id));
                    for later in turns[turn + 1..].iter().chain(&plans[number + 1..]) {
                        self.session.skip(later, vec![reason.clone()]);
                    }
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Completes the record and writes the reports, even after an error.
    pub async fn finish(self) -> Finished {
        let dir = self.dir().to_owned();
        let simulated = self.provider.kind().simulated();
        let (results, teardown) = self.session.finish().await;
        let recorded = results.as_ref().ok().cloned().or_else(|| Some(read_run(&dir, false).ok()?.recorded));
        let written = match (&recorded, &self.options.settings.job) {
            // The reports of the first job cover the others.
            (None, _) | (_, Some(WorkerRole::Additional { .. })) => Ok(Vec::new()),
            (Some(recorded), _) => write_all(&dir, recorded),
        };
        Finished { recorded, written, results, teardown, simulated, signals: self.signals }
    }
}

/// A run whose reports are written. It still holds the locks of its clusters.
#[must_use = "only `tear_down` tells whether faults are left"]
pub struct Finished {
    /// Everything that was recorded, even if the run has failed.
    pub recorded: Option<RunResult>,
    /// The paths of the reports.
    pub written: Result<Vec<PathBuf>, ReportError>,
    results: Result<RunResult, EngineError>,
    teardown: Teardown,
    simulated: bool,
    signals: Option<Signals>,
}

impl Finished {
    /// Leaves recoup's own objects in the clusters, for a run that follows soon.
    pub fn keeping_objects(self) -> Finished {
        Finished { teardown: self.teardown.keeping_objects(), ..self }
    }

    /// Cleans up, unless a signal cancels the cleanup. Calls `created` for each real cluster that the run
    /// created, with whether it was kept or deleted.
    ///
    /// # Errors
    /// In order of precedence: the record is incomplete or faults remain, the cleanup failed, or a report
    /// could not be written.
    pub async fn tear_down(
        self,
        say: fn(&str),
        created: fn(&str, Discarded),
    ) -> Result<RunResult, RunnerError> {
        let signal = self.signals.as_ref().map(Signals::next);
        let called_off = async {
            match signal {
                Some(signal) => signal.await,
                None => pending().await,
            }
        };
        let left = self.teardown.tear_down(&|message| say(&message), called_off).await;
        if !self.simulated {
            for (name, what) in left.iter().flatten() {
                created(name, *what);
            }
        }
        let results = self.results?;
        left?;
        self.written?;
        Ok(results)
    }
}
