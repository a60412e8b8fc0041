//! The result of one experiment.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    AppVerdicts, ApplicationResult, AssertionResult, Cause, Debrief, Diagnostics, HostCpuUsage, LoadResult,
    MetricMove, MilestoneResult, Party, Reason, ReasonKind, RequestRow, ServiceGrowth, SideEffect,
    StateResult, StreamResult, Topic, Verdict, WindowSpan, stored_reasons,
};
use crate::{
    cluster::function::ClusterFunction,
    defaults::number,
    plan::{EarlierAttempt, regression::UnconfirmedRegression},
    stats::median,
    suite::Flags,
    time::{Offset, Span},
};

/// A state of the cluster over time, for example `holder of kube-scheduler`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StateRow {
    /// The name of the state.
    pub name: String,
    /// The values in chronological order. They do not overlap, and have gaps where the state was unknown.
    pub spans: Vec<StateSpan>,
}

/// A time during which a state had the same value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StateSpan {
    /// The first sample with this value.
    pub from: Offset,
    /// The first sample with another value, or the last sample.
    pub to: Offset,
    /// The value.
    pub value: String,
}

/// A fault as it was injected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FaultWindow {
    /// The step's number.
    pub step: u32,
    /// The step's key.
    pub key: String,
    /// The description of the step.
    pub description: String,
    /// The target nodes.
    pub targets: Vec<String>,
    /// When the fault's first action took effect.
    pub from: Offset,
    /// When the fault was undone; none for faults without an undo, such as a kill.
    pub to: Option<Offset>,
    /// The evidence that the fault took effect. Each entry has a check, whether it succeeded, and what recoup
    /// observed.
    pub evidence: Vec<(String, bool, String)>,
}

/// A suggested fix: a setting that shortens an outage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SuggestedFix {
    /// The outage, or the evidence of the risk that explains a failure.
    pub outage: String,
    /// What to change.
    pub setting: String,
    /// The experiment that shows the setting's effect, on the profile `ha-hardened`. Empty for a risk.
    pub experiment: String,
    /// The rule of the risk, if a risk from the cluster's inspection explains a failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub risk: Option<String>,
}

/// The result of an experiment.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[non_exhaustive]
pub struct ExperimentResult {
    /// The experiment's id.
    pub id: String,
    /// The cluster that the experiment ran on (see [`crate::cluster::topology::Fingerprint::instance`]);
    /// empty if unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub instance: String,
    /// The number of the repetition, from 1.
    #[serde(default = "number::<1>")]
    pub trial: u32,
    /// Earlier attempts at the experiment. They were invalid because of recoup or its host, or exceeded the
    /// limits in a baseline file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<EarlierAttempt>,
    /// The hypothesis.
    pub hypothesis: String,
    /// The verdict.
    pub verdict: Verdict,
    /// Separate verdicts for the cluster and the application, if the experiment ran with `--app`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdicts: Option<AppVerdicts>,
    /// The reasons for the verdict. Empty if the experiment passed.
    #[serde(flatten, with = "stored_reasons")]
    #[schemars(with = "stored_reasons::StoredReasons")]
    pub reasons: Vec<Reason>,
    /// What the experiment omitted on this cluster, for example the reboot of a node that recoup can only isolate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub untested: Vec<String>,
    /// Whether the experiment ran on the simulation, which proves nothing about a real cluster.
    pub simulated: bool,
    /// The start of the baseline.
    pub started: Offset,
    /// The end of observation.
    pub ended: Offset,
    /// The faults.
    #[serde(alias = "bands")]
    pub faults: Vec<FaultWindow>,
    /// The numbers of the steps that stop nodes, if the experiment tests that those nodes rejoin.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failover_steps: Vec<u32>,
    /// The milestones.
    #[serde(alias = "intervals")]
    pub milestones: Vec<MilestoneResult>,
    /// The assertions.
    pub assertions: Vec<AssertionResult>,
    /// Conditions that apply to every experiment: no acknowledged write is lost, no watcher misses a change, and no two
    /// lease holders act at once.
    #[serde(default, alias = "oracles")]
    pub invariants: Vec<AssertionResult>,
    /// What the rules found in the history of objects. A simulated cluster has no history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<StateResult>,
    /// Side effects: changes that no fault caused directly, in chronological order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bystanders: Vec<SideEffect>,
    /// The health of the user's application, if the experiment has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub application: Option<ApplicationResult>,
    /// The results of the `maintainNode` steps.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub drains: Vec<super::drain::DrainResult>,
    /// Logs and events, collected if the experiment ran on a real cluster and did not pass.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub diagnostics: Option<Diagnostics>,
    /// The results of all probe streams.
    pub streams: Vec<StreamResult>,
    /// States over time: the raft leader, lease holders, and the nodes' Ready conditions.
    pub states: Vec<StateRow>,
    /// The requests of the clients behind the proxy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<RequestRow>,
    /// The times before, during and after the fault.
    #[serde(default, alias = "parts", skip_serializing_if = "Vec::is_empty")]
    pub windows: Vec<WindowSpan>,
    /// The streams that the verdict depends on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub decisive: Vec<String>,
    /// The components' metrics. Metrics with `moved` come first, ordered by how much they grew.
    /// `results.json` omits the others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<MetricMove>,
    /// Flags of static pods that the experiment changed.
    #[serde(default, skip_serializing_if = "Flags::is_empty")]
    pub flags: Flags,
    /// The results of request loads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub loads: Vec<LoadResult>,
    /// How long new Services took to respond to each node, by the number of Services.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<ServiceGrowth>,
    /// The CPU usage of the host that runs the nodes, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<HostCpuUsage>,
    /// Suggested fixes: settings that the cluster lacks and that would shorten an observed outage.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cures: Vec<SuggestedFix>,
    /// The result of a game day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub debrief: Option<Debrief>,
    /// An unconfirmed regression. The experiment exceeded the limits in a baseline file, and is inconclusive
    /// until further attempts confirm the regression.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspect: Option<UnconfirmedRegression>,
    /// Notes, such as problems that were repaired before the experiment.
    pub notes: Vec<String>,
}

impl ExperimentResult {
    /// A result that has only an ID and a verdict.
    pub fn new(id: impl Into<String>, verdict: Verdict) -> ExperimentResult {
        ExperimentResult { id: id.into(), verdict, ..ExperimentResult::default() }
    }

    /// Whether the experiment stopped before anything was injected or judged, because it was skipped or its
    /// setup failed.
    pub fn never_began(&self) -> bool {
        let is_open = |verdict: Verdict| matches!(verdict, Verdict::Skipped | Verdict::Inconclusive);
        // An observation has no faults, and is judged by its assertions.
        let observed = self.milestones.is_empty() && self.assertions.iter().any(|one| one.measure.is_some());
        is_open(self.verdict) && self.faults.is_empty() && !observed
    }

    /// Whether the experiment is inconclusive only because a fault had no effect.
    pub fn has_missed(&self) -> bool {
        !self.reasons.is_empty() && self.reasons.iter().all(|reason| reason.kind() == ReasonKind::NoEffect)
    }

    /// Whether the experiment has a reason of this type.
    pub fn has_reason(&self, kind: ReasonKind) -> bool {
        self.reasons.iter().any(|reason| reason.kind() == kind)
    }

    /// Whether no reason invalidates the experiment's measurements.
    pub fn is_valid(&self) -> bool {
        !self.reasons.iter().any(|reason| reason.kind().is_doubt())
    }

    /// The text of each reason.
    pub fn reason_texts(&self) -> Vec<String> {
        self.reasons.iter().map(Reason::to_string).collect()
    }

    /// All reasons in one line.
    pub fn explanation(&self) -> String {
        Reason::join(&self.reasons)
    }

    /// The reasons that the cluster itself caused.
    pub fn findings(&self) -> impl Iterator<Item = &Reason> {
        self.reasons.iter().filter(|reason| reason.ground.cause == Some(Cause::Finding))
    }

    /// How long a write to the API took before the fault: the median over the streams that write.
    pub fn write_time(&self) -> Option<Span> {
        let writing = self.streams.iter().filter(|stream| stream.name.starts_with("api/write/"));
        median(writing.filter_map(|stream| stream.p50))
    }

    /// The violations of rules about the state of objects, including known issues.
    pub fn violations(&self) -> &[super::Violation] {
        self.state.as_ref().map_or(&[], |state| &state.violations)
    }

    /// The functions of the cluster that failed an assertion of this type: `available` or `recovers`.
    #[doc(hidden)]
    pub fn failed_functions(&self, kind: ReasonKind) -> Vec<ClusterFunction> {
        let failed = self
            .assertions
            .iter()
            .filter(|assertion| assertion.verdict == Verdict::Fail && assertion.kind() == kind);
        failed.filter_map(|assertion| ClusterFunction::from_key(&assertion.topic.subject)).collect()
    }

    /// The likely causes of a failure: the matching risks, and the components that were down or stuck.
    #[doc(hidden)]
    pub fn causes(&self) -> Vec<String> {
        let risks = self.cures.iter().filter(|fix| fix.risk.is_some());
        let risks = risks.map(|fix| format!("likely cause: {}. {}.", fix.outage, fix.setting));
        let components = self.diagnostics.iter().flat_map(|diagnostics| &diagnostics.components);
        risks.chain(components.map(ToString::to_string)).collect()
    }

    /// The topics that failed. Two experiments failed in the same way if they share a topic.
    pub fn failures(&self) -> BTreeSet<Topic> {
        let failed = self.reasons.iter().filter(|reason| reason.ground.verdict == Verdict::Fail);
        failed.map(|reason| reason.ground.topic.clone()).collect()
    }

    /// Replaces the reasons, and recomputes the verdict from them.
    #[doc(hidden)]
    pub fn conclude(&mut self, reasons: impl IntoIterator<Item = Reason>) {
        self.reasons.clear();
        self.verdict = Verdict::Pass;
        reasons.into_iter().for_each(|reason| self.add(reason));
    }

    /// Adds a reason, which may make the verdict worse.
    #[doc(hidden)]
    pub fn add(&mut self, reason: Reason) {
        self.verdict = self.verdict.max(reason.ground.verdict);
        self.reasons.push(reason);
    }

    /// The result of an experiment that did not run.
    #[doc(hidden)]
    pub fn because(reason: Reason) -> ExperimentResult {
        let mut result = ExperimentResult::default();
        result.conclude([reason]);
        result
    }

    /// The worst verdict of the reasons that concern a party.
    #[doc(hidden)]
    pub fn verdict_on(&self, party: Party) -> Verdict {
        let verdicts = self.reasons.iter().map(|reason| &reason.ground).map(|one| match one.topic.kind {
            _ if one.concerns(party) => one.verdict,
            // The rest of the procedure was skipped, so the application was not fully tested.
            ReasonKind::Procedure => Verdict::Inconclusive,
            _ => Verdict::Pass,
        });
        verdicts.max().unwrap_or(Verdict::Pass)
    }

    /// The result of every condition that affects the verdict, including conditions that held.
    pub(crate) fn conditions(&self) -> impl Iterator<Item = Reason> {
        let milestones = self.milestones.iter().filter(|one| one.milestone.decides());
        let application = self.application.iter().map(|one| &one.whole);
        let checked = self.assertions.iter().chain(&self.invariants).chain(application);
        let all = milestones.map(MilestoneResult::reason).chain(checked.map(AssertionResult::reason));
        all.chain(self.bystanders.iter().map(SideEffect::reason))
    }
}
