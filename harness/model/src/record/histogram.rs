//! A sparse histogram of times with a bounded relative error, like HdrHistogram. Histograms can be merged.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::time::Span;

/// Each power of two has 2^5 buckets, so that the width of a bucket is at most 1/32 (3.1 %) of its values.
const PRECISION: u32 = 5;

/// Counts of times in microseconds: pairs of a bucket's number and its count, sorted, without empty buckets.
///
/// Bucket `b` below 64 is for `b` microseconds. Above, with `s = b / 32 - 1`, it begins at `(b - 32 s) 2^s` and has a width of
/// `2^s`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Histogram(Vec<(u16, u64)>);

fn bucket(micros: u64) -> u16 {
    let bits = u64::BITS - micros.leading_zeros();
    let shift = bits.saturating_sub(PRECISION + 1);
    let number = (u64::from(shift) << PRECISION) + (micros >> shift);
    u16::try_from(number).unwrap_or(u16::MAX)
}

/// The largest number of microseconds in a bucket.
fn largest(bucket: u16) -> u64 {
    let shift = (u32::from(bucket) >> PRECISION).saturating_sub(1);
    let first = u64::from(bucket) - (u64::from(shift) << PRECISION);
    (((u128::from(first) + 1) << shift.min(u64::BITS)) - 1).try_into().unwrap_or(u64::MAX)
}

impl Histogram {
    /// Adds a time.
    pub fn record(&mut self, time: Duration) {
        self.add(bucket(u64::try_from(time.as_micros()).unwrap_or(u64::MAX)), 1);
    }

    /// Adds another histogram.
    pub fn merge(&mut self, other: &Histogram) {
        other.0.iter().for_each(|(bucket, count)| self.add(*bucket, *count));
    }

    fn add(&mut self, bucket: u16, count: u64) {
        match self.0.binary_search_by_key(&bucket, |(number, _)| *number) {
            Ok(at) => self.0[at].1 += count,
            Err(at) => self.0.insert(at, (bucket, count)),
        }
    }

    /// The number of recorded times.
    pub fn count(&self) -> u64 {
        self.0.iter().map(|(_, count)| *count).fold(0, u64::saturating_add)
    }

    /// A percentile in thousandths (1000 is the longest time). It is never less than the true one, and at most 3.1 % more.
    pub fn permille(&self, permille: u64) -> Option<Span> {
        let rank = (self.count() * permille).div_ceil(1000).max(1);
        let mut seen = 0;
        let found = self.0.iter().find(|(_, count)| {
            seen += count;
            seen >= rank
        });
        found.map(|(bucket, _)| Span(Duration::from_micros(largest(*bucket))))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_bucket_holds_its_numbers_and_is_narrow(micros in prop_oneof![0..200_u64, 0..100_000_000_u64, any::<u64>()]) {
            let end = largest(bucket(micros));
            prop_assert!(end >= micros);
            prop_assert!(end - micros <= micros / 32, "{micros} is in a bucket that ends with {end}");
            if end < u64::MAX {
                prop_assert_eq!(bucket(end + 1), bucket(micros) + 1, "no bucket is skipped");
            }
        }

        #[test]
        fn percentiles_are_those_of_the_sorted_times(mut times in prop::collection::vec(0..10_000_000_u64, 1..300), permille in 0..=1000_u64) {
            let mut all = Histogram::default();
            let (one, other) = times.split_at(times.len() / 2);
            for part in [one, other] {
                let mut histogram = Histogram::default();
                part.iter().for_each(|micros| histogram.record(Duration::from_micros(*micros)));
                all.merge(&histogram);
            }
            times.sort_unstable();
            let rank = (times.len() * permille as usize).div_ceil(1000).max(1);
            let truth = u128::from(times[rank - 1]);
            let found = all.permille(permille).unwrap().0.as_micros();
            prop_assert!(found >= truth && found <= truth + truth / 32, "{found} for {truth}");
        }
    }
}
