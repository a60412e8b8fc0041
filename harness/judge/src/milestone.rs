//! Milestones: measured in the record, with bounds, and compared with their budgets.

use recoup_model::{
    plan::predict::Prediction,
    result::{Cause, Measure, MilestoneResult, Verdict},
    suite::{Milestone, Since, When, Within},
    time::{Offset, Span},
};

use super::outcome::{OUT_OF_REACH, WEAK_FAULT};
use crate::analysis::{
    milestone_time::{describe_later_outage, find},
    timeline::{MilestoneOutcome, Timeline},
};

/// Measures a milestone and compares it with its budget.
pub(crate) fn judge_milestone(timeline: &Timeline, milestone: &Milestone) -> MilestoneResult {
    let (start, missing) = match milestone.since {
        Since::Fault => (timeline.fault(), "no fault was injected"),
        Since::Undo => (timeline.undo(), "not every fault was undone"),
        Since::Step(step) => (timeline.injection_of(step), "the step that it counts from injected nothing"),
    };
    let prediction = timeline.plan.predictions.get(&milestone.name).cloned();
    let Some(start) = start else {
        return MilestoneResult {
            milestone: milestone.clone(),
            from: timeline.ended(),
            prediction,
            measure: Measure::Unknown,
            verdict: Verdict::Inconclusive,
            cause: Some(Cause::Spoiled),
            detail: format!("{missing}, so its time cannot be measured"),
        };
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
        Err(why) => (Measure::Unknown, Some(why)),
    };
    let (verdict, reason, cause) =
        if milestone.pattern().is_some_and(|pattern| timeline.out_of_reach(&pattern)) {
            (Verdict::Skipped, Some(OUT_OF_REACH.to_owned()), Cause::Finding)
        } else {
            compare(milestone, prediction.as_ref(), measure)
        };
    let detail =
        [Some(measure.to_string()), why, reason].into_iter().flatten().collect::<Vec<_>>().join("; ");
    let cause = matches!(verdict, Verdict::Fail | Verdict::Inconclusive).then_some(cause);
    MilestoneResult {
        milestone: milestone.clone(),
        from: start.at,
        prediction,
        measure,
        verdict,
        cause,
        detail,
    }
}

/// Compares a measurement with the budget: the verdict, its reason, and its cause unless it passed.
fn compare(
    milestone: &Milestone,
    prediction: Option<&Prediction>,
    measure: Measure,
) -> (Verdict, Option<String>, Cause) {
    let predicted = milestone.within == Some(Within::Predicted);
    if predicted && prediction.is_none() && measure != Measure::Unknown {
        let why = "no interval is predicted for it on this cluster, so there is no budget to compare it with";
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
            "sooner than the settings allow ({prediction}): the fault or the measurement was not as expected"
        );
        return (Verdict::Inconclusive, Some(reason), Cause::Finding);
    }
    // A missing or imprecise measurement is caused by recoup. A time that straddles its budget was measured.
    let imprecise = matches!(measure, Measure::Unknown | Measure::NotSeen { .. });
    let spoiled = imprecise && verdict == Verdict::Inconclusive;
    (verdict, reason, if spoiled { Cause::Spoiled } else { Cause::Finding })
}

/// True if even the upper bound is below the predicted interval.
fn too_soon(milestone: &Milestone, least: Span, measure: Measure) -> bool {
    match measure {
        Measure::Measured { high, .. } => high < least,
        // It took no longer than that, but may not have happened at all.
        Measure::NotSeen { resolution } => !milestone.when.is_failure() && resolution < least,
        Measure::Censored { .. } | Measure::Unknown => false,
    }
}

/// Fails only if even the more favourable bound misses the budget, which is the prediction if there is one.
fn compare_bounds(
    milestone: &Milestone,
    prediction: Option<&Prediction>,
    measure: Measure,
) -> (Verdict, Option<String>) {
    let (within, name) = match (prediction, milestone.within) {
        (Some(prediction), _) => (Some(prediction.high), "predicted end"),
        (None, Some(Within::Span(span))) => (Some(span), "budget"),
        (None, _) => (None, "budget"),
    };
    let describe = |within: Span| match prediction {
        Some(prediction) => format!("predicted is {prediction}"),
        None => format!("the budget is {within}"),
    };
    let too_early = |least: Span| (Verdict::Fail, Some(format!("no sooner than {least} was expected")));
    let unclear = |why: String| (Verdict::Inconclusive, Some(why));
    match (measure, within, milestone.at_least) {
        (Measure::Measured { low, .. }, Some(within), _) if low > within => {
            (Verdict::Fail, Some(describe(within)))
        }
        (Measure::Measured { value, .. }, Some(within), _) if value > within => {
            unclear(format!("too close to the {name} of {within} to tell"))
        }
        (Measure::Measured { high, .. }, _, Some(least)) if high < least => too_early(least),
        (Measure::Measured { value, .. }, _, Some(least)) if value < least => {
            unclear(format!("too close to the minimum of {least} to tell"))
        }
        (Measure::Censored { more_than }, Some(within), _) if more_than >= within => {
            (Verdict::Fail, Some(describe(within)))
        }
        (Measure::Censored { .. }, Some(within), _) => {
            unclear(format!("observation ended before the {name} of {within}"))
        }
        (Measure::NotSeen { .. }, ..) if matches!(milestone.when, When::LastWrongAnswer(_)) => {
            unclear("no pod of another Service responded, so no outdated route was tested".to_owned())
        }
        (Measure::NotSeen { .. }, Some(within), _) if milestone.when.is_failure() => {
            (Verdict::Fail, Some(format!("expected within {within}")))
        }
        (Measure::NotSeen { resolution }, Some(within), _) if resolution > within => {
            unclear(format!("the probes are too far apart for a budget of {within}"))
        }
        (Measure::NotSeen { resolution }, _, Some(least)) if resolution < least => too_early(least),
        (Measure::NotSeen { .. }, _, Some(least)) => {
            unclear(format!("the probes are too far apart to compare it with {least}"))
        }
        (Measure::Censored { .. }, None, _) | (Measure::Unknown, ..) => (Verdict::Inconclusive, None),
        (Measure::Measured { .. } | Measure::NotSeen { .. }, within, _) => {
            (Verdict::Pass, within.map(describe))
        }
    }
}
