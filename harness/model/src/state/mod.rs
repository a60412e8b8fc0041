//! Settings for checking a cluster's state: canaries, rules and known issues.

pub mod canaries;
pub mod known_issues;
pub mod placement;
mod rule;
pub mod version;

pub use rule::{Level, RuleName};

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use known_issues::KnownIssue;

/// The expected fields of the canaries after the last step, by group and path.
pub type FinalState = BTreeMap<String, crate::cluster::digest::Fields>;

/// How an experiment checks the state of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct StateChecks {
    /// The names of the canaries. Every rule is enforced on them.
    pub canaries: Vec<String>,
    /// More canaries, which are added to `canaries` on a kind cluster and omitted elsewhere.
    pub optional_canaries: Vec<String>,
    /// The rules that are enforced on every object.
    pub rules: Vec<RuleName>,
    /// What the rule `final-state` expects.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub final_state: FinalState,
    /// Whether every violation fails the experiment, even a known issue.
    pub strict: bool,
    /// The known issues. They are part of the record, so that a later release reaches the same verdict.
    pub known_issues: Vec<KnownIssue>,
}

impl StateChecks {
    /// Whether the verdict depends on the state.
    pub fn is_enforced(&self) -> bool {
        self.strict || !self.canaries.is_empty() || !self.rules.is_empty()
    }

    pub(crate) fn is_default(&self) -> bool {
        *self == StateChecks::default()
    }
}
