use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, EvidenceCheck, Fault, Injection, InjectionError, Site, Target, all};
use crate::{
    action::{Capability, Direction, DropRule, NodeAction},
    time::Span,
};

/// The timeout for the first dropped packet. The kubelet probes an echo pod every second.
const PROBED_WITHIN: Duration = Duration::from_secs(10);

/// `unready:` drops the packets from a node to one of its echo pods (`workload`). The pod fails its
/// readiness probe, but still serves requests from other nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Unready {
    /// The node of the pod, for example `workloadNode`.
    pub on: Target,
    /// Duration of the fault, for example `30s`.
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
        format!("an echo pod on {nodes} made unready for {}", self.duration)
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let pod = site.ready_echo_pod()?;
        let address = pod.ip.clone().ok_or_else(|| InjectionError::NoPodIp { pod: pod.name.clone() })?;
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
