//! Shows how predicted recovery times are calculated.

use recoup_model::{
    plan::predict::Prediction,
    result::{ExperimentResult, Verdict},
    suite::Within,
};

/// Returns each bound of a prediction with its terms. A bound of zero is omitted.
pub(crate) fn sums(prediction: &Prediction) -> impl Iterator<Item = (String, Vec<&str>)> {
    let bounds = [("at least", "low ", prediction.low), ("at most", "high ", prediction.high)];
    bounds.into_iter().filter(|(.., value)| !value.0.is_zero()).map(|(name, bound, value)| {
        let addends = prediction.arithmetic.iter().filter_map(|line| line.strip_prefix(bound)).collect();
        (format!("{name} {value}"), addends)
    })
}

/// The bounds of milestones outside their predicted interval, one line each.
pub(crate) fn missed(experiment: &ExperimentResult) -> Vec<String> {
    let mut lines = Vec::new();
    for one in experiment.milestones.iter().filter(|_| !experiment.never_began()) {
        if one.milestone.within == Some(Within::Predicted) && one.verdict != Verdict::Pass {
            let sums = one.prediction.iter().flat_map(sums);
            let name = &one.milestone.name;
            lines.extend(
                sums.map(|(bound, addends)| format!("{name}: predicted {bound}: {}", addends.join(", "))),
            );
        }
    }
    lines
}
