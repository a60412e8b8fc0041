//! What happens to the workloads of a node during its drain. These are observations; the judge draws the conclusions.

use serde::{Deserialize, Serialize};

use super::{
    accepted_risks::{AcceptedRisk, EMPTY_DIR, UNMANAGED_POD, is_accepted},
    workloads::{Workload, WorkloadClass},
};
use crate::time::{Offset, Span};

/// The course of one drain, from the first eviction until the replacements have settled.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DrainLog {
    /// When the drain began.
    pub began: Offset,
    /// When the drain was complete, or recoup gave up.
    pub ended: Offset,
    /// The workloads that had a pod on the node, except for DaemonSets and static pods.
    pub workloads: Vec<DrainedWorkload>,
}

/// A workload with pods on the drained node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DrainedWorkload {
    /// For example `Deployment shop/web`.
    pub object: String,
    /// The class before the drain.
    pub class: WorkloadClass,
    /// See [`Workload::is_add_on`].
    pub is_add_on: bool,
    /// The number of its ready pods before the drain, on all nodes.
    pub ready: usize,
    /// Set if recoup lacks the consent to evict the pods.
    pub left: Option<LeftInPlace>,
    /// Whether nothing may recreate the pods.
    #[serde(default)]
    pub is_unmanaged: bool,
    /// Whether a container has a `preStop` hook.
    pub has_pre_stop: bool,
    /// For how long the server's `preStop` hook only sleeps, so that the server knows nothing of its eviction.
    #[serde(default)]
    pub sleep: Span,
    /// A container without such a hook, which gets SIGTERM while the server sleeps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub early_sidecar: Option<String>,
    /// Whether a container has a readiness probe.
    pub has_readiness_probe: bool,
    /// `terminationGracePeriodSeconds`.
    pub grace: Span,
    /// The pods on the node.
    pub pods: Vec<DrainedPod>,
    /// The periods in which no pod was Ready, not even a terminating one. The last period may lack its end.
    pub outages: Vec<(Offset, Option<Offset>)>,
    /// When replacements were seen to become Ready.
    pub replaced: Vec<Offset>,
    /// Whether a replacement was scheduled on the cordoned node.
    #[serde(default)]
    pub has_returned: bool,
    /// Why a replacement was not ready at the end.
    pub unready: Option<Unready>,
}

/// A pod on the drained node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DrainedPod {
    /// The pod's name.
    pub name: String,
    /// When recoup sent the eviction that the API server accepted.
    pub evicted: Option<Offset>,
    /// When the pod was seen to be gone.
    pub gone: Option<Offset>,
    /// Whether the kubelet killed a container at the end of the grace period.
    pub was_killed: bool,
    /// Set if this pod has made recoup give up.
    pub block: Option<Block>,
}

/// Why a pod is not ready.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Unready {
    /// A sentence about the pod, from its status and its events.
    pub why: String,
    /// Whether the scheduler has found no node for the pod.
    pub is_unschedulable: bool,
    /// Whether a faster host would make no difference.
    pub is_stuck: bool,
}

/// Why a pod does not leave the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "kind")]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Block {
    /// The budget demands all of its `pods`. With `is_operated`, an operator may be in charge of the budget.
    NoDisruption { budget: String, pods: usize, is_operated: bool },
    /// The disruption controller cannot compute the status of the budget.
    InvalidBudget { budget: String, message: String },
    /// Several budgets select the pod, which the eviction API rejects.
    SeveralBudgets { budgets: Vec<String> },
    /// The budget waits for a pod that was already unready, or else for a replacement.
    BudgetInUse { budget: String, is_replacement: bool, unready: Option<Unready> },
    /// An admission webhook or policy denies the eviction.
    Denied { message: String },
    /// The API server cannot call a webhook that must admit the eviction.
    WebhookFails { message: String },
    /// The eviction fails for another reason.
    Error { message: String },
    /// The grace period is over, but the pod has these finalizers.
    Finalizers { names: Vec<String> },
    /// The pod is still terminating.
    Terminating,
}

/// What became of the reboot after a drain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "kind")]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Reboot {
    /// recoup did not shut the node down.
    Skipped { why: String },
    /// The shutdown `began`, and recoup waited for the node until `ended`.
    Done { began: Offset, ended: Offset, is_ready: bool },
}

/// Why an eviction needs the user's consent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum LeftInPlace {
    /// The pod has no controller, or runs to completion and may not be retried.
    Unmanaged,
    /// The pod has an `emptyDir` or a generic ephemeral volume.
    EmptyDir,
}

impl LeftInPlace {
    /// `None` if recoup may evict the pods of the workload with this `name`.
    pub fn of(name: &str, workload: &Workload, accepted: &[AcceptedRisk]) -> Option<LeftInPlace> {
        if !workload.is_maintained() && !is_accepted(accepted, UNMANAGED_POD, name) {
            return Some(LeftInPlace::Unmanaged);
        }
        (workload.has_empty_dir && !is_accepted(accepted, EMPTY_DIR, name)).then_some(LeftInPlace::EmptyDir)
    }
}

impl Block {
    /// The budgets that reject the eviction.
    pub fn budgets(&self) -> &[String] {
        match self {
            Block::NoDisruption { budget, .. }
            | Block::InvalidBudget { budget, .. }
            | Block::BudgetInUse { budget, .. } => std::slice::from_ref(budget),
            Block::SeveralBudgets { budgets } => budgets,
            Block::Denied { .. }
            | Block::WebhookFails { .. }
            | Block::Error { .. }
            | Block::Finalizers { .. }
            | Block::Terminating => &[],
        }
    }
}

impl DrainLog {
    /// What has made recoup give up. This includes the pods that are left in place.
    pub fn blocks(&self) -> impl Iterator<Item = &Block> {
        self.workloads.iter().flat_map(|workload| &workload.pods).filter_map(|pod| pod.block.as_ref())
    }

    /// Whether the node has only DaemonSets and static pods now.
    pub fn has_emptied_node(&self) -> bool {
        let is_gone = |workload: &DrainedWorkload| workload.pods.iter().all(|pod| pod.gone.is_some());
        self.workloads.iter().all(|workload| !workload.has_returned && is_gone(workload))
    }

    /// The pods that recoup may evict.
    pub fn pods(&self) -> impl Iterator<Item = &DrainedPod> {
        self.workloads.iter().filter(|workload| workload.left.is_none()).flat_map(|workload| &workload.pods)
    }
}
