//! The Kaplan–Meier estimate for right-censored lengths, with Greenwood's variance.

use super::special::normal_quantile;

/// The estimate after one observed length.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Step {
    /// The length, in seconds.
    pub at: f64,
    /// The estimated survival: the fraction of values that exceed `at`.
    pub beyond: f64,
    /// Greenwood's sum: the variance of `beyond` divided by its square. Infinite if `beyond` is 0.
    pub greenwood: f64,
}

/// The estimate as steps, from pairs of a length and whether it was measured (otherwise it is a lower bound).
/// A length that was censored at a measured length counts as longer.
pub fn kaplan_meier(lengths: &[(f64, bool)]) -> Vec<Step> {
    let mut sorted = lengths.to_vec();
    sorted.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut steps = Vec::new();
    let mut beyond = 1.0;
    let mut greenwood = 0.0;
    let mut from = 0;
    while let Some((at, _)) = sorted.get(from) {
        let same = sorted[from..].iter().take_while(|(other, _)| other == at);
        let (together, ended) = same.fold((0, 0_u32), |(n, d), (_, exact)| (n + 1, d + u32::from(*exact)));
        let at_risk = (sorted.len() - from) as f64;
        if ended > 0 {
            let ended = f64::from(ended);
            // Force exactly zero after the last value, regardless of rounding.
            beyond = if at_risk == ended { 0.0 } else { beyond * (1.0 - ended / at_risk) };
            greenwood += ended / (at_risk * (at_risk - ended));
            steps.push(Step { at: *at, beyond, greenwood });
        }
        from += together;
    }
    steps
}

/// The first length with an estimated survival of at most `1 - p`; none if observation ended earlier.
pub fn quantile(steps: &[Step], p: f64) -> Option<f64> {
    first(steps, p, |step| step.beyond)
}

/// The interval of the quantile after Brookmeyer and Crowley (1982), by Greenwood's variance on the log-log
/// scale, at confidence `1 - alpha`; none on a side that the confidence band never reaches.
pub fn quantile_interval(steps: &[Step], p: f64, alpha: f64) -> (Option<f64>, Option<f64>) {
    let z = normal_quantile(alpha / 2.0);
    // Greenwood's variance is undefined once survival is zero, so the band keeps its last value.
    let band = |step: &Step, z: f64| {
        if step.beyond <= 0.0 {
            return if z > 0.0 { 0.0 } else { f64::INFINITY };
        }
        let log = step.beyond.ln();
        step.beyond.powf((z * step.greenwood.sqrt() / log.abs()).exp())
    };
    (first(steps, p, |step| band(step, z)), first(steps, p, |step| band(step, -z)))
}

fn first(steps: &[Step], p: f64, beyond: impl Fn(&Step) -> f64) -> Option<f64> {
    steps.iter().find(|step| beyond(step) <= 1.0 - p + 1e-12).map(|step| step.at)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stats::tests::remissions;

    /// Kleinbaum and Klein, Survival Analysis, table 2.2: the estimate; its standard errors from R's survival.
    #[test]
    fn remissions_are_as_in_the_textbook() {
        let lengths: Vec<(f64, bool)> = remissions().iter().map(|x| (x.known(), x.exact())).collect();
        let steps = kaplan_meier(&lengths);
        let expected = [
            (6.0, 0.857_142_857, 0.076_360),
            (7.0, 0.806_722_689, 0.086_935),
            (10.0, 0.752_941_176, 0.096_350),
            (13.0, 0.690_196_078, 0.106_815),
            (16.0, 0.627_450_980, 0.114_054),
            (22.0, 0.537_815_126, 0.128_234),
            (23.0, 0.448_179_272, 0.134_591),
        ];
        assert_eq!(steps.len(), expected.len());
        for (step, (at, beyond, error)) in steps.iter().zip(expected) {
            assert_eq!(step.at, at);
            assert!((step.beyond - beyond).abs() < 1e-9, "{step:?}");
            assert!((step.beyond * step.greenwood.sqrt() - error).abs() < 1e-6, "{step:?}");
        }
        assert_eq!(quantile(&steps, 0.5), Some(23.0));
        assert_eq!(quantile(&steps, 0.9), None, "fewer than nine in ten were seen to end");
        // The package lifelines (median_survival_times of confidence_interval_, log-log): 13 to infinity.
        assert_eq!(quantile_interval(&steps, 0.5, 0.05), (Some(13.0), None));
    }
}
