//! Chooses the nodes that `failover` takes away, from the risks of the cluster.

use std::cmp::Reverse;

use super::{Plan, node_loss::takes_node_away};
use crate::{
    cluster::{
        risk::Risk,
        topology::{Node, NodeRole},
    },
    suite::Assertion,
};

/// The experiment that takes the workers with risks away in turn.
pub const WORKER: &str = "failover/worker";
/// The maximum number of workers that [`WORKER`] takes away. Each takes two to three minutes.
pub const MAX_WORKERS: usize = 3;

/// The workers whose loss or reboot tests a risk, each with its number. Those with the most risks come first.
pub fn workers_with_risks<'n>(nodes: &'n [Node], risks: &[Risk]) -> Vec<(usize, &'n Node)> {
    let count = |node: &Node| risks.iter().filter(|risk| risk.is_tested_by_reboot(&node.name)).count();
    let numbered = (1..).zip(nodes.iter().filter(|node| node.role == NodeRole::Worker));
    let mut found: Vec<(usize, &Node)> = numbered.filter(|(_, node)| count(node) > 0).collect();
    found.sort_by_key(|(_, node)| Reverse(count(node)));
    found
}

impl Plan {
    /// Whether the plan is repeated for further workers that have a risk.
    pub fn follows_risks(&self) -> bool {
        self.id == WORKER && self.turns.is_none()
    }

    /// The turns that follow this plan, which itself takes the worker with the most risks away. `is_own` says whether
    /// recoup has created the cluster.
    pub fn further_workers(&self, nodes: &[Node], risks: &[Risk], is_own: bool) -> Vec<Plan> {
        if !self.follows_risks() || !(is_own || self.allows_full_failover) {
            return Vec::new();
        }
        let workers = workers_with_risks(nodes, risks).into_iter().take(MAX_WORKERS).skip(1);
        workers.filter_map(|(number, _)| self.turn(number)).collect()
    }

    /// Whether the plan tests the cluster after one node has returned, while another is still away.
    pub fn is_overlap(&self) -> bool {
        let mut assertions = self.assertions.iter().filter_map(Assertion::availability);
        self.steps.iter().filter(|step| takes_node_away(step)).count() > 1
            && assertions.any(|settings| settings.after_step.is_some())
    }

    /// Returns the reason if the plan needs the user's consent on a cluster that recoup did not create.
    pub fn missing_failover_consent(&self) -> Option<String> {
        (self.is_overlap() && !self.allows_full_failover).then(|| {
            "the experiment takes two nodes away at once; on a cluster that recoup did not create, add --full-failover"
                .to_owned()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{cluster::risk::RiskTrigger, plan::builtin::builtin};

    #[test]
    fn an_overlap_needs_consent_whatever_it_is_called() {
        let renamed = |from: &str, to: &str| Plan {
            id: to.into(),
            ..builtin().unwrap().into_iter().find(|plan| plan.id == from).unwrap()
        };
        assert!(
            renamed("failover/overlap", "mine/copy")
                .missing_failover_consent()
                .unwrap()
                .contains("--full-failover")
        );
        assert_eq!(renamed(WORKER, "failover/overlap").missing_failover_consent(), None);
    }

    #[test]
    fn further_workers_are_those_with_risks_up_to_the_limit_and_need_consent_on_other_clusters() {
        let nodes = Vec::from_iter((1..=6).map(|number| Node {
            name: format!("w{number}"),
            role: NodeRole::Worker,
            zone: None,
            address: [10, 0, 0, number].into(),
        }));
        let risk = |trigger, nodes: &[&str]| Risk {
            trigger,
            nodes: nodes.iter().map(ToString::to_string).collect(),
            ..Risk::default()
        };
        let risks = [
            risk(RiskTrigger::Boot, &["w2", "w4", "w5", "w6"]),
            risk(RiskTrigger::NodeLoss(Vec::new()), &["w5"]),
            risk(RiskTrigger::Crash("containerd".into()), &["w1"]),
        ];
        let mut plan = builtin().unwrap().into_iter().find(|plan| plan.id == WORKER).unwrap();
        let ids = |plan: &Plan, is_own| {
            Vec::from_iter(plan.further_workers(&nodes, &risks, is_own).into_iter().map(|turn| turn.id))
        };
        assert_eq!(workers_with_risks(&nodes, &risks)[0].1.name, "w5");
        assert_eq!(ids(&plan, true), ["failover/worker/2", "failover/worker/4"]);
        assert_eq!(ids(&plan, false), [""; 0]);
        plan.allows_full_failover = true;
        assert_eq!(ids(&plan, false).len(), 2);
    }
}
