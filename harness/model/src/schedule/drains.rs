//! Chooses the nodes that a plan drains in turn.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    cluster::{
        drain::LeftInPlace,
        inventory::Inventory,
        topology::{Fingerprint, NodeRole},
    },
    humanize,
    plan::Plan,
};

/// A node that has pods to evict.
struct Candidate<'a> {
    role: NodeRole,
    number: usize,
    name: &'a String,
    workloads: BTreeSet<&'a String>,
}

/// A turn for each schedulable node with a pod to evict, with the workers first. Of more than `limit` such nodes, it
/// takes few that run every workload. The first turn says which workloads remain untested.
pub(super) fn turns(plan: &Plan, limit: usize, cluster: &Fingerprint, inventory: &Inventory) -> Vec<Plan> {
    let movable = || inventory.workloads.iter().filter(|(_, workload)| !workload.is_per_node());
    let mut by_node: BTreeMap<&String, BTreeSet<&String>> = BTreeMap::new();
    for (name, workload) in movable() {
        if LeftInPlace::of(name, workload, &plan.accepted_risks).is_none() {
            workload.pods.iter().for_each(|pod| _ = by_node.entry(&pod.node).or_default().insert(name));
        }
    }
    by_node.retain(|node, _| !inventory.cordoned.contains(*node) && !inventory.own_hosts.contains(*node));
    let mut chosen: Vec<Candidate<'_>> = Vec::new();
    for role in [NodeRole::Worker, NodeRole::ControlPlane] {
        chosen.extend((1..).zip(cluster.hosts_with_role(role)).filter_map(|(number, node)| {
            Some(Candidate { role, number, name: &node.name, workloads: by_node.remove(&node.name)? })
        }));
    }
    if chosen.len() > limit {
        chosen = cover(chosen, limit);
    }
    let is_chosen = |node: &String| chosen.iter().any(|candidate| candidate.name == node);
    let untested = movable().filter(|(_, workload)| {
        workload.is_maintained()
            && !workload.pods.is_empty()
            && !workload.pods.iter().any(|pod| is_chosen(&pod.node))
    });
    let untested: Vec<&String> = untested.map(|(name, _)| name).collect();
    let mut all: Vec<Plan> =
        chosen.iter().filter_map(|node| plan.drain_turn(node.role, node.number)).collect();
    if let Some(first) = all.first_mut().filter(|_| !untested.is_empty()) {
        first.untested.push(format!(
            "{}, because no chosen node has such a pod; recoup drains at most {limit} nodes, and none that is \
             cordoned, runs recoup, or has only pods whose eviction needs consent",
            humanize::some(untested)
        ));
    }
    all
}

/// Repeatedly takes the node with the most workloads that no earlier node has.
fn cover(mut remaining: Vec<Candidate<'_>>, limit: usize) -> Vec<Candidate<'_>> {
    let mut chosen: Vec<Candidate<'_>> = Vec::new();
    while chosen.len() < limit
        && let Some(index) = (0..remaining.len()).rev().max_by_key(|index| remaining[*index].workloads.len())
    {
        let best: Candidate<'_> = remaining.remove(index);
        remaining.retain_mut(|other| {
            other.workloads.retain(|name| !best.workloads.contains(name));
            !other.workloads.is_empty()
        });
        chosen.push(best);
    }
    chosen
}
