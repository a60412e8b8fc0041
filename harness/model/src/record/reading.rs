//! The compact form in which a reading of a component's metrics is recorded.

use std::collections::BTreeMap;

/// The minimum ratio between two recorded histogram bounds. It is small enough to detect a doubling, and
/// keeps a reading below 60 numbers.
const MIN_BOUND_RATIO: f64 = 1.9;

/// Adds a value to a reading, in millionths.
pub fn put(values: &mut BTreeMap<String, i64>, key: String, value: f64) {
    let millionths = (value * 1e6).round() as i64;
    values.insert(key, millionths);
}

/// Adds a histogram to a reading: its count, its sum in seconds, and its cumulative buckets, which must be
/// sorted. These buckets are omitted:
///
/// - buckets whose bound is too close to the previous bound
/// - empty buckets, except the last
/// - buckets after the first that contains all observations
pub fn condense(
    name: &str,
    count: f64,
    sum: f64,
    buckets: Vec<(f64, f64)>,
    values: &mut BTreeMap<String, i64>,
) {
    put(values, format!("{name}/count"), count);
    put(values, format!("{name}/sum"), sum);
    let mut kept: Vec<(f64, f64)> = Vec::new();
    for (bound, below) in buckets {
        if kept.last().is_none_or(|(last, _)| bound >= last * MIN_BOUND_RATIO) {
            kept.push((bound, below));
        }
    }
    let first = kept.iter().take_while(|(_, below)| *below <= 0.0).count().saturating_sub(1);
    let full = kept.iter().position(|(_, below)| *below >= count).unwrap_or(kept.len());
    for (bound, below) in kept.into_iter().take(full + 1).skip(first) {
        put(values, format!("{name}/le/{bound}"), below);
    }
}
