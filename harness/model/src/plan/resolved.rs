//! A plan together with the values that were resolved for one attempt to run it.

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
    cluster::{
        configuration::Configuration,
        discovery::{Discovery, FunctionGap, GapState},
        function::Group,
        risk::Risk,
        safeguard::Safeguard,
    },
    probes::Stream,
    suite::{Assertion, Availability, Within},
    time::{Offset, Span},
};

/// A plan plus the data from its cluster and its earlier attempts. It is stored in the record, so that each
/// attempt can be judged on its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ResolvedPlan {
    /// The plan as the user specified it.
    #[serde(flatten)]
    pub input: Plan,
    /// Earlier attempts that were inconclusive because of recoup or its host.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<EarlierAttempt>,
    /// Predictions by milestone.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub predictions: BTreeMap<String, Prediction>,
    /// For how long the holder of each Lease may continue without renewing it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub grace: BTreeMap<String, Span>,
    /// The safeguards that the cluster lacks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lacks: Vec<Safeguard>,
    /// The risks that the inspection of the cluster found.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub risks: Vec<Risk>,
    /// What the cluster offers, and which functions are not tested.
    #[serde(default, skip_serializing_if = "Discovery::is_empty")]
    pub discovery: Discovery,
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

    /// The gaps with which the experiment cannot pass.
    pub fn required_gaps(&self) -> impl Iterator<Item = &FunctionGap> {
        self.discovery.gaps.iter().filter(|gap| {
            let mut assertions = self.assertions.iter().filter_map(Assertion::availability);
            // `optional` allows for what recoup cannot measure, but not for a broken function that every cluster has.
            // A workload counts as broken only if this run has broken it, perhaps in an execution without a verdict.
            let is_defect: bool =
                gap.state == GapState::Broken && gap.function.properties().group != Group::Offered;
            gap.state == GapState::Unread
                || gap.subject.is_some()
                    && assertions.any(|settings| {
                        settings.function() == gap.function && (is_defect || !settings.optional)
                    })
        })
    }

    /// How long to observe at most after the last undo: `observe`, or longer if a prediction or an assertion
    /// needs more time.
    pub fn observed(&self) -> Span {
        let predicted = self.milestones.iter().filter(|m| m.within == Some(Within::Predicted));
        let watches = self.assertions.iter().filter_map(|one| match one {
            Assertion::WatchesReturn(settings) => Some(settings.within),
            Assertion::Recovers(settings) => Some(Span(settings.within.0 + Availability::PROOF.0)),
            // The allowance for CPU contention can double the limit.
            Assertion::Resumes(settings) => Some(Span(settings.within.0 * 2)),
            _ => None,
        });
        let latest =
            predicted.filter_map(|m| self.predictions.get(&m.name)).map(|p| p.high).chain(watches).max();
        self.observe.max(Span(latest.unwrap_or_default().0 + self.stable.0))
    }
}

/// An earlier attempt at an experiment. It was inconclusive because of recoup or its host, so recoup retried
/// the experiment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(rename = "EarlierAttempt")]
pub struct EarlierAttempt {
    /// When the attempt started.
    pub started: Offset,
    /// The reasons why the attempt was inconclusive.
    pub reasons: Vec<String>,
    /// Violations that the attempt observed nevertheless ([`crate::result::ExperimentResult::seen`]).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seen: Vec<String>,
}
