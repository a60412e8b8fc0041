//! Splits an experiment into the windows before, during and after the fault, and computes the response times
//! in each.

use std::time::Duration;

use recoup_model::{
    cluster::observation::Observed,
    result::{Percentile, WindowResult, WindowSpan},
    stats::Value,
    suite::Window,
    time::Offset,
};

use super::{
    attempt::Attempt,
    milestone_time,
    outage::outages,
    timeline::{MilestoneOutcome, Series, Timeline},
};

/// The windows of the experiment, in order.
///
/// - `before` is the baseline.
/// - `during` extends from the last injection of a fault that has an undo to the next undo.
/// - `after` extends from one stability window after the last undo to the end of observation. It never
///   overlaps `during`.
///
/// If no fault has an undo (for example SIGKILL), `during` extends from the first injection until the last
/// milestone is reached and the last outage is over. It is then at least one stability window long.
pub(crate) fn windows(timeline: &Timeline) -> Vec<WindowSpan> {
    let from = timeline.started();
    let to = timeline.baseline_end();
    let mut windows = vec![WindowSpan { part: Window::Before, from, to }];
    if let Some((from, to)) = during(timeline) {
        windows.push(WindowSpan { part: Window::During, from, to });
        if let Some(undo) = timeline.undo() {
            let from = undo.at.plus(timeline.plan.stable.0).max(to);
            windows.push(WindowSpan { part: Window::After, from, to: timeline.ended() });
        }
    }
    windows.retain(|span| span.from < span.to);
    windows
}

fn during(timeline: &Timeline) -> Option<(Offset, Offset)> {
    let held = timeline.faults().filter(|(_, step, _)| step.duration().is_some());
    let injected = held.filter_map(|(_, _, trace)| trace).flat_map(|trace| &trace.injected);
    if let Some(from) = injected.map(|injection| injection.ended).max() {
        let undone = timeline.faults().filter_map(|(_, _, trace)| trace).flat_map(|trace| &trace.undone);
        let to = undone.map(|(_, began, _)| *began).filter(|began| *began > from).min();
        return Some((from, to.unwrap_or(timeline.ended())));
    }
    let fault = timeline.fault()?;
    let reached =
        timeline.plan.milestones.iter().filter_map(|one| match milestone_time::find(timeline, one) {
            Ok(MilestoneOutcome::At(time)) => Some(time.at),
            _ => None,
        });
    let over = timeline.series.iter().flat_map(|series| outages(&series.attempts)).filter_map(|outage| {
        let to = outage.to.unwrap_or(timeline.ended());
        (to >= fault.low).then_some(to)
    });
    let least = fault.at.plus(timeline.plan.stable.0);
    let to = reached.chain(over).max().unwrap_or(least).max(least).min(timeline.ended());
    Some((fault.low, to))
}

/// The response times of a stream in one window.
pub(crate) fn response_times(series: &Series, span: &WindowSpan) -> WindowResult {
    // The fault may have affected an attempt that was due in the baseline but completed after the injection.
    let inside = |attempt: &&Attempt| {
        attempt.due >= span.from
            && attempt.due < span.to
            && (span.part != Window::Before || attempt.done <= span.to)
    };
    let mut times = Vec::new();
    let mut connects = Vec::new();
    let mut failed = 0_usize;
    for attempt in series.attempts.iter().filter(inside) {
        if let Some(response) = attempt.response() {
            times.push(attempt.done.since(attempt.due));
            if let Observed::Connected { after } = response {
                connects.push(*after);
            }
        } else if attempt.bad() {
            failed += 1;
        }
    }
    times.sort_unstable();
    connects.sort_unstable();
    WindowResult {
        part: span.part,
        answered: times.len() as u64,
        failed: failed as u64,
        percentiles: percentiles(&times, failed, series.stream.rate.outage_threshold()),
        connect: connects.get(connects.len() / 2).copied(),
    }
}

/// The percentiles of the sorted response `times`. Failed attempts count as longer than every response time
/// and than `timeout`.
fn percentiles(times: &[Duration], failed: usize, timeout: Duration) -> Vec<Percentile> {
    let beyond = times.last().copied().unwrap_or_default().max(timeout);
    let answered = times.iter().map(|time| Value::Exactly(time.as_secs_f64()));
    let failed = std::iter::repeat_n(Value::MoreThan(beyond.as_secs_f64()), failed);
    Percentile::all(&answered.chain(failed).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use recoup_model::result::Length;

    fn millis(found: Length) -> (u128, bool) {
        (found.span().0.as_millis(), matches!(found, Length::MoreThan { .. }))
    }

    #[test]
    fn a_failed_attempt_is_slower_than_any_response_and_has_no_time() {
        let times: Vec<Duration> = (1..=95).map(Duration::from_millis).collect();
        let found = percentiles(&times, 5, Duration::from_secs(1));
        let estimates: Vec<(u128, bool)> = found.iter().map(|p| millis(p.estimate)).collect();
        assert_eq!(estimates, [(50, false), (90, false), (1000, true)]);
        let high = found[1].high.map(millis);
        assert_eq!(high, Some((1000, true)), "the interval of the p90 reaches the failed ones");
        assert_eq!(percentiles(&[], 0, Duration::from_secs(1)), []);
    }

    #[test]
    fn too_few_attempts_leave_an_interval_open() {
        let times: Vec<Duration> = (1..=100).map(Duration::from_millis).collect();
        let found = percentiles(&times, 0, Duration::from_secs(1));
        assert!(found[0].low.is_some() && found[0].high.is_some());
        assert_eq!((found[2].high, found[2].needs), (None, 368));
    }
}
