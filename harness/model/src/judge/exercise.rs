//! The condition of an `exercise`: each action has the expected consequences in time.

use super::{contention::Contention, outcome::AssertionOutcome};
use crate::{
    analysis::timeline::Timeline,
    faults::{Difference, Exercise},
    figure::count,
    result::{Measure, Verdict},
    time::Span,
};

/// So many differences are named.
const NAMED: usize = 3;

/// None if the step was not begun.
pub(super) fn outcome(
    timeline: &Timeline,
    step: u32,
    exercise: &Exercise,
    contention: Option<&Contention>,
) -> Option<AssertionOutcome> {
    timeline.steps.get(&step)?;
    let Some((index, stage, differences)) = timeline.exercises.unmet(step, exercise) else {
        let (done, all) = (timeline.exercises.actions(step).count(), exercise.actions.len());
        return Some(match done < all {
            true => AssertionOutcome::unknown(format!("only {done} of its {all} actions were carried out")),
            false => {
                let detail = format!("the objects were as expected after {}", count(all, "action"));
                AssertionOutcome::new(Verdict::Pass, detail)
            }
        });
    };
    let mut named: Vec<String> = differences.iter().take(NAMED).map(ToString::to_string).collect();
    named.extend((differences.len() > NAMED).then(|| format!("and {} more", differences.len() - NAMED)));
    let waited = Span(stage.ended.since(stage.began));
    let detail = format!("{waited} after {}, {}", exercise.actions[index].title(), named.join("; "));
    let measure = Measure::Censored { more_than: waited };
    let contention = contention.filter(|_| differences.iter().all(Difference::may_be_lateness));
    let outcome =
        match contention.filter(|one| one.explains(measure, exercise.within, (stage.began, stage.ended))) {
            Some(contention) => AssertionOutcome::unknown(format!("{detail}; {}", contention.description)),
            None => AssertionOutcome::new(Verdict::Fail, detail),
        };
    Some(AssertionOutcome { measure: Some(measure), ..outcome })
}
