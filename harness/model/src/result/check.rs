//! The result of `recoup check`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ExperimentResult, Verdict};
use crate::time::Span;

/// The words with which a reason says that the application was unhealthy before a trial began.
pub const BEFORE_ANY_FAULT: &str = "before any fault";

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
    /// The application's last errors and warning events, if it did not work without faults.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub last_errors: Vec<String>,
    /// What to try next, if the check is inconclusive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<NextStep>,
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

/// A command that may turn an inconclusive check into a verdict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NextStep {
    /// What the command is for, as a sentence.
    pub purpose: String,
    /// The command line.
    pub command: String,
}

/// Harm that a fault has done twice, the second time on a fresh installation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Finding {
    /// The name of the harm and its cause, as an Application file lists it under `accepted`.
    pub name: String,
    /// The names of further symptoms and causes of the same bug. To accept the finding, list these names too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_names: Vec<String>,
    /// What the user did, what recoup injected, what the application did, and what is wrong, in that order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<String>,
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
    /// Whether a PASS needs the trial.
    #[serde(default)]
    pub set: TrialSet,
    /// What came of it.
    pub outcome: TrialOutcome,
    /// The harm, or why there is no result.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
}

/// Whether a PASS needs a trial.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum TrialSet {
    /// The trial represents its equivalence class, and a PASS needs its result.
    #[default]
    Required,
    /// The trial runs only with `--for` or `--only`.
    Extended,
    /// The fault cannot affect this application. For example, its client never accepts a stale list.
    Inapplicable,
}

/// What came of a trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum TrialOutcome {
    /// It did no harm.
    Harmless,
    /// It belongs to a finding.
    Harmful,
    /// Flaky: it failed once, and its confirmation runs passed.
    NotRepeated,
    /// It did harm once, and its confirmation gave no result; or twice it was unclear whether it did harm.
    Undecided,
    /// It gave no result, also when it was retried.
    Unmeasured,
    /// There was no time for it, or the cluster does not allow it.
    NotTried,
}

impl TrialOutcome {
    fn is_measured(self) -> bool {
        matches!(self, TrialOutcome::Harmless | TrialOutcome::Harmful | TrialOutcome::NotRepeated)
    }
}

impl Finding {
    /// The finding's name, and then its other names.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.name).chain(&self.other_names)
    }

    /// Adds a further name of the same bug, unless the finding has it.
    pub fn add_name(&mut self, name: &str) {
        if self.names().all(|known| known != name) {
            self.other_names.push(name.to_owned());
        }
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

    /// The number of trials that were run, and have no result.
    pub fn open(&self) -> usize {
        self.with(TrialOutcome::Undecided).chain(self.with(TrialOutcome::Unmeasured)).count()
    }

    /// Returns the number of required trials that have a result, and the number of all required trials.
    pub fn coverage(&self) -> (usize, usize) {
        let required = self.trials.iter().filter(|trial| trial.set == TrialSet::Required);
        (required.clone().filter(|trial| trial.outcome.is_measured()).count(), required.count())
    }

    /// The required trials that did not run.
    pub fn missing(&self) -> impl Iterator<Item = &CheckTrial> {
        self.with(TrialOutcome::NotTried).filter(|trial| trial.set == TrialSet::Required)
    }

    /// Marks a trial as undecided if it is listed as harmless without an explanation, although its experiment failed.
    pub fn reconcile(&mut self, experiments: &[ExperimentResult]) {
        let is_plain_pass =
            |trial: &&mut CheckTrial| trial.outcome == TrialOutcome::Harmless && trial.detail.is_empty();
        for trial in self.trials.iter_mut().filter(is_plain_pass) {
            if let Some(failed) =
                experiments.iter().rfind(|run| run.id == trial.id).filter(|run| run.verdict == Verdict::Fail)
            {
                trial.outcome = TrialOutcome::Undecided;
                trial.detail = format!("its experiment failed: {}", failed.reasons.join("; "));
            }
        }
    }

    /// Fail with a finding that is not accepted. Inconclusive if nothing was measured, or a trial is open or flaky.
    pub fn verdict(&self) -> Verdict {
        if self.findings.iter().any(|finding| !finding.accepted) {
            Verdict::Fail
        } else if self.measured() == 0
            || self.problem.is_some()
            || !self.doubts.is_empty()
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
        self.next = self.next.take().or(other.next);
        for finding in other.findings {
            match self
                .findings
                .iter_mut()
                .find(|known| known.names().any(|name| finding.names().any(|other| other == name)))
            {
                Some(known) => {
                    finding.names().for_each(|name| known.add_name(name));
                    known.also.extend(finding.also);
                }
                None => self.findings.push(finding),
            }
        }
        for (known, mut more) in [
            (&mut self.advice, other.advice),
            (&mut self.last_errors, other.last_errors),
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
