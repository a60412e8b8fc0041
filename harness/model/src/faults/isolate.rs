use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{DropFault, Effect, Fault, Injection, InjectionError, Site, Target, all};
use crate::{
    action::{Capability, NodeAction},
    time::Span,
};

/// `isolate:` cuts a node off the network. Its processes keep running, and recoup's node agent stays reachable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[non_exhaustive]
pub struct Isolate {
    /// The target node, for example `worker`.
    pub on: Target,
    /// Duration of the fault, for example `90s`.
    #[serde(rename = "for")]
    pub duration: Span,
}

impl Fault for Isolate {
    target_and_duration!();

    /// The other nodes cannot tell an isolated node from a frozen one.
    fn effects(&self) -> Vec<Effect> {
        vec![Effect::NodeHangs]
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::PacketFilter]
    }

    fn needs_real(&self) -> Option<&'static str> {
        Some("network interfaces")
    }

    fn describe(&self, nodes: &str) -> String {
        format!("{nodes} cut off from the network for {}", self.duration)
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let filter = DropFault { duration: self.duration, ..DropFault::default() }.build_injection(site)?;
        Ok(Injection { actions: all([NodeAction::Isolate { tag: site.tag.to_owned() }]), ..filter })
    }
}
