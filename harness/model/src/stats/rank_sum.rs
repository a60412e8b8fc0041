//! Tests whether two samples differ: the Mann–Whitney U test, and Gehan's test for censored values.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use super::{
    Value,
    special::{ln_binomial, two_sided},
};

/// The test that a p-value is from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Test {
    /// No censored values and no ties: the exact distribution.
    #[serde(rename = "Mann–Whitney, exact")]
    MannWhitney,
    /// Ties, but no censored values: all permutations.
    #[serde(rename = "Mann–Whitney with ties, by all permutations")]
    MannWhitneyTies,
    /// No censored values, but too many values for an exact test.
    #[serde(rename = "Mann–Whitney with ties, by the normal distribution")]
    MannWhitneyNormal,
    /// Censored values: all permutations.
    #[serde(rename = "Gehan, by all permutations")]
    Gehan,
    /// Censored values, too many for all permutations.
    #[serde(rename = "Gehan, by the normal distribution")]
    GehanNormal,
}

impl fmt::Display for Test {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The result of comparing two samples.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RankSum {
    /// The number of pairs in which the second sample's value is longer, minus those in which it is shorter.
    pub score: i64,
    /// The two-sided p-value.
    pub p: f64,
    /// The test that was used.
    pub test: Test,
}

/// The largest sample size for which distributions are computed exactly.
pub(super) const MAX_EXACT_SIZE: usize = 50;

/// The maximum number of permutations to enumerate, which covers two samples of nine values each.
const ENUMERATED: f64 = 50_000.0;

/// Compares two samples. Returns `None` if either is empty.
pub fn rank_sum(first: &[Value], second: &[Value]) -> Option<RankSum> {
    if first.is_empty() || second.is_empty() {
        return None;
    }
    let score: i64 = second.iter().flat_map(|b| first.iter().map(move |a| i64::from(b.beyond(*a)))).sum();
    let pooled: Vec<Value> = first.iter().chain(second).copied().collect();
    // The score of each value against all others: the test statistic is the sum over the second sample.
    let scores: Vec<i64> =
        pooled.iter().map(|a| pooled.iter().map(|b| i64::from(a.beyond(*b))).sum()).collect();
    let n = pooled.len();
    let exact = pooled.iter().all(|value| value.exact());
    let decided = pooled.iter().map(|a| pooled.iter().filter(|b| a.beyond(**b) != 0).count()).sum::<usize>();
    let ways = ln_binomial(n as u64, second.len() as u64).exp();
    let (p, test) = if exact && decided == n * (n - 1) && first.len().max(second.len()) <= MAX_EXACT_SIZE {
        (counted(first.len(), second.len(), score), Test::MannWhitney)
    } else if ways <= ENUMERATED {
        let test = if exact { Test::MannWhitneyTies } else { Test::Gehan };
        (permuted(&scores, second.len(), score), test)
    } else {
        let test = if exact { Test::MannWhitneyNormal } else { Test::GehanNormal };
        (approximated(&scores, first.len(), second.len(), score), test)
    };
    Some(RankSum { score, p, test })
}

/// Mann and Whitney's distribution of U (1947) for two samples of these sizes without ties: the probability of each U.
pub fn distribution(first: usize, second: usize) -> Vec<f64> {
    // Recursion on which sample has the largest value. Nothing is subtracted, so no precision is lost.
    let mut rows: Vec<Vec<f64>> = vec![vec![1.0]; first + 1];
    for n in 1..=second {
        let mut next: Vec<Vec<f64>> = vec![vec![1.0]];
        for m in 1..=first {
            let mut shares = vec![0.0; m * n + 1];
            let all = (m + n) as f64;
            for (u, share) in next.last().into_iter().flatten().enumerate() {
                shares[u] += share * m as f64 / all;
            }
            for (u, share) in rows[m].iter().enumerate() {
                shares[u + m] += share * n as f64 / all;
            }
            next.push(shares);
        }
        rows = next;
    }
    rows.pop().unwrap_or_default()
}

fn counted(first: usize, second: usize, score: i64) -> f64 {
    let pairs = (first * second) as i64;
    let far = |u: usize| (2 * u as i64 - pairs).abs() >= score.abs();
    let shares = distribution(first, second);
    shares.iter().enumerate().filter(|(u, _)| far(*u)).map(|(_, share)| share).sum::<f64>().min(1.0)
}

/// The p-value from all choices of `size` of the scores.
fn permuted(scores: &[i64], size: usize, observed: i64) -> f64 {
    // For each number of chosen scores: the possible sums, and how many choices give each.
    let mut ways: Vec<BTreeMap<i64, f64>> = vec![BTreeMap::new(); size + 1];
    ways[0].insert(0, 1.0);
    for score in scores {
        for taken in (1..=size).rev() {
            let more: Vec<(i64, f64)> = ways[taken - 1].iter().map(|(sum, n)| (sum + score, *n)).collect();
            more.into_iter().for_each(|(sum, n)| *ways[taken].entry(sum).or_default() += n);
        }
    }
    let all: f64 = ways[size].values().sum();
    ways[size].iter().filter(|(sum, _)| sum.abs() >= observed.abs()).map(|(_, n)| n).sum::<f64>() / all
}

/// The p-value from the normal distribution, with the variance over all permutations (Mantel 1967), which accounts for
/// ties and censoring, and a continuity correction: scores are two apart without ties.
fn approximated(scores: &[i64], first: usize, second: usize, score: i64) -> f64 {
    let a = first as f64;
    let b = second as f64;
    let squares: f64 = scores.iter().map(|score| (*score as f64).powi(2)).sum();
    let variance = squares * a * b / ((a + b) * (a + b - 1.0));
    if variance <= 0.0 {
        return 1.0;
    }
    two_sided((score.abs() as f64 - 1.0).max(0.0) / variance.sqrt())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stats::tests::{exact, near, remissions};

    /// scipy.stats.mannwhitneyu(b, a, method='exact'): U = 51.
    #[test]
    fn results_without_ties_match_scipy() {
        let a = exact(&[1.1, 1.4, 1.2, 1.9, 1.6, 1.3, 1.8]);
        let b = exact(&[1.7, 2.1, 1.5, 2.3, 2.6, 2.0, 2.4, 1.95]);
        let found = rank_sum(&a, &b).unwrap();
        assert_eq!((found.score, found.test), (2 * 51 - 56, Test::MannWhitney));
        near(found.p, 0.005_905_205_905_205_905);
        assert_eq!(rank_sum(&b, &a).unwrap().score, -found.score);
        near(rank_sum(&b, &a).unwrap().p, found.p);
    }

    /// Reference values from an independent enumeration of all 6435 choices.
    #[test]
    fn the_distribution_matches_a_full_enumeration() {
        let shares = distribution(7, 8);
        assert_eq!(shares.len(), 57);
        near(shares[..=7].iter().sum(), 0.006_993_006_993_006_993);
        near(shares[..=10].iter().sum(), 0.020_046_620_046_620_046);
        near(distribution(50, 50).iter().sum(), 1.0);
    }

    /// The first reference value is from the rank sums of all 462 choices (scipy.stats.rankdata), the second from
    /// scipy.stats.mannwhitneyu with method='asymptotic'.
    #[test]
    fn results_with_ties_match_scipy() {
        let found = rank_sum(&exact(&[1.0, 2.0, 2.0, 3.0, 4.0]), &exact(&[2.0, 3.0, 3.0, 5.0, 6.0, 6.0]));
        assert_eq!(found.unwrap().test, Test::MannWhitneyTies);
        near(found.unwrap().p, 57.0 / 462.0);
        let a = exact(&[1.0, 2.0, 2.0, 3.0, 3.0, 3.0, 4.0, 5.0, 5.0, 6.0, 7.0, 7.0]);
        let b = exact(&[3.0, 4.0, 4.0, 5.0, 6.0, 6.0, 7.0, 8.0, 8.0, 9.0, 9.0, 10.0]);
        let found = rank_sum(&a, &b).unwrap();
        assert_eq!(found.test, Test::MannWhitneyNormal);
        near(found.p, 0.012_475_288_945_765_405);
    }

    /// Gehan (1965) has 271 for the remissions of Freireich et al.; the permutation variance is 5644.39.
    #[test]
    fn results_with_censoring_match_gehan() {
        let placebo = exact(&[
            1.0, 1.0, 2.0, 2.0, 3.0, 4.0, 4.0, 5.0, 5.0, 8.0, 8.0, 8.0, 8.0, 11.0, 11.0, 12.0, 12.0, 15.0,
            17.0, 22.0, 23.0,
        ]);
        let found = rank_sum(&placebo, &remissions()).unwrap();
        assert_eq!((found.score, found.test), (271, Test::GehanNormal));
        near(found.p, two_sided(270.0 / 5_644.390_243_902_439_f64.sqrt()));
    }

    #[test]
    fn a_censored_value_is_longer_than_shorter_measured_ones() {
        let quick = exact(&[1.0, 1.1, 1.2, 1.3, 1.4]);
        let never = vec![Value::MoreThan(60.0); 5];
        let found = rank_sum(&quick, &never).unwrap();
        assert_eq!((found.score, found.test), (25, Test::Gehan));
        near(found.p, 2.0 / 252.0);
        assert_eq!(rank_sum(&never, &never).unwrap().p, 1.0);
    }
}
