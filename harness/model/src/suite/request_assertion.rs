//! The settings of assertions on the requests of clients.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{cluster::request::RequestMatch, quantity::Frequency, time::Span};

/// The settings of `watchesReturn`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WatchesReturn {
    /// Time limit, from the end of the last fault.
    pub within: Span,
    /// The watches that must return (default all).
    #[serde(default, rename = "match", skip_serializing_if = "RequestMatch::is_empty")]
    pub matching: RequestMatch,
}

/// The settings of `noRetryStorm`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NoRetryStorm {
    /// The highest rate at which one instance may repeat one request, over any 5 s, as in `10/s`.
    pub max: Frequency,
}
