use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, EvidenceCheck, Fault, Injection, InjectionError, Site, Target, all, capability_of};
use crate::{
    action::{Capability, NodeAction, Process},
    time::Span,
};

/// client-go pings an idle HTTP/2 connection after 30 s, so a shorter fault may drop no packets. See
/// `readIdleTimeoutSeconds` in
/// <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/util/net/http.go>.
const SHORTEST: Span = Span::seconds(35);

/// `disconnect:` drops the packets between a component and the API server, so that the component runs with a
/// stale cache. New connections from the node to the same address are dropped too. Other components keep
/// their open connections.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Disconnect {
    /// The component, for example `kube-proxy`. It must be a client of the API server.
    pub process: Process,
    /// The target node, for example `worker`.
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

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        let serves = matches!(self.process, Process::Etcd | Process::KubeApiserver | Process::Containerd);
        reject_if(serves, ".process", "is not a client of the API server");
        // The packet filter sees the API server's IP instead of the ClusterIP, and would allow new
        // connections.
        let by_service = self.process == Process::PodNetworkDaemon;
        reject_if(
            by_service,
            ".process",
            "connects to the API server through a Service, which this step cannot block",
        );
        let message =
            "must be at least 35s, because an idle connection may send no packets in a shorter time";
        reject_if(self.duration < SHORTEST, ".for", message);
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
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
