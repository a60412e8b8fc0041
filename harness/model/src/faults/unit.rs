use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, EvidenceCheck, Fault, Injection, InjectionError, Site, Target, all};
use crate::{
    action::{Capability, NodeAction, Unit},
    time::Span,
};

/// A short timeout is enough, because `systemctl stop` waits for the main process to exit.
const GONE_LIMIT: Duration = Duration::from_secs(10);

/// `unit:` stops a systemd unit and starts it again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UnitFault {
    /// The systemd unit: `kubelet` or `containerd`.
    pub unit: Unit,
    /// The target node, for example `worker`.
    pub on: Target,
    /// Duration of the fault, for example `30s`.
    #[serde(rename = "for")]
    pub duration: Span,
}

impl Fault for UnitFault {
    target_and_duration!();

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::StaysDown { process: self.unit.process(), graceful: false, manifest_removed: false }]
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::Systemd]
    }

    fn describe(&self, nodes: &str) -> String {
        format!("{}.service on {nodes} stopped for {}", self.unit.process(), self.duration)
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let unit = self.unit;
        let process = self.unit.process();
        let check = format!("{process} is not running on the node");
        let read = NodeAction::Inspect { process };
        let stopped =
            EvidenceCheck::new(site.node, check, read, GONE_LIMIT, |seen| seen.processes.is_empty());
        Ok(Injection {
            undo: all([NodeAction::UnitStart { unit }]),
            actions: all([NodeAction::UnitStop { unit }]),
            final_checks: vec![
                stopped.again(format!("{process} is still not running at the end of the fault")),
            ],
            checks: vec![stopped],
            ..Injection::default()
        })
    }
}
