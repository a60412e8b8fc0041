//! Measures milestones and compares them with their budgets.

use recoup_model::{
    plan::predict::Prediction,
    result::{Cause, Measure, MilestoneResult, Verdict},
    suite::{Milestone, Since, When, Within},
    time::{Offset, Span},
};

use super::{
    host::Failure,
    outcome::{OUT_OF_REACH, WEAK_FAULT},
};
use crate::analysis::{
    milestone_time::{describe_later_outage, find},
    timeline::{MilestoneOutcome, Timeline},
};

/// Measures a milestone and compares it with its budget.
pub(crate) fn judge_milestone(timeline: &Timeline, milestone: &Milestone) -> MilestoneResult {
    let (start, missing) = match milestone.since {
        Since::Fault => (timeline.fault(), "no fault was injected"),
        Since::Undo => (timeline.undo(), "not every fault was undone"),
        Since::Step(step) => (timeline.injection_of(step), "the step in `since` injected no fault"),
    };
    let prediction = timeline.plan.predictions.get(&milestone.name).cloned();
    let Some(start) = start else {
        let detail = format!("{missing}, so the milestone cannot be measured");
        let mut result = MilestoneResult::new(
            milestone.clone(),
            timeline.ended(),
            Measure::Unknown,
            Verdict::Inconclusive,
            detail,
        );
        (result.prediction, result.cause) = (prediction, Some(Cause::Spoiled));
        return result;
    };
    let span = |later: Offset, earlier: Offset| Span(later.since(earlier));
    let (measure, why) = match find(timeline, milestone) {
        Ok(MilestoneOutcome::At(time)) => {
            let value = span(time.at, start.at);
            let low = span(time.low, start.at).min(value);
            let high = span(time.at, start.low).max(value);
            (Measure::Measured { value, low, high }, describe_later_outage(timeline, milestone, time.at))
        }
        Ok(MilestoneOutcome::Never) => {
            (Measure::Censored { more_than: span(timeline.ended(), start.at) }, None)
        }
        Ok(MilestoneOutcome::NotSeen(resolution)) => {
            (Measure::NotSeen { resolution: Span(resolution) }, None)
        }
        Err(why) => (Measure::Unknown, Some(why.describe())),
    };
    let (verdict, reason, cause) =
        if milestone.pattern().is_some_and(|pattern| timeline.out_of_reach(&pattern)) {
            (Verdict::Skipped, Some(OUT_OF_REACH.to_owned()), Cause::Finding)
        } else {
            compare(milestone, prediction.as_ref(), measure)
        };
    let (verdict, reason) = match measure {
        Measure::Measured { value, .. }
            if milestone.before_undo
                && verdict == Verdict::Pass
                && timeline.first_undo().is_ok_and(|undo| start.at.plus(value.0) > undo) =>
        {
            (Verdict::Fail, Some("this was after the undo, but it must happen during the fault".to_owned()))
        }
        Measure::Censored { .. }
            if milestone.before_undo && verdict == Verdict::Inconclusive && timeline.first_undo().is_ok() =>
        {
            (Verdict::Fail, Some("it must happen during the fault".to_owned()))
        }
        _ => (verdict, reason),
    };
    let detail =
        [Some(measure.to_string()), why, reason].into_iter().flatten().collect::<Vec<_>>().join("; ");
    let cause = matches!(verdict, Verdict::Fail | Verdict::Inconclusive).then_some(cause);
    let mut result = MilestoneResult::new(milestone.clone(), start.at, measure, verdict, detail);
    (result.prediction, result.cause) = (prediction, cause);
    result
}

/// How a milestone failed, if it did. One that came too early is a wrong result.
pub(crate) fn failure(timeline: &Timeline, result: &MilestoneResult) -> Failure {
    let undo = timeline.first_undo().ok().filter(|_| result.milestone.before_undo);
    let limits = result.budget().into_iter().chain(undo.map(|undo| Span(undo.since(result.from))));
    match (result.measure, limits.min()) {
        (Measure::Measured { value: time, .. } | Measure::Censored { more_than: time }, Some(limit))
            if time >= limit =>
        {
            Failure::over_limit(result.measure, limit, (result.from, result.from.plus(time.0)))
        }
        _ => Failure::WrongResult,
    }
}

/// Compares a measurement with the budget. Returns the verdict, its reason, and the cause, which matters only
/// if the milestone did not pass.
fn compare(
    milestone: &Milestone,
    prediction: Option<&Prediction>,
    measure: Measure,
) -> (Verdict, Option<String>, Cause) {
    let predicted = milestone.within == Some(Within::Predicted);
    if predicted && prediction.is_none() && measure != Measure::Unknown {
        let why = "recoup cannot predict this milestone on this cluster, so it has no budget; set `within` \
                   to a duration";
        return (Verdict::Inconclusive, Some(why.into()), Cause::Finding);
    }
    let prediction = prediction.filter(|_| predicted);
    let (verdict, reason) = compare_bounds(milestone, prediction, measure);
    let is_early = milestone.at_least.is_some_and(|least| too_soon(milestone, least, measure));
    if verdict == Verdict::Fail && milestone.when.is_failure() && !is_early {
        return (
            Verdict::Inconclusive,
            reason.map(|reason| format!("{reason}; {WEAK_FAULT}")),
            Cause::Spoiled,
        );
    }
    if let Some(prediction) = prediction
        && verdict == Verdict::Pass
        && too_soon(milestone, prediction.low, measure)
    {
        let reason = format!(
            "this is sooner than the cluster's settings allow ({prediction}), so the fault or the \
             measurement did not work as expected"
        );
        return (Verdict::Inconclusive, Some(reason), Cause::Finding);
    }
    // A missing or imprecise measurement invalidates the result. A time whose bounds straddle the budget is
    // still valid.
    let imprecise = matches!(measure, Measure::Unknown | Measure::NotSeen { .. });
    let is_invalid = imprecise && verdict == Verdict::Inconclusive;
    (verdict, reason, if is_invalid { Cause::Spoiled } else { Cause::Finding })
}

/// Whether even the upper bound of the measurement is below `least`.
fn too_soon(milestone: &Milestone, least: Span, measure: Measure) -> bool {
    match measure {
        Measure::Measured { high, .. } => high < least,
        // An unobserved recovery took at most `resolution`. An unobserved failure may not have happened at
        // all.
        Measure::NotSeen { resolution } => !milestone.when.is_failure() && resolution < least,
        Measure::Censored { .. } | Measure::Unknown => false,
    }
}

/// Compares the bounds of a measurement with the budget, or with the prediction if there is one. The verdict
/// is Fail only if both bounds miss the budget.
fn compare_bounds(
    milestone: &Milestone,
    prediction: Option<&Prediction>,
    measure: Measure,
) -> (Verdict, Option<String>) {
    let (within, name) = match (prediction, milestone.within) {
        (Some(prediction), _) => (Some(prediction.high), "predicted maximum"),
        (None, Some(Within::Span(span))) => (Some(span), "budget"),
        (None, _) => (None, "budget"),
    };
    let describe = |within: Span| match prediction {
        Some(prediction) => format!("predicted: {prediction}"),
        None => format!("the budget is {within}"),
    };
    let too_early = |least: Span| (Verdict::Fail, Some(format!("expected no sooner than {least}")));
    let unclear = |why: String| (Verdict::Inconclusive, Some(why));
    match (measure, within, milestone.at_least) {
        (Measure::Measured { low, .. }, Some(within), _) if low > within => {
            (Verdict::Fail, Some(describe(within)))
        }
        (Measure::Measured { value, .. }, Some(within), _) if value > within => {
            unclear(format!("the {name} of {within} is within the margin of error"))
        }
        (Measure::Measured { high, .. }, _, Some(least)) if high < least => too_early(least),
        (Measure::Measured { value, .. }, _, Some(least)) if value < least => {
            unclear(format!("the minimum of {least} is within the margin of error"))
        }
        (Measure::Censored { more_than }, Some(within), _) if more_than >= within => {
            (Verdict::Fail, Some(describe(within)))
        }
        (Measure::Censored { .. }, Some(within), _) => {
            unclear(format!("observation ended before the {name} of {within} had elapsed"))
        }
        (Measure::NotSeen { .. }, ..) if matches!(milestone.when, When::LastWrongAnswer(_)) => {
            unclear("no pod of another Service responded, so no stale route was tested".to_owned())
        }
        (Measure::NotSeen { .. }, Some(within), _) if milestone.when.is_failure() => {
            (Verdict::Fail, Some(format!("expected within {within}")))
        }
        (Measure::NotSeen { resolution }, Some(within), _) if resolution > within => {
            unclear(format!("the stream's attempts are too far apart to verify a budget of {within}"))
        }
        (Measure::NotSeen { resolution }, _, Some(least)) if resolution < least => too_early(least),
        (Measure::NotSeen { .. }, _, Some(least)) => {
            unclear(format!("the stream's attempts are too far apart to verify the minimum of {least}"))
        }
        (Measure::Censored { .. }, None, _) | (Measure::Unknown, ..) => (Verdict::Inconclusive, None),
        (Measure::Measured { .. } | Measure::NotSeen { .. }, within, _) => {
            (Verdict::Pass, within.map(describe))
        }
    }
}
