//! Judges the implicit conditions of steps: a drain is not blocked, deleted pods terminate, a `waitFor` does
//! not time out, and an exercise has its expected effects.

use recoup_model::{
    cluster::observation::FailureCause,
    faults::{Drain, Step},
    result::{AssertionResult, ReasonKind, Verdict},
};

use super::{exercise, host::Failure, outcome::AssertionOutcome};
use crate::analysis::timeline::{MilestoneOutcome, StepTrace, Timeline};

/// Returns a result for each `drain` that requested evictions, each `exercise`, each `waitFor` that timed
/// out, and each step whose pods did not terminate.
pub(crate) fn conditions(timeline: &Timeline) -> Vec<(AssertionResult, Failure)> {
    let mut all = Vec::new();
    for (number, step) in (1..).zip(&timeline.plan.steps) {
        match (step, timeline.steps.get(&number)) {
            (Step::Drain(drain), Some(trace)) if !trace.deletions.is_empty() => {
                all.push(drained(drain, trace).with_failure(ReasonKind::Drain.of(trace.targets.join(", "))));
            }
            (Step::Exercise(settings), _) => {
                let outcome = exercise::outcome(timeline, number, settings);
                all.extend(
                    outcome.map(|one| one.with_failure(ReasonKind::Exercise.of(format!("in step {number}")))),
                );
            }
            (Step::WaitFor(wait), _) if timeline.expired_wait == Some(number) => {
                let detail = format!(
                    "milestone {:?} was not reached within {}, so the later steps were skipped",
                    wait.milestone, wait.within
                );
                all.push(
                    AssertionOutcome::new(Verdict::Inconclusive, detail)
                        .with_failure(ReasonKind::Step.of(format!("{number} (waitFor)"))),
                );
            }
            _ => {}
        }
        if timeline.steps.get(&number).is_some_and(|trace| trace.gone == Some(MilestoneOutcome::Never)) {
            let detail = "the step's pods were still terminating when recoup stopped waiting, so it may \
                          have missed a later outage";
            all.push(
                AssertionOutcome::new(Verdict::Inconclusive, detail)
                    .with_failure(ReasonKind::Step.of(format!("{number} ({})", step.key()))),
            );
        }
    }
    all
}

fn drained(drain: &Drain, trace: &StepTrace) -> AssertionOutcome {
    let rejections = trace.deletions.values().filter_map(|responses| responses.last()?.refused.as_ref());
    let mut blocked = Vec::new();
    let mut others = Vec::new();
    for rejection in rejections {
        match rejection.is(FailureCause::DisruptionBudget) {
            true => blocked.push(rejection.text()),
            false => others.push(rejection.to_string()),
        }
    }
    let after = format!("after {}", drain.limit());
    if !blocked.is_empty() && (others.is_empty() || !drain.may_block) {
        let verdict = if drain.may_block { Verdict::Pass } else { Verdict::Fail };
        AssertionOutcome::new(verdict, format!("{after}, {}", blocked.join("; ")))
    } else if !others.is_empty() {
        AssertionOutcome::new(
            Verdict::Inconclusive,
            format!("{after}, evictions still failed: {}", others.join("; ")),
        )
    } else {
        let pods = recoup_model::humanize::count(trace.deletions.keys().map(Vec::len).sum(), "pod");
        AssertionOutcome::new(Verdict::Pass, format!("the API accepted the eviction of {pods}"))
    }
}
