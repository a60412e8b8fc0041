//! The faults of an experiment while they are in effect.

use std::sync::{PoisonError, mpsc};

use recoup_engine::RemoteControl;
use recoup_model::plan::Plan;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::{
    Error, Outcome,
    worker::{RunRequest, UndoneSteps},
};

/// The faults of an experiment, in effect until they are undone or their `for` has elapsed.
///
/// Dropping this value, for example during a panic, undoes the faults and blocks the thread until they are
/// undone. The experiment then has no verdict. Dropping does not need a Tokio runtime.
///
/// ```no_run
/// # async fn test(cluster: &mut recoup::Cluster) -> Result<(), recoup::Error> {
/// let client = cluster.client()?;
/// let fault = cluster.inject("unit: {unit: kubelet, on: worker, for: 1m}").await?;
/// assert!(client.apiserver_version().await.is_ok());
/// fault.undo().await?.passed()?;
/// # Ok(()) }
/// ```
#[must_use = "dropping it undoes the faults at once"]
pub struct Fault<'a> {
    remote: RemoteControl,
    released: CancellationToken,
    outcome: oneshot::Receiver<Result<Outcome, Error>>,
    running: mpsc::Receiver<()>,
    undone: &'a UndoneSteps,
    /// The number of the last step with a duration.
    last_timed: Option<u32>,
}

impl<'a> Fault<'a> {
    /// Sends a plan to the worker, and waits until its faults are in effect.
    pub(super) async fn inject(
        plan: Plan,
        jobs: &mpsc::Sender<RunRequest>,
        remote: RemoteControl,
        undone: &'a UndoneSteps,
    ) -> Result<Fault<'a>, Error> {
        let released = remote.abort.child_token();
        let timed = (1..).zip(&plan.steps).filter(|(_, step)| step.duration().is_some());
        let last_timed = timed.map(|(number, _)| number).last();
        let ((tell_outcome, outcome), (is_running, running)) = (oneshot::channel(), mpsc::channel());
        let job = RunRequest {
            plan,
            remote: remote.clone(),
            released: released.clone(),
            outcome: tell_outcome,
            running: is_running,
        };
        jobs.send(job).map_err(|_| Error::ended())?;
        let mut fault = Fault { remote, released, outcome, running, undone, last_timed };
        tokio::select! {
            biased;
            () = fault.remote.injected.cancelled() => Ok(fault),
            outcome = &mut fault.outcome => Err(Error::NotInjected(outcome.map_err(|_| Error::ended())??)),
        }
    }

    /// Undoes the faults now, observes the recovery, and judges the experiment. A step that sends requests, such as
    /// `load`, runs to its end.
    ///
    /// # Errors
    /// [`Error::Expired`] if the last fault with a `for` was already over, so that the test may have checked a healthy
    /// cluster; [`Error::Run`].
    pub async fn undo(self) -> Result<Outcome, Error> {
        let is_undone = |step| self.undone.lock().unwrap_or_else(PoisonError::into_inner).contains(&step);
        let is_expired = self.last_timed.is_some_and(is_undone);
        if self.last_timed.is_some() {
            self.remote.undo.cancel();
        }
        let outcome = self.wait().await?;
        if is_expired { Err(Error::Expired(outcome)) } else { Ok(outcome) }
    }

    /// Waits until each fault's `for` has elapsed, observes the recovery, and judges the experiment.
    ///
    /// # Errors
    /// [`Error::Run`].
    pub async fn wait(mut self) -> Result<Outcome, Error> {
        self.released.cancel();
        (&mut self.outcome).await.map_err(|_| Error::ended())?
    }
}

impl Drop for Fault<'_> {
    fn drop(&mut self) {
        self.remote.abort.cancel();
        // The sender is only ever dropped. Faults that could not be undone are an error when the cluster is closed.
        self.running.recv().ok();
    }
}
