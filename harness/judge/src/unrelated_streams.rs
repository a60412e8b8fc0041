//! A built-in stream must keep working if it depends on no target of a fault, even if the suite has no condition for it.

use std::time::Duration;

use recoup_model::{
    action::Process,
    cluster::observation::{Observation, Route},
    result::{Change, Reason, ReasonKind, SIDE_EFFECT, SideEffect},
    time::{Offset, Span},
};

use crate::{
    analysis::{
        attempt::{Attempt, AttemptStatus},
        timeline::{Series, Timeline},
    },
    host::Failure,
    impacts::{Component, INFORMER_BACKOFF, ImpactType, Impacts, MAX_RESTART_BACKOFF, OPEN, Subject},
    parties,
    precondition::with_outage_limit,
};

/// Shorter outages are judged only by the suite's conditions.
const MIN_DURATION: Duration = Duration::from_secs(10);
const MIN_FAILURES: usize = 3;
/// An outage is over after this many successful attempts in a row.
const RECOVERED: usize = 6;

/// The reason for the first stream that has an unexplained outage.
pub(crate) fn failure(
    timeline: &Timeline,
    impacts: &Impacts<'_>,
    side_effects: &[SideEffect],
) -> Option<(Reason, Failure)> {
    let plan = &timeline.plan;
    let fault = timeline.fault()?.low;
    if plan.expects.is_none() || plan.gameday.is_some() {
        return None;
    }
    let judged_by_suite = with_outage_limit(timeline);
    let others = timeline
        .series
        .iter()
        .filter(|series| judged_by_suite.iter().all(|judged| judged.stream.name != series.stream.name));
    let outages = others.flat_map(|series| {
        let outages = unexplained_outages(timeline, series, impacts, side_effects);
        outages.into_iter().flatten().map(|attempts| (&series.stream.name, attempts))
    });
    let outages: Vec<(&String, Vec<&Attempt>)> = outages.collect();
    let (name, attempts) = outages.iter().min_by_key(|(_, attempts)| attempts[0].sent)?;
    let (from, to) = (attempts[0].sent, attempts.last()?.sent);
    let text = format!(
        "{SIDE_EFFECT}: {} of {} attempts of the stream {name} failed within {}, starting {} after the fault; the \
         stream depends on no target of a fault, and the suite has no `gap` for it",
        attempts.iter().filter(|attempt| attempt.response().is_none()).count(),
        attempts.len(),
        Span(to.since(from)),
        Span(from.since(fault)),
    );
    let failures = outages.iter().map(|(_, attempts)| {
        let failed = attempts.iter().filter(|attempt| attempt.response().is_none());
        let failures = failed.map(|attempt| Failure::timeout((attempt.sent, attempt.known_at()))).collect();
        Failure::Several { failures, tolerated: MIN_FAILURES - 1 }
    });
    Some((ReasonKind::Gap.of(*name).failed(text).against(parties::cluster(plan)), Failure::all(failures)))
}

/// The attempts of each full or partial outage that begins outside all impacts and side effects. `None` for the
/// streams that only the suite judges.
fn unexplained_outages<'t>(
    timeline: &Timeline,
    series: &'t Series,
    impacts: &Impacts<'_>,
    side_effects: &[SideEffect],
) -> Option<Vec<Vec<&'t Attempt>>> {
    let observation = &series.stream.observation;
    // The address of a single pod does not come back after the pod has been replaced.
    let is_to_pod =
        matches!(observation, Observation::Workload { to: Route::Pod, .. } | Observation::PodMesh { .. });
    let subject = Subject::stream(observation)?;
    let impacts = impacts.on(&subject, &[ImpactType::Outage, ImpactType::Errors]);
    let mut explained: Vec<(Offset, Offset)> =
        impacts.iter().map(|impact| (impact.from, impact.to)).collect();
    // A side effect has its own verdict.
    for effect in side_effects
        .iter()
        .filter(|effect| disrupted(effect).is_some_and(|component| subject.includes(component)))
    {
        explained.push((
            effect.from.minus(INFORMER_BACKOFF),
            effect.to.unwrap_or(effect.from).plus(INFORMER_BACKOFF),
        ));
    }
    let measured: Vec<&Attempt> =
        series.attempts.iter().filter(|attempt| attempt.outcome != AttemptStatus::Lost).collect();
    let failed: Vec<usize> =
        (0..measured.len()).filter(|index| measured[*index].response().is_none()).collect();
    let baseline_end = timeline.baseline_end();
    let outages = failed.chunk_by(|earlier, later| later - earlier <= RECOVERED).filter_map(|failures| {
        let attempts = &measured[failures[0]..=*failures.last()?];
        let (first, last) = (attempts[0], attempts.last()?);
        let inside = |since: Offset, until: Offset| {
            explained.iter().filter(|(from, to)| *from <= until && since <= *to).map(|(_, to)| *to).max()
        };
        // The outage may have begun while the sender pod itself was down.
        let last_success = measured[failures[0].checked_sub(1)?];
        // Milestones and the health check judge how soon a disrupted component is back.
        let excused_until = inside(last_success.sent, first.done)
            .map_or(Offset(0), |to| if is_to_pod { OPEN } else { to.plus(MAX_RESTART_BACKOFF) });
        let outside = failures
            .iter()
            .map(|index| measured[*index])
            .filter(|attempt| attempt.sent >= excused_until && inside(attempt.sent, attempt.done).is_none());
        (first.sent >= baseline_end
            && last.sent.since(first.sent) >= MIN_DURATION
            && outside.count() >= MIN_FAILURES)
            .then(|| attempts.to_vec())
    });
    Some(outages.collect())
}

/// The component that a side effect may make unavailable.
fn disrupted(effect: &SideEffect) -> Option<Component<'static>> {
    match effect.change {
        Change::NodeNotReady => Some(Component::Traffic),
        Change::ContainerRestarts => {
            let container = effect.who.split(' ').next()?;
            Some(
                Process::ALL
                    .into_iter()
                    .find(|process| process.program() == container)
                    .map_or(Component::Traffic, Component::Process),
            )
        }
        Change::LeaseMoves | Change::LeaderMoves => None,
    }
}
