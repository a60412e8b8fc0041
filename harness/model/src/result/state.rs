//! The result of the checks of a cluster's state.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    state::{Level, RuleName, known_issues::KnownIssue},
    time::Offset,
};

/// The prefix of the timeline row of an object that violates a rule.
pub const VIOLATING_OBJECT: &str = "violation: ";
/// The start of the state in which a violation began, in a row with [`VIOLATING_OBJECT`].
pub const VIOLATING_STATE: &str = "✗ ";

/// What the rules found in the history of objects.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StateResult {
    /// Whether the verdict depends on the state: the experiment has canaries or `rules`, or ran with `--strict`.
    pub enforced: bool,
    /// The number of objects in the history.
    pub objects: usize,
    /// The rules that were exercised: at least one of their cases held or was violated.
    pub checked: Vec<RuleName>,
    /// The cases of each rule. Absent in older results.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cases: Vec<CaseCounts>,
    /// The cases that a fault excuses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub excused: Vec<ExcusedCases>,
    /// The violations. Those that fail the experiment come first.
    pub violations: Vec<Violation>,
    /// The known issues that this experiment should have shown on this version, but did not.
    pub not_reproduced: Vec<IssueRef>,
    /// The periods in which objects could not be watched, and were not judged.
    pub gaps: Vec<HistoryGap>,
}

/// The cases of one rule. Each object counts once, with its worst outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CaseCounts {
    /// The rule.
    pub rule: RuleName,
    /// The objects for which the rule held.
    pub held: usize,
    /// The objects that deviated from the rule within the impact of a fault.
    pub excused: usize,
    /// The objects for which recoup lacks the data to decide.
    pub unobserved: usize,
    /// The objects that violated the rule, including known issues.
    pub violated: usize,
}

/// The cases of one rule and symptom that the same impact excuses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExcusedCases {
    /// The rule.
    pub rule: RuleName,
    /// The objects, for example `Pod shop/web-0`.
    pub objects: Vec<String>,
    /// When the first case began.
    pub at: Offset,
    /// What happened to the first object.
    pub message: String,
    /// The number of the step that excuses the cases. Absent for other causes, such as the suite's `expects`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<u32>,
    /// The cause and its impact, for example `step 1 (stopNode): pods on worker may restart`.
    pub impact: String,
}

/// A violation of a rule. It describes the first object, and counts other objects with the same symptom.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Violation {
    /// The rule.
    pub rule: RuleName,
    /// Whether Kubernetes guarantees the rule.
    pub level: Level,
    /// The URL of the rule's source.
    pub source: String,
    /// The way in which the rule was violated.
    pub symptom: String,
    /// The object, for example `Pod shop/web-0`.
    pub object: String,
    /// The other objects with the same symptom.
    pub other_objects: Vec<String>,
    /// When the violation began.
    pub at: Offset,
    /// What is wrong with the object.
    pub message: String,
    /// Whether the violation fails the experiment.
    pub fails: bool,
    /// The known issue that the violation matches.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known_issue: Option<IssueRef>,
    /// A known issue that matches in everything but the version, which suggests a regression.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub regression_of: Option<IssueRef>,
    /// The object's transitions around the violation, together with the experiment's steps.
    pub transitions: Vec<Transition>,
}

impl Violation {
    /// The rule, the object and the message in one sentence.
    pub fn describe(&self) -> String {
        format!("{} violates the {} rule {}: {}", self.object, self.level, self.rule, self.message)
    }
}

/// A change of an object, or a step of the experiment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Transition {
    /// When recoup observed the change.
    pub at: Offset,
    /// What changed.
    pub text: String,
}

/// A reference to a known issue.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct IssueRef {
    /// The short name, for example `kubernetes#100277`.
    pub id: String,
    /// One sentence that describes the bug.
    pub title: String,
    /// The URL of the bug report.
    pub link: String,
    /// The affected versions, for example `fixed in 1.35.0`.
    pub versions: String,
}

impl From<&KnownIssue> for IssueRef {
    fn from(KnownIssue { id, title, link, versions, .. }: &KnownIssue) -> IssueRef {
        IssueRef { id: id.clone(), title: title.clone(), link: link.clone(), versions: versions.to_string() }
    }
}

/// A period in which some objects could not be watched.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HistoryGap {
    /// The watches, for example `pods in shop`.
    pub watches: Vec<String>,
    /// The start of the gap.
    pub from: Offset,
    /// The end of the gap; none if the watches did not recover.
    pub to: Option<Offset>,
    /// The error of the first watch.
    pub reason: String,
}
