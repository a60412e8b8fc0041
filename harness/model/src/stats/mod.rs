//! Statistics of repeated measurements: percentiles with confidence intervals, drift, and differences between samples.
//!
//! Most values here may be censored, which common crates do not support. The tests compare the results with published
//! examples and with scipy and R. All functions are deterministic: distributions are enumerated or approximated, never
//! sampled.

pub mod adjust;
pub mod fisher;
pub mod percentile;
pub mod rank_sum;
pub mod shift;
pub mod special;
pub mod survival;
pub mod trend;
mod value;

pub use value::Value;

/// The significance level. All intervals have a confidence of 95 %.
pub const ALPHA: f64 = 0.05;

/// The percentiles in reports.
pub(crate) const PERCENTS: [u8; 3] = [50, 90, 99];

/// The middle value, or the larger one of the two in the middle.
pub fn median<T: Ord + Copy>(values: impl IntoIterator<Item = T>) -> Option<T> {
    let mut all: Vec<T> = values.into_iter().collect();
    let middle = all.len() / 2;
    (!all.is_empty()).then(|| *all.select_nth_unstable(middle).1)
}

#[cfg(test)]
mod tests {
    use crate::stats::Value;

    pub(super) fn exact(values: &[f64]) -> Vec<Value> {
        values.iter().map(|x| Value::Exactly(*x)).collect()
    }

    pub(super) fn near(a: f64, b: f64) {
        assert!((a - b).abs() < 1e-12, "{a} is not {b}");
    }

    /// Weeks of remission under 6-MP (Freireich et al. 1963), the example of most textbooks.
    pub(super) fn remissions() -> Vec<Value> {
        let ongoing = [6.0, 9.0, 10.0, 11.0, 17.0, 19.0, 20.0, 25.0, 32.0, 32.0, 34.0, 35.0];
        let mut all = exact(&[6.0, 6.0, 6.0, 7.0, 10.0, 13.0, 16.0, 22.0, 23.0]);
        all.extend(ongoing.map(Value::MoreThan));
        all
    }
}
