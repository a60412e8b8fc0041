//! What a cluster offers, and what already fails before the first fault.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{function::ClusterFunction, workloads::WorkloadClass};

/// What recoup found out about the functions that an experiment tests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Discovery {
    /// The objects that work, each with the function that it provides.
    pub offerings: Vec<(ClusterFunction, String)>,
    /// What the experiment does not test.
    pub gaps: Vec<FunctionGap>,
    /// What is behind the offerings that are the user's Services and load balancers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub backends: Vec<Backend>,
}

/// The workload behind a Service or a load balancer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Backend {
    /// For example `Service shop/web`.
    pub offering: String,
    /// For example `Deployment shop/web`.
    pub workload: String,
    /// The class of the pods that the Service selects.
    pub class: WorkloadClass,
    /// Whether this is a load balancer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_external: bool,
    /// Whether this is a load balancer with `externalTrafficPolicy: Local`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_local: bool,
    /// Whether the Service has `publishNotReadyAddresses`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub publishes_unready: bool,
}

impl Discovery {
    /// Whether nothing was discovered.
    pub fn is_empty(&self) -> bool {
        self.offerings.is_empty() && self.gaps.is_empty()
    }

    /// The gaps of one function.
    pub fn gaps_of(&self, function: ClusterFunction) -> impl Iterator<Item = &FunctionGap> {
        self.gaps.iter().filter(move |gap| gap.function == function)
    }
}

/// A function, or a part of one, that an experiment does not test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FunctionGap {
    /// The function.
    pub function: ClusterFunction,
    /// The node or the object, unless the gap covers the entire function.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// Why it is not tested.
    pub state: GapState,
    /// What recoup observed.
    pub why: String,
}

/// Why a function is not tested.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum GapState {
    /// The cluster does not offer the function.
    Absent,
    /// The function failed before the fault.
    Broken,
    /// recoup cannot measure the function, for example for lack of RBAC permissions.
    Unmeasurable,
    /// A read failed, so recoup does not know what the cluster offers.
    Unread,
}

impl FunctionGap {
    /// The function with its node, or the object.
    pub fn title(&self) -> String {
        match &self.subject {
            Some(object) if self.function.is_per_object() || self.function.is_of_user() => object.clone(),
            Some(node) => format!("{} on {node}", self.function),
            None => self.function.to_string(),
        }
    }
}

impl fmt::Display for FunctionGap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.state {
            GapState::Absent => f.write_str(&self.why),
            GapState::Broken => {
                write!(f, "{} was already broken before the fault: {}", self.title(), self.why)
            }
            GapState::Unread => write!(
                f,
                "recoup could not find out what to test for `{}`: {}",
                self.function.key(),
                self.why
            ),
            GapState::Unmeasurable => write!(f, "recoup cannot measure {}: {}", self.title(), self.why),
        }
    }
}

/// A workload whose ready pods are on at most one node, or that has fewer of them than before the fault.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExposedWorkload {
    /// For example `Deployment shop/web`.
    pub object: String,
    /// The node of a ready pod, or `None` if no pod is ready.
    pub node: Option<String>,
    /// Whether other nodes have ready pods too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_spread: bool,
    /// How its pods were placed before the fault.
    pub placement: Placement,
    /// See [`Self::class`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<WorkloadClass>,
    /// How many ready pods it has lost.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub missing: usize,
    /// For a DaemonSet, the nodes of those pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unready_on: Vec<String>,
    /// Why a pod is not ready, according to its status and its events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// Whether that reason rules out that the pod is only slow.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_stuck: bool,
}

pub(crate) fn is_zero(number: &usize) -> bool {
    *number == 0
}

impl ExposedWorkload {
    /// The workload's class. Records up to format 15 have only its placement.
    pub fn class(&self) -> WorkloadClass {
        self.class.unwrap_or(match self.placement {
            Placement::OneNode | Placement::Spread => WorkloadClass::MeantToSurvive,
            _ => WorkloadClass::Single,
        })
    }
}

/// How the pods of a workload are placed, which explains why it loses all of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Placement {
    /// All pods are on one node, and use a volume that exists only there.
    LocalVolume,
    /// There is one pod.
    #[default]
    OneReplica,
    /// There are several pods, all on one node.
    OneNode,
    /// The pods are on several nodes.
    Spread,
    /// No pod was on a lost node. Only the judge knows that.
    Elsewhere,
    /// The workload is a DaemonSet.
    PerNode,
    /// The workload has fewer ready pods than at the start of the run.
    Degraded,
}

impl fmt::Display for Placement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Placement::LocalVolume => "it runs on one node, and its volume exists only there",
            Placement::OneReplica => "it has one replica",
            Placement::OneNode => "all its ready replicas run on one node",
            Placement::Spread => "its replicas on several nodes were not ready at the same time",
            Placement::Elsewhere => "it needs something that was lost; its own node kept running",
            Placement::PerNode => "its pods on the remaining nodes were not all ready",
            Placement::Degraded => "it had already lost a replica before this fault",
        })
    }
}
