//! The probability functions that the statistical tests and intervals need.

use std::f64::consts::PI;

/// P(Z > z) for a standard normal Z, with a relative error of about 1e-14.
///
/// A power series near zero, the continued fraction of Laplace in the tail (Abramowitz and Stegun 26.2.11 and
/// 26.2.14).
pub fn normal_tail(z: f64) -> f64 {
    if z < 0.0 {
        return 1.0 - normal_tail(-z);
    }
    let density = (-z * z / 2.0).exp() / (2.0 * PI).sqrt();
    if z < 3.0 {
        let mut term = z;
        let mut sum = z;
        let mut odd = 1.0;
        while term > sum * 1e-17 {
            odd += 2.0;
            term *= z * z / odd;
            sum += term;
        }
        return 0.5 - density * sum;
    }
    // From the inside out; 200 levels are far more than z >= 3 needs.
    let fraction = (1..200).rev().fold(z, |below, k| z + f64::from(k) / below);
    density / fraction
}

/// The z for which P(Z > z) is `tail`, for tails between 0 and 1.
pub fn normal_quantile(tail: f64) -> f64 {
    let mut low = -40.0;
    let mut high = 40.0;
    for _ in 0..200 {
        let middle = (low + high) / 2.0;
        if normal_tail(middle) > tail {
            low = middle;
        } else {
            high = middle;
        }
    }
    (low + high) / 2.0
}

/// P(|Z| >= z) for a standard normal Z.
pub fn two_sided(z: f64) -> f64 {
    (2.0 * normal_tail(z.abs())).min(1.0)
}

/// P(X >= x) for a chi-squared X with at least one degree of freedom.
pub fn chi_squared_tail(x: f64, freedom: u32) -> f64 {
    // Q(a + 1, h) = Q(a, h) + h^a e^-h / Γ(a + 1), starting from one or two degrees of freedom.
    let half = x / 2.0;
    let (mut a, mut tail, mut term) = if freedom.is_multiple_of(2) {
        (1.0, (-half).exp(), half * (-half).exp())
    } else {
        (0.5, two_sided(x.sqrt()), 2.0 * (half / PI).sqrt() * (-half).exp())
    };
    while a < f64::from(freedom) / 2.0 {
        tail += term;
        a += 1.0;
        term *= half / a;
    }
    tail.min(1.0)
}

/// The logarithm of the binomial coefficient (n choose k); minus infinity if k > n.
pub fn ln_choose(n: u64, k: u64) -> f64 {
    if k > n {
        return f64::NEG_INFINITY;
    }
    let k = k.min(n - k);
    (1..=k).map(|i| ((n - k + i) as f64 / i as f64).ln()).sum()
}

/// The median of sorted numbers; NaN if there is none.
pub fn median(sorted: &[f64]) -> f64 {
    match sorted.len() {
        0 => f64::NAN,
        n if n % 2 == 1 => sorted[n / 2],
        n => sorted[n / 2 - 1].midpoint(sorted[n / 2]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn near(a: f64, b: f64) {
        assert!((a - b).abs() <= 1e-12 * b.abs().max(1e-3), "{a} is not {b}");
    }

    /// Reference values from scipy.stats.norm.sf and norm.isf.
    #[test]
    fn the_normal_distribution_matches_scipy() {
        near(normal_tail(0.0), 0.5);
        near(normal_tail(1.0), 0.158_655_253_931_457_05);
        near(normal_tail(-1.0), 0.841_344_746_068_542_9);
        near(normal_tail(2.999), 0.001_354_336_533_727_105_7);
        near(normal_tail(6.0), 9.865_876_450_376_946e-10);
        near(normal_quantile(0.025), 1.959_963_984_540_054);
        near(normal_quantile(0.005), 2.575_829_303_548_900_4);
        near(two_sided(-1.959_963_984_540_054), 0.05);
    }

    /// Critical values of scipy.stats.chi2.isf.
    #[test]
    fn the_chi_squared_distribution_matches_scipy() {
        near(chi_squared_tail(3.841_458_820_694_124, 1), 0.05);
        near(chi_squared_tail(5.991_464_547_107_979, 2), 0.05);
        near(chi_squared_tail(7.814_727_903_251_179, 3), 0.05);
        near(chi_squared_tail(9.487_729_036_781_154, 4), 0.05);
        near(chi_squared_tail(18.307_038_053_275_146, 10), 0.05);
        near(chi_squared_tail(0.0, 3), 1.0);
    }

    #[test]
    fn a_median_may_lie_at_infinity() {
        assert_eq!(median(&[1.0, 2.0, 4.0, 5.0]), 3.0);
        assert_eq!(median(&[1.0, f64::INFINITY, f64::INFINITY]), f64::INFINITY);
        assert_eq!(median(&[f64::NEG_INFINITY; 4]), f64::NEG_INFINITY);
        assert!(median(&[]).is_nan());
    }
}
