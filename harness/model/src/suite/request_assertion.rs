//! The settings of assertions on the requests of clients.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    cluster::request::{AnyOf, ApiRequest, RequestMatch},
    defaults::{is_one, number},
    quantity::Frequency,
    time::Span,
};

/// The settings of `watchesReturn`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WatchesReturn {
    /// Time limit for reopening the watches after the last fault ends, for example `1m`.
    pub within: Span,
    /// The watches that must be reopened, for example `{resource: pods}` (default: all watches).
    #[serde(default, rename = "match", skip_serializing_if = "RequestMatch::is_empty")]
    pub matching: RequestMatch,
}

/// The settings of `noRetryStorm`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NoRetryStorm {
    /// The maximum rate at which one instance may retry the same request in any 5 s window, for example
    /// `10/s`.
    pub max: Frequency,
}

/// The settings of `atMost`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AtMost {
    /// The requests to count, for example `{verb: create, resource: pods}`.
    #[serde(rename = "match")]
    pub matching: RequestMatch,
    /// The maximum number of matching requests that the API server may execute.
    pub count: u32,
    /// Counts only requests during this action of the first `exercise`, numbered from 1 (default: all
    /// requests since the baseline).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_action: Option<u32>,
}

/// The settings of `resumes`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Resumes {
    /// The watches or periodic requests that must resume, for example `{verb: watch, resource: widgets}`.
    #[serde(rename = "match")]
    pub matching: RequestMatch,
    /// Time limit for resuming after the last fault ends, for example `1m`.
    pub within: Span,
    /// The number of different watches that must be open, or of instances that must send the request (default 1).
    #[serde(default = "number::<1>", skip_serializing_if = "is_one")]
    pub count: u32,
    /// Set to `true` if the client opens the watch lazily (default false). Then only containers that had the
    /// watch and are still running must reopen it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub on_demand: bool,
}

impl Resumes {
    /// Whether the assertion applies to watches.
    pub fn is_of_watches(&self) -> bool {
        self.matching.allows("watch")
    }

    /// Names the requests, for example `watch widgets` or `patch pods/status web`.
    pub fn title(&self) -> String {
        self.matching.title()
    }
}

impl RequestMatch {
    /// Names the requests, for example `watch widgets` or `patch pods/status web`.
    pub fn title(&self) -> String {
        let words =
            |field: &Option<AnyOf>| field.as_ref().map(|any| any.words().join(" or ")).unwrap_or_default();
        let RequestMatch { verb, resource, subresource, name, .. } = self;
        let request = ApiRequest {
            verb: words(verb),
            resource: words(resource),
            subresource: words(subresource),
            name: words(name),
            ..ApiRequest::default()
        };
        request.to_string()
    }
}
