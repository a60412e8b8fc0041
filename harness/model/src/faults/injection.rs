//! How a fault is injected, verified and undone, as data for the engine.

use std::{sync::Arc, time::Duration};

use serde_json::Value;

use super::Peers;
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

/// A node undoes a fault by itself this long after the harness should have done it. Undos take seconds on a busy
/// machine, and if the harness has died, its reaper needs up to 15 s.
pub const DEADLINE_GRACE: Duration = Duration::from_secs(15);

/// The longest time for which recoup waits until terminating pods have ended.
pub const LONGEST_GRACE: Duration = Duration::from_secs(900);

/// For effects that are visible at once. The check is repeated for this long in case the machine is busy.
pub(super) const AT_ONCE: Duration = Duration::from_secs(5);

/// The node into which a fault is injected, with what its injection depends on.
#[derive(Clone, Copy, Debug, Default)]
pub struct Site<'a> {
    /// The node; empty for a fault without a target.
    pub node: &'a str,
    /// The number of the [phase](super::Fault::phases), from 0.
    pub phase: u32,
    /// The answers to [`super::Fault::reads`], with pods in an order that the run's seed gives.
    pub found: &'a [ApiReport],
    /// The value of the label [`crate::actions::MARK`] on objects that the step creates.
    pub mark: &'a str,
    /// It is part of the set-up, which is neither measured nor judged.
    pub is_setup: bool,
    /// The nodes that earlier steps have hit.
    pub hit_earlier: &'a [String],
    /// All nodes that the step hits, this one included.
    pub hit: &'a [String],
    /// All nodes of the cluster.
    pub nodes: &'a [Node],
    /// Marks what the step creates, so that its undo removes nothing else.
    pub tag: &'a str,
    /// Seed for random choices.
    pub seed: u64,
    /// The processes of [`super::Fault::component`] that run on the node.
    pub processes: &'a [ProcessId],
    /// The workload's pods, in an order that the run's seed gives.
    pub pods: &'a [PodState],
}

impl Site<'_> {
    /// The answer to the only one of [`super::Fault::reads`].
    pub fn answer(&self) -> Result<&ApiReport, String> {
        self.found.first().ok_or_else(|| "nothing was read from the API".to_owned())
    }

    /// Evidence that the component's earlier processes are gone.
    pub fn gone(&self, process: Process, check: impl Into<String>, within: Duration) -> EvidenceCheck {
        let change = ProcessChange::Gone(self.processes.to_vec());
        let read = NodeAction::AwaitProcess(ProcessWait { process, change, within: LONGEST_WAIT });
        EvidenceCheck::new(self.node, check, read, within, |seen| {
            seen.waited.is_some_and(|waited| waited.happened())
        })
    }

    /// A ready pod of the workload on the node.
    pub fn ready_pod(&self) -> Result<&PodState, String> {
        let mut there = self.pods.iter().filter(|pod| pod.node.as_deref() == Some(self.node));
        let pod = there.find(|pod| pod.serves());
        pod.ok_or_else(|| format!("no ready pod of the workload on {}", self.node))
    }

    /// The addresses of the node's peers; empty for all. It is an error if the node has no such peer.
    pub fn addresses_of(&self, peers: Option<Peers>) -> Result<Vec<String>, String> {
        let Some(peers) = peers else { return Ok(Vec::new()) };
        let others = self.nodes.iter().filter(|other| other.name != self.node);
        let meant = others.filter(|other| peers == Peers::Nodes || other.role == NodeRole::ControlPlane);
        let addresses: Vec<String> = meant.map(|other| other.address.to_string()).collect();
        if addresses.is_empty() {
            return Err(format!("{} has none of the peers that the step names", self.node));
        }
        Ok(addresses)
    }
}

/// A fault on one node, or on the cluster as a whole: its actions, undo and evidence.
#[derive(Clone, Default)]
pub struct Injection {
    /// The pods or objects that it has chosen, for people.
    pub chosen: Vec<String>,
    /// How it might destroy data, unless the suite allows that. It is refused if that data is not recoup's.
    pub hazard: Option<Hazard>,
    /// The undo, which is carried out in reverse order. It is written to the undo log and to the cluster before
    /// anything is done. Without a duration, API objects are restored at the end of the experiment, and other undos are
    /// needed only if the injection fails.
    pub undo: Vec<Action>,
    /// The actions, in order.
    pub actions: Vec<Action>,
    /// A deletion of pods after the actions.
    pub deletion: Option<Deletion>,
    /// What shows that the pods that it has ended are replaced.
    pub replacement: Option<EvidenceCheck>,
    /// Evidence that the fault took effect.
    pub checks: Vec<EvidenceCheck>,
    /// Evidence just before the undo that it still lasts.
    pub final_checks: Vec<EvidenceCheck>,
    /// Evidence after the undo that it is over.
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

/// A request to delete or evict pods, which the API may refuse. It is repeated beside the next steps, and every answer
/// is recorded.
#[derive(Clone)]
pub struct Deletion {
    /// The pods' names.
    pub pods: Vec<String>,
    /// The request.
    pub request: ApiAction,
    /// Time limit of the repetitions. If it is zero, the step waits for the one answer.
    pub within: Span,
    /// What is done once the API has agreed.
    pub then: Option<ApiAction>,
    /// What shows that the pods have ended, if they have a grace period.
    pub gone: Option<EvidenceCheck>,
}

/// Actions of one kind.
pub(super) fn all<A: Into<Action>>(actions: impl IntoIterator<Item = A>) -> Vec<Action> {
    actions.into_iter().map(Into::into).collect()
}

/// A piece of evidence: something that a reading must show.
#[derive(Clone)]
pub struct EvidenceCheck {
    /// The node that is read, not always the one that is hit; for the API or a driver, the node that it is about, if any.
    pub node: String,
    /// The condition, as a sentence.
    pub check: String,
    /// The action that reads.
    pub read: Action,
    /// The reading is repeated until it shows the condition, for at most this long.
    pub within: Duration,
    /// The earlier reading for comparison.
    pub compare: Compare,
    /// Whether the reading shows the condition, given the earlier one. Both results may have details.
    pub shows: Arc<Shows>,
    /// It checks how the cluster has come through a phase of a procedure, not whether recoup did its part.
    pub is_outcome: bool,
}

/// See [`EvidenceCheck::shows`].
pub type Shows = dyn Fn(Option<&Reading>, &Reading) -> Result<String, String> + Send + Sync;

/// The earlier reading that a reading is compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compare {
    /// None.
    Nothing,
    /// A reading before the injection.
    Before,
    /// The first reading after the injection; for [`Injection::final_checks`] one from the middle of the fault.
    Since,
}

/// A reading from a node, the API or a driver.
#[derive(Clone, Debug, Default)]
pub struct Reading {
    /// Its time.
    pub at: Offset,
    /// Its result.
    pub report: ActionReport,
    /// What the API has shown.
    pub api: ApiReport,
}

/// A result of [`EvidenceCheck::shows`] without details.
pub(super) fn shown(condition: bool) -> Result<String, String> {
    if condition { Ok(String::new()) } else { Err(String::new()) }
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

    /// The same check as one of how the cluster has come through.
    pub(super) fn outcome(self) -> EvidenceCheck {
        EvidenceCheck { is_outcome: true, ..self }
    }

    /// A check that the node itself makes.
    pub(super) fn of_task(
        node: &str,
        check: impl Into<String>,
        task: Task,
        within: Duration,
    ) -> EvidenceCheck {
        let holds = |seen: &ActionReport| seen.condition.as_ref().is_some_and(|found| found.holds);
        EvidenceCheck::new(node, check, NodeAction::from(task), within, holds)
    }

    /// A check of what the API shows. `shows` may give details either way.
    pub fn of_api(
        node: &str,
        check: impl Into<String>,
        read: ApiAction,
        within: Duration,
        shows: impl Fn(&ApiReport) -> Result<String, String> + Send + Sync + 'static,
    ) -> EvidenceCheck {
        let shows = Arc::new(move |_: Option<&Reading>, now: &Reading| shows(&now.api));
        EvidenceCheck { shows, ..EvidenceCheck::new(node, check, read, within, |_| true) }
    }

    /// A check that `list` has none of these pods. Their `grace` period is their own unless it is given.
    pub(super) fn of_ending(pods: &[Pod], grace: Option<Span>, list: ApiAction) -> EvidenceCheck {
        let grace = grace.or_else(|| pods.iter().map(|pod| pod.grace).max()).unwrap_or_default();
        // Another fault may keep their kubelet from the API meanwhile.
        let pods = pods.to_vec();
        let within = LONGEST_GRACE.min(grace.0 + Duration::from_secs(120));
        EvidenceCheck::of_api("", "the pods have ended", list, within, move |seen| {
            shown(!seen.pods.iter().any(|pod| pods.iter().any(|old| old.is(pod))))
        })
    }

    /// The same check with a different description.
    pub fn again(&self, check: impl Into<String>) -> EvidenceCheck {
        EvidenceCheck { check: check.into(), ..self.clone() }
    }
}
