//! Fisher's exact test, for comparing how often two runs pass.

use super::special::ln_binomial;

/// The two-sided p-value. `first` and `second` each count two outcomes, such as passes and fails. 1 if a total is zero.
pub fn fisher(first: (u64, u64), second: (u64, u64)) -> f64 {
    let a = first.0 + first.1;
    let b = second.0 + second.1;
    let ones = first.0 + second.0;
    let chance = |x: u64| ln_binomial(a, x) + ln_binomial(b, ones - x) - ln_binomial(a + b, ones);
    let observed = chance(first.0);
    let tables = ones.saturating_sub(b)..=ones.min(a);
    // Equal probabilities may differ by rounding.
    tables.map(chance).filter(|ln| *ln <= observed + 1e-7).map(f64::exp).sum::<f64>().min(1.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lady tasting tea (Fisher 1935), and values of scipy.stats.fisher_exact.
    #[test]
    fn p_values_match_fisher_and_scipy() {
        for (first, second, p) in [
            ((3, 1), (1, 3), 0.485_714_285_714_285_7),
            ((8, 2), (1, 5), 0.034_965_034_965_034_96),
            ((20, 0), (13, 7), 0.008_316_008_316_008_315),
            ((20, 0), (20, 0), 1.0),
            ((0, 0), (3, 4), 1.0),
        ] {
            let got = fisher(first, second);
            assert!((got - p).abs() < 1e-12, "{first:?} {second:?}: {got}");
        }
    }
}
