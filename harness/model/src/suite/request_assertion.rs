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

/// The settings of `atMost`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AtMost {
    /// The requests, as in `{verb: create, resource: pods}`.
    #[serde(rename = "match")]
    pub matching: RequestMatch,
    /// The most of them that the API server may carry out.
    pub count: u32,
    /// Only those during this action of the first `exercise`, counted from 1 (default: all since the baseline).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_action: Option<u32>,
}

/// The settings of `resumes`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Resumes {
    /// The watches, as in `{verb: watch, resource: widgets}`, or the requests that the clients send regularly.
    #[serde(rename = "match")]
    pub matching: RequestMatch,
    /// Time limit, from the end of the last fault.
    pub within: Span,
    /// The number of different watches that must be open, or of instances that must send the request (default 1).
    #[serde(default = "number::<1>", skip_serializing_if = "is_one")]
    pub count: u32,
    /// A client opens the watch only when it needs it, so only a container that had it and still runs must have it again
    /// (default false).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub on_demand: bool,
}

impl Resumes {
    /// True if it is about watches.
    pub fn is_of_watches(&self) -> bool {
        self.matching.allows("watch")
    }

    /// As in `watch widgets`, or `patch pods/status web`.
    pub fn title(&self) -> String {
        self.matching.title()
    }
}

impl RequestMatch {
    /// As in `watch widgets`, or `patch pods/status web`.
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
