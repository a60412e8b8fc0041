use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Effect, Fault, Injection, InjectionError, Site, Target, all, capability_of,
    static_pod::not_running_checks,
};
use crate::{
    action::{Capability, NodeAction, Process},
    time::Span,
};

/// `containerDown:` kills a containerized component and prevents its restart. For static pods, use
/// `staticPod`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ContainerDown {
    /// The component: `kube-proxy` or `pod-network-daemon`.
    pub process: Process,
    /// The target node, for example `worker`.
    pub on: Target,
    /// Duration of the fault, for example `30s`.
    #[serde(rename = "for")]
    pub duration: Span,
}

impl Fault for ContainerDown {
    target_and_duration!();

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::StaysDown { process: self.process, graceful: false, manifest_removed: false }]
    }

    fn needs(&self) -> Vec<Capability> {
        [Capability::Signal].into_iter().chain(capability_of(self.process)).collect()
    }

    fn describe(&self, nodes: &str) -> String {
        format!("{} on {nodes} killed and kept down for {}", self.process, self.duration)
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        let other = !matches!(self.process, Process::KubeProxy | Process::PodNetworkDaemon);
        reject_if(
            other,
            ".process",
            "must be kube-proxy or pod-network-daemon; for other components, use `staticPod` or `unit`",
        );
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let process = self.process;
        let [first, last] = not_running_checks(site, process, self.duration);
        Ok(Injection {
            undo: all([NodeAction::ContainerRelease { process }]),
            actions: all([NodeAction::ContainerHold { process }]),
            checks: vec![first],
            final_checks: vec![last],
            ..Injection::default()
        })
    }
}
