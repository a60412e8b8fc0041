//! Kills pods through the API, and waits until as many are ready as before.

use std::time::Duration;

use recoup_model::{
    cluster::observation::{Failure, PodState},
    faults::{Fault as _, KillPods, PodSelector},
    record::event::Event,
    time::Offset,
};
use tokio::time::{Instant, sleep};

use crate::{context::Context, error::ExperimentError};

const ATTEMPT: Duration = Duration::from_secs(2);
const LIST_PERIOD: Duration = Duration::from_millis(200);
/// A pod that is deleted without a grace period is gone by the time the API responds.
const GONE_LIMIT: Duration = Duration::from_secs(5);
/// The restart back-off of a crash-looping replacement grows to five minutes.
const REPLACED_LIMIT: Duration = Duration::from_secs(330);

pub(super) async fn kill(context: &Context, number: u32, fault: &KillPods) -> Result<(), ExperimentError> {
    let selector = fault.of.as_ref();
    let no_target = |why: String| {
        let selected = selector.map_or_else(|| "the workload's pods".to_owned(), ToString::to_string);
        ExperimentError::NoTarget(format!("{selected}: {why}"))
    };
    let ready = list_ready(context, selector).await;
    let mut ready = ready.map_err(|failure| no_target(failure.to_string()))?;
    let before = ready.len();
    context.shuffle(&mut ready);
    let names: Vec<String> = ready.into_iter().take(fault.count_of(before)).map(|pod| pod.name).collect();
    if names.is_empty() {
        return Err(no_target("none is ready".into()));
    }
    let description = format!("{}: {}", fault.describe(""), names.join(", "));
    let running = context.begin_step(number, "killPods", &[], description);
    let sent = context.recorder.clock().now();
    let refused = context.cluster.delete_pods(selector, &names, None, ATTEMPT).await.err();
    let granted = refused.is_none();
    context.recorder.record(Event::DeletionAnswered { step: number, pods: names.clone(), sent, refused });
    let deadline = Instant::now() + GONE_LIMIT;
    let mut left = names.len();
    while granted && left > 0 && Instant::now() < deadline {
        if let Ok(pods) = context.cluster.pods(selector, ATTEMPT).await {
            left = pods.iter().filter(|pod| names.contains(&pod.name)).count();
        }
        sleep(LIST_PERIOD.min(deadline.saturating_duration_since(Instant::now()))).await;
    }
    let killed = names.len();
    let seen = format!("{} of {killed} are gone, of {before} that were ready", killed - left);
    running.record_evidence("the API", "the killed pods are gone", left == 0, seen);
    let (selector, context) = (selector.cloned(), running.context);
    context.clone().spawn(async move {
        record_replacement(&context, number, selector.as_ref(), before, sent).await;
        Ok(())
    });
    Ok(())
}

/// The pods that are ready, as the API lists them now.
async fn list_ready(context: &Context, selector: Option<&PodSelector>) -> Result<Vec<PodState>, Failure> {
    let pods = context.cluster.pods(selector, ATTEMPT).await?;
    Ok(pods.into_iter().filter(|pod| pod.serves()).collect())
}

/// Records when as many pods are ready as before.
async fn record_replacement(
    context: &Context,
    step: u32,
    selector: Option<&PodSelector>,
    before: usize,
    killed: Offset,
) {
    let (deadline, clock) = (Instant::now() + REPLACED_LIMIT, context.recorder.clock());
    let mut missing = killed;
    while Instant::now() < deadline && !context.cancel.is_cancelled() {
        let asked = clock.now();
        match list_ready(context, selector).await {
            Ok(pods) if pods.len() >= before => {
                return context.recorder.record(Event::PodsReplaced { step, missing, seen: clock.now() });
            }
            Ok(_) => missing = asked,
            Err(failure) => tracing::debug!(%failure, "the pods cannot be listed"),
        }
        sleep(LIST_PERIOD).await;
    }
}
