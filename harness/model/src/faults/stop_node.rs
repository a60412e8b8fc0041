use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, EvidenceCheck, Fault, IMMEDIATE_TIMEOUT, Injection, InjectionError, Site, Target, all};
use crate::{
    action::{Capability, NodeAction},
    time::Span,
};

/// `stopNode:` powers a node off without a graceful shutdown, and powers it on afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StopNode {
    /// The target node, for example `worker`.
    pub on: Target,
    /// Duration of the fault, for example `30s`.
    #[serde(rename = "for")]
    pub duration: Span,
}

impl Fault for StopNode {
    target_and_duration!();

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::NodeStops]
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::StopNode]
    }

    fn describe(&self, nodes: &str) -> String {
        format!("{nodes} powered off for {}", self.duration)
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let check = "the node is powered off";
        let stopped =
            EvidenceCheck::new(site.node, check, NodeAction::InspectNode, IMMEDIATE_TIMEOUT, |seen| {
                seen.stopped
            });
        Ok(Injection {
            undo: all([NodeAction::StartNode]),
            actions: all([NodeAction::StopNode]),
            final_checks: vec![stopped.again("the node is still off at the end of the fault")],
            checks: vec![stopped],
            ..Injection::default()
        })
    }
}
