//! Maintenance procedures as data: phases across nodes, as in "stop all, restore all, start all".

use std::time::Duration;

use super::{EvidenceCheck, Injection, Site, all};
use crate::{maintenance::Task, time::Span};

/// The time limit for a static pod to serve: the kubelet's file check, its restart back-off, and the start itself.
pub(super) const BACK_LIMIT: Duration = Duration::from_secs(150);

/// An API server sends its clients away as soon as it gets SIGTERM, and answers their requests within this time.
pub(super) const API_GRACE: Span = Span::seconds(3);

const API_READY: &str = "the API server is ready";
pub(super) const UPGRADED: &str = "kubeadm has upgraded the node";
pub(super) const NEW_VERSION: &str = "the node runs the new version";
pub(super) const OLD_KUBELET: &str = "only its kubelet still runs the old version";
pub(super) const WORKLOAD_READY: &str = "the workload is ready";
pub(super) const RESTORED: &str = "the member serves the restored data";
pub(super) const REPLACED: &str = "another member votes in its place";

/// A phase of a procedure. Its injections are carried out at once. Their undos are needed only if the procedure is not
/// completed.
#[derive(Clone, Default)]
pub struct ProcedurePhase {
    /// What it does, for people.
    pub what: String,
    /// Its injections, by node.
    pub injections: Vec<(String, Injection)>,
    /// The time between its evidence and the next phase.
    pub pause: Duration,
}

/// What becomes of a cluster that a step changes for good.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rebuild {
    /// It is used again if the experiment passes.
    Reusable,
    /// It is never used again, because it differs from its profile or its image.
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
        ProcedurePhase::on(task.name(), nodes, |_| doing([task.clone()]))
    }

    /// The same phase with a pause after it.
    pub(super) fn then_pause(self, pause: Duration) -> ProcedurePhase {
        ProcedurePhase { pause, ..self }
    }
}

/// An injection of nothing but these tasks.
pub(super) fn doing(tasks: impl IntoIterator<Item = Task>) -> Injection {
    Injection { actions: all(tasks), ..Injection::default() }
}

/// Marks the cluster on the step's nodes, before anything is changed for good.
pub(super) fn doubt(site: &Site<'_>, why: &str) -> ProcedurePhase {
    ProcedurePhase::of_task(site.hit, &Task::Doubt { why: why.to_owned() })
}

/// Copies the first node's shared file to the step's other nodes.
pub(super) fn share(site: &Site<'_>) -> ProcedurePhase {
    let from = site.hit.first().cloned().unwrap_or_default();
    ProcedurePhase::of_task(site.hit.iter().skip(1), &Task::Receive { from })
}

/// Evidence that the node's API server is ready.
pub(super) fn api_ready(node: &str) -> EvidenceCheck {
    EvidenceCheck::of_task(node, API_READY, Task::CheckApi, BACK_LIMIT).outcome()
}
