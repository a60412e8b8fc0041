//! Results of milestones, assertions and bystanders.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Cause, Kind, Measure, Reason, Topic, Verdict};
use crate::{
    plan::predict::Prediction,
    suite::{Milestone, Side, Within},
    time::{Offset, Span},
};

/// The result of a milestone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MilestoneResult {
    /// The milestone.
    pub milestone: Milestone,
    /// The moment from which it is counted.
    pub from: Offset,
    /// The time that follows from the cluster's settings, for milestones that have a formula.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prediction: Option<Prediction>,
    /// How long it took.
    pub measure: Measure,
    /// The verdict on its budget; Pass where it has none and was measured.
    pub verdict: Verdict,
    /// The cause, unless it passed. Older results have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// The result as text.
    pub detail: String,
}

impl MilestoneResult {
    /// What it is about.
    pub fn topic(&self) -> Topic {
        Kind::Milestone.of(&self.milestone.name)
    }

    /// What it contributes to the experiment's verdict.
    #[doc(hidden)]
    pub fn reason(&self) -> Reason {
        self.topic().reason(self.verdict, self.cause, format!("{}: {}", self.milestone.name, self.detail))
    }

    /// The budget: the one that was set, or the end of the predicted interval.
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
pub struct AssertionResult {
    /// The name, as in `gap api/write/lb/reused`.
    pub name: String,
    /// The verdict.
    pub verdict: Verdict,
    /// The cause, unless it passed. Older results have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// The result as text, with the measured values.
    pub detail: String,
    /// The decisive measurement, if there is one.
    pub measure: Option<Measure>,
}

impl AssertionResult {
    /// What it is about. Its name is the written form of this.
    pub fn topic(&self) -> Topic {
        Topic::named(&self.name)
    }

    /// Its kind.
    pub fn kind(&self) -> Kind {
        self.topic().kind
    }

    /// What it contributes to the experiment's verdict.
    pub fn reason(&self) -> Reason {
        self.topic().reason(self.verdict, self.cause, format!("{}: {}", self.name, self.detail))
    }
}

/// The prefix of reasons that are about bystanders.
pub const BYSTANDER: &str = "bystander";

/// A kind of change.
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

/// A node, Lease, etcd member or container that changed although no fault affected it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Bystander {
    /// The change.
    pub change: Change,
    /// The node, the Lease, the member that led before, or the container with its node.
    pub who: String,
    /// Whether its node was a target of a fault.
    pub side: Side,
    /// The latest moment at which it can have changed.
    pub from: Offset,
    /// When a node was ready again; none for other changes, and for nodes that did not recover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Offset>,
    /// The suite expects the change.
    pub expected: bool,
    /// Pass if the change is expected, Fail if not; Skipped for records that are older than `expects`.
    pub verdict: Verdict,
    /// The cause, unless it passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// The result as text, with the measured values.
    pub detail: String,
}

impl Bystander {
    /// What it contributes to the experiment's verdict.
    pub fn reason(&self) -> Reason {
        let kind = match self.change {
            Change::NodeNotReady => Kind::NodeNotReady,
            Change::LeaseMoves => Kind::LeaseMoves,
            Change::LeaderMoves => Kind::LeaderMoves,
            Change::ContainerRestarts => Kind::ContainerRestarts,
        };
        kind.of(&self.who).reason(self.verdict, self.cause, format!("{BYSTANDER}: {}", self.detail))
    }
}
