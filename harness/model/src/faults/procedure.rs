//! Maintenance procedures: sequences of phases across nodes, for example "stop all, restore all, start all".

use std::time::Duration;

use super::{EvidenceCheck, Injection, Site, all};
use crate::{maintenance::Task, time::Span};

/// The time limit for a static pod to serve: the kubelet's file check, its restart back-off, and the start itself.
pub(super) const RESTART_TIMEOUT: Duration = Duration::from_secs(150);

/// How long an API server may finish in-flight requests after SIGTERM. Its clients move to other servers
/// immediately.
pub(super) const API_GRACE: Span = Span::seconds(3);

const API_READY: &str = "the API server is ready";
pub(super) const UPGRADED: &str = "kubeadm upgraded the node";
pub(super) const NEW_VERSION: &str = "the node runs the new version";
pub(super) const OLD_KUBELET: &str = "only the kubelet still runs the old version";
pub(super) const WORKLOAD_READY: &str = "the echo pods are ready";
pub(super) const RESTORED: &str = "the etcd member serves the restored data";
pub(super) const REPLACED: &str = "a new voting member replaced the old etcd member";

/// A phase of a procedure. Its injections run concurrently, and are undone only if the procedure does not
/// complete.
#[derive(Clone, Default)]
pub struct ProcedurePhase {
    /// A human-readable description of the phase.
    pub what: String,
    /// The injection for each node.
    pub injections: Vec<(String, Injection)>,
    /// The pause between verifying this phase and starting the next.
    pub pause: Duration,
}

/// Whether recoup can reuse a cluster that a step changed permanently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rebuild {
    /// The cluster is reused if the experiment passes.
    Reusable,
    /// The cluster is never reused, because it differs from its profile or node image.
    Spent,
}

impl ProcedurePhase {
    /// A phase with an injection on each of these nodes.
    pub(super) fn on<'a>(
        what: impl Into<String>,
        nodes: impl IntoIterator<Item = &'a String>,
        injection: impl Fn(&String) -> Injection,
    ) -> ProcedurePhase {
        let injections = nodes.into_iter().map(|node| (node.clone(), injection(node))).collect();
        ProcedurePhase { what: what.into(), injections, pause: Duration::ZERO }
    }

    /// A phase with one task on each of these nodes.
    pub(super) fn of_task<'a>(nodes: impl IntoIterator<Item = &'a String>, task: &Task) -> ProcedurePhase {
        ProcedurePhase::on(task.name(), nodes, |_| task_injection([task.clone()]))
    }

    /// The same phase with a pause after it.
    pub(super) fn then_pause(self, pause: Duration) -> ProcedurePhase {
        ProcedurePhase { pause, ..self }
    }
}

/// An injection that runs these tasks, without an undo or evidence checks.
pub(super) fn task_injection(tasks: impl IntoIterator<Item = Task>) -> Injection {
    Injection { actions: all(tasks), ..Injection::default() }
}

/// Marks the cluster as dirty on the target nodes. This must precede any permanent change.
pub(super) fn mark_dirty(site: &Site<'_>, why: &str) -> ProcedurePhase {
    ProcedurePhase::of_task(site.hit, &Task::MarkDirty { why: why.to_owned() })
}

/// Copies the first node's shared file to the step's other nodes.
pub(super) fn share(site: &Site<'_>) -> ProcedurePhase {
    let from = site.hit.first().cloned().unwrap_or_default();
    ProcedurePhase::of_task(site.hit.iter().skip(1), &Task::Receive { from })
}

/// Evidence that the node's API server is ready.
pub(super) fn api_ready(node: &str) -> EvidenceCheck {
    EvidenceCheck::of_task(node, API_READY, Task::CheckApi, RESTART_TIMEOUT).outcome()
}
