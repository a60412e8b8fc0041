//! The probability functions that the statistical tests and intervals need.

use statrs::distribution::{ChiSquared, ContinuousCDF as _, Normal};
pub use statrs::function::factorial::ln_binomial;

/// The z for which P(Z > z) is `tail`, for a standard normal Z and tails between 0 and 1.
pub fn normal_quantile(tail: f64) -> f64 {
    -Normal::standard().inverse_cdf(tail)
}

/// P(|Z| >= z) for a standard normal Z.
pub fn two_sided(z: f64) -> f64 {
    2.0 * Normal::standard().sf(z.abs())
}

/// P(X >= x) for a chi-squared X; 1 without a degree of freedom.
pub fn chi_squared_tail(x: f64, freedom: u32) -> f64 {
    ChiSquared::new(freedom.into()).map_or(1.0, |distribution| distribution.sf(x))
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

    #[test]
    fn a_median_may_lie_at_infinity() {
        assert_eq!(median(&[1.0, 2.0, 4.0, 5.0]), 3.0);
        assert_eq!(median(&[1.0, f64::INFINITY, f64::INFINITY]), f64::INFINITY);
        assert_eq!(median(&[f64::NEG_INFINITY; 4]), f64::NEG_INFINITY);
        assert!(median(&[]).is_nan());
    }
}
