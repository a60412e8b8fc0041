//! The predictions for the milestones of a plan.

use std::{collections::BTreeMap, fmt, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    api,
    context::{Disruption, NoPrediction, PredictionContext},
    data_plane, election, node, raft, restart,
    sum::Sum,
};
use crate::{
    action::Process,
    cluster::configuration::Configuration,
    humanize,
    plan::Plan,
    suite::{Milestone, When, Within},
    time::Span,
};

/// The interval in which a milestone is expected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Prediction {
    /// Lower bound.
    pub low: Span,
    /// Upper bound.
    pub high: Span,
    /// The calculation of both bounds, one term per line: `low` or `high`, the value, a description, and the
    /// source in parentheses.
    pub arithmetic: Vec<String>,
}

impl fmt::Display for Prediction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&humanize::range(self.low.0, self.high.0))
    }
}

/// The predictions for a plan, by milestone.
pub fn predict(plan: &Plan, config: &Configuration) -> BTreeMap<String, Prediction> {
    let predicted = plan
        .milestones
        .iter()
        .filter_map(|one| Some((one.name.clone(), predict_one(plan, one, config).ok()?)));
    predicted.collect()
}

/// The milestones with `within: predicted` for which there is no prediction on this cluster, with the reason.
pub fn unpredicted(plan: &Plan, config: &Configuration) -> Vec<(String, String)> {
    let expected = plan.milestones.iter().filter(|milestone| milestone.within == Some(Within::Predicted));
    expected
        .filter_map(|milestone| {
            Some((milestone.name.clone(), predict_one(plan, milestone, config).err()?.describe()))
        })
        .collect()
}

/// True if there is a formula for that milestone. There may still be no prediction for some clusters.
pub fn has_formula(plan: &Plan, milestone: &Milestone) -> bool {
    // The settings only decide whether the fault lasts long enough.
    let config = Configuration::documented(DEFAULT_MINOR, 3);
    predict_one(plan, milestone, &config).err() != Some(NoPrediction::Formula)
}

/// The Kubernetes minor version that recoup installs. Its defaults are used when there is no cluster to read.
pub const DEFAULT_MINOR: u32 = 36;

fn predict_one(
    plan: &Plan,
    milestone: &Milestone,
    config: &Configuration,
) -> Result<Prediction, NoPrediction> {
    type Area = fn(&PredictionContext<'_>) -> Result<Sum, NoPrediction>;
    const AREAS: [Area; 7] =
        [election::sum, raft::sum, api::sum, node::sum, restart::sum, data_plane::sum, noticed];
    if plan.counts_from_later_step(milestone) {
        return Err(NoPrediction::Formula);
    }
    let context = PredictionContext { plan, milestone, config };
    let mut missing = NoPrediction::Formula;
    for area in AREAS {
        match area(&context) {
            Ok(sum) => {
                let (detection, by) = detection(plan, milestone);
                return Ok(sum.done(detection, &by));
            }
            Err(NoPrediction::Formula) => {}
            Err(short) => missing = short,
        }
    }
    Err(missing)
}

/// Predicts the first failure in the streams of the targeted component, which fail immediately.
fn noticed(context: &PredictionContext<'_>) -> Result<Sum, NoPrediction> {
    let When::Fails(pattern) = &context.milestone.when else { return Err(NoPrediction::Formula) };
    let (process, seen_when_killed) = match pattern.0.split('/').collect::<Vec<_>>()[..] {
        ["etcd", _, "@target"] => (Process::Etcd, true),
        ["api", _, "@target", _] => (Process::KubeApiserver, true),
        ["health", "kubelet", "@target"] => (Process::Kubelet, false),
        ["health", "kube-proxy", "@target"] => (Process::KubeProxy, false),
        _ => return Err(NoPrediction::Formula),
    };
    let impact =
        context.only(process).filter(|_| !context.counts_from_undo()).ok_or(NoPrediction::Formula)?;
    match impact.disruption {
        // A killed kubelet may restart between two attempts and go unnoticed. A container takes longer.
        Disruption::Kill if seen_when_killed => {}
        Disruption::Stop(_) | Disruption::Held(_) | Disruption::Removed(_) => {}
        Disruption::Kill | Disruption::Term => return Err(NoPrediction::Formula),
    }
    Ok(Sum::new().high(Duration::ZERO, "the targeted component stops responding", "the fault's evidence"))
}

/// How long the probe may take to detect the milestone (the next attempt plus its response), and the source
/// of that value.
fn detection(plan: &Plan, milestone: &Milestone) -> (Duration, String) {
    let Some(pattern) = milestone.pattern() else {
        return (Duration::from_secs(4), "`deletePods` step: an attempt every 2s, with a 2s timeout".into());
    };
    let (probe, rate) = plan.probes.find(&pattern.0);
    let rate = rate.unwrap_or_default();
    // The formulas for slow operations already include their duration.
    let operation = matches!(probe, "convergence" | "scheduling");
    let response = if operation { Duration::ZERO } else { rate.outage_threshold() };
    (rate.period.0 + response, format!("probe `{probe}`"))
}
