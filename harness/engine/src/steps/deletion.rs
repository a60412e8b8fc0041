//! The parts of an injection that go on beside the next steps: a deletion of pods that the API may refuse, and the wait
//! for their replacement.

use std::time::Duration;

use recoup_model::{
    faults::{Deletion, EvidenceCheck},
    record::event::Event,
    time::Offset,
};
use tokio::time::{Instant, sleep, sleep_until};

use crate::{context::StepContext, error::ExperimentError, perform::insist, signals::unless_cancelled};

/// The time between two requests.
const REQUEST_PERIOD: Duration = Duration::from_secs(2);
const LIST_PERIOD: Duration = Duration::from_millis(200);

pub(super) async fn request(step: &StepContext, deletion: Deletion) -> Result<(), ExperimentError> {
    let is_single = deletion.within.0.is_zero();
    let requesting = repeat(step.clone(), deletion);
    if is_single {
        return requesting.await;
    }
    step.context.spawn(requesting);
    Ok(())
}

async fn repeat(
    StepContext { context, step }: StepContext,
    deletion: Deletion,
) -> Result<(), ExperimentError> {
    let deadline = Instant::now() + deletion.within.0;
    loop {
        let (next, sent) = (Instant::now() + REQUEST_PERIOD, context.recorder.clock().now());
        let refused = context.cluster.request(&deletion.request).await.err();
        let is_granted = refused.is_none();
        context.recorder.record(Event::DeletionAnswered { step, pods: deletion.pods.clone(), sent, refused });
        if is_granted {
            break;
        }
        if next >= deadline || context.cancel.is_cancelled() {
            return Ok(());
        }
        sleep_until(next).await;
    }
    if let Some(then) = &deletion.then
        && let Ok(done) =
            unless_cancelled(&context.cancel, insist(&*context.cluster, then, Duration::ZERO)).await
    {
        done?;
        context.recorder.note(format!("done: {}", then.name()));
    }
    Ok(())
}

/// Records between which two readings the check came true. The pods were ended at `since`.
pub(super) fn await_replacement(step: &StepContext, check: EvidenceCheck, since: Offset) {
    let running = step.clone();
    step.context.spawn(async move {
        let StepContext { context, step } = &running;
        let (deadline, mut missing) = (Instant::now() + check.within, since);
        while Instant::now() < deadline && !context.cancel.is_cancelled() {
            let asked = context.recorder.clock().now();
            match running.read(&check, Duration::ZERO).await {
                Ok(now) if (check.shows)(None, &now).is_ok() => {
                    context.recorder.record(Event::PodsReplaced { step: *step, missing, seen: now.at });
                    break;
                }
                Ok(_) => missing = asked,
                Err(error) => tracing::debug!(%error, "the pods cannot be listed"),
            }
            sleep(LIST_PERIOD).await;
        }
        Ok(())
    });
}
