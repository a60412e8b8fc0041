use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Effect, EvidenceCheck, Fault, IMMEDIATE_TIMEOUT, Injection, ProcedurePhase, Rebuild, Site, Target, all,
    procedure::{API_GRACE, api_ready, mark_dirty, share, task_injection},
};
use crate::{
    action::{Capability, Process},
    maintenance::Task,
    time::Span,
};

/// Two restarts of three API servers, each within its time limit.
const LONGEST: Span = Span::seconds(1000);

/// `rotateKeys:` rotates the signing key of service account tokens, and restarts one API server at a time.
/// This changes the cluster permanently.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RotateKeys {
    /// If `true`, all API servers accept both keys before any signs with the new key, and old tokens stay
    /// valid. If `false`, each API server replaces its signing and verification keys in one step.
    pub overlap: bool,
}

/// Changes keys on the node, and restarts its API server.
fn restart(node: &String, what: &str, changes: &[Task]) -> ProcedurePhase {
    ProcedurePhase::on(what, [node], |node| Injection {
        undo: all([Task::VerifyWithAllKeys]),
        checks: vec![api_ready(node)],
        ..task_injection(changes.iter().cloned().chain([Task::RestartApi { grace: API_GRACE }]))
    })
}

impl Fault for RotateKeys {
    fn on(&self) -> Option<&Target> {
        Some(&Target::ControlPlanes)
    }

    fn shortest_duration(&self) -> Span {
        Span::seconds(if self.overlap { 60 } else { 30 })
    }

    fn set_up(&self) -> Span {
        LONGEST
    }

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::Maintained { process: Process::KubeApiserver }]
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::Disposable, Capability::StaticPods, Capability::Certificates]
    }

    fn rebuilds(&self) -> Option<Rebuild> {
        Some(if self.overlap { Rebuild::Reusable } else { Rebuild::Spent })
    }

    fn describe(&self, nodes: &str) -> String {
        let how = if self.overlap { "verifying with both keys first" } else { "in one step" };
        format!("the service account signing key rotated on {nodes}, {how}")
    }

    fn procedure(&self, site: &Site<'_>) -> Vec<ProcedurePhase> {
        let mut phases = vec![
            mark_dirty(site, "the rotation of its service-account key did not end with a pass"),
            ProcedurePhase::of_task(site.hit.iter().take(1), &Task::GenerateKey),
            share(site),
        ];
        let verify = Task::VerifyWithKey { keep_old: self.overlap };
        let rounds = match self.overlap {
            true => vec![
                ("verifying with both keys", vec![verify]),
                ("signing with the new key", vec![Task::SignWithKey]),
            ],
            false => vec![("swapping the keys", vec![verify, Task::SignWithKey])],
        };
        for (what, changes) in rounds {
            phases.extend(site.hit.iter().map(|node| restart(node, what, &changes)));
        }
        phases.push(ProcedurePhase::on(Task::CheckSigning.name(), site.hit, |node| {
            let check = EvidenceCheck::of_task(
                node,
                "the API server signs with the new key",
                Task::CheckSigning,
                IMMEDIATE_TIMEOUT * 4,
            );
            Injection { checks: vec![check], ..Injection::default() }
        }));
        phases
    }
}
