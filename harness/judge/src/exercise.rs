//! Judges an `exercise` step. Each action must have its expected effects within the time limit.

use recoup_model::{
    cluster::digest::Digest,
    faults::{Difference, Exercise},
    humanize::count,
    result::{Measure, Verdict},
    time::{Offset, Span},
};

use super::{host::Failure, outcome::AssertionOutcome};
use crate::analysis::timeline::Timeline;

/// The maximum number of differences that a message lists.
const MAX_LISTED: usize = 3;

/// Formats the first few differences for a message.
pub(crate) fn describe(differences: &[Difference]) -> String {
    let mut named: Vec<String> = differences.iter().take(MAX_LISTED).map(ToString::to_string).collect();
    if differences.len() > MAX_LISTED {
        named.push(format!("and {} more", differences.len() - MAX_LISTED));
    }
    named.join("; ")
}

/// Judges the exercise in `step`. Returns `None` if the step never started.
pub(crate) fn outcome(timeline: &Timeline, step: u32, exercise: &Exercise) -> Option<AssertionOutcome> {
    timeline.steps.get(&step)?;
    if let Some((index, stage, differences)) = timeline.exercises.unmet(step, exercise) {
        let waited = Span(stage.ended.since(stage.began));
        let detail =
            format!("{waited} after {}, {}", exercise.actions[index].title(), describe(&differences));
        let outcome = timed_out(detail, exercise.within, (stage.began, stage.ended));
        let is_late: bool = differences.iter().all(Difference::may_be_lateness);
        return Some(if is_late {
            outcome
        } else {
            AssertionOutcome { failure: Failure::WrongResult, ..outcome }
        });
    }
    let done = timeline.exercises.actions(step).count();
    let Some(next) = exercise.actions.get(done) else { return Some(completed(timeline, step, exercise)) };
    Some(match timeline.blocked.get(&step) {
        Some((began, ended, why)) => {
            let detail = format!("{} failed for {}: {why}", next.title(), Span(ended.since(*began)));
            timed_out(detail, exercise.within, (*began, *ended))
        }
        None => AssertionOutcome::unknown(format!(
            "recoup completed only {done} of the exercise's {} actions",
            exercise.actions.len()
        )),
    })
}

fn timed_out(detail: String, limit: Span, wait: (Offset, Offset)) -> AssertionOutcome {
    let measure = Measure::Censored { more_than: Span(wait.1.since(wait.0)) };
    let outcome = AssertionOutcome::new(Verdict::Fail, detail).late(Failure::awaited(limit, wait));
    AssertionOutcome { measure: Some(measure), ..outcome }
}

/// The result of an exercise that violated no `expect`. The message says how many actions were actually
/// verified.
fn completed(timeline: &Timeline, step: u32, exercise: &Exercise) -> AssertionOutcome {
    let mut compared = 0;
    for ((listings, _), action) in timeline.exercises.actions(step).zip(&exercise.actions) {
        let goal = action.goal_of_original(listings);
        let missed = goal.as_ref().map(|goal| goal.differences(listings)).unwrap_or_default();
        if !missed.is_empty() {
            let detail =
                format!("the copy did not reach the state of the original object: {}", describe(&missed));
            return AssertionOutcome::new(Verdict::Inconclusive, detail);
        }
        let deleted = action.delete.as_ref().and_then(|object| listings.before.get(object));
        let was_finalized = deleted.is_some_and(|digest| digest.fields.contains_key(Digest::FINALIZERS));
        let has_expectation = action.expect.as_ref().is_some_and(|expect| !expect.is_empty());
        compared += usize::from(has_expectation || goal.is_some() || was_finalized);
    }
    let all = count(exercise.actions.len(), "action");
    let plan = &timeline.plan;
    match compared {
        0 => {
            // A check runs an exercise without expectations to learn the expected state.
            let is_only_condition =
                plan.assertions.is_empty() && plan.milestones.is_empty() && plan.first_pass.is_none();
            let verdict = if is_only_condition { Verdict::Inconclusive } else { Verdict::Skipped };
            AssertionOutcome::new(
                verdict,
                format!("recoup ran {all} but had nothing to verify: add `expect` to an action"),
            )
        }
        _ if compared == exercise.actions.len() => {
            AssertionOutcome::new(Verdict::Pass, format!("the objects were as expected after {all}"))
        }
        _ => AssertionOutcome::new(
            Verdict::Pass,
            format!(
                "the objects were as expected after {compared} of {all}; the other actions have no `expect`"
            ),
        ),
    }
}
