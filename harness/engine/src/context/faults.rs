//! The faults that are in effect: their background tasks, and the ways in which they can end early.

use std::sync::{Arc, Mutex};

use recoup_model::{faults::EvidenceCheck, plan::Plan};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;

use crate::{error::ExperimentError, record::recorder::Recorder, remote::RemoteControl, sync::lock};

type Background = Arc<Mutex<JoinSet<Result<(), ExperimentError>>>>;

/// The faults of an experiment while they are in effect. Clones share the state.
#[derive(Clone, Default)]
pub struct ActiveFaults {
    background: Background,
    early_end: CancellationToken,
    remote: Option<RemoteControl>,
    manual_repair: Option<ManualRepair>,
}

impl ActiveFaults {
    /// Creates the state for `plan`. Pass `remote` if a library user controls the experiment.
    pub fn new(plan: &Plan, remote: Option<RemoteControl>) -> ActiveFaults {
        let manual_repair = plan.gameday.is_some().then(ManualRepair::default);
        ActiveFaults { remote, manual_repair, ..ActiveFaults::default() }
    }

    /// Cancelling this token ends all faults before their duration has elapsed.
    pub fn early_end(&self) -> &CancellationToken {
        &self.early_end
    }

    /// Returns `Some` if people are expected to find and repair the faults, which is the case on a game day.
    pub fn manual_repair(&self) -> Option<&ManualRepair> {
        self.manual_repair.as_ref()
    }

    /// Returns whether a library user has provided a proxy for the client `local`.
    pub fn has_local_proxy(&self) -> bool {
        self.remote.as_ref().is_some_and(|remote| remote.proxy.is_some())
    }

    /// Lets a library user end the faults, until the returned task is dropped. Call this once every step has
    /// begun.
    pub fn hand_over(&self, recorder: &Recorder) -> Option<JoinSet<()>> {
        self.remote.as_ref().map(|remote| remote.hand_over(self.early_end.clone(), recorder.clone()))
    }

    /// Runs a task in parallel with the steps, for example the undo at the end of a fault.
    pub fn spawn(&self, task: impl Future<Output = Result<(), ExperimentError>> + Send + 'static) {
        lock(&self.background).spawn(task.in_current_span());
    }

    /// Waits for all background tasks. Stops the others when one fails.
    pub async fn join_background(&self) -> Result<(), ExperimentError> {
        loop {
            let mut tasks = std::mem::take(&mut *lock(&self.background));
            if tasks.is_empty() {
                return Ok(());
            }
            while let Some(ended) = tasks.join_next().await {
                ended.map_err(|error| ExperimentError::Panicked(error.to_string()))??;
            }
        }
    }

    /// Stops all background tasks, so that nothing of an aborted experiment continues into the next one.
    pub async fn stop_background(&self) {
        let mut tasks = std::mem::take(&mut *lock(&self.background));
        tasks.shutdown().await;
    }

    /// Returns a guard that stops all background tasks when dropped. Otherwise they would keep running,
    /// because the tasks and the context hold references to each other.
    pub fn stop_on_drop(&self) -> StopOnDrop {
        StopOnDrop(Arc::clone(&self.background))
    }
}

/// See [`ActiveFaults::stop_on_drop`].
pub struct StopOnDrop(Background);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        drop(std::mem::take(&mut *lock(&self.0)));
    }
}

/// The checks that show whether people have repaired the faults on the nodes. Clones share them.
#[derive(Clone, Default)]
pub struct ManualRepair(Arc<Mutex<Vec<EvidenceCheck>>>);

impl ManualRepair {
    /// Adds checks that succeed for as long as their fault is in place.
    pub fn add_checks(&self, checks: impl IntoIterator<Item = EvidenceCheck>) {
        lock(&self.0).extend(checks);
    }

    /// Returns all checks added so far.
    pub fn checks(&self) -> Vec<EvidenceCheck> {
        lock(&self.0).clone()
    }
}
