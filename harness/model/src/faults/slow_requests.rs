use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, Fault};
use crate::{
    action::Capability,
    defaults::{number, seconds},
    time::Span,
};

/// `slowRequests:` sends concurrent requests through the ingress controller. The echo pods respond only
/// after the controller's upstream timeout. Requires `workload.ingress`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SlowRequestsStep {
    /// Number of requests (default 20).
    #[serde(default = "number::<20>")]
    pub count: u32,
    /// How long the echo pods take to respond (default and maximum 20s). recoup requests an upstream
    /// timeout of 5 s from the controller.
    #[serde(default = "seconds::<20>")]
    pub takes: Span,
    /// Time limit for the ingress controller to give up on all requests, for example `30s`.
    #[serde(rename = "for")]
    pub duration: Span,
}

impl Fault for SlowRequestsStep {
    fn duration(&self) -> Option<Span> {
        Some(self.duration)
    }

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::RequestLoad]
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::Ingress]
    }

    fn describe(&self, _nodes: &str) -> String {
        format!(
            "{} requests through the ingress controller, to which the echo pods respond after {}",
            self.count, self.takes
        )
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        reject_if(self.count == 0, ".count", "must be at least 1");
        let longest = Span::seconds(20);
        reject_if(
            self.takes.0.is_zero() || self.takes > longest,
            ".takes",
            "must be more than 0s, and at most 20s",
        );
    }
}
