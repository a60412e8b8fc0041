//! `slowdown`: how much longer responses take than in the baseline.
//!
//! The 95 % confidence intervals of the two percentiles yield an interval for their ratio. The verdict is
//! Fail if that interval is entirely above the allowed factor, Pass if it is entirely within the factor, and
//! otherwise Inconclusive.
//!
//! Special cases:
//!
//! - A percentile with too few attempts for an interval is Inconclusive. Each window needs 6 attempts for a
//!   p50, 36 for a p90 and 368 for a p99.
//! - An increase of less than [`FLOOR`] is ignored, whatever the ratio.
//! - A baseline response time below [`SHORTEST`] is rounded up.

use std::time::Duration;

use recoup_model::{
    quantity::Factor,
    result::{Cause, Length, Percentile, Verdict, WindowResult},
    suite::{Slowdown, Window},
    time::Span,
};

use super::outcome::{AssertionOutcome, Judged};
use crate::{
    analysis::{
        timeline::{Series, Timeline},
        windows::{response_times, windows},
    },
    error::MissingData,
    host::Failure,
};

/// The smallest increase that counts. On an idle host, garbage collection or a missed time slice can raise a
/// p99 from 3 ms to 12 ms.
const FLOOR: Duration = Duration::from_millis(10);

/// A shorter baseline response time is rounded up to this. A fault adds the same delay on a fast host, where
/// responses take 1 to 2 ms, so the ratio would be meaningless there.
const SHORTEST: Duration = Duration::from_millis(5);

pub(crate) fn slowdown(timeline: &Timeline, settings: &Slowdown) -> Judged {
    let matching = timeline.require(&settings.of)?;
    let windows = windows(timeline);
    let span = |expected: Window| windows.iter().find(|span| span.part == expected);
    let (Some(before), Some(later)) = (span(Window::Before), span(settings.during)) else {
        return Err(MissingData::EmptyWindow { window: name(settings.during) });
    };
    let mut worst: Option<(AssertionOutcome, f64)> = None;
    let (interval, mut failures) = ((later.from, later.to), Vec::new());
    for series in matching {
        let before = response_times(series, before);
        let later = response_times(series, later);
        for (percent, most) in [(50, settings.p50), (90, settings.p90), (99, settings.p99)] {
            let Some(most) = most else { continue };
            let (outcome, ratio) = check_percentile(series, percent, most, &before, &later);
            // To raise the 90th percentile, a tenth of the attempts must be delayed.
            let delay: Duration = interval.1.since(interval.0) * u32::from(100 - percent) / 100;
            failures.extend((outcome.verdict != Verdict::Pass).then(|| Failure::delayed_by(delay, interval)));
            if worst.as_ref().is_none_or(|(known, last)| (outcome.verdict, ratio) > (known.verdict, *last)) {
                worst = Some((outcome, ratio));
            }
        }
    }
    Ok(worst.ok_or(MissingData::NoPercentile)?.0.late(Failure::all(failures)))
}

fn name(window: Window) -> &'static str {
    match window {
        Window::Before => "before",
        Window::During => "during",
        Window::After => "after",
    }
}

/// Checks one percentile of one stream. Also returns its ratio to the baseline, which ranks the results.
fn check_percentile(
    series: &Series,
    percent: u8,
    most: Factor,
    before: &WindowResult,
    later: &WindowResult,
) -> (AssertionOutcome, f64) {
    let stream = &series.stream.name;
    let (Some(base), Some(found)) = (before.percent(percent), later.percent(percent)) else {
        let missing = if before.percentiles.is_empty() { before.part } else { later.part };
        let why = format!("{stream}: no attempt was recorded {} the fault", name(missing));
        return (AssertionOutcome::unknown(why), f64::INFINITY);
    };
    let ratio = seconds(found.estimate) / seconds(base.estimate).max(1e-6);
    let verdict = compare(most, base, found);
    let mut detail = format!(
        "{stream}: p{percent} {} {} the fault, {} before: {}; at most {most} allowed",
        describe(found),
        name(later.part),
        describe(base),
        describe_ratio(base.estimate, found.estimate, ratio),
    );
    if later.failed > 0 {
        detail += &format!("; {} of {} attempts failed", later.failed, later.failed + later.answered);
    }
    let few = [(before, base), (later, found)].into_iter().find(|(_, p)| p.low.is_none() || p.high.is_none());
    let few = few.filter(|_| verdict == Verdict::Inconclusive);
    if let Some((window, percentile)) = few {
        let needs = percentile.needs;
        detail += &format!(
            "; too few attempts {} the fault ({}) for a confidence interval, which needs {needs} attempts \
             ({} of observation)",
            name(window.part),
            window.answered + window.failed,
            Span(series.stream.rate.period.0 * needs)
        );
    } else if verdict == Verdict::Inconclusive {
        detail += "; the limit is within the margin of error";
    }
    // The result is not a finding if more attempts would decide it, or if the estimate is within the limit.
    let within = ratio <= allowed(most, base);
    let cause = if few.is_some() || within { Cause::Spoiled } else { Cause::Finding };
    (AssertionOutcome { cause, ..AssertionOutcome::new(verdict, detail) }, ratio)
}

/// The highest ratio to the baseline's percentile that a factor allows.
fn allowed(factor: Factor, base: &Percentile) -> f64 {
    let base = seconds(base.estimate).max(1e-6);
    let factor = f64::from(factor.0) / 100.0 * (SHORTEST.as_secs_f64() / base).max(1.0);
    factor.max(1.0 + FLOOR.as_secs_f64() / base)
}

/// Compares the confidence interval of the ratio with the factor.
///
/// The errors of the two percentiles are independent, so their squares add up on the logarithmic scale
/// (method of variance estimates recovery; Zou and Donner, 2008). Combining both worst cases instead could
/// leave a ratio of 1.1 inconclusive although 3 is allowed.
pub(crate) fn compare(factor: Factor, base: &Percentile, found: &Percentile) -> Verdict {
    // A failed attempt has only a lower bound.
    let upper = |length: Option<Length>| match length {
        Some(Length::Exactly { value } | Length::LessThan { value }) => Some(value.0.as_secs_f64()),
        Some(Length::MoreThan { .. }) | None => None,
    };
    let lower = |length: Option<Length>| length.map(seconds);
    let before = seconds(base.estimate).max(1e-6);
    let now = seconds(found.estimate).max(1e-6);
    let ratio = now / before;
    let most = allowed(factor, base);
    let error = |one: f64, other: f64| one.max(1e-6).ln().hypot(other.max(1e-6).ln()).exp();
    let least =
        lower(found.low).zip(upper(base.high)).map(|(low, high)| ratio / error(now / low, high / before));
    let greatest =
        upper(found.high).zip(lower(base.low)).map(|(high, low)| ratio * error(high / now, before / low));
    match (least, greatest) {
        (Some(least), _) if least > most => Verdict::Fail,
        (_, Some(greatest)) if greatest <= most => Verdict::Pass,
        _ => Verdict::Inconclusive,
    }
}

pub(crate) fn seconds(length: Length) -> f64 {
    length.span().0.as_secs_f64()
}

fn describe_ratio(base: Length, found: Length, ratio: f64) -> String {
    match (base, found) {
        (Length::Exactly { .. }, Length::Exactly { .. }) => format!("{ratio:.1} times as long"),
        (Length::Exactly { .. }, Length::MoreThan { .. }) => format!("more than {ratio:.1} times as long"),
        _ => "the ratio is unknown".to_owned(),
    }
}

pub(crate) fn describe(found: &Percentile) -> String {
    let end = |end: Option<Length>| end.map_or_else(|| "?".to_owned(), |length| length.to_string());
    format!("{} ({} to {})", found.estimate, end(found.low), end(found.high))
}
