//! The result of `recoup check`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Verdict;
use crate::time::Span;

/// What `recoup check` has found out about an application. Its trials are the run's experiments.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CheckResult {
    /// The application's name.
    pub application: String,
    /// The path of the Application file with what was derived; empty if none was written.
    pub file: String,
    /// What was measured and what was learned, in sentences.
    pub learned: Vec<String>,
    /// The duration of the check.
    pub took: Span,
    /// Why it could not begin or go on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// What the runs without faults have left in doubt. With any of these, the check does not pass.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub doubts: Vec<String>,
    /// In which ways it says less than an ordinary check, for example because pods were simulated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub caveats: Vec<String>,
    /// The harm that it has found, by cause.
    pub findings: Vec<Finding>,
    /// What follows plainly from the manifests. It fails nothing.
    pub advice: Vec<String>,
    /// Every fault that it has tried or would have tried.
    pub trials: Vec<CheckTrial>,
    /// The number of further faults that it has left out because a trial stands for them, by the rule that says so.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pruned: BTreeMap<String, usize>,
}

/// Harm that a fault has done twice, the second time on a fresh installation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Finding {
    /// The name of the harm and its cause, as an Application file lists it under `accepted`.
    pub name: String,
    /// The fault and the harm.
    pub sentence: String,
    /// What was measured.
    pub evidence: String,
    /// Similar faults that have done the same harm, each once.
    pub also: Vec<String>,
    /// The id of the experiment that shows it.
    pub experiment: String,
    /// The command that runs its suite file; empty for an accepted one.
    pub replay: String,
    /// The Application file accepts it, so it was not repeated, and fails nothing.
    pub accepted: bool,
    /// How much the harm costs; none in the results of recoup 0.3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub severity: Option<Severity>,
    /// How this kind of harm is usually fixed.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub fix: String,
    /// The application's writes without the fault and with it, from where they part.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub writes: Vec<WritePair>,
    /// Some lines that it has logged after the fault.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log: Vec<String>,
}

/// How much a harm costs, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Severity {
    /// Data is at risk, or the application stops working.
    High,
    /// The work on an object is wrong or left undone.
    Medium,
    /// It only leaves small objects behind, or loads the API.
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
    /// The write at that place with the fault.
    pub with_fault: String,
}

/// A fault that a check has planned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CheckTrial {
    /// The id of its experiment.
    pub id: String,
    /// The group of faults that it belongs to, as in `errors on watches`.
    pub group: String,
    /// The fault.
    pub fault: String,
    /// The requests that it hits, as in `create pods`; empty if it is not about one resource.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub request: String,
    /// What came of it.
    pub outcome: TrialOutcome,
    /// The harm, or why there is no result.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
}

/// What came of a trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum TrialOutcome {
    /// It did no harm.
    Harmless,
    /// It belongs to a finding.
    Harmful,
    /// It did harm once, and not on a fresh installation.
    NotRepeated,
    /// It did harm once, and its confirmation gave no result; or twice it was unclear whether it did harm.
    Undecided,
    /// It gave no result, also when it was retried.
    Unmeasured,
    /// There was no time for it, or the cluster does not allow it.
    NotTried,
}

impl CheckResult {
    /// The trials with this outcome.
    pub fn with(&self, outcome: TrialOutcome) -> impl Iterator<Item = &CheckTrial> {
        self.trials.iter().filter(move |trial| trial.outcome == outcome)
    }

    /// The number of trials that have a result.
    pub fn measured(&self) -> usize {
        use TrialOutcome::{Harmful, Harmless, NotRepeated};
        self.trials.iter().filter(|trial| matches!(trial.outcome, Harmless | Harmful | NotRepeated)).count()
    }

    /// The number of trials that were run, and have no result.
    pub fn open(&self) -> usize {
        self.with(TrialOutcome::Undecided).chain(self.with(TrialOutcome::Unmeasured)).count()
    }

    /// Fail with a finding that is not accepted. Inconclusive if nothing was measured, or anything is open.
    pub fn verdict(&self) -> Verdict {
        if self.findings.iter().any(|finding| !finding.accepted) {
            Verdict::Fail
        } else if self.measured() == 0 || self.problem.is_some() || !self.doubts.is_empty() || self.open() > 0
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
        for finding in other.findings {
            match self.findings.iter_mut().find(|known| known.name == finding.name) {
                Some(known) => known.also.extend(finding.also),
                None => self.findings.push(finding),
            }
        }
        for (known, mut more) in [
            (&mut self.advice, other.advice),
            (&mut self.doubts, other.doubts),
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
