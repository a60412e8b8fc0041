//! The requests of the clients behind the proxy.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::time::Offset;

/// One kind of requests of one instance of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RequestRow {
    /// The instance, as in `db/pg-0` or `kubelet on worker`.
    pub client: String,
    /// The verb and the resource, as in `patch endpoints`; or `other watches` or `other requests`.
    pub kind: String,
    /// The requests, by outcome and then by time.
    pub spans: Vec<RequestSpan>,
}

/// Requests with the same outcome that are close in time. A watch lasts for as long as it was open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RequestSpan {
    /// When the first one began.
    pub from: Offset,
    /// When the last one ended.
    pub to: Offset,
    /// Their outcome.
    pub outcome: RequestOutcome,
    /// Their number. A watch that was hit counts only in the span after the hit.
    pub count: u32,
}

/// What became of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum RequestOutcome {
    /// The API server answered it.
    Answered,
    /// It got no answer, or 401, 403, 429 or 5xx, without a rule.
    Failed,
    /// A rule hit it.
    Hit,
}
