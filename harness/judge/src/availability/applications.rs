//! What an experiment did to the user's applications: the outages of workloads, and the requests that failed.

use std::time::Duration;

use recoup_model::{
    cluster::{discovery::Backend, function::ClusterFunction, workloads::WorkloadClass},
    result::{
        ExperimentResult, Verdict,
        coverage::{OutagePhase, RequestLoss, WorkloadOutage},
    },
    suite::Availability,
    time::{Offset, Span},
};

use super::{outages, window::Window, workloads};
use crate::{
    analysis::{
        attempt::{Attempt, AttemptStatus},
        timeline::{Series, Timeline},
    },
    risk_prediction::{StreamOutage, forecast_for, is_accepted},
};

/// Failed requests that are closer together belong to one period. If every second request fails, ten in a row rarely succeed.
const SAME_PERIOD: u32 = 10;

/// What is behind the Service or the load balancer that a stream tests.
fn backend<'t>(timeline: &'t Timeline, series: &Series) -> Option<&'t Backend> {
    let (_, object) = series.stream.observation.tested_function()?;
    timeline.plan.discovery.backends.iter().find(|backend| Some(&*backend.offering) == object)
}

/// Whether the stream's outage during the fault is only reported, because it leads to a single pod or is accepted.
pub(super) fn is_tolerated(
    timeline: &Timeline,
    settings: &Availability,
    window: Window,
    series: &Series,
) -> bool {
    backend(timeline, series).filter(|_| window.phase != OutagePhase::AfterUndo).is_some_and(|backend| {
        settings.advisory && !timeline.plan.state.strict && backend.class == WorkloadClass::Single
            || is_accepted(timeline, &backend.workload)
    })
}

/// The outages of the workloads, and the periods of failed requests.
pub(crate) fn losses(
    timeline: &Timeline,
    result: &ExperimentResult,
) -> (Vec<WorkloadOutage>, Vec<RequestLoss>) {
    let (mut of_workloads, mut of_streams): (Vec<&String>, Vec<StreamOutage>) = Default::default();
    let assertions = timeline.plan.assertions.iter().zip(&result.assertions);
    for (assertion, _) in
        assertions.filter(|(_, judged)| result.verdict == Verdict::Fail && judged.verdict == Verdict::Fail)
    {
        match Window::of(timeline, assertion) {
            Some((settings, window)) if settings.function() == ClusterFunction::Workloads => {
                of_workloads.extend(workloads::failed(timeline, window, settings))
            }
            _ => of_streams.extend(outages(timeline, assertion, true)),
        }
    }
    let tested = timeline.series.iter().filter_map(|series| Some((series, backend(timeline, series)?)));
    let mut requests: Vec<RequestLoss> =
        tested.flat_map(|(series, backend)| periods(timeline, series, backend, &of_streams)).collect();
    // If all nodes were off, all requests have failed.
    requests.retain(|loss| loss.failed || timeline.targets().len() < timeline.nodes.len());
    (workloads::outages(timeline, &of_workloads), requests)
}

/// The periods in which a stream lost more than one request. `failures` are the outages that have failed the experiment.
fn periods(
    timeline: &Timeline,
    series: &Series,
    backend: &Backend,
    failures: &[StreamOutage],
) -> Vec<RequestLoss> {
    let Some(fault) = timeline.fault() else { return Vec::new() };
    let period: Duration = series.stream.rate.period.0;
    let last = timeline.ended().minus(series.stream.rate.timeout.0);
    let measured = || {
        series.attempts.iter().filter(|attempt| {
            attempt.done > fault.low && attempt.outcome != AttemptStatus::Lost && !attempt.cut_off(last)
        })
    };
    let mut failed: Vec<&Attempt> = measured().filter(|attempt| attempt.response().is_none()).collect();
    failed.sort_by_key(|attempt| attempt.sent);
    let is_after_undo = |attempt: &Attempt| timeline.undo().is_some_and(|undo| attempt.sent >= undo.low);
    let all = failed.chunk_by(|earlier, later| later.sent.since(earlier.sent) <= period * SAME_PERIOD);
    let losses = all.filter(|failed| failed.len() > 1).map(|failed| {
        let (first, last): (&Attempt, &Attempt) = (failed[0], failed[failed.len() - 1]);
        let sent: usize =
            measured().filter(|attempt| (first.sent..=last.sent).contains(&attempt.sent)).count();
        // An earlier period has ended within the budget.
        let ends = |outage: &StreamOutage| {
            let end: Offset = outage.from.plus(outage.duration.0);
            first.sent <= end && end <= last.done.plus(period * SAME_PERIOD)
        };
        RequestLoss {
            object: backend.offering.clone(),
            workload: backend.workload.clone(),
            from: first.sent,
            phase: if is_after_undo(first) { OutagePhase::AfterUndo } else { OutagePhase::DuringFault },
            duration: Span(last.sent.since(first.sent) + period),
            percent: failed.len() * 100 / sent,
            forecast: forecast_for(timeline, &backend.workload)
                .filter(|_| !is_after_undo(first))
                .map(ToString::to_string),
            failed: failures
                .iter()
                .any(|outage| outage.object.as_ref() == Some(&backend.offering) && ends(outage)),
        }
    });
    losses.collect()
}
