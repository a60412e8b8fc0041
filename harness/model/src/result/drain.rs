//! What the drain of a node did to the workloads.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Verdict;
use crate::time::Span;

/// The result of a `maintainNode` step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[non_exhaustive]
pub struct DrainResult {
    /// The node.
    pub node: String,
    /// Whether every pod that recoup may evict has left the node.
    pub completed: bool,
    /// The time until the replacements had settled, or until recoup gave up.
    pub duration: Span,
    /// The time from the shutdown until the node was ready again, if it was rebooted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reboot: Option<Span>,
    /// The number of evicted pods.
    pub evicted: usize,
    /// The number of requests to workloads that are meant to survive, from the start of the drain.
    pub requests: usize,
    /// How many of those requests were dropped.
    pub dropped: usize,
    /// What users would have noticed.
    pub findings: Vec<DrainFinding>,
}

/// Something that a drain did to one workload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DrainFinding {
    /// For example `Deployment shop/web`. Empty if the finding is about the node.
    pub workload: String,
    /// `pass` if the finding is only reported.
    pub verdict: Verdict,
    /// What happened, for example `Service shop/web dropped 14 requests within 1.3 s`.
    pub effect: String,
    /// The length of the outage, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage: Option<Span>,
    /// The cause.
    pub cause: DrainCause,
    /// The cause in words.
    pub why: String,
    /// What to change.
    pub fix: String,
}

/// Why a drain hangs, or interrupts a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum DrainCause {
    /// A PodDisruptionBudget allows no disruption.
    NoDisruptionAllowed,
    /// Kubernetes cannot compute what a PodDisruptionBudget allows.
    InvalidBudget,
    /// Several PodDisruptionBudgets select one pod.
    SeveralBudgets,
    /// A pod that was unready before the drain uses up the budget.
    UnreadyPod,
    /// A replacement fits on no other node.
    NoRoom,
    /// A replacement does not become ready.
    ReplacementNotReady,
    /// An admission webhook or policy denies the eviction.
    EvictionDenied,
    /// The API server cannot call a webhook that must admit the eviction.
    WebhookFails,
    /// A finalizer keeps the pod.
    Finalizer,
    /// The pod keeps running until the end of its grace period.
    IgnoresSigterm,
    /// The server exits before its endpoint is removed.
    ExitsEarly,
    /// A container that the server needs exits first.
    SidecarExitsFirst,
    /// The Service has `publishNotReadyAddresses`.
    PublishesUnready,
    /// A replacement gets requests before it listens.
    NoReadinessProbe,
    /// A load balancer with `externalTrafficPolicy: Local` keeps using the node.
    LocalTrafficPolicy,
    /// All ready pods were evicted together.
    AllReplicasOnNode,
    /// The workload has one pod, or the Service selects only one.
    SinglePod,
    /// No controller recreates the pod.
    Unmanaged,
    /// The replacement runs on the cordoned node again.
    ToleratesCordon,
    /// The node was off or booting.
    Reboot,
    /// The evidence fits no known cause.
    Unknown,
}
