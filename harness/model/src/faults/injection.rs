//! How a fault is injected, verified and undone, as data for the engine.

use std::{sync::Arc, time::Duration};

use serde_json::Value;

use super::{InjectionError, Peers};
use crate::{
    action::{ActionReport, NodeAction, Process, ProcessId},
    actions::{Action, ApiAction, ApiReport, Pod},
    await_process::{LONGEST_WAIT, ProcessChange, ProcessWait},
    cluster::{
        objects::ObjectRef,
        observation::PodState,
        topology::{Node, NodeRole},
    },
    maintenance::Task,
    time::{Offset, Span},
};

/// How long after a fault's planned end the node undoes it by itself. An undo takes seconds on a busy host,
/// and the reaper needs up to 15 s if the harness has died.
pub const DEADLINE_GRACE: Duration = Duration::from_secs(15);

/// The maximum time that recoup waits for pods to terminate.
pub const LONGEST_GRACE: Duration = Duration::from_secs(900);

/// The timeout for evidence that should appear immediately. It allows for a busy host.
pub(super) const IMMEDIATE_TIMEOUT: Duration = Duration::from_secs(5);

/// The target node of a fault, and the other inputs for building its [`Injection`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Site<'a> {
    /// The node; empty for a fault without a target.
    pub node: &'a str,
    /// The number of the [phase](super::Fault::phases), from 0.
    pub phase: u32,
    /// The responses to [`super::Fault::reads`]. Pods are shuffled with the run's seed.
    pub found: &'a [ApiReport],
    /// The value of the label [`crate::actions::MARK`] on objects that the step creates.
    pub mark: &'a str,
    /// Whether the step is part of the setup, which is neither measured nor judged.
    pub is_setup: bool,
    /// The target nodes of earlier steps.
    pub hit_earlier: &'a [String],
    /// All target nodes of the step, including `node`.
    pub hit: &'a [String],
    /// All nodes of the cluster.
    pub nodes: &'a [Node],
    /// Identifies the rules that the step creates, so that its undo removes no others.
    pub tag: &'a str,
    /// Seed for random choices.
    pub seed: u64,
    /// The processes of [`super::Fault::component`] that run on the node.
    pub processes: &'a [ProcessId],
    /// recoup's echo pods, shuffled with the run's seed.
    pub pods: &'a [PodState],
}

impl Site<'_> {
    /// The response to the first of [`super::Fault::reads`].
    pub(super) fn first_report(&self) -> Result<&ApiReport, InjectionError> {
        self.found.first().ok_or(InjectionError::MissingReads)
    }

    /// Evidence that the component's original processes have exited.
    pub fn gone(&self, process: Process, check: impl Into<String>, within: Duration) -> EvidenceCheck {
        let change = ProcessChange::Gone(self.processes.to_vec());
        let read = NodeAction::AwaitProcess(ProcessWait { process, change, within: LONGEST_WAIT });
        EvidenceCheck::new(self.node, check, read, within, |seen| {
            seen.waited.is_some_and(|waited| waited.happened())
        })
    }

    /// A ready echo pod on the node.
    pub(super) fn ready_echo_pod(&self) -> Result<&PodState, InjectionError> {
        let mut there = self.pods.iter().filter(|pod| pod.node.as_deref() == Some(self.node));
        let pod = there.find(|pod| pod.serves());
        pod.ok_or_else(|| InjectionError::NoCanaryPod { node: self.node.to_owned() })
    }

    /// The IP addresses of the node's peers, or an empty list if `peers` is `None`. Fails if no node matches
    /// `peers`.
    pub(super) fn peer_addresses(&self, peers: Option<Peers>) -> Result<Vec<String>, InjectionError> {
        let Some(peers) = peers else { return Ok(Vec::new()) };
        let others = self.nodes.iter().filter(|other| other.name != self.node);
        let meant = others.filter(|other| peers == Peers::Nodes || other.role == NodeRole::ControlPlane);
        let addresses: Vec<String> = meant.map(|other| other.address.to_string()).collect();
        if addresses.is_empty() {
            return Err(InjectionError::NoPeers { node: self.node.to_owned() });
        }
        Ok(addresses)
    }
}

/// The actions, undo and evidence checks of a fault on one node or on the entire cluster.
#[derive(Clone, Default)]
pub struct Injection {
    /// The names of the selected pods or objects, for display.
    pub chosen: Vec<String>,
    /// How the fault could destroy data, or `None` if it cannot or the suite allows it. recoup rejects the
    /// fault if it did not create that data.
    pub hazard: Option<Hazard>,
    /// The undo actions, which run in reverse order. They are written to the undo log and the cluster before
    /// the injection starts.
    ///
    /// If the fault has no duration, API objects are restored when the experiment ends, and other undo
    /// actions run only if the injection fails.
    pub undo: Vec<Action>,
    /// The actions, in order.
    pub actions: Vec<Action>,
    /// A deletion of pods after the actions.
    pub deletion: Option<Deletion>,
    /// Checks that the killed pods were replaced.
    pub replacement: Option<EvidenceCheck>,
    /// Evidence that the fault took effect.
    pub checks: Vec<EvidenceCheck>,
    /// Evidence that the fault is still in effect just before the undo.
    pub final_checks: Vec<EvidenceCheck>,
    /// Evidence that the undo removed the fault.
    pub undo_checks: Vec<EvidenceCheck>,
}

/// A change that may destroy data, depending on what else is in the cluster.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Hazard {
    /// This object is deleted.
    Deletion(Value),
    /// An object, or its scale, is changed and changed back.
    Change { object: ObjectRef, before: Value, after: Value },
    /// These pods, which have an `emptyDir`, are evicted.
    Eviction(Vec<Pod>),
}

/// A request to delete or evict pods. If the API server rejects it, recoup retries while the next steps run,
/// and records every response.
#[derive(Clone)]
pub struct Deletion {
    /// The pods' names.
    pub pods: Vec<String>,
    /// The request.
    pub request: ApiAction,
    /// How long to retry. If zero, the step sends one request and waits for the response.
    pub within: Span,
    /// The action to run after the API server accepts the request.
    pub then: Option<ApiAction>,
    /// Checks that the pods terminated, if they have a grace period.
    pub gone: Option<EvidenceCheck>,
}

/// Converts node, API or driver actions into a list of [`Action`]s.
pub(super) fn all<A: Into<Action>>(actions: impl IntoIterator<Item = A>) -> Vec<Action> {
    actions.into_iter().map(Into::into).collect()
}

/// A condition that recoup polls to verify that a fault took effect.
#[derive(Clone)]
pub struct EvidenceCheck {
    /// The node to read from, which may differ from the target node. For an API or driver read, this is the
    /// node that the check concerns, if any.
    pub node: String,
    /// The condition, as a sentence.
    pub check: String,
    /// The action that takes a reading.
    pub read: Action,
    /// How long to poll for the condition.
    pub within: Duration,
    /// The earlier reading for comparison.
    pub compare: Compare,
    /// Evaluates the readings.
    pub shows: Arc<Shows>,
    /// Whether the check tests the cluster after a phase of a procedure, instead of testing recoup's
    /// injection.
    pub is_outcome: bool,
}

/// Evaluates the earlier reading, if there is one, and the current reading.
pub type Shows = dyn Fn(Option<&Reading>, &Reading) -> Evaluation + Send + Sync;

/// Whether a reading meets the condition of an [`EvidenceCheck`].
///
/// Each variant describes the observation for the record. The description may be empty.
#[derive(Debug)]
pub enum Evaluation {
    /// The condition holds.
    Met(String),
    /// The condition does not hold.
    Unmet(String),
}

impl Evaluation {
    /// Whether the condition holds.
    pub fn is_met(&self) -> bool {
        matches!(self, Evaluation::Met(_))
    }
}

/// The earlier reading that a reading is compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compare {
    /// The check needs no earlier reading.
    Nothing,
    /// A reading before the injection.
    Before,
    /// The first reading after the injection. [`Injection::final_checks`] use a reading from the middle of
    /// the fault.
    Since,
}

/// A reading from a node, the API or a driver.
#[derive(Clone, Debug, Default)]
pub struct Reading {
    /// When the reading was taken.
    pub at: Offset,
    /// The result of a node or driver read.
    pub report: ActionReport,
    /// The result of an API read.
    pub api: ApiReport,
}

/// An [`Evaluation`] without a description.
pub(super) fn shown(condition: bool) -> Evaluation {
    if condition { Evaluation::Met(String::new()) } else { Evaluation::Unmet(String::new()) }
}

impl EvidenceCheck {
    /// A check that needs no earlier reading.
    pub fn new(
        node: &str,
        check: impl Into<String>,
        read: impl Into<Action>,
        within: Duration,
        shows: impl Fn(&ActionReport) -> bool + Send + Sync + 'static,
    ) -> EvidenceCheck {
        EvidenceCheck {
            node: node.to_owned(),
            check: check.into(),
            read: read.into(),
            within,
            compare: Compare::Nothing,
            is_outcome: false,
            shows: Arc::new(move |_, now| shown(shows(&now.report))),
        }
    }

    /// Sets [`EvidenceCheck::is_outcome`].
    pub(super) fn outcome(self) -> EvidenceCheck {
        EvidenceCheck { is_outcome: true, ..self }
    }

    /// A check that runs a `Check*` task on the node.
    pub(super) fn of_task(
        node: &str,
        check: impl Into<String>,
        task: Task,
        within: Duration,
    ) -> EvidenceCheck {
        let holds = |seen: &ActionReport| seen.condition.as_ref().is_some_and(|found| found.holds);
        EvidenceCheck::new(node, check, NodeAction::from(task), within, holds)
    }

    /// A check of an API response.
    pub(super) fn of_api_read(
        node: &str,
        check: impl Into<String>,
        read: ApiAction,
        within: Duration,
        shows: impl Fn(&ApiReport) -> Evaluation + Send + Sync + 'static,
    ) -> EvidenceCheck {
        let shows = Arc::new(move |_: Option<&Reading>, now: &Reading| shows(&now.api));
        EvidenceCheck { shows, ..EvidenceCheck::new(node, check, read, within, |_| true) }
    }

    /// Checks that `list` returns none of `pods`. `grace` defaults to the pods' longest grace period.
    pub(super) fn of_termination(pods: &[Pod], grace: Option<Span>, list: ApiAction) -> EvidenceCheck {
        let grace = grace.or_else(|| pods.iter().map(|pod| pod.grace).max()).unwrap_or_default();
        // Allow extra time, because another fault may disconnect the kubelet from the API server.
        let pods = pods.to_vec();
        let within = LONGEST_GRACE.min(grace.0 + Duration::from_secs(120));
        EvidenceCheck::of_api_read("", "the pods terminated", list, within, move |seen| {
            shown(!seen.pods.iter().any(|pod| pods.iter().any(|old| old.is(pod))))
        })
    }

    /// The same check with a different description.
    pub fn again(&self, check: impl Into<String>) -> EvidenceCheck {
        EvidenceCheck { check: check.into(), ..self.clone() }
    }
}
