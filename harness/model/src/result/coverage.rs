//! What the experiments of a run show about the cluster's risks, its functions and its workloads.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    cluster::{
        discovery::{FunctionGap, Placement, is_zero},
        function::ClusterFunction,
        risk::{Risk, RiskTrigger},
        topology::Fingerprint,
    },
    time::{Offset, Span},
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
    /// The workloads that had no ready pod, or did not get their replicas back.
    pub workloads: Vec<WorkloadOutage>,
    /// The periods in which requests to the user's Services and load balancers failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<RequestLoss>,
    /// The boots of the machines that a driver has powered on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub boots: Vec<Boot>,
}

/// The time from power-on until a machine responded. It is not part of any budget.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Boot {
    /// The node.
    pub node: String,
    /// For how long recoup waited.
    pub duration: Span,
    /// `false` if recoup gave up.
    pub responded: bool,
}

impl Coverage {
    /// Whether there is nothing to report.
    pub fn is_empty(&self) -> bool {
        self.gaps.is_empty() && self.workloads.is_empty() && self.requests.is_empty() && self.boots.is_empty()
    }
}

/// A period in which requests to a Service or a load balancer failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RequestLoss {
    /// For example `Service shop/web` or `LoadBalancer shop/web`.
    pub object: String,
    /// The workload behind the Service.
    pub workload: String,
    /// When the first failed request was sent.
    pub from: Offset,
    /// The phase in which the period began.
    pub phase: OutagePhase,
    /// The length of the period.
    pub duration: Span,
    /// The share of the period's requests that failed.
    pub percent: usize,
    /// The forecast for the workload without the lost node, with its fix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forecast: Option<String>,
    /// Whether the period has failed the experiment.
    pub failed: bool,
}

impl fmt::Display for RequestLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RequestLoss { object, percent, duration, .. } = self;
        write!(f, "{object} lost {percent} % of its requests for {:.0} s", duration.0.as_secs_f64())
    }
}

/// What an experiment did to a workload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WorkloadOutage {
    /// For example `StatefulSet shop/db`.
    pub object: String,
    /// When the workload first had no ready pod, or else when it lost a replica.
    #[serde(default)]
    pub from: Offset,
    /// For how long it had no ready pod, in total.
    pub duration: Span,
    /// Whether it had a ready pod again when observation ended.
    pub recovered: bool,
    /// How many of its replicas had not returned by then.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub missing: usize,
    /// How its pods were placed.
    pub placement: Placement,
    /// Why a pod was not ready, according to its status and its events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// The forecast that has predicted the outage, with its fix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forecast: Option<String>,
    /// Whether the outage has failed the experiment.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub failed: bool,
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
    /// Whether the outage is only reported, because its risk is accepted or minor.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tolerated: bool,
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

    /// Whether the risk is confirmed, but has failed no experiment because it is accepted or minor.
    pub fn is_tolerated(&self) -> bool {
        self.status == RiskStatus::Confirmed
            && (self.risk.accepted.is_some() || self.outages.iter().all(|outage| outage.tolerated))
    }

    /// Whether the risk keeps recoup from calling the cluster highly available.
    pub fn is_open(&self) -> bool {
        self.risk.predicts_outage()
            && !self.risk.is_of_workload()
            && self.risk.accepted.is_none()
            && !self.risk.minor
            && self.status != RiskStatus::NotConfirmed
    }
}
