//! Decides which nodes a run takes away. `recoup plan` prints the [`schedule`]. A run executes it, and applies the
//! [`Guards`] again before each node.
//!
//! Everything here follows from the [node events](crate::faults::NodeEvent) and the effects of a plan's steps, and
//! nothing from its ID.

mod consent;
mod drains;
mod guards;
mod slot;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;

pub use self::{
    consent::{is_gentle, missing_consent, missing_overlap_consent},
    guards::{Guards, Rejection, protects_quorum},
    slot::{ChosenNode, Slot, preference},
};
use crate::{
    cluster::{
        inventory::Inventory,
        quorum::Voters,
        risk::Risk,
        topology::{Fingerprint, Node, NodeRole},
    },
    plan::Plan,
};

/// The maximum number of workers that a plan takes away for their risks. Each takes two to three minutes.
const MAX_WORKERS: usize = 3;

/// What recoup knows about a cluster when it chooses nodes.
#[derive(Clone, Copy)]
pub struct Situation<'a> {
    /// The cluster.
    pub cluster: &'a Fingerprint,
    /// The risks that the inspection has found.
    pub risks: &'a [Risk],
    /// What the guards protect. `None` if recoup created the cluster.
    pub protected: Option<(&'a Inventory, &'a Voters)>,
    /// The current workloads. Only a plan that [drains nodes in turn](Plan::drains_in_turn) needs them.
    pub inventory: Option<&'a Inventory>,
    /// Selects one of several equally suitable nodes.
    pub rotation: u64,
}

impl Situation<'_> {
    /// The guards for a plan. `None` if recoup created the cluster.
    fn guards<'a>(&'a self, plan: &'a Plan) -> Option<Guards<'a>> {
        let (inventory, voters) = self.protected?;
        Some(Guards::new(plan, self.cluster, self.risks, inventory, voters))
    }

    /// The number of risks that the loss or the reboot of a node tests.
    fn risks_on(&self, node: &Node) -> usize {
        self.risks.iter().filter(|risk| risk.is_tested_by_reboot(&node.name)).count()
    }
}

/// One slot for each node of a plan with `forEach`, or for each worker with a risk. Any other plan has one slot.
pub fn schedule(plan: &Plan, situation: &Situation<'_>) -> Vec<Slot> {
    turns(plan, situation).iter().map(|turn| Slot::of(turn, situation)).collect()
}

/// The plans of the slots of a [`schedule`].
pub fn turns(plan: &Plan, situation: &Situation<'_>) -> Vec<Plan> {
    if let Some((limit, inventory)) = plan.drains_in_turn().zip(situation.inventory) {
        let all: Vec<Plan> = drains::turns(plan, limit, situation.cluster, inventory);
        return if all.is_empty() { vec![plan.clone()] } else { all };
    }
    if let Some(role) = plan.for_each() {
        return (1..=situation.cluster.hosts_with_role(role).count())
            .filter_map(|number| plan.turn(number))
            .collect();
    }
    let mut all: Vec<Plan> = vec![plan.clone()];
    if plan.follows_risks() && (situation.protected.is_none() || plan.allows_full_failover) {
        let first: Slot = Slot::of(plan, situation);
        let is_further = |node: &Node| {
            situation.risks_on(node) > 0
                && !first.avoided.contains(&node.name)
                && first.chosen.iter().all(|chosen| chosen.node != node.name)
        };
        let workers = (1..).zip(situation.cluster.with_role(NodeRole::Worker));
        let mut further: Vec<(usize, &Node)> = workers.filter(|(_, node)| is_further(node)).collect();
        further.sort_by_cached_key(|(_, node)| Reverse(situation.risks_on(node)));
        all.extend(further.into_iter().take(MAX_WORKERS - 1).filter_map(|(number, _)| plan.turn(number)));
    }
    all
}
