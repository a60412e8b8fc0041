//! Prometheus histograms in scraped metrics.

use super::readings::{Values, from_millionths};

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Histogram {
    pub(crate) count: f64,
    sum: f64,
    /// Upper bounds, and how many observations lie at or below each.
    buckets: Vec<(f64, f64)>,
}

impl Histogram {
    /// Parses the histogram `name` from a reading, in the format of
    /// [`recoup_model::record::reading::condense`].
    pub(crate) fn read(values: &Values, name: &str) -> Option<Histogram> {
        let value = |part: &str| values.get(&format!("{name}/{part}")).copied().map(from_millionths);
        let prefix = format!("{name}/le/");
        let bounds = values.range(prefix.clone()..).take_while(|(key, _)| key.starts_with(&prefix));
        let mut buckets: Vec<(f64, f64)> = bounds
            .filter_map(|(key, value)| Some((key[prefix.len()..].parse().ok()?, from_millionths(*value))))
            .collect();
        buckets.sort_by(|a, b| a.0.total_cmp(&b.0));
        Some(Histogram { count: value("count")?, sum: value("sum")?, buckets })
    }

    /// The number of observations at or below `bound`. Readings omit buckets that hold none or all of the
    /// observations.
    fn below(&self, bound: f64) -> f64 {
        match self.buckets.binary_search_by(|(known, _)| known.total_cmp(&bound)) {
            Ok(at) => self.buckets[at].1,
            Err(0) => 0.0,
            Err(at) if at == self.buckets.len() => self.count,
            Err(at) => self.buckets[at - 1].1,
        }
    }

    fn combine(&self, other: &Histogram, sign: f64) -> Histogram {
        let mut bounds: Vec<f64> =
            self.buckets.iter().chain(&other.buckets).map(|(bound, _)| *bound).collect();
        bounds.sort_by(f64::total_cmp);
        bounds.dedup();
        let below = |bound| (self.below(bound) + sign * other.below(bound)).max(0.0);
        Histogram {
            count: self.count + sign * other.count,
            sum: self.sum + sign * other.sum,
            buckets: bounds.into_iter().map(|bound| (bound, below(bound))).collect(),
        }
    }

    /// The observations since an earlier reading of the same process.
    pub(crate) fn since(&self, earlier: &Histogram) -> Histogram {
        self.combine(earlier, -1.0)
    }

    pub(crate) fn plus(&self, other: &Histogram) -> Histogram {
        self.combine(other, 1.0)
    }

    pub(crate) fn mean(&self) -> Option<f64> {
        (self.count >= 1.0).then(|| self.sum / self.count)
    }

    /// The value of the observation with the 1-based `rank`, interpolated within its bucket. Returns the
    /// highest bound if the observation exceeds all buckets.
    pub(crate) fn at_rank(&self, rank: f64) -> Option<f64> {
        if self.count < 1.0 {
            return None;
        }
        let mut from = 0.0;
        let mut below = 0.0;
        for (bound, upto) in &self.buckets {
            if *upto >= rank && *upto > below {
                return Some(from + (bound - from) * ((rank - below) / (upto - below)).clamp(0.0, 1.0));
            }
            from = *bound;
            below = *upto;
        }
        Some(from)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use recoup_model::record::reading::condense;

    fn histogram(count: f64, sum: f64, buckets: &[(f64, f64)]) -> Histogram {
        let mut values = BTreeMap::new();
        condense("x", count, sum, buckets.to_vec(), &mut values);
        Histogram::read(&values, "x").expect("it was written")
    }

    #[test]
    fn observations_between_two_readings_are_their_difference() {
        let all = [0.001, 0.002, 0.004, 0.008, 0.016];
        let buckets = |counts: [f64; 5]| -> Vec<(f64, f64)> { all.into_iter().zip(counts).collect() };
        // Readings omit buckets that hold none or all of the observations.
        let first = histogram(10.0, 0.02, &buckets([0.0, 0.0, 10.0, 10.0, 10.0]));
        assert_eq!(first.buckets, [(0.002, 0.0), (0.004, 10.0)]);
        let second = histogram(30.0, 0.3, &buckets([0.0, 0.0, 10.0, 20.0, 30.0]));
        let between = second.since(&first);
        assert_eq!(between.count, 20.0);
        assert_eq!(between.mean().map(|mean| (mean * 1e6).round()), Some(14_000.0));
        assert_eq!(between.at_rank(10.0), Some(0.008));
        assert_eq!(between.at_rank(5.0), Some(0.006));
        assert_eq!(between.at_rank(20.0), Some(0.016));
        assert_eq!(between.plus(&first), second.since(&Histogram::default()));
    }

    #[test]
    fn an_empty_histogram_has_no_values() {
        let none = Histogram::default();
        assert_eq!((none.mean(), none.at_rank(1.0)), (None, None));
        assert_eq!(Histogram::read(&BTreeMap::new(), "x"), None);
    }

    #[test]
    fn values_beyond_the_last_bound_are_that_bound() {
        let slow = Histogram { count: 10.0, sum: 100.0, buckets: vec![(1.0, 4.0)] };
        assert_eq!(slow.at_rank(10.0), Some(1.0));
    }
}
