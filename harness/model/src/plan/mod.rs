//! Plans: validated experiments, resolved against a cluster. They are part of the record, so that it can be judged by itself.

mod application;
mod bounds;
pub mod builtin;
pub mod check;
mod from_application;
pub mod from_suite;
pub mod load_schedule;
pub mod majority;
mod milestones;
pub mod predict;
pub mod regression;
pub mod requirements;
pub mod room;
pub mod shard;

use std::{collections::BTreeMap, ops::Range};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    action::KubeProxyMode,
    cluster::{observation::Observation, safeguard::Safeguard},
    defaults::{is_one, number},
    faults::{Apply, Count, ManifestFault, Rebuild, Step, Upgrade},
    plan::{predict::Prediction, regression::RegressionCheck},
    probes::{ProbeSpecs, Stream},
    streams::Streams,
    suite::{Assertion, Expected, Flags, GameDay, Milestone, SetupStep, Within, WorkloadSpec},
    time::{Offset, Span},
};

/// A variant of an experiment, ready to run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[expect(missing_docs, reason = "as in `ExperimentSpec` and `Variant`")]
pub struct Plan {
    /// `area/experiment`, or `area/experiment/variant` if there are several variants.
    pub id: String,
    pub hypothesis: String,
    /// Number of the trial, from 1.
    #[serde(default = "number::<1>", skip_serializing_if = "is_one")]
    pub trial: u32,
    /// Earlier tries that were inconclusive because of recoup or its machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<EarlierTry>,
    pub smoke: bool,
    pub profile: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub setup: Vec<SetupStep>,
    /// The application that was put under this experiment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app: Option<App>,
    pub workload: WorkloadSpec,
    /// Changes to the default probes; `streams` has the result.
    #[serde(default)]
    pub probes: ProbeSpecs,
    /// The suite's `streams`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub declared: Streams,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub flags: Flags,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kube_proxy_mode: Option<KubeProxyMode>,
    pub baseline: Span,
    pub stable: Span,
    pub observe: Span,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub until_reached: bool,
    pub steps: Vec<Step>,
    pub milestones: Vec<Milestone>,
    pub assertions: Vec<Assertion>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gameday: Option<GameDay>,
    /// From a baseline file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub regression: Option<RegressionCheck>,
    /// None in older records, where bystanders do not affect the verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expects: Option<Vec<Expected>>,
    /// Predictions by milestone. Empty until the plan is resolved against a cluster.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub predictions: BTreeMap<String, Prediction>,
    /// For how long the holder of each Lease may continue without renewing it. Empty until the plan is resolved against a
    /// cluster.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub grace: BTreeMap<String, Span>,
    /// The safeguards that the cluster lacks. Empty until the plan is resolved against a cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lacks: Vec<Safeguard>,
    /// The probes; samples refer to them by index. Empty until the plan is resolved against a cluster.
    pub streams: Vec<Stream>,
}

impl Plan {
    /// Converts a plan from a record of that format. Up to format 6, `staticPod` moved the manifest aside.
    pub(crate) fn as_of(&self, format: u32) -> Plan {
        let mut plan = self.clone();
        for step in plan.steps.iter_mut().filter(|_| format <= 6) {
            if let Step::StaticPod(fault) = step {
                *step = Step::ManifestRemoved(ManifestFault(fault.clone()));
            }
        }
        plan
    }

    /// The plan for a cluster with this number of control planes: each `count: majority` becomes a number.
    pub fn for_control_planes(&self, number: usize) -> Plan {
        let mut plan = self.clone();
        for step in &mut plan.steps {
            if let Step::StaticPod(fault) | Step::ManifestRemoved(ManifestFault(fault)) = step {
                fault.count = Count::Number(fault.count.of(number));
            }
        }
        plan
    }

    /// Every `apply` of its set-up and its steps.
    pub fn applies_mut(&mut self) -> impl Iterator<Item = &mut Apply> {
        let setup = self.setup.iter_mut().filter_map(|step| match step {
            SetupStep::Apply(apply) => Some(&mut **apply),
            SetupStep::LoadImage(_) => None,
        });
        setup.chain(self.steps.iter_mut().filter_map(|step| match step {
            Step::Apply(apply) => Some(apply),
            _ => None,
        }))
    }

    /// True if the verdict depends on this milestone. Those of a game day need no budget for that.
    pub(crate) fn depends_on(&self, milestone: &Milestone) -> bool {
        milestone.decides() || self.gameday.is_some()
    }

    /// True for a declared stream that fails until a step creates what it asks for.
    pub fn fails_at_first(&self, observation: &Observation) -> bool {
        let Observation::Declared { name, .. } = observation else { return false };
        self.declared.get(name).is_some_and(|stream| stream.fails_at_first)
    }

    /// The number of earlier tries that were slower than its baseline.
    pub fn suspects(&self) -> usize {
        self.regression.as_ref().map_or(0, |check| check.suspects.len())
    }

    /// What becomes of the cluster, if a step changes it for good.
    pub fn rebuilds(&self) -> Option<Rebuild> {
        self.steps.iter().filter_map(|step| step.fault().rebuilds()).max()
    }

    /// True if it has an `upgrade` that has not got its target.
    pub fn lacks_release(&self) -> bool {
        self.steps.iter().any(|step| matches!(step, Step::Upgrade(Upgrade { to: None, .. })))
    }

    /// Maximum observation after the last undo: `observe`, or longer if a prediction needs it.
    pub fn observed(&self) -> Span {
        let predicted = self.milestones.iter().filter(|m| m.within == Some(Within::Predicted));
        let latest = predicted.filter_map(|m| self.predictions.get(&m.name)).map(|p| p.high).max();
        self.observe.max(Span(latest.unwrap_or_default().0 + self.stable.0))
    }
}

/// The parts of a plan that come from a file of `kind: Application`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct App {
    /// Its name.
    pub name: String,
    /// So many steps at the start of the plan's set-up are shared by the experiments of a session.
    pub setup: usize,
    /// The names of its declared streams.
    pub streams: Vec<String>,
    /// Its assertions among the plan's.
    pub assertions: Range<usize>,
}

impl App {
    /// True for the name or the pattern of its streams.
    pub fn declares(&self, streams: &str) -> bool {
        self.streams.iter().any(|name| streams.split('/').next() == Some(name))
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
