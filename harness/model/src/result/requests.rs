//! The requests of the clients behind the proxy.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::time::Offset;

/// The requests of one client instance that have the same verb and resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RequestRow {
    /// The instance, for example `db/pg-0` or `kubelet on worker`.
    pub client: String,
    /// The verb and the resource, for example `patch endpoints`; or `other watches` or `other requests`.
    pub kind: String,
    /// The requests, by outcome and then by time.
    pub spans: Vec<RequestSpan>,
}

/// Requests with the same outcome that are close in time. A watch lasts for as long as it was open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RequestSpan {
    /// When the first request started.
    pub from: Offset,
    /// When the last request finished.
    pub to: Offset,
    /// The outcome of the requests.
    pub outcome: RequestOutcome,
    /// The number of requests. If a rule affected a watch, the watch counts only in the span after that.
    pub count: u32,
}

/// The outcome of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum RequestOutcome {
    /// The API server responded.
    Answered,
    /// No rule affected the request, but it received no response, or 401, 403, 429 or 5xx.
    Failed,
    /// The rule of a `requests` step affected the request.
    Hit,
}
