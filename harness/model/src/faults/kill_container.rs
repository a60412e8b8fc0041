use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Compare, Effect, EvidenceCheck, Fault, IMMEDIATE_TIMEOUT, Injection, InjectionError, Reading, Site,
    Target, all, shown,
};
use crate::action::{Capability, NodeAction, ProcessId, Signal};

/// `killContainer:` sends SIGKILL to the container of one of recoup's echo pods (`workload`). It acts on
/// the node, without the API server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct KillContainer {
    /// The node of the pod, for example `workloadNode`.
    pub on: Target,
}

impl Fault for KillContainer {
    fn on(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::ContainerEnds]
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::Signal]
    }

    fn describe(&self, nodes: &str) -> String {
        format!("SIGKILL to an echo pod's container on {nodes}")
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let pod = site.ready_echo_pod()?.name.clone();
        let signal = |signal| NodeAction::SignalPod { pod: pod.clone(), signal };
        let ids = |reading: &Reading| -> Vec<ProcessId> {
            reading.report.processes.iter().map(|process| process.id.clone()).collect()
        };
        let gone = EvidenceCheck {
            node: site.node.to_owned(),
            check: "the container's process exited".into(),
            // SIGCONT does not affect a running process, so this only lists the processes.
            read: signal(Signal::Cont).into(),
            within: IMMEDIATE_TIMEOUT,
            is_outcome: false,
            compare: Compare::Before,
            shows: Arc::new(move |before, now| {
                let before = before.map(ids).unwrap_or_default();
                let now = ids(now);
                shown(!before.is_empty() && before.iter().all(|id| !now.contains(id)))
            }),
        };
        Ok(Injection { actions: all([signal(Signal::Kill)]), checks: vec![gone], ..Injection::default() })
    }
}
