//! A plan together with what was resolved for one try of it.

use std::{
    collections::BTreeMap,
    ops::{Deref, DerefMut},
};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Plan,
    predict::{Prediction, predict},
};
use crate::{
    cluster::{configuration::Configuration, safeguard::Safeguard},
    faults::{ManifestFault, Step},
    probes::Stream,
    suite::{Assertion, Within},
    time::{Offset, Span},
};

/// A plan, and beside it what its cluster and its earlier tries add. It is part of the record, so that a try can be judged
/// by itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ResolvedPlan {
    /// What was asked for.
    #[serde(flatten)]
    pub input: Plan,
    /// Earlier tries that were inconclusive because of recoup or its machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<EarlierTry>,
    /// Predictions by milestone.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub predictions: BTreeMap<String, Prediction>,
    /// For how long the holder of each Lease may continue without renewing it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub grace: BTreeMap<String, Span>,
    /// The safeguards that the cluster lacks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lacks: Vec<Safeguard>,
    /// The probes; samples refer to them by index.
    pub streams: Vec<Stream>,
}

impl From<Plan> for ResolvedPlan {
    fn from(input: Plan) -> ResolvedPlan {
        ResolvedPlan { input, ..ResolvedPlan::default() }
    }
}

impl Deref for ResolvedPlan {
    type Target = Plan;

    fn deref(&self) -> &Plan {
        &self.input
    }
}

impl DerefMut for ResolvedPlan {
    fn deref_mut(&mut self) -> &mut Plan {
        &mut self.input
    }
}

impl ResolvedPlan {
    /// The plan with its predictions for these settings.
    pub fn predicted(input: Plan, settings: &Configuration) -> ResolvedPlan {
        ResolvedPlan { predictions: predict(&input, settings), ..input.into() }
    }

    /// Converts a plan from a record of that format. Up to format 6, `staticPod` moved the manifest aside.
    pub fn as_of(&self, format: u32) -> ResolvedPlan {
        let mut plan = self.clone();
        for step in plan.steps.iter_mut().filter(|_| format <= 6) {
            if let Step::StaticPod(fault) = step {
                *step = Step::ManifestRemoved(ManifestFault(fault.clone()));
            }
        }
        plan
    }

    /// Maximum observation after the last undo: `observe`, or longer if a prediction or an assertion needs it.
    pub fn observed(&self) -> Span {
        let predicted = self.milestones.iter().filter(|m| m.within == Some(Within::Predicted));
        let watches = self.assertions.iter().filter_map(|one| match one {
            Assertion::WatchesReturn(settings) => Some(settings.within),
            // A busy machine may double it.
            Assertion::Resumes(settings) => Some(Span(settings.within.0 * 2)),
            _ => None,
        });
        let latest =
            predicted.filter_map(|m| self.predictions.get(&m.name)).map(|p| p.high).chain(watches).max();
        self.observe.max(Span(latest.unwrap_or_default().0 + self.stable.0))
    }
}

/// A try that was inconclusive because of recoup or its machine, so that the experiment was retried.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(rename = "EarlierAttempt")]
pub struct EarlierTry {
    /// When it began.
    pub started: Offset,
    /// Why it was inconclusive; each a sentence.
    pub reasons: Vec<String>,
    /// Violations that the try observed nevertheless ([`crate::result::ExperimentResult::seen`]).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seen: Vec<String>,
}
