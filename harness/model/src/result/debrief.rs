//! The result of a game day.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{suite::GameDay, time::Span};

/// How a team handled a game day scenario. Times are measured from the scenario's last fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Debrief {
    /// The scenario.
    pub scenario: GameDay,
    /// When the team first reported that it had noticed the symptom.
    pub noticed: Option<Span>,
    /// When the team reported its last diagnosis, which supersedes earlier diagnoses.
    pub diagnosed: Option<Span>,
    /// When the last user-facing outage ended, if the team repaired it.
    pub repaired: Option<Span>,
    /// The total outage time of the worst-affected user-facing stream.
    pub outage: Span,
    /// The remarks, in order.
    pub remarks: Vec<Remark>,
}

/// A note, hint or status change during a game day.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Remark {
    /// The time since the last fault.
    pub after: Span,
    /// The type of remark.
    pub kind: RemarkKind,
    /// The text of the remark, which may be empty.
    pub text: String,
}

/// The type of a remark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum RemarkKind {
    /// The team noticed the symptom.
    Noticed,
    /// The team thinks that it knows the cause.
    Diagnosed,
    /// Any other note from the team.
    Note,
    /// A hint was given.
    Hint,
    /// recoup confirmed the repair: the user-facing streams are stable and the cluster is healthy.
    Mended,
    /// The facilitator stopped the game day.
    Stopped,
}

impl fmt::Display for RemarkKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RemarkKind::Mended => f.write_str("repaired"),
            kind => f.write_str(&format!("{kind:?}").to_lowercase()),
        }
    }
}
