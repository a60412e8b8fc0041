//! Drift of a series: the Mann–Kendall test and the Theil–Sen slope, both also for censored values.

use super::{
    ALPHA, Value,
    special::{normal_quantile, two_sided},
};

/// The drift of a series of repetitions.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Trend {
    /// Kendall's S: the number of rising pairs minus that of falling pairs.
    pub score: i64,
    /// The two-sided p-value.
    pub p: f64,
    /// The slope in seconds per repetition, or `None` if no pair of repetitions gives a slope.
    pub slope: Option<f64>,
}

/// The largest number of values without ties for which the distribution of S is computed exactly.
const MAX_EXACT_SIZE: usize = 60;

/// The maximum number of values with ties for which all permutations (40320) are enumerated.
const ENUMERATED: usize = 8;

/// The minimum number of repetitions that can show drift at `level`.
pub fn enough(level: f64) -> u32 {
    let mut orders = 1.0;
    (2..=170)
        .find(|n| {
            orders *= f64::from(*n);
            2.0 / orders < level
        })
        .unwrap_or(170)
}

/// Tests a series of repetition numbers and values. None for fewer than two.
pub fn trend(series: &[(u32, Value)]) -> Option<Trend> {
    if series.len() < 2 {
        return None;
    }
    let mut series = series.to_vec();
    series.sort_by_key(|(trial, _)| *trial);
    let values: Vec<Value> = series.iter().map(|(_, value)| *value).collect();
    let scores: Vec<Vec<i32>> =
        values.iter().map(|a| values.iter().map(|b| b.beyond(*a)).collect()).collect();
    let score = score(&scores, &(0..values.len()).collect::<Vec<_>>());
    let n = values.len();
    let clear =
        scores.iter().map(|row| row.iter().filter(|s| **s != 0).count()).sum::<usize>() == n * (n - 1);
    let p = match n {
        n if clear && n <= MAX_EXACT_SIZE => counted(n, score),
        n if n <= ENUMERATED => enumerated(&scores, score),
        _ => approximated(&scores, score),
    };
    Some(Trend { score, p, slope: slope(&series) })
}

/// Kendall's S for the values in `order`.
fn score(scores: &[Vec<i32>], order: &[usize]) -> i64 {
    let pairs = order.iter().enumerate().flat_map(|(n, a)| order[n + 1..].iter().map(move |b| (*a, *b)));
    pairs.map(|(a, b)| i64::from(scores[a][b])).sum()
}

/// The p-value from the exact distribution of inversions (Kendall 1938).
fn counted(n: usize, score: i64) -> f64 {
    let mut shares = vec![1.0];
    for size in 2..=n {
        let mut next = vec![0.0; shares.len() + size - 1];
        for (inversions, share) in shares.iter().enumerate() {
            (0..size).for_each(|more| next[inversions + more] += share / size as f64);
        }
        shares = next;
    }
    let pairs = (n * (n - 1) / 2) as i64;
    let far = |inversions: usize| (pairs - 2 * inversions as i64).abs() >= score.abs();
    shares.iter().enumerate().filter(|(n, _)| far(*n)).map(|(_, share)| share).sum::<f64>().min(1.0)
}

/// The p-value from all permutations of the values.
fn enumerated(scores: &[Vec<i32>], observed: i64) -> f64 {
    let mut all = 0_u32;
    let mut far = 0_u32;
    permute(&mut (0..scores.len()).collect::<Vec<_>>(), 0, &mut |order| {
        all += 1;
        far += u32::from(score(scores, order).abs() >= observed.abs());
    });
    f64::from(far) / f64::from(all)
}

/// Visits every permutation of the items from `fixed` on.
fn permute(order: &mut [usize], fixed: usize, visit: &mut impl FnMut(&[usize])) {
    if fixed == order.len() {
        return visit(order);
    }
    for next in fixed..order.len() {
        order.swap(fixed, next);
        permute(order, fixed + 1, visit);
        order.swap(fixed, next);
    }
}

/// The p-value from the normal distribution, with the variance over all orders (Daniels 1944), which accounts for ties
/// and censoring, and a continuity correction.
fn approximated(scores: &[Vec<i32>], score: i64) -> f64 {
    let n = scores.len() as f64;
    let row = |row: &Vec<i32>| f64::from(row.iter().sum::<i32>());
    let rows: f64 = scores.iter().map(|r| row(r).powi(2)).sum();
    let all: f64 = scores.iter().flatten().map(|s| f64::from(s.pow(2))).sum();
    // The same two sums for the order of the repetitions, which has no ties.
    let order_rows: f64 = (0..scores.len()).map(|i| (n - 1.0 - 2.0 * i as f64).powi(2)).sum();
    let order_all = n * (n - 1.0);
    let variance = (rows - all) * (order_rows - order_all) / (n * (n - 1.0) * (n - 2.0))
        + all * order_all / (2.0 * n * (n - 1.0));
    if variance <= 0.0 {
        return 1.0;
    }
    two_sided((score.abs() as f64 - 1.0).max(0.0) / variance.sqrt())
}

/// The slope at which the residuals no longer show a trend (Akritas, Murphy and LaValley 1995). Without censoring it is
/// the median of the slopes of all pairs (Theil and Sen).
fn slope(series: &[(u32, Value)]) -> Option<f64> {
    let pairs = slopes(series);
    let mut score: i64 = pairs.iter().map(|(_, rises, _)| rises).sum();
    let mut last_above: Option<f64> = None;
    for (slope, rises, falls) in pairs {
        if let Some(before) = last_above
            && score <= 0
        {
            return Some(if score == 0 { f64::midpoint(before, slope) } else { before });
        }
        score += falls - rises;
        last_above = Some(slope);
    }
    last_above
}

/// The 95 % confidence interval of the slope (Sen 1968). The series is sorted by its numbers, of which several may be the
/// same. None if there are too few values.
pub fn slope_interval(series: &[(u32, Value)]) -> Option<(f64, f64)> {
    let term = |n: usize| n as f64 * (n as f64 - 1.0) * (2.0 * n as f64 + 5.0);
    let ties: f64 = series.chunk_by(|(a, _), (b, _)| a == b).map(|same| term(same.len())).sum();
    let most = normal_quantile(ALPHA / 2.0) * ((term(series.len()) - ties) / 18.0).sqrt();
    let pairs = slopes(series);
    let mut score: i64 = pairs.iter().map(|(_, rises, _)| rises).sum();
    if score as f64 <= most {
        return None;
    }
    let mut low = None;
    for (slope, rises, falls) in pairs {
        score += falls - rises;
        if score as f64 <= most {
            low = low.or(Some(slope));
        }
        if (score as f64) < -most {
            return Some((low?, slope));
        }
    }
    None
}

/// For each pair, in order: the slope at which its score changes, its score below that slope, and the one above.
fn slopes(series: &[(u32, Value)]) -> Vec<(f64, i64, i64)> {
    let mut pairs: Vec<(f64, i64, i64)> = Vec::new();
    for (n, (first, a)) in series.iter().enumerate() {
        for (second, b) in &series[n + 1..] {
            let steps = f64::from(second - first);
            let (rises, falls) = match (a, b) {
                (Value::Exactly(_), Value::Exactly(_)) => (1, -1),
                // The later value has no upper bound, or the earlier one no lower bound: only a rise can be certain.
                (Value::Exactly(_) | Value::LessThan(_), Value::MoreThan(_))
                | (Value::LessThan(_), Value::Exactly(_)) => (1, 0),
                (Value::MoreThan(_), Value::Exactly(_) | Value::LessThan(_))
                | (Value::Exactly(_), Value::LessThan(_)) => (0, -1),
                (Value::LessThan(_), Value::LessThan(_)) | (Value::MoreThan(_), Value::MoreThan(_)) => {
                    continue;
                }
            };
            if steps > 0.0 {
                pairs.push(((b.known() - a.known()) / steps, rises, falls));
            }
        }
    }
    pairs.sort_by(|a, b| a.0.total_cmp(&b.0));
    pairs
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stats::tests::near;

    fn exact(values: &[f64]) -> Vec<(u32, Value)> {
        (1..).zip(values.iter().map(|x| Value::Exactly(*x))).collect()
    }

    #[test]
    fn six_trials_can_show_drift_at_one_in_a_hundred_and_five_cannot() {
        assert_eq!(enough(0.01), 6);
        assert_eq!(enough(0.05), 5);
        near(trend(&exact(&[1.0, 2.0, 3.0, 4.0, 5.0])).unwrap().p, 2.0 / 120.0);
        near(trend(&exact(&[6.0, 5.0, 4.0, 3.0, 2.0, 1.0])).unwrap().p, 2.0 / 720.0);
    }

    /// scipy.stats.kendalltau(range(n), x, method='exact') and scipy.stats.theilslopes.
    #[test]
    fn results_without_ties_match_scipy() {
        let values = [2.1, 1.9, 2.4, 2.2, 2.8, 2.3, 3.1, 2.9, 2.7, 3.3];
        let found = trend(&exact(&values)).unwrap();
        assert_eq!(found.score, 29);
        near(found.p, 0.009_148_478_835_978_836);
        near(found.slope.unwrap(), 0.133_333_333_333_333_3);
        let (low, high) = slope_interval(&exact(&values)).unwrap();
        near(low, 0.05);
        near(high, 0.183_333_333_333_333_3);
        assert_eq!(slope_interval(&exact(&values[..3])), None);
    }

    #[test]
    fn orders_of_tied_and_censored_values_are_enumerated() {
        let tied = exact(&[1.0, 1.0, 2.0, 2.0, 3.0]);
        // Of 5! orders of {1, 1, 2, 2, 3}, 2 * 2 are the sorted one and as many its reverse.
        near(trend(&tied).unwrap().p, 8.0 / 120.0);
        let mut late = exact(&[1.0, 2.0, 3.0, 4.0]);
        late.push((5, Value::MoreThan(60.0)));
        near(trend(&late).unwrap().p, 2.0 / 120.0);
        assert_eq!(trend(&exact(&[2.0; 12])).unwrap().p, 1.0);
    }

    /// The variance with ties is that of the usual formula, n(n-1)(2n+5) less t(t-1)(2t+5) per tie, over 18.
    #[test]
    fn many_ties_are_approximated_as_in_the_textbook() {
        let values = [1.0, 2.0, 2.0, 3.0, 3.0, 3.0, 4.0, 5.0, 5.0, 6.0, 7.0, 7.0];
        let found = trend(&exact(&values)).unwrap();
        let term = |n: f64| n * (n - 1.0) * (2.0 * n + 5.0);
        let variance: f64 = (term(12.0) - 3.0 * term(2.0) - term(3.0)) / 18.0;
        near(found.p, two_sided((found.score as f64 - 1.0) / variance.sqrt()));
    }

    #[test]
    fn censored_values_do_not_change_the_slope_of_a_line() {
        let mut line = exact(&[0.5, 1.0, 1.5, 2.0, 2.5, 3.0]);
        near(trend(&line).unwrap().slope.unwrap(), 0.5);
        line.extend([(7, Value::MoreThan(3.5)), (8, Value::MoreThan(4.0))]);
        near(trend(&line).unwrap().slope.unwrap(), 0.5);
        let gaps = [(1, Value::Exactly(1.0)), (4, Value::Exactly(4.0)), (11, Value::Exactly(11.0))];
        near(trend(&gaps).unwrap().slope.unwrap(), 1.0);
    }
}
