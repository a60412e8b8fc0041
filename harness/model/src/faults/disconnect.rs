use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, EvidenceCheck, Fault, Injection, Site, Target, all, capability_of};
use crate::{
    action::{Capability, NodeAction, Process},
    time::Span,
};

/// A silent connection has a packet at least every 30 s, when the client sends a ping.
const SHORTEST: Span = Span::seconds(35);

/// `disconnect:` drops the packets between a component and the API server, so that it runs on outdated state. The
/// node's new connections to the same address are dropped as well; other components keep those that they have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Disconnect {
    /// The component: a client of the API server.
    pub process: Process,
    /// The node.
    pub on: Target,
    /// Duration of the fault, at least 35s.
    #[serde(rename = "for")]
    pub duration: Span,
}

impl Fault for Disconnect {
    target_and_duration!();

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::Disconnected { process: self.process }]
    }

    fn needs(&self) -> Vec<Capability> {
        [Capability::PacketFilter].into_iter().chain(capability_of(self.process)).collect()
    }

    fn describe(&self, nodes: &str) -> String {
        format!("{} on {nodes} disconnected from the API server for {}", self.process, self.duration)
    }

    fn check(&self, refuse: &mut dyn FnMut(bool, &str, &str)) {
        let serves = matches!(self.process, Process::Etcd | Process::KubeApiserver | Process::Containerd);
        refuse(serves, ".process", "is no client of the API server");
        // The packet filter sees the API server's own address instead, and would let new connections through.
        let by_service = self.process == Process::PodNetworkDaemon;
        refuse(by_service, ".process", "reaches the API server by a Service, which cannot be cut off");
        let message = "must be at least 35s, because a silent connection has few packets";
        refuse(self.duration < SHORTEST, ".for", message);
    }

    fn injection(&self, site: &Site<'_>) -> Result<Injection, String> {
        let process = self.process;
        let tag = site.tag.to_owned();
        let dropped = EvidenceCheck::new(
            site.node,
            format!("packets between {process} and the API server were dropped"),
            NodeAction::DropCount { tag: tag.clone() },
            Duration::ZERO,
            |seen| seen.packets > 0,
        );
        Ok(Injection {
            undo: all([NodeAction::DropRemove { tag: tag.clone() }]),
            actions: all([NodeAction::Disconnect { process, tag }]),
            final_checks: vec![dropped],
            ..Injection::default()
        })
    }
}
