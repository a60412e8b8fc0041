//! Chooses the nodes for one experiment.

use std::{cmp::Reverse, collections::BTreeSet};

use super::{Guards, Rejection, Situation};
use crate::{
    cluster::topology::{Node, NodeRole},
    faults::{Effect, Step, Target},
    humanize,
    plan::Plan,
};

/// The number of rejections that a message lists.
const LISTED: usize = 4;

/// One experiment of a schedule, with its nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Slot {
    /// The experiment.
    pub plan: Plan,
    /// The nodes that are known before the experiment begins. Other targets depend on the state of the cluster, for
    /// example on etcd's leader.
    pub chosen: Vec<ChosenNode>,
    /// The nodes that the guards reject, and that steps therefore avoid.
    pub avoided: BTreeSet<String>,
    /// The reasons for avoiding those nodes.
    pub spared: Vec<Rejection>,
    /// The reasons why a step has no target that the guards allow. Empty if the experiment runs.
    pub rejections: Vec<Rejection>,
}

/// The node that a target selects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChosenNode {
    /// The target.
    pub target: Target,
    /// The node's name.
    pub node: String,
    /// The reason, for the step's description.
    pub why: String,
}

impl Slot {
    /// Chooses the nodes of a plan, or of one turn of a plan.
    pub fn of(plan: &Plan, situation: &Situation<'_>) -> Slot {
        let guards: Option<Guards<'_>> = situation.guards(plan);
        let mut slot = Slot { plan: plan.clone(), ..Slot::default() };
        let hosts: Vec<Node> = situation.cluster.hosts();
        if let Some(turns) = &plan.turns
            && let Some((number, node)) = turns.number.zip(turns.node(&hosts))
        {
            let why: String =
                format!("node {number} of {}", situation.cluster.hosts_with_role(turns.role).count());
            slot.chosen.push(ChosenNode { target: turns.target(), node: node.name.clone(), why });
        }
        slot.rejections.extend(plan.drains_in_turn().map(|_| Rejection::NothingToDrain));
        let mut away: Vec<String> = Vec::new();
        for step in plan.steps.iter().filter(|step| step.node_event().is_some()) {
            let nodes: Vec<String> = slot.choose(step, situation, guards.as_ref(), &away);
            away.extend(nodes.into_iter().filter(|_| plan.is_overlap()));
        }
        slot
    }

    /// The node of a target, if it is known.
    pub fn node_of(&self, target: &Target) -> Option<&ChosenNode> {
        self.chosen.iter().find(|chosen| chosen.target == *target)
    }

    /// Whether the experiment fails without a fault, because the cluster would not survive it.
    pub fn fails(&self) -> bool {
        matches!(self.rejections.first(), Some(Rejection::NotHighlyAvailable(_)))
    }

    /// Whether only etcd's members are uncertain. recoup's pods look for them, and the step then checks again.
    pub fn awaits_members(&self) -> bool {
        let is_uncertain =
            |rejection: &Rejection| matches!(rejection, Rejection::Quorum(loss) if !loss.is_certain);
        !self.rejections.is_empty() && self.rejections.iter().all(is_uncertain) && self.plan.needs_own_pods()
    }

    /// Applies the guards to the possible targets of a step. Returns the nodes that it takes away, if they are known.
    fn choose(
        &mut self,
        step: &Step,
        situation: &Situation<'_>,
        guards: Option<&Guards<'_>>,
        away: &[String],
    ) -> Vec<String> {
        let Some(target) = step.on() else { return Vec::new() };
        let check =
            |nodes: &[String]| guards.map(|guards| guards.check(step, nodes, away)).unwrap_or_default();
        let candidates: Vec<Vec<String>> = self.candidates(target, situation);
        let mut allowed: Vec<&Vec<String>> = Vec::new();
        let mut reasons: Vec<Rejection> = Vec::new();
        for nodes in &candidates {
            let rejections: Vec<Rejection> = check(nodes);
            allowed.extend(rejections.is_empty().then_some(nodes));
            self.avoided.extend(nodes.iter().filter(|_| !rejections.is_empty()).cloned());
            for rejection in rejections {
                reasons.extend((!reasons.contains(&rejection)).then_some(rejection));
            }
        }
        let Some(&first) = allowed.first() else {
            // Some guards apply to any node.
            self.rejections.extend(if candidates.is_empty() { check(&[]) } else { reasons });
            return Vec::new();
        };
        self.spared.extend(reasons);
        if let [node] = &first[..]
            && self.node_of(target).is_none()
            && let Some(why) = self.reason_to_choose(step, node, situation)
        {
            self.chosen.push(ChosenNode { target: target.clone(), node: node.clone(), why: why.to_owned() });
        }
        if self.node_of(target).is_some() || candidates.len() == 1 { first.clone() } else { Vec::new() }
    }

    /// The sets of nodes that a target may select, with the preferred one first. Empty if they are unknown.
    fn candidates(&self, target: &Target, situation: &Situation<'_>) -> Vec<Vec<String>> {
        let cluster = situation.cluster;
        let names = |matches: &dyn Fn(&Node) -> bool| -> Vec<String> {
            cluster.nodes.iter().filter(|node| matches(node)).map(|node| node.name.clone()).collect()
        };
        let mut nodes: Vec<&Node> = match target {
            _ if let Some(chosen) = self.node_of(target) => return vec![vec![chosen.node.clone()]],
            Target::Node(name) => return vec![vec![name.clone()]],
            Target::ControlPlanes => return vec![names(&|node| node.role == NodeRole::ControlPlane)],
            Target::Zones(zones) => return vec![names(&|node| node.is_in(zones))],
            Target::WorkloadZone => {
                let zones: BTreeSet<&String> =
                    cluster.with_role(NodeRole::Worker).filter_map(|node| node.zone.as_ref()).collect();
                return zones
                    .into_iter()
                    .map(|zone| names(&|node| node.zone.as_ref() == Some(zone)))
                    .collect();
            }
            Target::SameAs(_) | Target::NodeOf(_) => return Vec::new(),
            // Installers often write the address of the first control plane node where that of the load balancer belongs.
            Target::ControlPlane if self.plan.is_overlap() => {
                return cluster
                    .hosts_with_role(NodeRole::ControlPlane)
                    .map(|host| vec![host.name.clone()])
                    .collect();
            }
            Target::ControlPlane | Target::RaftLeader | Target::RaftFollower | Target::LeaseHolder(_) => {
                cluster.with_role(NodeRole::ControlPlane).collect()
            }
            Target::Worker | Target::WorkloadNode => cluster.with_role(NodeRole::Worker).collect(),
            Target::Zone(zone) => cluster.nodes.iter().filter(|node| node.has_zone_like(zone)).collect(),
        };
        let first: u64 = situation.rotation.checked_rem(nodes.len() as u64).unwrap_or_default();
        nodes.rotate_left(first as usize);
        if self.plan.tests_rejoin() {
            nodes.sort_by_cached_key(|node| Reverse(situation.risks_on(node)));
        }
        nodes.into_iter().map(|node| vec![node.name.clone()]).collect()
    }

    /// Why the preferred node becomes the step's target now. `None` if the seed or the cluster's state decides later.
    fn reason_to_choose(&self, step: &Step, node: &str, situation: &Situation<'_>) -> Option<&'static str> {
        let has_risk: bool =
            self.plan.tests_rejoin() && situation.risks.iter().any(|risk| risk.is_tested_by_reboot(node));
        let is_guarded: bool = situation.protected.is_some();
        match step.on()? {
            Target::Worker if has_risk => Some("the worker with the most risks"),
            Target::ControlPlane if let Some(why) = preference(&self.plan, step) => Some(why),
            // The worker must be that of the canaries.
            Target::Worker
                if is_guarded
                    && self.plan.state.canaries.is_empty()
                    && self.plan.state.optional_canaries.is_empty() =>
            {
                Some("a worker")
            }
            Target::ControlPlane if is_guarded => Some("a control plane node"),
            Target::Zone(_) if is_guarded => Some("a node of the zone"),
            _ => None,
        }
    }
}

/// Describes the node that the schedule prefers for a step, if it does not leave the choice to the seed.
pub fn preference(plan: &Plan, step: &Step) -> Option<&'static str> {
    match step.on()? {
        Target::Worker if plan.tests_rejoin() => Some("the worker with the most risks, or else any worker"),
        Target::ControlPlane if plan.is_overlap() && step.has(Effect::halts_node) => {
            Some("the first control plane node")
        }
        _ => None,
    }
}

impl Rejection {
    /// The first of the `rejections`, and the number of the others.
    pub fn summarize(rejections: &[Rejection]) -> Vec<String> {
        let more: usize = rejections.len().saturating_sub(LISTED);
        let rest: Option<String> =
            (more > 0).then(|| format!("the guards have {}", humanize::count(more, "further reason")));
        rejections.iter().take(LISTED).map(Rejection::to_string).chain(rest).collect()
    }
}
