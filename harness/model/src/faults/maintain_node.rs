use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, Fault, Injection, InjectionError, Site, StopNode, Target, all};
use crate::{
    action::NodeAction,
    defaults::{number, seconds},
    time::Span,
};

/// `maintainNode:` cordons a node, evicts its pods, waits for their replacements, and uncordons the node. The
/// experiment fails if the drain hangs, or if a workload that is meant to survive drops requests. To send requests,
/// assert that `new-connections` and `keep-alive` recover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MaintainNode {
    /// The target node, for example `worker`. By default, the experiment runs once for each node that has a pod to
    /// evict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<Target>,
    /// Without `on`, the maximum number of nodes (default 10). On a larger cluster, recoup chooses nodes that together
    /// run every workload.
    #[serde(default = "number::<10>")]
    pub max_nodes: u32,
    /// If `true`, recoup also shuts the drained node down cleanly and boots it, on kind or with a driver that has the
    /// operation `shut-down-node` (default false).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reboot: bool,
    /// For how long the drain may make no progress (default 5m).
    #[serde(default = "seconds::<300>")]
    pub within: Span,
}

impl Fault for MaintainNode {
    fn on(&self) -> Option<&Target> {
        self.on.as_ref()
    }

    fn duration(&self) -> Option<Span> {
        Some(self.within)
    }

    fn shortest_duration(&self) -> Span {
        Span::default()
    }

    fn needs_real(&self) -> Option<&'static str> {
        Some(super::OBJECTS)
    }

    fn effects(&self) -> Vec<Effect> {
        [Effect::Cordoned, Effect::Drained]
            .into_iter()
            .chain(self.reboot.then_some(Effect::NodeStops))
            .collect()
    }

    fn describe(&self, nodes: &str) -> String {
        let nodes: &str = if self.on.is_some() { nodes } else { "each node with pods to evict" };
        format!("{nodes} drained, {}and then uncordoned", if self.reboot { "rebooted, " } else { "" })
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        reject_if(self.within.0.is_zero(), ".within", "must be longer than 0 s");
        reject_if(self.max_nodes == 0, ".maxNodes", "must be at least 1");
        let is_several: bool = self.on.as_ref().is_some_and(Target::is_all);
        reject_if(is_several, ".on", "must select one node; omit it to drain the nodes in turn");
    }
}

/// The reboot of a `maintainNode` step: like `stopNode`, but with a clean shutdown.
pub struct CleanShutdown(pub StopNode);

impl CleanShutdown {
    /// The node stays off only for long enough to verify that.
    pub fn of(node: &str) -> CleanShutdown {
        CleanShutdown(StopNode { on: Target::Node(node.to_owned()), duration: Span::seconds(3) })
    }
}

impl Fault for CleanShutdown {
    fn duration(&self) -> Option<Span> {
        self.0.duration()
    }

    /// A deadline must not power the node on while it still shuts down.
    fn set_up(&self) -> Span {
        Span(NodeAction::ShutDownNode.time_limit().unwrap_or_default())
    }

    fn effects(&self) -> Vec<Effect> {
        self.0.effects()
    }

    fn describe(&self, nodes: &str) -> String {
        format!("{nodes} shut down")
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        Ok(Injection { actions: all([NodeAction::ShutDownNode]), ..self.0.build_injection(site)? })
    }
}
