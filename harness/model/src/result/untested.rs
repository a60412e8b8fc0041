//! What the user asked a run to test, and what the run did not test.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::acceptance::Question;

/// What the user asked for. A run with a selection must test all its experiments, except those that lack a consent or
/// do not apply to the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Selection {
    /// The experiment IDs and ID prefixes that the user named. At least one experiment of each must run.
    pub names: Vec<String>,
    /// The questions of an acceptance file. If there are any, only those of the level `must` decide the verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub questions: Vec<Question>,
}

/// Something that a run did not test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[non_exhaustive]
pub struct Untested {
    /// The type of the subject.
    pub kind: UntestedKind,
    /// The experiment's ID, the risk's rule and object, or the cluster's name.
    pub subject: String,
    /// What is missing, and how to supply it.
    pub why: String,
    /// Whether the user asked for the subject, so that the run cannot pass.
    pub required: bool,
}

impl Untested {
    /// Creates an entry.
    pub fn new(kind: UntestedKind, subject: &str, why: String, required: bool) -> Untested {
        Untested { kind, subject: subject.to_owned(), why, required }
    }
}

/// The type of something that a run did not test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum UntestedKind {
    /// An experiment was skipped.
    Experiment,
    /// An experiment ran without one of its parts.
    Part,
    /// A risk predicts an outage, and is neither tested nor accepted.
    Risk,
    /// A read of the cluster's configuration failed, so risks may be missing.
    Inspection,
}
