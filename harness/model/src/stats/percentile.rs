//! Percentiles of durations that may be censored, with confidence intervals.
//!
//! If the ranks are known, the interval lies between two order statistics, chosen by the binomial
//! distribution. This method is exact and distribution-free. If a value was censored before another value
//! ended, the ranks are unknown, and the Kaplan–Meier estimate with Greenwood's variance is used instead.
//!
//! A left-censored value lies between zero and its bound. To keep the interval conservative, lower bounds
//! treat the value as zero, while the estimate and upper bounds use its bound.

use super::{
    Value,
    survival::{kaplan_meier, quantile, quantile_interval},
};

/// A percentile with its interval.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Percentile {
    /// The estimate.
    pub estimate: Value,
    /// The interval's lower end; none if there are too few values for one.
    pub low: Option<Value>,
    /// The interval's upper end; none if there are too few values for one.
    pub high: Option<Value>,
}

/// True if a length was right-censored before another one ended, so that the ranks are unknown.
pub fn interleaved(values: &[Value]) -> bool {
    let longest = values.iter().filter(|v| !matches!(v, Value::MoreThan(_))).map(|v| v.known());
    let longest = longest.fold(f64::NEG_INFINITY, f64::max);
    values.iter().any(|value| matches!(value, Value::MoreThan(x) if *x < longest))
}

/// The `p`-th quantile (`p` between 0 and 1) with its interval at confidence `1 - alpha`. None without values.
pub fn percentile(values: &[Value], p: f64, alpha: f64) -> Option<Percentile> {
    if values.is_empty() {
        None
    } else if interleaved(values) {
        Some(by_survival(values, p, alpha))
    } else {
        by_rank(values, p, alpha)
    }
}

fn by_rank(values: &[Value], p: f64, alpha: f64) -> Option<Percentile> {
    let mut up = values.to_vec();
    let mut down = values.to_vec();
    up.sort_by(Value::by_most);
    down.sort_by(Value::by_least);
    let n = values.len();
    // The smallest number of values that make up a share of p; products like 0.9 * 10 are slightly off.
    let rank = ((p * n as f64 - 1e-9).ceil().max(1.0) as usize).min(n);
    let (low, high) = ranks(n, p, alpha);
    Some(Percentile {
        estimate: *up.get(rank - 1)?,
        low: low.and_then(|rank| down.get(rank - 1).copied()),
        high: high.and_then(|rank| up.get(rank - 1).copied()),
    })
}

/// The ranks, from 1, that enclose the quantile at confidence `1 - alpha`, with half of the error on each
/// side. A side is `None` if the sample is too small to bound it.
pub fn ranks(n: usize, p: f64, alpha: f64) -> (Option<usize>, Option<usize>) {
    // The value of rank l is above the quantile if fewer than l values are below the quantile. The value of
    // rank u is below it if at least u values are. That count is binomial. It is summed in one pass, using
    // logarithms because the tails are tiny.
    let draws = n as f64;
    let odds = (p / (1.0 - p)).ln();
    let mut chance = draws * (1.0 - p).ln();
    let mut below = 0.0;
    let mut low = None;
    let mut high = None;
    for rank in 1..=n {
        // The probability that fewer than `rank` values are below the quantile.
        below += chance.exp();
        chance += ((draws - rank as f64 + 1.0) / rank as f64).ln() + odds;
        if below <= alpha / 2.0 {
            low = Some(rank);
        }
        if high.is_none() && 1.0 - below <= alpha / 2.0 + 1e-12 {
            high = Some(rank);
        }
    }
    (low, high)
}

/// The minimum number of values for a two-sided interval.
pub fn enough(p: f64, alpha: f64) -> u32 {
    let least = |share: f64| ((alpha / 2.0).ln() / share.ln() - 1e-9).ceil().max(1.0) as u32;
    least(p).max(least(1.0 - p))
}

fn by_survival(values: &[Value], p: f64, alpha: f64) -> Percentile {
    let lengths = |unseen: fn(f64) -> f64| {
        let length = |value: &Value| match *value {
            Value::LessThan(x) => (unseen(x), true),
            Value::Exactly(x) => (x, true),
            Value::MoreThan(x) => (x, false),
        };
        kaplan_meier(&values.iter().map(length).collect::<Vec<_>>())
    };
    let late = lengths(|resolution| resolution);
    let early = lengths(|_| 0.0);
    let longest = values.iter().map(|value| value.known()).fold(0.0, f64::max);
    let censor = |found: Option<f64>| {
        let Some(x) = found else { return Value::MoreThan(longest) };
        let unseen = |value: &&Value| matches!(value, Value::LessThan(limit) if x == 0.0 || *limit == x);
        let measured = values.contains(&Value::Exactly(x));
        values.iter().find(unseen).filter(|_| !measured).copied().unwrap_or(Value::Exactly(x))
    };
    Percentile {
        estimate: censor(quantile(&late, p)),
        low: Some(censor(quantile_interval(&early, p, alpha).0)),
        high: Some(censor(quantile_interval(&late, p, alpha).1)),
    }
}
