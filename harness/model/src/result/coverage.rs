//! What the experiments of a run show about the cluster's risks, its functions and its workloads.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    cluster::{
        discovery::{FunctionGap, Placement},
        function::ClusterFunction,
        risk::{Risk, RiskTrigger},
        topology::Fingerprint,
    },
    time::Span,
};

/// What one experiment did not test, and which workloads it interrupted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Coverage {
    /// The experiment's id.
    pub experiment: String,
    /// The cluster that the experiment ran on.
    pub instance: String,
    /// The functions that were absent, already broken or not measurable.
    pub gaps: Vec<FunctionGap>,
    /// The workloads that had no ready pod.
    pub workloads: Vec<WorkloadOutage>,
}

/// A period in which a workload had no ready pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WorkloadOutage {
    /// For example `StatefulSet shop/db`.
    pub object: String,
    /// For how long it had no ready pod, in total.
    pub duration: Span,
    /// Whether it had a ready pod again when observation ended.
    pub recovered: bool,
    /// How its pods were placed.
    pub placement: Placement,
}

impl fmt::Display for WorkloadOutage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let WorkloadOutage { object, duration, placement, .. } = self;
        let end: &str = if self.recovered { "" } else { " and did not recover" };
        write!(f, "{object} had no ready pod for {:.0} s{end}, because {placement}", duration.0.as_secs_f64())
    }
}

/// When a function failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum OutagePhase {
    /// While the fault was in effect.
    DuringFault,
    /// After one fault was undone, while another was still in effect.
    BetweenUndos,
    /// After all faults were undone.
    AfterUndo,
}

/// An outage of a function that confirms a risk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FunctionOutage {
    /// The experiment's id.
    pub experiment: String,
    /// The function.
    pub function: ClusterFunction,
    /// When the function failed.
    pub phase: OutagePhase,
    /// How long the outage lasted, until the function recovered or the phase ended.
    pub duration: Span,
    /// Whether the function recovered in that phase.
    pub recovered: bool,
}

/// What the experiments have shown about a risk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum RiskStatus {
    /// The event happened, and a predicted function failed.
    Confirmed,
    /// The event did not happen on all of the risk's nodes, or the function was not measured.
    NotTested,
    /// The event happened, and the predicted functions worked.
    NotConfirmed,
}

impl fmt::Display for RiskStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            RiskStatus::Confirmed => "confirmed",
            RiskStatus::NotTested => "not tested",
            RiskStatus::NotConfirmed => "not confirmed",
        })
    }
}

/// A risk, and the result of testing it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RiskResult {
    /// The name of the cluster.
    pub cluster: String,
    /// The cluster's Kubernetes version.
    pub kubernetes: String,
    /// The risk.
    pub risk: Risk,
    /// The result.
    pub status: RiskStatus,
    /// The nodes on which the risk's event happened while its functions were measured.
    pub tested_on: Vec<String>,
    /// The outages that confirm the risk.
    pub outages: Vec<FunctionOutage>,
    /// Why an experiment that caused the event could not test the risk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undecided: Option<String>,
}

impl RiskResult {
    /// The result of a risk that no experiment has tested.
    pub fn untested(risk: &Risk, cluster: &Fingerprint) -> RiskResult {
        RiskResult {
            cluster: cluster.cluster.clone(),
            kubernetes: cluster.kubernetes.clone(),
            risk: risk.clone(),
            status: RiskStatus::NotTested,
            tested_on: Vec::new(),
            outages: Vec::new(),
            undecided: None,
        }
    }

    /// Adds this result to `all`, which has one entry for each risk of each cluster.
    pub fn add_to(self, all: &mut Vec<RiskResult>) {
        let is_same = |known: &&mut RiskResult| {
            (&known.cluster, &known.kubernetes, &known.risk.evidence)
                == (&self.cluster, &self.kubernetes, &self.risk.evidence)
        };
        let Some(known) = all.iter_mut().find(is_same) else {
            return all.push(RiskResult { status: self.decide(), ..self });
        };
        known.tested_on.extend(self.tested_on);
        known.tested_on.sort();
        known.tested_on.dedup();
        known.outages.extend(self.outages);
        known.undecided = self.undecided.or(known.undecided.take());
        known.status = known.decide();
    }

    fn decide(&self) -> RiskStatus {
        match (self.outages.is_empty(), self.tested_on.is_empty() || !self.untested_nodes().is_empty()) {
            (false, _) => RiskStatus::Confirmed,
            (true, true) => RiskStatus::NotTested,
            (true, false) => RiskStatus::NotConfirmed,
        }
    }

    fn untested_nodes(&self) -> Vec<String> {
        // The standbys of a risk have the same settings, and recoup cannot choose which of them takes over.
        if matches!(self.risk.trigger, RiskTrigger::Takeover(_)) && !self.tested_on.is_empty() {
            return Vec::new();
        }
        self.risk.nodes.iter().filter(|node| !self.tested_on.contains(node)).cloned().collect()
    }

    /// Why the risk was not tested.
    pub fn why_untested(&self) -> String {
        match &self.undecided {
            _ if !self.risk.predicts_outage() => "no fault shows its effect".to_owned(),
            Some(why) => why.clone(),
            None => format!("no experiment has tested {}", self.risk.event_on(&self.untested_nodes())),
        }
    }

    /// Whether the risk keeps recoup from calling the cluster highly available.
    pub fn is_open(&self) -> bool {
        self.risk.predicts_outage() && self.risk.accepted.is_none() && self.status != RiskStatus::NotConfirmed
    }
}
