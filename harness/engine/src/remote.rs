//! Lets a program act while an experiment's faults are in effect, and end them before their time.

use std::time::Duration;

use recoup_model::{plan::Plan, record::event::Event, result::ExperimentResult};
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::{EngineError, Session, context::Context, signals::unless_cancelled};

/// How long an experiment waits for the cluster to recover from what came before it.
const RECOVERY_LIMIT: Duration = Duration::from_secs(150);
const HEALTH_PERIOD: Duration = Duration::from_millis(500);

tokio::task_local! {
    static CURRENT: RemoteControl;
}

/// Controls one try of an experiment from outside. Clones share it.
#[derive(Clone, Default)]
pub struct RemoteControl {
    /// The engine cancels it when every step has begun, unless a fault had no effect or a `waitFor` has expired.
    pub injected: CancellationToken,
    /// Cancel it to undo the faults now. The recovery is observed and judged as usual.
    pub undo: CancellationToken,
    /// Cancel it to undo the faults and abort the experiment; the session can run further ones. It takes the place of
    /// [`crate::Settings::cancel`] for the experiment, so make it a child of that.
    pub abort: CancellationToken,
}

impl Session {
    /// As [`Session::run_or_skip`], under remote control. [`crate::Settings::tries`] must be 1: a second try would inject
    /// faults that the caller does not know of.
    ///
    /// # Errors
    /// As [`Session::experiment`]; [`EngineError::Interrupted`] if it was aborted.
    pub async fn run_controlled(
        &mut self,
        plan: &Plan,
        remote: RemoteControl,
    ) -> Result<Result<ExperimentResult, String>, EngineError> {
        // An aborted experiment has undone its faults, but has not waited for the recovery.
        let cluster = self.cluster(&plan.profile).await?;
        let recovering = async {
            while !cluster.health().await.is_empty() {
                sleep(HEALTH_PERIOD).await;
            }
        };
        // If the cluster stays unhealthy, the experiment's own check says so.
        unless_cancelled(&remote.abort, timeout(RECOVERY_LIMIT, recovering)).await?.ok();
        CURRENT.scope(remote, self.run_or_skip(plan)).await
    }
}

impl RemoteControl {
    /// That of the experiment which this task runs, if it has one.
    pub(crate) fn current() -> Option<RemoteControl> {
        CURRENT.try_with(Clone::clone).ok()
    }

    /// Call this when every step has begun. Requests to undo are followed until the result is dropped.
    pub(crate) fn hand_over(&self, context: &Context) -> JoinSet<()> {
        let (undo, reached, recorder) =
            (self.undo.clone(), context.reached.clone(), context.recorder.clone());
        let mut task = JoinSet::new();
        let records = recorder.experiment();
        let falls_short = |event: &Event| {
            matches!(event, Event::Evidence { effective: false, .. } | Event::WaitExpired { .. })
        };
        if records.iter().any(|record| falls_short(&record.event)) {
            reached.cancel();
            return task;
        }
        self.injected.cancel();
        task.spawn(async move {
            undo.cancelled().await;
            recorder.note("the faults end before their time, on request");
            reached.cancel();
        });
        task
    }
}
