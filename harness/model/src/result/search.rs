//! What `recoup check` and `recoup explore` share: trials, and the merging of findings.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A planned trial, which tests the application under one fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CheckTrial {
    /// The id of the trial's experiment.
    pub id: String,
    /// The fault type, for example `errors on watches`.
    pub group: String,
    /// A description of the fault.
    pub fault: String,
    /// The requests that the fault matches, for example `create pods`. Empty unless it targets a single
    /// resource.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub request: String,
    /// Whether a PASS needs the trial.
    #[serde(default)]
    pub set: TrialSet,
    /// The result of the trial.
    pub outcome: TrialOutcome,
    /// The symptom, or why there is no result.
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

/// The result of a trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum TrialOutcome {
    /// The application tolerated the fault.
    #[serde(rename = "harmless")]
    Passed,
    /// The trial failed and belongs to a finding.
    #[serde(rename = "harmful")]
    Failed,
    /// The trial is flaky: it failed once, and its confirmation runs passed.
    NotRepeated,
    /// The trial failed once and its confirmation was inconclusive, or one of its conditions could not be
    /// judged in two attempts.
    Undecided,
    /// The trial produced no result, even when retried.
    Unmeasured,
    /// The trial did not run, for example because the time ran out or the cluster does not support it.
    NotTried,
}

impl CheckTrial {
    /// The trial's fault type, as reports and `--list` display it.
    pub fn fault_type(&self) -> &str {
        CheckTrial::display_name(&self.group)
    }

    /// Returns the display name for a `group`, whose value in `results.json` must not change.
    pub fn display_name(group: &str) -> &str {
        match group {
            "broken watches" => "watch disconnects",
            "errors on watches" => "watch errors",
            "lasting errors" => "sustained errors",
            "lasting errors on watches" => "sustained watch errors",
            "late answers" => "late responses",
            "losses of the leader" => "leader loss",
            "lost answers" => "lost responses",
            "outages of the API" => "API outages",
            "outdated lists" => "stale caches",
            "pairs of faults" => "fault pairs",
            other => other,
        }
    }
}

impl TrialOutcome {
    pub(super) fn is_measured(self) -> bool {
        matches!(self, TrialOutcome::Passed | TrialOutcome::Failed | TrialOutcome::NotRepeated)
    }
}

/// Returns the number of required trials that have a result, and the number of all required trials.
pub(super) fn coverage(trials: &[CheckTrial]) -> (usize, usize) {
    let required = trials.iter().filter(|trial| trial.set == TrialSet::Required);
    (required.clone().filter(|trial| trial.outcome.is_measured()).count(), required.count())
}

/// A finding that several shards may report. Each command has its own JSON keys.
pub(super) trait ShardFinding: Sized {
    fn is_same_bug(&self, other: &Self) -> bool;

    /// Adds what another shard knows about the same bug.
    fn absorb(&mut self, other: Self);
}

/// Adds the findings of another shard.
pub(super) fn merge_findings<F: ShardFinding>(findings: &mut Vec<F>, others: Vec<F>) {
    for other in others {
        match findings.iter_mut().find(|finding| finding.is_same_bug(&other)) {
            Some(finding) => finding.absorb(other),
            None => findings.push(other),
        }
    }
}
