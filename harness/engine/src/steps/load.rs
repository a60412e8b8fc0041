//! `load:` sends requests to the API servers on schedule, without waiting for earlier responses.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use recoup_clusters::{LOAD_SETUP_TIMEOUT, LoadSettings, LoadTarget};
use recoup_judge::LiveJudge;
use recoup_model::{
    actions::ApiAction,
    faults::{Fault, LoadStep},
    plan::load_schedule::Schedule,
    record::event::Event,
    time::Offset,
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use super::undo::PendingUndo;
use crate::{
    context::{Context, StepContext},
    error::ExperimentError,
    load::Generator,
    signals::unless_cancelled,
};

/// Time between two evaluations of a ramp that searches for the limit. More frequent ones would cost too much
/// CPU.
const JUDGE_PERIOD: Duration = Duration::from_secs(5);
/// A load can stop only at a slice that begins at least this far ahead, so that none of the slice's requests
/// was sent yet.
const NOTICE: Duration = Duration::from_millis(100);

/// Registers the removal of a load's objects, then creates the objects that it needs.
pub(super) async fn prepare(
    step: &StepContext,
    requested: LoadSettings,
) -> Result<(PendingUndo, Arc<dyn LoadTarget>), ExperimentError> {
    let StepContext { context, step: number } = step;
    let number = *number;
    let node = String::new();
    let pending = step.register_undo(&node, ApiAction::RemoveLoad, Duration::ZERO).await?;
    let preparing = context.clone();
    let on = node.clone();
    // If the caller stops waiting, the objects are still created, and then removed.
    let preparing = context.changes.in_flight().change(&node, number, LOAD_SETUP_TIMEOUT, async move {
        let Context { cluster, cancel, changes, .. } = preparing;
        let in_flight = changes.in_flight();
        let target = unless_cancelled(&cancel, cluster.load(&requested)).await.inspect_err(|_| {
            // A request in flight may still create an object.
            in_flight.mark_lost(&on, number);
        })?;
        in_flight.note_response(&on, number, &target);
        Ok::<_, ExperimentError>(target?)
    });
    Ok((pending, preparing.await?))
}

/// Removes the objects of a load. `began` is when the load stopped sending requests.
pub(super) async fn remove(step: &StepContext, pending: PendingUndo, began: Offset, seconds: Option<usize>) {
    let recorder = &step.context.recorder;
    if let Err(error) = pending.undo().await {
        // The removal needs a responsive API server. If there is none, that counts against the cluster, not
        // the harness. The entry stays in the undo log and is retried at the end.
        recorder.note(format!("the load's objects could not be removed yet: {error}"));
    }
    recorder.record(Event::LoadEnded { step: step.step, began, ended: recorder.clock().now(), seconds });
}

pub(super) async fn run(context: &Context, number: u32, load: &LoadStep) -> Result<(), ExperimentError> {
    let step = context.begin_step(number, "load", &[], load.describe(""));
    let clock = context.recorder.clock();
    let (pending, target) = prepare(&step, LoadSettings::of(load)).await?;
    let schedule = Schedule::new(load, context.targeting.draw());
    let end = Arc::new(AtomicUsize::new(usize::MAX));
    let generator = Generator {
        target,
        schedule: schedule.clone(),
        connections: load.connections,
        timeout: load.timeout.0,
        step: number,
        clock,
        cancel: context.cancel.clone(),
        end: Arc::clone(&end),
    };
    let begin = Instant::now() + load.after.unwrap_or_default().0;
    let began = clock.offset(begin);
    let last = began.plus(load.duration.0);
    context.recorder.record(Event::LoadStarted { step: number, began, ended: clock.now().max(began) });
    let finds_limit = load.ramp.is_some_and(|ramp| ramp.find_limit);
    context.faults.spawn(async move {
        let context = &step.context;
        let recorder = context.recorder.clone();
        // Dropping the set stops the task when the load finishes.
        let mut judging = JoinSet::new();
        if finds_limit {
            judging.spawn(end_at_limit(context.clone(), number, schedule.clone(), began, Arc::clone(&end)));
        }
        let totals = generator.run(begin, move |slice| recorder.record(Event::LoadSlice(slice))).await;
        let totals = totals.map_err(|error| ExperimentError::Panicked(error.to_string()))?;
        let check = "some requests of the load succeeded";
        let seen =
            format!("{} of {} requests were sent, {} succeeded", totals.sent, totals.due, totals.answered);
        step.record_evidence("the API servers", check, totals.answered > 0, seen);
        let seconds = Some(end.load(Ordering::Relaxed)).filter(|end| *end < schedule.slices().len());
        remove(&step, pending, last.min(clock.now()), seconds).await;
        Ok(())
    });
    Ok(())
}

/// Ends a load after the current second once the cluster fails to sustain a step of the ramp.
async fn end_at_limit(context: Context, step: u32, schedule: Schedule, began: Offset, end: Arc<AtomicUsize>) {
    let recorder = &context.recorder;
    let mut live = None;
    let mut read = 0;
    loop {
        sleep(JUDGE_PERIOD).await;
        let records = recorder.experiment_from(read);
        read += records.len();
        for record in &records {
            if let Event::ExperimentStarted { plan } = &record.event {
                live = Some(LiveJudge::new(plan, context.cluster.fingerprint()));
            }
            if let Some(live) = &mut live {
                live.push(record);
            }
        }
        let loads = live.as_ref().map(LiveJudge::loads).unwrap_or_default();
        let now = recorder.clock().now();
        let limit = loads.iter().find(|load| load.step == step).and_then(|load| load.limit(&schedule, now));
        let Some(limit) = limit else { continue };
        let begun = schedule.slices().partition_point(|(_, slice)| began.plus(slice.from) < now.plus(NOTICE));
        end.store(begun, Ordering::Relaxed);
        recorder.progress(format!("stopping the load: at {} {}", limit.rate, limit.because));
        return;
    }
}
