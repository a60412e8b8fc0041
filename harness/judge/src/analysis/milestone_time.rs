//! Finds the time at which each milestone was reached, with a lower and an upper bound.

use std::time::Duration;

use recoup_model::{
    cluster::observation::FailureClass,
    result::Outage,
    suite::{Milestone, Pattern, Since, When},
    time::{Offset, Span},
};

use super::{
    attempt::{Attempt, AttemptStatus},
    outage::{outages, outages_since, resolution},
    states,
    timeline::{BoundedTime, MilestoneOutcome, Series, Timeline},
};
use crate::error::MissingData;

/// Finds when a milestone was reached after the first fault, or after the step in its `since` field.
///
/// # Errors
/// If the record lacks the data that the milestone needs.
pub(crate) fn find(timeline: &Timeline, milestone: &Milestone) -> Result<MilestoneOutcome, MissingData> {
    let fault = timeline.fault().ok_or(MissingData::NoFault)?;
    let since = milestone.since;
    let fault = match since {
        Since::Step(step) => timeline.injection_of(step).ok_or(MissingData::NoInjection { step })?,
        Since::Fault | Since::Undo => fault,
    };
    let step = first_step(since);
    let targets = &timeline.targets_from(step);
    match &milestone.when {
        When::Fails(pattern) => fails(timeline, pattern, step, fault),
        When::Succeeds(pattern) => {
            slowest(timeline, pattern, since, fault, |_, outages| outages.first().and_then(end))
        }
        When::Stable(pattern) => slowest(timeline, pattern, since, fault, |series, outages| {
            stable(series, outages, timeline.plan.stable.0)
        }),
        When::LastWrongAnswer(pattern) => last_wrong_response(timeline, pattern, step, fault),
        When::NewHolder(lease) => states::new_holder(timeline, lease, fault),
        When::NewLeader => states::new_leader(timeline, fault),
        When::NoLeader => states::no_leader(timeline, fault),
        When::CaughtUp => states::caught_up(timeline, fault, targets),
        When::NotReady => Ok(states::nodes(timeline, fault, targets, |node| node.ready != "True")),
        When::Tainted => Ok(states::nodes(timeline, fault, targets, |node| {
            node.taints.iter().any(|taint| {
                taint == "node.kubernetes.io/not-ready:NoExecute"
                    || taint == "node.kubernetes.io/unreachable:NoExecute"
            })
        })),
        When::Ready => Ok(states::ready_again(timeline, fault, targets)),
        When::Evicted => states::evicted(timeline, fault, targets),
        When::Replaced => states::replaced(timeline, fault, step),
        When::StaleGone => stale_gone(timeline, step, fault),
        When::Deleted => deleted(timeline, step),
        When::Gone => {
            let ending = timeline.faults().find(|(n, one, _)| *n >= step && one.ends_pods_gracefully());
            let trace = ending.and_then(|(.., trace)| trace).ok_or(MissingData::NoPodRemoval)?;
            Ok(trace.gone.unwrap_or(MilestoneOutcome::Never))
        }
    }
}

/// The number of the first step whose nodes and pods a milestone is about.
fn first_step(since: Since) -> u32 {
    match since {
        Since::Step(step) => step,
        Since::Fault | Since::Undo => 1,
    }
}

/// The outages that count for a milestone. A milestone that is measured from the fault ignores outages that
/// began after the undo. A milestone that is measured from the undo ignores outages that ended before the
/// undo.
fn relevant_outages(timeline: &Timeline, series: &Series, since: Since, fault: BoundedTime) -> Vec<Outage> {
    let mut all = outages_since(&series.attempts, fault.low);
    // A killed process restarts by itself: there is no undo whose effects could be separated.
    let undo = timeline.undo().filter(|_| timeline.faults().all(|(_, step, _)| step.duration().is_some()));
    if let Some(undo) = undo {
        match since {
            Since::Fault | Since::Step(_) => all.retain(|outage| outage.start_low < undo.low),
            Since::Undo => all.retain(|outage| outage.lasts_until(undo.low)),
        }
    }
    all
}

fn fails(
    timeline: &Timeline,
    pattern: &Pattern,
    step: u32,
    fault: BoundedTime,
) -> Result<MilestoneOutcome, MissingData> {
    let matching = timeline.require_from(pattern, step)?;
    let failures = matching.iter().filter_map(|series| {
        let failed = series.attempts.iter().filter(|attempt| attempt.bad()).map(Attempt::known_at);
        let at = failed.filter(|at| *at >= fault.low).min()?;
        let outage = outages_since(&series.attempts, fault.low).into_iter().next()?;
        Some(BoundedTime { low: outage.start_low.max(fault.low), at })
    });
    let first = failures.min_by_key(|failure| failure.at);
    Ok(first.map_or_else(|| not_seen(timeline, &matching, fault), MilestoneOutcome::At))
}

/// The stream with the coarsest resolution determines the longest outage that could have been missed.
fn not_seen(timeline: &Timeline, matching: &[&Series], from: BoundedTime) -> MilestoneOutcome {
    let each = matching.iter().map(|series| resolution(&series.attempts, from.low, timeline.ended()));
    MilestoneOutcome::NotSeen(each.max().unwrap_or_default())
}

/// The latest recovery of the streams that had an outage.
fn slowest(
    timeline: &Timeline,
    pattern: &Pattern,
    since: Since,
    fault: BoundedTime,
    recovery: impl Fn(&Series, &[Outage]) -> Option<BoundedTime>,
) -> Result<MilestoneOutcome, MissingData> {
    let matching = timeline.require_from(pattern, first_step(since))?;
    let mut latest: Option<BoundedTime> = None;
    for series in &matching {
        let outages = relevant_outages(timeline, series, since, fault);
        if outages.is_empty() {
            continue;
        }
        let Some(time) = recovery(series, &outages) else { return Ok(MilestoneOutcome::Never) };
        latest =
            Some(latest.map_or(time, |l| BoundedTime { low: l.low.max(time.low), at: l.at.max(time.at) }));
    }
    if let Some(latest) = latest {
        return Ok(MilestoneOutcome::At(latest));
    }
    // Wait for a response to an attempt that was sent after the fault. A long operation that the fault delays
    // is recorded only when it finishes.
    let answered =
        |series: &&Series| series.attempts.iter().any(|attempt| attempt.good() && attempt.sent >= fault.at);
    if !matching.iter().all(answered) {
        return Ok(MilestoneOutcome::Never);
    }
    let from = match since {
        Since::Fault | Since::Step(_) => fault,
        Since::Undo => timeline.undo().unwrap_or(fault),
    };
    Ok(not_seen(timeline, &matching, from))
}

/// Describes the longest outage after a `stable` milestone was `reached`, if that outage was longer than the
/// stability window.
pub(crate) fn describe_later_outage(
    timeline: &Timeline,
    milestone: &Milestone,
    reached: Offset,
) -> Option<String> {
    let When::Stable(pattern) = &milestone.when else { return None };
    let later = timeline.matching_from(pattern, first_step(milestone.since)).into_iter().flat_map(|series| {
        let later = outages(&series.attempts).into_iter().filter(move |outage| outage.from > reached);
        later.map(|outage| (outage.length(timeline.ended()), outage.from, &series.stream.name))
    });
    let (length, from, name) = later.max().filter(|(length, ..)| *length > timeline.plan.stable.0)?;
    Some(format!("{name} failed again {} later, for {}", Span(from.since(reached)), Span(length)))
}

fn end(outage: &Outage) -> Option<BoundedTime> {
    outage.to.map(|at| BoundedTime { low: outage.end_low, at })
}

/// The end of the first outage that is followed by a full stability `window` without failures. A window that
/// extends beyond the end of observation does not count.
fn stable(series: &Series, outages: &[Outage], window: Duration) -> Option<BoundedTime> {
    let seen_until = series.attempts.iter().filter(|a| a.good()).map(|a| a.done).max().unwrap_or_default();
    for (n, outage) in outages.iter().enumerate() {
        let until = outage.to?.plus(window);
        if seen_until >= until && outages.get(n + 1).is_none_or(|next| next.from >= until) {
            return end(outage);
        }
    }
    None
}

/// The time of the last response from a wrong pod. The streams must then have been observed for a full
/// stability window.
fn last_wrong_response(
    timeline: &Timeline,
    pattern: &Pattern,
    step: u32,
    fault: BoundedTime,
) -> Result<MilestoneOutcome, MissingData> {
    let matching = timeline.require_from(pattern, step)?;
    let attempts = || matching.iter().flat_map(|series| &series.attempts);
    let wrong = |attempt: &&Attempt| {
        attempt.outcome == AttemptStatus::Bad(FailureClass::Misrouted) && attempt.sent >= fault.low
    };
    let Some(last) = attempts().filter(wrong).max_by_key(|attempt| attempt.done) else {
        return Ok(not_seen(timeline, &matching, fault));
    };
    let observed = attempts().map(|attempt| attempt.done).max().unwrap_or_default();
    if observed < last.done.plus(timeline.plan.stable.0) {
        return Ok(MilestoneOutcome::Never);
    }
    Ok(MilestoneOutcome::At(BoundedTime { low: last.sent, at: last.done }))
}

/// When the echo pods on the target nodes sent their last response.
fn stale_gone(timeline: &Timeline, step: u32, fault: BoundedTime) -> Result<MilestoneOutcome, MissingData> {
    let mut latest: Option<BoundedTime> = None;
    for series in timeline.require_from(&Pattern("workload/pod/@target".into()), step)? {
        let last = outages(&series.attempts).pop();
        let Some(last) = last.filter(|o| o.to.is_none() && o.start_high >= fault.low) else {
            return Ok(MilestoneOutcome::Never);
        };
        // A pod that is silent for less than the stability window may still respond.
        let silent_until = series.attempts.iter().map(|attempt| attempt.done).max().unwrap_or_default();
        if silent_until < last.from.plus(timeline.plan.stable.0) {
            return Ok(MilestoneOutcome::Never);
        }
        let time = BoundedTime { low: last.start_low.max(fault.low), at: last.start_high };
        latest = latest.filter(|l| l.low >= time.low && l.at >= time.at).or(Some(time));
    }
    Ok(latest.map_or(MilestoneOutcome::Never, MilestoneOutcome::At))
}

fn deleted(timeline: &Timeline, step: u32) -> Result<MilestoneOutcome, MissingData> {
    let kills = |n: u32| {
        matches!(
            timeline.plan.steps.get((n as usize).wrapping_sub(1)),
            Some(recoup_model::faults::Step::KillPods(_))
        )
    };
    let mut traces = timeline.steps.range(step..).filter(|(n, _)| !kills(**n)).map(|(_, trace)| trace);
    let trace = traces.find(|trace| !trace.deletions.is_empty()).ok_or(MissingData::NoPodRemoval)?;
    let granted =
        trace.deletions.values().map(|responses| responses.iter().find(|one| one.refused.is_none()));
    let last =
        granted.collect::<Option<Vec<_>>>().and_then(|all| all.into_iter().max_by_key(|one| one.time.at));
    Ok(last.map_or(MilestoneOutcome::Never, |response| MilestoneOutcome::At(response.time)))
}
