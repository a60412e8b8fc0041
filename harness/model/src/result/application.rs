//! What became of the user's application.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{AssertionResult, Verdict};
use crate::time::{Offset, Span};

/// How the name of a pod's [`super::StateRow`] begins.
pub const APPLICATION_POD: &str = "pod ";

/// What became of the application: what the set-up applies, and what streams and steps name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ApplicationResult {
    /// Whether everything that was ready before the fault is ready at the end.
    pub whole: AssertionResult,
    /// When the API first showed that something was missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub harmed: Option<Offset>,
    /// Its pods, also those that came or went.
    pub pods: Vec<PodResult>,
}

/// A verdict each for the cluster and for the application that was put under an experiment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AppVerdicts {
    /// The application's name.
    pub app: String,
    /// By everything that is not the application's.
    pub cluster: Verdict,
    /// By its assertions, its streams and its pods. Skipped if nothing of it could be checked.
    pub application: Verdict,
}

/// A pod of the application.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PodResult {
    /// `NAMESPACE/NAME`
    pub name: String,
    /// Its node.
    pub node: String,
    /// The restarts of its containers during the experiment.
    pub restarts: u32,
    /// For how long the API showed it as not ready.
    pub not_ready: Span,
    /// Its state at the end, as in `Ready`, `CrashLoopBackOff` or `Deleted`.
    pub status: String,
}
