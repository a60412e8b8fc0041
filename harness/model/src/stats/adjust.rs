//! Holm's correction of the p-values of several comparisons.

/// The corrected p-values, in input order (Holm 1979). Testing them at a significance level keeps the
/// family-wise error rate at or below that level.
pub fn holm(all: &[f64]) -> Vec<f64> {
    let mut order: Vec<usize> = (0..all.len()).collect();
    order.sort_by(|a, b| all[*a].total_cmp(&all[*b]));
    let mut corrected = vec![1.0; all.len()];
    let mut least: f64 = 0.0;
    for (done, at) in order.into_iter().enumerate() {
        least = least.max((all[at] * (all.len() - done) as f64).min(1.0));
        corrected[at] = least;
    }
    corrected
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stats::tests::near;

    /// Reference values from R: p.adjust(c(0.01, 0.04, 0.03, 0.005), "holm").
    #[test]
    fn corrected_p_values_match_r() {
        let got = holm(&[0.01, 0.04, 0.03, 0.005]);
        got.iter().zip([0.03, 0.06, 0.06, 0.02]).for_each(|(got, expected)| near(*got, expected));
        assert!(holm(&[]).is_empty());
        assert_eq!(holm(&[0.6, 0.7]), [1.0, 1.0]);
    }
}
