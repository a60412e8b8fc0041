//! The result of a game day.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{suite::GameDay, time::Span};

/// How a team has dealt with a scenario. Times count from its last fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Debrief {
    /// The scenario.
    pub scenario: GameDay,
    /// The first remark that says so.
    pub noticed: Option<Span>,
    /// The last remark that says so: an earlier diagnosis was given up.
    pub diagnosed: Option<Span>,
    /// The end of the users' last outage, if the team has ended it.
    pub repaired: Option<Span>,
    /// All outages together, in the users' stream that had the most.
    pub outage: Span,
    /// The remarks, in order.
    pub remarks: Vec<Remark>,
}

/// Something that was said or found during a game day.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Remark {
    /// When.
    pub after: Span,
    /// What it is.
    pub kind: RemarkKind,
    /// Its words, if it has any.
    pub text: String,
}

/// The kinds of remarks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum RemarkKind {
    /// The team has seen the symptom itself.
    Noticed,
    /// The team thinks that it knows the cause.
    Diagnosed,
    /// Any other note of the team.
    Note,
    /// A hint was given.
    Hint,
    /// recoup has found the users' streams stable and the cluster healthy.
    Mended,
    /// The facilitator has ended the game.
    Stopped,
}

impl fmt::Display for RemarkKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}
