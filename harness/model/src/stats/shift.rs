//! The Hodges–Lehmann estimate of the shift between two samples, with its confidence interval.

use super::{
    Value,
    rank_sum::{MAX_EXACT_SIZE, distribution},
    special::{median, normal_quantile},
};

/// A shift in seconds. With censored values it lies between two bounds, which may be infinite.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Shift {
    /// The lower bound of the estimate.
    pub least: f64,
    /// The upper bound of the estimate; equal to `least` where no value that matters is censored.
    pub most: f64,
    /// The confidence interval; none if there are too few values for one.
    pub interval: Option<(f64, f64)>,
}

/// The median of all differences of a value of the second sample and one of the first, with its interval at confidence
/// `1 - alpha`. None if a sample is empty.
///
/// A censored value makes each of its differences a range. The ranges' lower ends give the lower bounds, and the upper
/// ends the upper bounds, so that both hold for any true values.
pub fn shift(first: &[Value], second: &[Value], alpha: f64) -> Option<Shift> {
    if first.is_empty() || second.is_empty() {
        return None;
    }
    let differences = |range: fn(Value, Value) -> f64| {
        let mut all: Vec<f64> =
            second.iter().flat_map(|b| first.iter().map(move |a| range(*a, *b))).collect();
        all.sort_by(f64::total_cmp);
        all
    };
    let low = differences(|a, b| b.least() - a.most());
    let high = differences(|a, b| b.most() - a.least());
    let rank = rank(first.len(), second.len(), alpha);
    let interval = rank.and_then(|k| Some((*low.get(k - 1)?, *high.get(high.len().checked_sub(k)?)?)));
    Some(Shift { least: median(&low), most: median(&high), interval })
}

/// The rank, from 1, of the difference at which the interval starts: the largest rank whose tail probability
/// is at most `alpha / 2`. Returns `None` if no rank qualifies.
fn rank(first: usize, second: usize, alpha: f64) -> Option<usize> {
    if first.max(second) > MAX_EXACT_SIZE {
        let a = first as f64;
        let b = second as f64;
        let spread = (a * b * (a + b + 1.0) / 12.0).sqrt();
        let rank = (a * b / 2.0 - normal_quantile(alpha / 2.0) * spread).floor();
        return (rank >= 1.0).then_some(rank as usize);
    }
    let mut outside = 0.0;
    let shares = distribution(first, second);
    let ranks = shares.iter().take_while(|share| {
        outside += **share;
        outside <= alpha / 2.0 + 1e-12
    });
    Some(ranks.count()).filter(|rank| *rank > 0)
}

/// The smallest two-sided p-value that samples of these sizes can have, which occurs when they do not
/// overlap.
pub fn least_probability(first: usize, second: usize) -> f64 {
    (2.0 * (-super::special::ln_binomial((first + second) as u64, second as u64)).exp()).min(1.0)
}

/// How many values each of two equally large samples needs before any difference can be shown at `level`.
pub fn enough(level: f64) -> usize {
    (1..1000).find(|n| least_probability(*n, *n) <= level).unwrap_or(1000)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stats::tests::{exact, near};

    /// The 11th of 56 differences from either end: P(U <= 10) is 0.0200, P(U <= 11) 0.0270.
    #[test]
    fn the_interval_begins_where_the_rank_test_would_reject() {
        let a = exact(&[1.1, 1.4, 1.2, 1.9, 1.6, 1.3, 1.8]);
        let b = exact(&[1.7, 2.1, 1.5, 2.3, 2.6, 2.0, 2.4, 1.95]);
        let found = shift(&a, &b, 0.05).unwrap();
        near(found.least, 0.6);
        near(found.most, 0.6);
        let (low, high) = found.interval.unwrap();
        near(low, 0.2);
        near(high, 1.0);
        // Shifted slightly beyond either end of the interval, the samples differ; just inside it, they do not.
        for (by, differs) in
            [(low - 1e-6, true), (low + 1e-6, false), (high - 1e-6, false), (high + 1e-6, true)]
        {
            let moved: Vec<Value> = a.iter().map(|value| Value::Exactly(value.known() + by)).collect();
            let p = crate::stats::rank_sum::rank_sum(&moved, &b).unwrap().p;
            assert_eq!(p < 0.05, differs, "moved by {by}: p = {p}");
        }
    }

    #[test]
    fn right_censored_values_leave_the_upper_bound_open() {
        let a = exact(&[1.0, 1.1, 1.2, 1.3, 1.4, 1.5]);
        let mut b = exact(&[2.0, 2.1, 2.2]);
        b.extend(vec![Value::MoreThan(60.0); 3]);
        let found = shift(&a, &b, 0.05).unwrap();
        assert!(found.least > 1.0 && found.most == f64::INFINITY, "{found:?}");
        let (low, high) = found.interval.unwrap();
        assert!(low > 0.6 && high == f64::INFINITY, "{found:?}");
    }

    #[test]
    fn three_values_per_sample_cannot_show_a_difference() {
        let a = exact(&[1.0, 1.1, 1.2]);
        let b = exact(&[9.0, 9.1, 9.2]);
        assert_eq!(shift(&a, &b, 0.05).unwrap().interval, None);
        near(least_probability(3, 3), 0.1);
        assert_eq!(enough(0.05), 4);
    }
}
