//! Results of milestones, assertions and side effects.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Cause, Measure, Reason, ReasonKind, Topic, Verdict};
use crate::{
    cluster::function::ClusterFunction,
    plan::predict::Prediction,
    suite::{Milestone, Side, Within},
    time::{Offset, Span},
};

/// The result of a milestone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[non_exhaustive]
pub struct MilestoneResult {
    /// The milestone.
    pub milestone: Milestone,
    /// The time from which the milestone is measured.
    pub from: Offset,
    /// The time predicted from the cluster's settings, if recoup has a formula for the milestone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prediction: Option<Prediction>,
    /// How long the milestone took to be reached.
    pub measure: Measure,
    /// Whether the milestone met its budget. A milestone without a budget passes if it was measured.
    pub verdict: Verdict,
    /// The cause of a verdict other than Pass. Absent in older results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// The result as text.
    pub detail: String,
}

impl MilestoneResult {
    /// A result without a prediction and a cause.
    #[doc(hidden)]
    pub fn new(
        milestone: Milestone,
        from: Offset,
        measure: Measure,
        verdict: Verdict,
        detail: String,
    ) -> MilestoneResult {
        MilestoneResult { milestone, from, prediction: None, measure, verdict, cause: None, detail }
    }

    /// The topic that identifies this milestone in reasons.
    pub fn topic(&self) -> Topic {
        ReasonKind::Milestone.of(&self.milestone.name)
    }

    /// The milestone's result as a reason for the experiment's verdict.
    #[doc(hidden)]
    pub fn reason(&self) -> Reason {
        self.topic().reason(self.verdict, self.cause, format!("{}: {}", self.milestone.name, self.detail))
    }

    /// The time limit: either the configured duration or the upper bound of the prediction.
    pub fn budget(&self) -> Option<Span> {
        match self.milestone.within? {
            Within::Span(span) => Some(span),
            Within::Predicted => self.prediction.as_ref().map(|prediction| prediction.high),
            Within::Unlimited => None,
        }
    }
}

/// The result of an assertion or an invariant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[non_exhaustive]
pub struct AssertionResult {
    /// The name, for example `gap api/write/lb/reused`.
    pub name: String,
    /// The type of the assertion, and its subject.
    #[serde(default)]
    pub topic: Topic,
    /// The verdict.
    pub verdict: Verdict,
    /// The cause of a verdict other than Pass. Absent in older results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// The result as text, with the measured values.
    pub detail: String,
    /// The measurement that decided the verdict, if there is one.
    pub measure: Option<Measure>,
    /// The typical error of a function that failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl AssertionResult {
    /// A result without a cause and an error.
    #[doc(hidden)]
    pub fn new(topic: Topic, verdict: Verdict, detail: String, measure: Option<Measure>) -> AssertionResult {
        AssertionResult { name: topic.to_string(), topic, verdict, cause: None, detail, measure, error: None }
    }

    /// A copy of `topic`.
    pub fn topic(&self) -> Topic {
        self.topic.clone()
    }

    /// The function of an `available` or `recovers` assertion.
    pub fn function(&self) -> Option<ClusterFunction> {
        let is_function: bool = matches!(self.kind(), ReasonKind::Available | ReasonKind::Recovers);
        ClusterFunction::from_key(self.topic.subject.split('/').next()?).filter(|_| is_function)
    }

    /// The measured time; zero if there is none.
    pub fn duration(&self) -> Span {
        match self.measure {
            Some(Measure::Measured { value, .. }) => value,
            _ => Span::default(),
        }
    }

    /// The type of assertion or invariant.
    pub fn kind(&self) -> ReasonKind {
        self.topic.kind
    }

    /// The result as a reason for the experiment's verdict.
    pub fn reason(&self) -> Reason {
        self.topic().reason(self.verdict, self.cause, format!("{}: {}", self.name, self.detail))
    }
}

/// The prefix of reasons that are about side effects.
pub const SIDE_EFFECT: &str = "side effect";

/// The type of a side effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Change {
    /// A node became not ready.
    NodeNotReady,
    /// A Lease was taken by another holder.
    LeaseMoves,
    /// etcd elected a new leader.
    LeaderMoves,
    /// A container restarted.
    ContainerRestarts,
}

/// A side effect: a node, Lease, etcd member or container changed although no fault targeted it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SideEffect {
    /// The change.
    pub change: Change,
    /// What changed: the node, the Lease, the previous etcd leader, or the container and its node.
    pub who: String,
    /// Whether the change happened on a node that a fault targeted.
    pub side: Side,
    /// The latest time at which the change can have happened.
    pub from: Offset,
    /// When a node was ready again; none for other changes, and for nodes that did not recover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Offset>,
    /// Whether the suite lists the change under `expects`.
    pub expected: bool,
    /// Pass if the change is expected, Fail if not; Skipped for records that are older than `expects`.
    pub verdict: Verdict,
    /// The cause of a verdict other than Pass.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// The result as text, with the measured values.
    pub detail: String,
}

impl SideEffect {
    /// The side effect as a reason for the experiment's verdict.
    pub fn reason(&self) -> Reason {
        let kind = match self.change {
            Change::NodeNotReady => ReasonKind::NodeNotReady,
            Change::LeaseMoves => ReasonKind::LeaseMoves,
            Change::LeaderMoves => ReasonKind::LeaderMoves,
            Change::ContainerRestarts => ReasonKind::ContainerRestarts,
        };
        kind.of(&self.who).reason(self.verdict, self.cause, format!("{SIDE_EFFECT}: {}", self.detail))
    }
}
