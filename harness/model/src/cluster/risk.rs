//! Risks: settings that may keep a cluster from surviving a fault. A risk never affects a verdict.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::function::ClusterFunction;
use crate::time::Span;

/// What recoup found in a cluster's configuration before the first fault.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Inspection {
    /// The name of the cluster.
    pub cluster: String,
    /// The risks.
    pub risks: Vec<Risk>,
    /// What recoup could not inspect, each with the reason.
    pub uninspected: Vec<String>,
    /// How long the inspection took.
    pub duration: Span,
}

/// A setting that may keep the cluster from surviving a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Risk {
    /// The rule that found the risk, for example `single-api-server`.
    pub rule: String,
    /// The event that would turn the risk into a failure.
    pub trigger: RiskTrigger,
    /// The nodes on which that event matters.
    pub nodes: Vec<String>,
    /// What recoup read, and where.
    pub evidence: String,
    /// What to change.
    pub fix: String,
}

/// The event that turns a risk into a failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum RiskTrigger {
    /// The node is lost. These functions may then fail.
    NodeLoss(Vec<ClusterFunction>),
    /// The node's API server is lost, alone or with its node. These functions may then fail.
    ApiServerLoss(Vec<ClusterFunction>),
    /// The node boots.
    Boot,
    /// This component starts again, alone or with its node.
    Restart(String),
    /// This component crashes while its node keeps running.
    Crash(String),
    /// No fault is needed, or recoup cannot tell which.
    Unknown,
}

impl fmt::Display for Risk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}. {}.", self.evidence, self.fix)
    }
}
