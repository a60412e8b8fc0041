//! Adds up a prediction. Every term has a description and a source.

use std::time::Duration;

use super::{
    Prediction,
    allowance::{Allowance, busy_host},
};
use crate::{cluster::configuration::Setting, humanize, time::Span};

/// The lower and upper bound so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Sum {
    /// Microseconds; may be negative until [`Sum::done`].
    low: i128,
    high: Duration,
    lines: Vec<String>,
}

impl Sum {
    pub(super) fn new() -> Sum {
        Sum::default()
    }

    /// Adds to the lower bound.
    pub(super) fn low(mut self, value: Duration, what: &str, source: &str) -> Sum {
        self.low += micros(value);
        self.lines.push(line("low +", value, what, source));
        self
    }

    /// Subtracts from the lower bound.
    pub(super) fn low_less(mut self, value: Duration, what: &str, source: &str) -> Sum {
        self.low -= micros(value);
        self.lines.push(line("low -", value, what, source));
        self
    }

    /// Adds to the upper bound.
    pub(super) fn high(mut self, value: Duration, what: &str, source: &str) -> Sum {
        if !value.is_zero() {
            self.high += value;
            self.lines.push(line("high +", value, what, source));
        }
        self
    }

    /// Adds an allowance to the upper bound.
    pub(super) fn allow(self, allowance: &Allowance) -> Sum {
        self.high(allowance.value, allowance.what, allowance.source)
    }

    /// Adds a setting to the upper bound: the largest value, if instances differ.
    pub(super) fn high_setting(self, setting: &Setting, what: &str) -> Sum {
        self.high(setting.most().0, what, &setting.source)
    }

    /// Adds a setting to both bounds: the smallest value to the lower, the largest to the upper one.
    pub(super) fn both(self, setting: &Setting, what: &str) -> Sum {
        self.low(setting.value.0, what, &setting.source).high_setting(setting, what)
    }

    /// Adds the same value to both bounds.
    pub(super) fn each(self, value: Duration, what: &str, source: &str) -> Sum {
        if value.is_zero() {
            return self;
        }
        self.low(value, what, source).high(value, what, source)
    }

    /// The upper bound so far.
    pub(super) fn upper_bound(&self) -> Duration {
        self.high
    }

    /// Removes the lower bound.
    pub(super) fn without_lower_bound(mut self) -> Sum {
        self.low = 0;
        self.lines.retain(|line| !line.starts_with("low "));
        self
    }

    /// Completes the prediction by adding the probe's detection delay and the allowance for CPU contention.
    pub(super) fn done(self, detection: Duration, detected_by: &str) -> Prediction {
        let seen = self.high(
            detection,
            "until a probe detects the change: the probe's period and timeout",
            detected_by,
        );
        let delays = busy_host(seen.high);
        let mut seen = seen.allow(&delays);
        if seen.low < 0 {
            let short = Duration::from_micros(u64::try_from(-seen.low).unwrap_or(0));
            seen = seen.low(short, "times are never negative", "the clock");
        }
        seen.lines.sort_by_key(|line| line.starts_with("high "));
        let low = Duration::from_micros(u64::try_from(seen.low).unwrap_or(0));
        Prediction { low: Span(low), high: Span(seen.high), arithmetic: seen.lines }
    }
}

fn micros(value: Duration) -> i128 {
    i128::try_from(value.as_micros()).unwrap_or(i128::MAX)
}

fn line(bound: &str, value: Duration, what: &str, source: &str) -> String {
    format!("{bound}{}: {what} ({source})", humanize::duration(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_negative_bound_is_raised_to_zero() {
        let sum = Sum::new().low(Duration::from_secs(1), "a", "x").low_less(Duration::from_secs(3), "b", "y");
        let done = sum.done(Duration::ZERO, "p");
        assert_eq!(done.low, Span::seconds(0));
        assert_eq!(done.arithmetic[2], "low +2 s: times are never negative (the clock)");
    }

    #[test]
    fn a_busy_host_adds_a_fifth_and_at_least_two_seconds() {
        let high =
            |seconds| Sum::new().high(Duration::from_secs(seconds), "a", "x").done(Duration::ZERO, "p").high;
        assert_eq!((high(1), high(50)), (Span::seconds(3), Span::seconds(60)));
    }
}
