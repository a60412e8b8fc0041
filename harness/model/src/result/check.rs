//! The result of `recoup check`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    CheckTrial, ExperimentResult, TrialOutcome, TrialSet, Verdict,
    search::{ShardFinding, coverage, merge_findings},
};
use crate::time::Span;

/// The result of `recoup check` for one application. The trials are the experiments of the run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CheckResult {
    /// The application's name.
    pub application: String,
    /// The path of the generated Application file. Empty if none was written.
    pub file: String,
    /// Sentences that describe the application's behaviour without faults, and what the trials measured.
    pub learned: Vec<String>,
    /// The duration of the check.
    pub took: Span,
    /// Whether `--only` selected some of the trials.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub narrowed: bool,
    /// Why the check could not start or continue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// Problems found in the runs without faults. Any entry prevents a PASS.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "doubts")]
    pub inconclusive_reasons: Vec<String>,
    /// The application's last errors and warning events, if it did not work without faults.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub last_errors: Vec<String>,
    /// What to try next, if the check is inconclusive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<NextStep>,
    /// Limits on what the verdict proves, for example that pods were simulated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub caveats: Vec<String>,
    /// The bugs that the check found, the most severe first.
    pub findings: Vec<Finding>,
    /// Suggestions based on the manifests and the observed behaviour. They do not affect the verdict.
    pub advice: Vec<String>,
    /// All planned trials, including those that did not run.
    pub trials: Vec<CheckTrial>,
    /// The number of faults that were skipped as redundant, by reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pruned: BTreeMap<String, usize>,
}

/// A command that may turn an inconclusive check into a verdict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NextStep {
    /// What the command is for, as a sentence.
    pub purpose: String,
    /// The command line.
    pub command: String,
}

/// A failure that a fault caused twice, the second time on a fresh installation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Finding {
    /// The name, made of the symptom and its cause. To accept the finding, list it under `accepted` in the
    /// Application file.
    pub name: String,
    /// The names of further symptoms and causes of the same bug. To accept the finding, list these names too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_names: Vec<String>,
    /// What the user did, what recoup injected, what the application did, and what is wrong, in that order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<String>,
    /// The headline: the symptom and the fault that triggers it.
    pub sentence: String,
    /// What was measured.
    pub evidence: String,
    /// Other faults that caused the same symptom. Each was seen once, without a confirmation run.
    pub also: Vec<String>,
    /// The id of the experiment that shows the finding.
    pub experiment: String,
    /// The command that reproduces the finding. Empty if the finding is accepted.
    pub replay: String,
    /// Whether the Application file accepts the finding. An accepted finding is not confirmed and does not
    /// fail the check.
    pub accepted: bool,
    /// The impact of the finding. Absent in results from recoup 0.3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub severity: Option<Severity>,
    /// The suggested fix for this type of symptom.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub fix: String,
    /// The application's writes with and without the fault, starting shortly before the first difference.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub writes: Vec<WritePair>,
    /// The first errors and warnings that the application logged after the fault.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log: Vec<String>,
}

/// The impact of a finding, from most to least severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Severity {
    /// Data is at risk, or the application stops working.
    High,
    /// An object is reconciled incorrectly or incompletely.
    Medium,
    /// The application only leaks small objects, or puts extra load on the API server.
    Low,
}

/// A row in the comparison of two runs. A side is empty if its run has no further write in that action.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WritePair {
    /// The action of the exercise.
    pub action: String,
    /// A write of a run without the fault.
    pub without_fault: String,
    /// The write at the same position in the run with the fault.
    pub with_fault: String,
}

impl Finding {
    /// The finding's name, and then its other names.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.name).chain(&self.other_names)
    }

    /// Adds another name for the same bug, unless the finding already has that name.
    pub fn add_name(&mut self, name: &str) {
        if self.names().all(|known| known != name) {
            self.other_names.push(name.to_owned());
        }
    }
}

impl ShardFinding for Finding {
    fn is_same_bug(&self, other: &Finding) -> bool {
        self.names().any(|name| other.names().any(|theirs| theirs == name))
    }

    fn absorb(&mut self, other: Finding) {
        other.names().for_each(|name| self.add_name(name));
        self.also.extend(other.also);
    }
}

impl CheckResult {
    /// The trials with this outcome.
    pub fn with(&self, outcome: TrialOutcome) -> impl Iterator<Item = &CheckTrial> {
        self.trials.iter().filter(move |trial| trial.outcome == outcome)
    }

    /// The number of trials that have a result.
    pub fn measured(&self) -> usize {
        self.trials.iter().filter(|trial| trial.outcome.is_measured()).count()
    }

    /// The number of trials that ran without producing a result.
    pub fn open(&self) -> usize {
        self.with(TrialOutcome::Undecided).chain(self.with(TrialOutcome::Unmeasured)).count()
    }

    /// Returns the number of required trials that have a result, and the number of all required trials.
    pub fn coverage(&self) -> (usize, usize) {
        coverage(&self.trials)
    }

    /// The required trials that did not run.
    pub fn missing(&self) -> impl Iterator<Item = &CheckTrial> {
        self.with(TrialOutcome::NotTried).filter(|trial| trial.set == TrialSet::Required)
    }

    /// Marks a trial as undecided if it is listed as harmless without an explanation, although its experiment failed.
    pub fn reconcile(&mut self, experiments: &[ExperimentResult]) {
        let is_plain_pass =
            |trial: &&mut CheckTrial| trial.outcome == TrialOutcome::Passed && trial.detail.is_empty();
        for trial in self.trials.iter_mut().filter(is_plain_pass) {
            if let Some(failed) =
                experiments.iter().rfind(|run| run.id == trial.id).filter(|run| run.verdict == Verdict::Fail)
            {
                trial.outcome = TrialOutcome::Undecided;
                trial.detail = format!("the trial's experiment failed: {}", failed.explanation());
            }
        }
    }

    /// Returns `Fail` if a finding is not accepted. Otherwise, returns `Inconclusive` if the check had a
    /// problem, measured nothing, or has a flaky trial or one without a result.
    pub fn verdict(&self) -> Verdict {
        if self.findings.iter().any(|finding| !finding.accepted) {
            Verdict::Fail
        } else if self.measured() == 0
            || self.problem.is_some()
            || !self.inconclusive_reasons.is_empty()
            || self.open() > 0
            || self.with(TrialOutcome::NotRepeated).next().is_some()
        {
            Verdict::Inconclusive
        } else {
            Verdict::Pass
        }
    }

    /// Puts the worst findings first, and the accepted ones last.
    pub fn sort_findings(&mut self) {
        self.findings.sort_by_key(|finding| (finding.accepted, finding.severity));
    }

    /// Adds the result of another shard.
    pub fn merge(&mut self, other: CheckResult) {
        self.took = self.took.max(other.took);
        self.problem = self.problem.take().or(other.problem);
        self.narrowed |= other.narrowed;
        self.next = self.next.take().or(other.next);
        merge_findings(&mut self.findings, other.findings);
        for (known, mut more) in [
            (&mut self.advice, other.advice),
            (&mut self.last_errors, other.last_errors),
            (&mut self.inconclusive_reasons, other.inconclusive_reasons),
            (&mut self.caveats, other.caveats),
        ] {
            more.retain(|sentence| !known.contains(sentence));
            known.extend(more);
        }
        self.sort_findings();
        self.trials.extend(other.trials);
        for (rule, number) in other.pruned {
            let sum = self.pruned.entry(rule).or_default();
            *sum = sum.saturating_add(number);
        }
    }
}
