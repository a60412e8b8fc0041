use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, Fault, load};
use crate::{
    action::Capability,
    defaults::{is_one, number},
    time::Span,
};

/// Time limit for the first answer. kube-proxy reports itself as unhealthy when a change has been pending for this long (twice
/// its `iptables.syncPeriod` of 30 s).
pub const ANSWER_LIMIT: Span = Span::seconds(60);

/// The shortest time for the measurements with one number of Services: nine of 3 s.
const MEASURING: Duration = Duration::from_secs(27);

/// `services:` creates Services in equal parts. Before the first part and after each one, it measures how long a new
/// Service, with a pod of the workload as its endpoint, takes to answer requests from every node. If the workload has an
/// `ingress`, so has each Service: requests go through the ingress controller, and times count from a change of the new
/// Ingress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ServicesStep {
    /// Number of Services, a multiple of `parts`. A machine with two cores creates about 10 per second.
    /// Removing them takes as long, and may continue after the experiment.
    pub count: u32,
    /// Number of parts (default 4).
    #[serde(default = "number::<4>")]
    pub parts: u32,
    /// Endpoints of each Service (default 1, a pod of the workload). If there are several, they are addresses without
    /// pods.
    #[serde(default = "number::<1>", skip_serializing_if = "is_one")]
    pub endpoints: u32,
    /// Time limit for creating and measuring; then all Services are removed. For each number of Services, 0 included, nine new
    /// ones are measured, which takes about 3 s each.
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
        load::SET_UP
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
        let parts = if *parts == 1 { String::new() } else { format!(" in {parts} parts") };
        format!("{count} Services with {endpoints} each, created{parts} within {duration}")
    }

    fn check(&self, refuse: &mut dyn FnMut(bool, &str, &str)) {
        let unequal = self.count == 0 || !self.count.is_multiple_of(self.parts);
        refuse(unequal, ".count", "must be a multiple of `parts`");
        refuse(self.endpoints == 0, ".endpoints", "must be at least 1");
        let short = self.duration < self.shortest_duration();
        refuse(short, ".for", "is too short: the measurements alone take 27 s for each number of Services");
    }
}
