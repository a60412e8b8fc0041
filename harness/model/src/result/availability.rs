//! Whether a cluster is highly available: the verdict, and the result of each function without each node.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    ExperimentResult, ReasonKind,
    coverage::{OutagePhase, RiskResult},
};
use crate::{
    cluster::{discovery::FunctionGap, function::ClusterFunction},
    time::Span,
};

/// The verdict on a cluster's availability.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum AvailabilityVerdict {
    /// Every function survived the loss of each control plane node and of a worker, and no risk is open.
    HighlyAvailable,
    /// Everything that ran has passed, and the user did not ask for the rest.
    PartlyTested,
    /// No function failed, but a required result is missing, or an experiment failed for another reason.
    #[default]
    NotConfirmed,
    /// A function failed without a node, or did not recover.
    NotHighlyAvailable,
}

/// What the experiments that took nodes away show about one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[non_exhaustive]
pub struct Availability {
    /// The name of the cluster.
    pub cluster: String,
    /// The cluster's Kubernetes version.
    pub kubernetes: String,
    /// The verdict on the control plane and the applications together.
    pub verdict: AvailabilityVerdict,
    /// The verdict without the user's applications. `failures` and `causes` explain it.
    pub control_plane: AvailabilityVerdict,
    /// The result for the user's applications, if the cluster has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applications: Option<Applications>,
    /// One row for each loss of nodes.
    pub rows: Vec<Row>,
    /// What failed.
    pub failures: Vec<AvailabilityFailure>,
    /// The causes of the failed functions: first the confirmed risks, each group in the order of severity.
    pub causes: Vec<Explanation>,
    /// What has no passed row.
    pub missing: Vec<Missing>,
    /// The confirmed risks that the user has accepted, or that are minor.
    pub accepted: Vec<RiskResult>,
    /// The number of risks that predict an outage, and are neither tested nor accepted.
    pub untested_risks: usize,
    /// Whether a read of the cluster's configuration failed.
    pub partly_inspected: bool,
    /// The number of failed experiments, including those without a row.
    pub failed_experiments: usize,
    /// Whether the host was busy or too small for an experiment of a row.
    pub busy_host: bool,
    /// Whether nodes were cut off the network instead of powered off.
    pub isolated: bool,
    /// The functions that were already broken, followed by those that recoup could not measure.
    pub gaps: Vec<FunctionGap>,
    /// The experiments that injected no fault, in the same area as an experiment of a row.
    pub not_run: Vec<String>,
}

impl Availability {
    /// The row of an experiment.
    pub fn row_of(&self, experiment: &str) -> Option<&Row> {
        self.rows.iter().find(|row| row.experiments.iter().any(|id| id == experiment))
    }
}

/// What the losses of nodes did to the user's applications. `coverage` has each outage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Applications {
    /// The workloads that have failed an experiment, or whose Services have.
    pub failed: Vec<String>,
    /// Whether a result is inconclusive.
    pub inconclusive: bool,
    /// The number of workers that were taken away.
    pub tested_workers: usize,
    /// The number of workers.
    pub workers: usize,
}

/// How an experiment took nodes away.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum LossType {
    /// The nodes were off or cut off.
    Nodes,
    /// Another node rebooted while the nodes were off.
    Overlap,
    /// All nodes were off.
    PowerCut,
}

/// The nodes that an experiment took away.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NodeLoss {
    /// How the experiment took them away.
    pub r#type: LossType,
    /// The nodes.
    pub nodes: Vec<String>,
    /// The nodes that rebooted meanwhile.
    pub rebooted: Vec<String>,
}

impl NodeLoss {
    /// The loss in an experiment. `None` unless it took nodes away and tested their return.
    pub fn of(result: &ExperimentResult) -> Option<NodeLoss> {
        let tests_rejoin = |kind: ReasonKind| {
            result
                .assertions
                .iter()
                .any(|assertion| assertion.topic == kind.of(ClusterFunction::Rejoin.key()))
        };
        let first = result.faults.iter().find(|fault| result.failover_steps.contains(&fault.step))?;
        let (r#type, rebooted) = match &result.faults[..] {
            all if all.iter().any(|fault| fault.key == "powerCut") => (LossType::PowerCut, Vec::new()),
            [_, .., last] if tests_rejoin(ReasonKind::Available) => (LossType::Overlap, last.targets.clone()),
            _ => (LossType::Nodes, Vec::new()),
        };
        Some(NodeLoss { r#type, nodes: first.targets.clone(), rebooted })
    }

    /// The cell that has the result of a function in a phase. The cell `rejoin` also covers every other function after
    /// the node's return. For a power cut, all cells cover the time after the return.
    pub fn cell_of(&self, function: ClusterFunction, is_after_undo: bool) -> ClusterFunction {
        if is_after_undo && self.r#type != LossType::PowerCut { ClusterFunction::Rejoin } else { function }
    }
}

/// The results of the experiments that took the same nodes away.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Row {
    /// The loss.
    pub loss: NodeLoss,
    /// The IDs of the experiments.
    pub experiments: Vec<String>,
    /// A cell for each function of every cluster, and for each discovered function that some row has tested.
    pub cells: Vec<Cell>,
}

/// The worst result of one function in one row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Cell {
    /// The function.
    pub function: ClusterFunction,
    /// The result.
    pub state: CellState,
    /// The length of the outage; zero if there was none, or if it did not end.
    pub outage: Span,
    /// The result as text.
    pub detail: String,
    /// The entries of `causes` that explain a failure, counted from 0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub causes: Vec<usize>,
}

/// The result in a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum CellState {
    /// The function worked within its budget.
    Worked,
    /// The function failed as an accepted risk predicts.
    Accepted,
    /// Only changes had to wait, as a minor risk predicts.
    Delayed,
    /// The function missed its budget.
    Failed,
    /// There is no valid result.
    Inconclusive,
    /// The function already failed before the fault.
    Broken,
    /// The function was not tested.
    NotTested,
}

/// A reason why a cluster is not called highly available. `row` is an index into `rows`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", tag = "kind")]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum AvailabilityFailure {
    /// The control plane would not survive the loss of a node, so recoup did not take that node away.
    QuorumLoss { reason: String },
    /// The functions fail whichever control plane node is lost.
    AnyControlPlaneNode { functions: Vec<ClusterFunction> },
    /// The functions fail while the nodes are away.
    DuringLoss { row: usize, functions: Vec<ClusterFunction> },
    /// The nodes do not rejoin the cluster.
    NoRejoin { row: usize },
    /// An etcd member loses its data.
    DataLoss { row: usize },
    /// The functions do not recover when the nodes return.
    AfterReturn { row: usize, functions: Vec<ClusterFunction> },
    /// The experiment failed although all its functions worked, for example because of a side effect.
    Experiment { experiment: String, reason: String },
}

/// A part of the cluster without a passed row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", tag = "kind")]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Missing {
    /// The control plane node was not taken away.
    Node { node: String },
    /// The row with this index is inconclusive, or lacks a function.
    Row { row: usize },
    /// No control plane node is visible.
    ControlPlane,
    /// No worker was taken away.
    Worker,
}

/// A function that failed in one phase of an experiment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FunctionFailure {
    /// The experiment's ID.
    pub experiment: String,
    /// The function.
    pub function: ClusterFunction,
    /// When the function failed.
    pub phase: OutagePhase,
}

/// One cause, and the failures that it explains.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Explanation {
    /// The cause.
    pub origin: Origin,
    /// The failures.
    pub failures: Vec<FunctionFailure>,
    /// The most specific error.
    pub error: Option<String>,
    /// The components that were down or stuck.
    pub components: Vec<String>,
}

/// The cause of some failures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "kind")]
pub enum Origin {
    /// A confirmed risk.
    Risk {
        /// The risk, with its outages.
        result: Box<RiskResult>,
    },
    /// A failed function that no risk explains. The other failures depend on that function.
    Function {
        /// The function.
        function: ClusterFunction,
        /// The experiments in which the function failed as it does without any other control plane node.
        with_any_node: Vec<String>,
        /// What other observations suggest about the cause.
        clues: Vec<Clue>,
    },
}

/// An observation that points to the cause of a failure, but does not confirm it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", tag = "kind")]
pub enum Clue {
    /// The address in the kubeconfig failed, while another API server accepted writes.
    ApiAddressFailed,
    /// The remaining API servers all failed too.
    ApiServersFailed,
    /// The API failed, and recoup cannot reach each API server.
    ApiServersUnobserved,
    /// The kubelets failed while the API worked.
    KubeletsPinned {
        /// The lost nodes, through which the kubelets probably reach the API.
        nodes: Vec<String>,
    },
    /// Add-ons had no ready pod throughout the failure.
    AddOnsDown {
        /// The add-ons' workloads.
        workloads: Vec<String>,
    },
}
