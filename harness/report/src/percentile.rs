//! Percentiles with their confidence intervals.

use recoup_model::result::{Length, Percentile};

/// The note next to every table of percentiles.
pub(crate) const NOTE: &str = "Parentheses show 95 % confidence intervals. With too few values, an \
    interval has only one bound (≥ or ≤) or none. Both bounds need 6 values for p50, 36 for p90 and 368 \
    for p99.";

/// Formats a percentile with its interval, for example `1.40 s (1.31 s to 1.52 s)`, or a dash if there are no
/// values.
pub(crate) fn percentile(all: &[Percentile], percent: u8) -> String {
    let Some(found) = all.iter().find(|one| one.percent == percent) else { return "–".into() };
    let estimate = found.estimate.to_string();
    // The interval may be the same bound as the estimate.
    let same = |end: Option<Length>| end.is_none_or(|end| end == found.estimate);
    if !matches!(found.estimate, Length::Exactly { .. }) && same(found.low) && same(found.high) {
        return estimate;
    }
    match (found.low, found.high) {
        (Some(low), Some(high)) => format!("{estimate} ({low} to {high})"),
        (Some(Length::LessThan { .. }), None) => estimate,
        (Some(low), None) => format!("{estimate} (≥ {low})"),
        (None, Some(high)) => format!("{estimate} (≤ {high})"),
        (None, None) => format!("{estimate} (too few values for an interval)"),
    }
}
