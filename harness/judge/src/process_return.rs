//! `oldProcessGone` and `comesBack`: targeted processes exit and restart.

use recoup_model::{
    faults::{Effect, Step},
    result::{Measure, Verdict},
    time::{Offset, Span},
};

use super::outcome::{AssertionOutcome, Judged, fail, pass};
use crate::{
    analysis::timeline::{StepTrace, Timeline},
    error::MissingData,
    host::Failure,
};

/// Checks that no targeted process is still running. Its replacement may still be in restart back-off.
pub(crate) fn old_process_gone(timeline: &Timeline) -> Judged {
    let mut checked = 0;
    for (n, _, trace) in timeline.faults() {
        let injected = trace.into_iter().flat_map(|trace| trace.injected.iter().map(move |one| (trace, one)));
        for (trace, injection) in injected.filter(|(_, injection)| !injection.processes.is_empty()) {
            let node = &injection.node;
            let now = trace.processes_after.iter().rfind(|(other, _)| other == node);
            let (_, now) =
                now.ok_or_else(|| MissingData::ProcessesNotListed { step: n, node: node.clone() })?;
            if let Some(old) = now.iter().find(|process| injection.processes.contains(&process.id)) {
                let detail = format!("the targeted process {} on {node} is still running", old.id.pid);
                let failure = Failure::unrecovered((injection.began, timeline.ended()));
                return fail(detail).map(|outcome| outcome.late(failure));
            }
            checked += 1;
        }
    }
    if checked == 0 {
        return Err(MissingData::NoTargetProcess);
    }
    pass(format!("all targeted processes exited ({checked} checked)"))
}

/// The node, start and end of each terminating signal that a step sent. Excludes processes that stay stopped
/// until the undo.
fn signals<'t>(step: &Step, trace: &'t StepTrace) -> Vec<(&'t str, Offset, Offset)> {
    let ends = step.has(|effect| matches!(effect, Effect::Ends { .. }));
    let injected = trace.injected.iter().filter(|_| ends);
    injected.map(|one| (one.node.as_str(), one.began, one.ended)).collect()
}

pub(crate) fn comes_back(timeline: &Timeline, within: Span) -> Judged {
    let mut longest: Option<(Span, Span, Span, &str, Offset)> = None;
    let mut count = 0;
    for (n, step, trace) in timeline.faults() {
        let Some(trace) = trace else { continue };
        let signals = signals(step, trace);
        for (node, began, ended) in &signals {
            let later = signals.iter().filter(|(other, later, _)| other == node && later > began);
            let next = later.map(|(_, began, _)| *began).min();
            let back = trace.returns.iter().find(|(other, back)| {
                other == node && back.at >= *began && next.is_none_or(|next| back.at <= next)
            });
            let Some((_, back)) = back else {
                let more_than = Span(timeline.ended().since(*ended));
                let verdict = if more_than > within { Verdict::Fail } else { Verdict::Inconclusive };
                let measure = Measure::Censored { more_than };
                let detail = format!(
                    "step {n}: restarting the process on {node} took {measure}; at most {within} allowed"
                );
                let failure = Failure::over_limit(measure, within, (*ended, timeline.ended()));
                let outcome = AssertionOutcome::new(verdict, detail).late(failure);
                return Ok(AssertionOutcome { measure: Some(measure), ..outcome });
            };
            count += 1;
            let value = Span(back.at.since(*ended));
            let low = Span(back.low.since(*ended)).min(value);
            if longest.is_none_or(|(longest, ..)| value > longest) {
                longest = Some((value, low, Span(back.at.since(*began)), node, back.at));
            }
        }
        let gone = trace.processes_after.iter().find(|(_, processes)| processes.is_empty());
        if let Some((node, _)) = gone.filter(|_| !signals.is_empty()) {
            return fail(format!("the process was not running on {node} at the end of the experiment"));
        }
    }
    let (value, low, high, node, seen) = longest.ok_or(MissingData::NoTerminatedProcess)?;
    let measure = Measure::Measured { value, low, high };
    let verdict = match () {
        () if value <= within => Verdict::Pass,
        () if low > within => Verdict::Fail,
        () => Verdict::Inconclusive,
    };
    let restart =
        if count == 1 { "the restart".to_owned() } else { format!("the slowest of {count} restarts") };
    let detail = format!("{restart} took {measure} on {node}; at most {within} allowed");
    let failure = Failure::over_limit(measure, within, (seen.minus(value.0), seen));
    Ok(AssertionOutcome { measure: Some(measure), failure, ..AssertionOutcome::new(verdict, detail) })
}
