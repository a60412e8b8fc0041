//! Risks: settings that may keep a cluster from surviving a fault. A risk is a hypothesis that experiments confirm or
//! refute. It fails nothing by itself.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    forecast::{Fate, Forecast},
    function::ClusterFunction,
};
use crate::{humanize, time::Span};

/// The rule for something that the cluster needs, and that runs on only one node.
pub const SINGLE_NODE: &str = "single-node";

/// What recoup found in a cluster's configuration before the first fault.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Inspection {
    /// The name of the cluster.
    pub cluster: String,
    /// The risks.
    pub risks: Vec<Risk>,
    /// The forecasts for all workloads. Those of the user's workloads that do not survive are also risks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub forecasts: Vec<Forecast>,
    /// What recoup could not inspect, each with the reason.
    pub uninspected: Vec<String>,
    /// The entries of `uninspected` whose read failed. The others are beyond the access that the user has granted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unread: Vec<String>,
    /// The entries of `--accept-risks` that match no risk.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unmatched: Vec<String>,
    /// How long the inspection took.
    pub duration: Span,
}

/// A setting that may keep the cluster from surviving a fault.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Risk {
    /// The rule that found the risk, for example `single-api-server`.
    pub rule: String,
    /// What has the risk, for example `Deployment kube-system/coredns`. Empty in results before recoup 0.7.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub object: String,
    /// The event that would turn the risk into a failure.
    pub trigger: RiskTrigger,
    /// The nodes on which that event matters.
    pub nodes: Vec<String>,
    /// What recoup read, and where.
    pub evidence: String,
    /// What to change.
    pub fix: String,
    /// The functions that should fail, if the trigger has no list of its own. Empty for any function.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub functions: Vec<ClusterFunction>,
    /// The add-ons, aggregated APIs and webhooks that should fail. Empty for any of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub affects: Vec<String>,
    /// Whether the finding is often intentional. Such a risk explains only failures that no other risk explains.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub speculative: bool,
    /// Whether only changes to an add-on's own objects, or new volumes, would wait. Assertions with `advisory` report
    /// such an outage, which fails only with `--strict`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub minor: bool,
    /// The reason with which the user has accepted the risk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted: Option<String>,
}

impl Risk {
    /// The functions that should fail, with the most direct one first.
    pub fn predicted(&self) -> &[ClusterFunction] {
        use RiskTrigger::{ApiServerLoss, NodeLoss};
        match &self.trigger {
            NodeLoss(functions) | ApiServerLoss(functions) => functions,
            _ => &self.functions,
        }
    }

    /// See [`Risk::speculative`], which records before recoup 0.7 lack.
    pub fn is_speculative(&self) -> bool {
        self.speculative
            || self.object.is_empty()
                && ["changed-file", "nodes-differ", "stale-connections"].contains(&&*self.rule)
    }

    /// Whether the risk is a forecast for one of the user's workloads.
    pub fn is_forecast(&self) -> bool {
        matches!(self.trigger, RiskTrigger::Forecast(_))
    }

    /// Whether the risk concerns the user's workloads, whose verdict follows from what they did, and not from risks.
    pub fn is_of_workload(&self) -> bool {
        self.is_forecast() || self.trigger == RiskTrigger::Drain
    }

    /// Whether the risk lies in the placement of the workload that is its object, so that it moves with the pods.
    pub fn follows_pods(&self) -> bool {
        self.is_forecast() || self.rule == SINGLE_NODE
    }

    /// Whether a fault could confirm the risk.
    pub fn predicts_outage(&self) -> bool {
        self.trigger != RiskTrigger::Unknown
    }

    /// Whether powering this node off and on tests the risk.
    pub fn is_tested_by_reboot(&self, node: &str) -> bool {
        use RiskTrigger::{ApiServerLoss, Boot, Forecast, NodeLoss, Restart};
        matches!(self.trigger, NodeLoss(_) | Forecast(_) | ApiServerLoss(_) | Boot | Restart(_))
            && self.nodes.iter().any(|own| own == node)
    }

    /// The event on these nodes that would turn the risk into a failure, for example `a reboot of cp1`.
    pub fn event_on(&self, nodes: &[String]) -> String {
        let names: String = match nodes {
            [first, second, rest @ ..] if rest.len() > 2 => {
                format!("{first}, {second} or {} others", rest.len())
            }
            _ => nodes.join(" or "),
        };
        match &self.trigger {
            RiskTrigger::Forecast(_) if nodes.is_empty() => "its permanent loss".to_owned(),
            RiskTrigger::NodeLoss(_) | RiskTrigger::ApiServerLoss(_) | RiskTrigger::Forecast(_) => {
                format!("the loss of {names}")
            }
            RiskTrigger::Drain => format!("a drain of {names}"),
            RiskTrigger::ZoneLoss => format!("the loss of {} together", humanize::list(nodes)),
            RiskTrigger::EtcdMemberLoss => format!("the loss of only etcd on {names}"),
            RiskTrigger::Takeover(component) => format!("a takeover by {component} on {names}"),
            RiskTrigger::Boot | RiskTrigger::Restart(_) => format!("a reboot of {names}"),
            RiskTrigger::Crash(component) => format!("a crash of {component} on {names}"),
            RiskTrigger::Unknown => "an unknown event".to_owned(),
        }
    }

    /// Says which event should break which function. `None` if the risk predicts no outage.
    pub fn hypothesis(&self) -> Option<String> {
        let functions: String = match self.predicted() {
            [] => ClusterFunction::Rejoin.to_string(),
            all => humanize::list(all.iter().take(3)),
        };
        let verb: &str = if self.is_speculative() { "may" } else { "should" };
        (self.predicts_outage() && self.trigger != RiskTrigger::Drain)
            .then(|| format!("{} {verb} break {functions}", self.event_on(&self.nodes)))
    }
}

/// Finds a risk that is not accepted, and that predicts that a node does not rejoin after a reboot.
pub fn boot_risk<'r>(risks: &'r [Risk], node: &str) -> Option<&'r Risk> {
    risks.iter().find(|risk| {
        matches!(risk.trigger, RiskTrigger::Boot | RiskTrigger::Restart(_))
            && (risk.functions.is_empty() || risk.functions.contains(&ClusterFunction::Rejoin))
            && risk.nodes.iter().any(|own| own == node)
            && !risk.is_speculative()
            && risk.accepted.is_none()
    })
}

/// The event that turns a risk into a failure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum RiskTrigger {
    /// The node is lost. These functions may then fail.
    NodeLoss(Vec<ClusterFunction>),
    /// The node's API server is lost, alone or with its node. These functions may then fail.
    ApiServerLoss(Vec<ClusterFunction>),
    /// All the nodes are lost at the same time.
    ZoneLoss,
    /// The node's etcd member stops, while its API server keeps running.
    EtcdMemberLoss,
    /// The node's instance of this component becomes the leader.
    Takeover(String),
    /// The node boots.
    Boot,
    /// This component starts again, alone or with its node.
    Restart(String),
    /// This component crashes while its node keeps running.
    Crash(String),
    /// The node is lost permanently. The risk's object is a workload, which then has this fate.
    Forecast(Fate),
    /// The node is drained.
    Drain,
    /// No fault is needed, or recoup cannot tell which.
    #[default]
    Unknown,
}

impl fmt::Display for Risk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}. {}.", self.evidence, self.fix)
    }
}
