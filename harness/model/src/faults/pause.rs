use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, EvidenceCheck, Fault, IMMEDIATE_TIMEOUT, Injection, InjectionError, Site, Target, all};
use crate::{
    action::{Capability, NodeAction},
    time::Span,
};

/// `pause:` freezes all processes of a node, and resumes them afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PauseFault {
    /// The target node, for example `worker`.
    pub on: Target,
    /// Duration of the fault, for example `30s`.
    #[serde(rename = "for")]
    pub duration: Span,
}

impl Fault for PauseFault {
    target_and_duration!();

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::NodeHangs]
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::Pause]
    }

    fn describe(&self, nodes: &str) -> String {
        format!("{nodes} paused for {}", self.duration)
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let check = "the node is paused";
        let paused =
            EvidenceCheck::new(site.node, check, NodeAction::InspectNode, IMMEDIATE_TIMEOUT, |seen| {
                seen.paused
            });
        Ok(Injection {
            undo: all([NodeAction::Unpause]),
            actions: all([NodeAction::Pause]),
            final_checks: vec![paused.again("the node is still paused at the end of the fault")],
            checks: vec![paused],
            ..Injection::default()
        })
    }
}
