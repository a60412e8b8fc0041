//! The parts of a fault that run in parallel with the next steps: retrying a pod deletion or eviction that
//! the API server denies, and waiting for the pods to terminate and be replaced.

use std::time::Duration;

use recoup_model::{
    faults::{Deletion, EvidenceCheck},
    record::event::Event,
    time::Offset,
};
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    context::StepContext, error::ExperimentError, perform::request_with_retries, signals::unless_cancelled,
};

/// The time between two requests.
const REQUEST_PERIOD: Duration = Duration::from_secs(2);
const LIST_PERIOD: Duration = Duration::from_millis(200);

pub(super) async fn request(step: &StepContext, deletion: Deletion) -> Result<(), ExperimentError> {
    let is_single = deletion.within.0.is_zero();
    let requesting = repeat(step.clone(), deletion);
    if is_single {
        return requesting.await;
    }
    step.context.faults.spawn(requesting);
    Ok(())
}

async fn repeat(
    StepContext { context, step }: StepContext,
    deletion: Deletion,
) -> Result<(), ExperimentError> {
    let deadline = Instant::now() + deletion.within.0;
    loop {
        let next = Instant::now() + REQUEST_PERIOD;
        let sent = context.recorder.clock().now();
        let refused = context.cluster.request(&deletion.request).await.err();
        let is_granted = refused.is_none();
        context.recorder.record(Event::DeletionResponse { step, pods: deletion.pods.clone(), sent, refused });
        if is_granted {
            if let Some(check) = deletion.gone {
                record_when(&StepContext { context: context.clone(), step }, check, sent, |step, times| {
                    Some(times.map_or(Event::PodsStayed { step }, |(missing, seen)| Event::PodsGone {
                        step,
                        missing,
                        seen,
                    }))
                });
            }
            break;
        }
        if next >= deadline || context.cancel.is_cancelled() {
            return Ok(());
        }
        sleep_until(next).await;
    }
    if let Some(then) = &deletion.then
        && let Ok(done) =
            unless_cancelled(&context.cancel, request_with_retries(&*context.cluster, then, Duration::ZERO))
                .await
    {
        done?;
        context.recorder.note(format!("done: {}", then.name()));
    }
    Ok(())
}

/// Records the two readings between which the pods were replaced. `since` is when the old pods were
/// terminated.
pub(super) fn await_replacement(step: &StepContext, check: EvidenceCheck, since: Offset) {
    record_when(step, check, since, |step, times| {
        times.map(|(missing, seen)| Event::PodsReplaced { step, missing, seen })
    });
}

/// Builds a step's event from the times of the two readings between which a check first succeeded, or from
/// `None` if it never did.
type EventBuilder = fn(u32, Option<(Offset, Offset)>) -> Option<Event>;

fn record_when(step: &StepContext, check: EvidenceCheck, since: Offset, build_event: EventBuilder) {
    let running = step.clone();
    step.context.faults.spawn(async move {
        let StepContext { context, step } = &running;
        let deadline = Instant::now() + check.within;
        let mut missing = since;
        let mut times = None;
        while Instant::now() < deadline && !context.cancel.is_cancelled() {
            let asked = context.recorder.clock().now();
            match running.read(&check, Duration::ZERO).await {
                Ok(now) if (check.shows)(None, &now).is_met() => {
                    times = Some((missing, now.at));
                    break;
                }
                Ok(_) => missing = asked,
                Err(error) => tracing::debug!(%error, "the pods cannot be listed"),
            }
            sleep(LIST_PERIOD).await;
        }
        build_event(*step, times).into_iter().for_each(|event| context.recorder.record(event));
        Ok(())
    });
}
