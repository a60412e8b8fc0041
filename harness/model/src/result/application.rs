//! Results for the user's application.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{AssertionResult, Verdict};
use crate::time::{Offset, Span};

/// The name prefix of a pod's [`super::StateRow`].
pub const APPLICATION_POD: &str = "pod ";

/// The health of the application during the experiment. The application consists of the objects that the
/// setup applies, and those that streams and steps refer to.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ApplicationResult {
    /// Whether everything that was ready before the fault is ready at the end.
    pub whole: AssertionResult,
    /// When the API first showed that the application was unhealthy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub harmed: Option<Offset>,
    /// The application's pods, including pods that were created or deleted during the experiment.
    pub pods: Vec<PodResult>,
}

/// Separate verdicts for the cluster and for the application of `--app`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AppVerdicts {
    /// The application's name.
    pub app: String,
    /// The cluster's verdict, based on every condition that does not belong to the application.
    pub cluster: Verdict,
    /// The application's verdict, based on its assertions, streams and pods. Skipped if none of them could be
    /// checked.
    pub application: Verdict,
}

/// A pod of the application.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PodResult {
    /// The pod, as `NAMESPACE/NAME`.
    pub name: String,
    /// The pod's node.
    pub node: String,
    /// The number of container restarts during the experiment.
    pub restarts: u32,
    /// How long the API showed the pod as not ready.
    pub not_ready: Span,
    /// The pod's final status, for example `Ready`, `CrashLoopBackOff` or `Deleted`.
    pub status: String,
}
