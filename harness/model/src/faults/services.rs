use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, Fault, load};
use crate::{
    action::Capability,
    defaults::{is_one, number},
    time::Span,
};

/// The timeout for a new Service's first response. kube-proxy reports itself as unhealthy when a change is
/// pending for this long: twice its `iptables.syncPeriod` of 30 s. See
/// <https://kubernetes.io/docs/reference/networking/virtual-ips/#external-traffic-policy>.
pub const ANSWER_LIMIT: Span = Span::seconds(60);

/// The minimum duration of one round of measurements: nine samples of 3 s each.
const MEASURING: Duration = Duration::from_secs(27);

/// `services:` creates Services in equal batches. Before the first batch and after each batch, it measures
/// how long a new Service takes to respond from every node. The new Service's endpoint is an echo pod. If
/// `workload.ingress` is set, each Service also has an Ingress. Requests then go through the ingress
/// controller, and times are measured from a change to the new Ingress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ServicesStep {
    /// The number of Services, which must be a multiple of `parts`. A host with two cores creates about 10
    /// per second. Deleting them takes equally long.
    pub count: u32,
    /// The number of batches (default 4).
    #[serde(default = "number::<4>")]
    pub parts: u32,
    /// The number of endpoints per Service (default 1). A single endpoint is an echo pod. Multiple endpoints
    /// are IP addresses without pods.
    #[serde(default = "number::<1>", skip_serializing_if = "is_one")]
    pub endpoints: u32,
    /// Time limit for creating and measuring the Services. Deleting them has the same limit again. Allow about 27 s
    /// (nine samples of 3 s) for the measurements before the first batch, and again after each batch.
    #[serde(rename = "for")]
    pub duration: Span,
}

impl Fault for ServicesStep {
    fn duration(&self) -> Option<Span> {
        Some(self.duration)
    }

    fn shortest_duration(&self) -> Span {
        Span(MEASURING * self.parts.saturating_add(1))
    }

    fn set_up(&self) -> Span {
        load::SETUP_TIMEOUT
    }

    fn clean_up(&self) -> Span {
        self.duration
    }

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::RequestLoad]
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::KubeProxy, Capability::RequestLoad]
    }

    fn describe(&self, _nodes: &str) -> String {
        let endpoints =
            if self.endpoints == 1 { "one endpoint" } else { &format!("{} endpoints", self.endpoints) };
        let ServicesStep { count, parts, duration, .. } = self;
        let parts = if *parts == 1 { String::new() } else { format!(" in {parts} batches") };
        format!("{count} Services with {endpoints} each, created{parts} within {duration}")
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        let unequal = self.count == 0 || !self.count.is_multiple_of(self.parts);
        reject_if(unequal, ".count", "must be a multiple of `parts`");
        reject_if(self.endpoints == 0, ".endpoints", "must be at least 1");
        let short = self.duration < self.shortest_duration();
        reject_if(
            short,
            ".for",
            "is too short: the measurements take 27 s at the start and after each batch",
        );
    }
}
