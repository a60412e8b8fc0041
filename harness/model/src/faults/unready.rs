use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, EvidenceCheck, Fault, Injection, Site, Target, all};
use crate::{
    action::{Capability, Direction, DropRule, NodeAction},
    time::Span,
};

/// The kubelet probes a pod of the workload every second.
const PROBED_WITHIN: Duration = Duration::from_secs(10);

/// `unready:` makes a pod of the workload fail its readiness probe while it still serves other nodes: packets from its
/// own node to it are dropped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Unready {
    /// The pod's node.
    pub on: Target,
    /// Duration of the fault.
    #[serde(rename = "for")]
    pub duration: Span,
}

impl Fault for Unready {
    target_and_duration!();

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::PodUnready]
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::PacketFilter]
    }

    fn describe(&self, nodes: &str) -> String {
        format!("a pod of the workload on {nodes} unready for {}", self.duration)
    }

    fn injection(&self, site: &Site<'_>) -> Result<Injection, String> {
        let pod = site.ready_pod()?;
        let address = pod.ip.clone().ok_or_else(|| format!("{} has no address", pod.name))?;
        let tag = site.tag.to_owned();
        let only = Some(Direction::FromNode);
        let rule = DropRule { tag: tag.clone(), peers: vec![address], ports: Vec::new(), only };
        let dropped = EvidenceCheck::new(
            site.node,
            "packets from the node to the pod were dropped",
            NodeAction::DropCount { tag: tag.clone() },
            PROBED_WITHIN.min(self.duration.0),
            |seen| seen.packets > 0,
        );
        Ok(Injection {
            undo: all([NodeAction::DropRemove { tag }]),
            actions: all([NodeAction::DropAdd { rule }]),
            checks: vec![dropped],
            ..Injection::default()
        })
    }
}
