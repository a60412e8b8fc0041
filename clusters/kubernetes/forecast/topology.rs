//! The rules that compare a pod with other pods: affinity, anti-affinity and topology spread.
//!
//! An evicted pod stays Terminating on its lost node. It still counts for affinity, but not for spread.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{PodAffinityTerm, TopologySpreadConstraint};
use kube::core::SelectorExt as _;

use super::{fate::Loss, nodes::Node, scheduler::World};
use crate::kubernetes::discovery::{pod::Pod, pod_index::parse};

/// Some values of the node label `key`.
pub(super) struct Domains<'w> {
    key: &'w str,
    values: BTreeSet<&'w String>,
}

impl<'w> Domains<'w> {
    fn of(world: &World<'w>, key: &'w str, pods: impl IntoIterator<Item = &'w Pod>) -> Domains<'w> {
        Domains {
            key,
            values: pods.into_iter().filter_map(|pod| world.node_of(pod)?.labels.get(key)).collect(),
        }
    }

    /// Whether the node has the label, with another value.
    pub fn excludes(&self, node: &Node<'_>) -> bool {
        node.labels.get(self.key).is_some_and(|value| !self.values.contains(value))
    }

    pub fn contains(&self, node: &Node<'_>) -> bool {
        node.labels.get(self.key).is_some_and(|value| self.values.contains(value))
    }
}

pub(super) fn anti_affinity(pod: &Pod) -> &[PodAffinityTerm] {
    let terms = pod.spec.affinity.as_ref().and_then(|affinity| {
        affinity.pod_anti_affinity.as_ref()?.required_during_scheduling_ignored_during_execution.as_deref()
    });
    terms.unwrap_or_default()
}

pub(super) fn affinity(pod: &Pod) -> &[PodAffinityTerm] {
    let terms = pod.spec.affinity.as_ref().and_then(|affinity| {
        affinity.pod_affinity.as_ref()?.required_during_scheduling_ignored_during_execution.as_deref()
    });
    terms.unwrap_or_default()
}

/// The namespaces to which a term of `pod` applies. A `namespaceSelector` counts as selecting all.
pub(super) fn namespaces<'w>(
    all: &BTreeSet<&'w str>,
    pod: &'w Pod,
    term: &'w PodAffinityTerm,
) -> Vec<&'w str> {
    match term.namespaces.as_deref() {
        _ if term.namespace_selector.is_some() => all.iter().copied().collect(),
        None | Some([]) => vec![pod.namespace()],
        Some(listed) => listed.iter().map(String::as_str).collect(),
    }
}

fn selected<'w>(world: &World<'w>, pod: &'w Pod, term: &'w PodAffinityTerm) -> Domains<'w> {
    let all = namespaces(&world.namespaces, pod, term).into_iter();
    Domains::of(
        world,
        &term.topology_key,
        all.flat_map(|namespace| world.index.select(namespace, term.label_selector.as_ref())),
    )
}

/// The domains in each of which the replacement of a pod must run.
pub(super) fn required<'w>(world: &World<'w>, pod: &'w Pod) -> Vec<Domains<'w>> {
    affinity(pod).iter().map(|term| selected(world, pod, term)).collect()
}

/// The domains that the anti-affinity of a pod, or of other pods, forbids for its replacement.
pub(super) fn forbidden<'w>(world: &World<'w>, pod: &'w Pod) -> Vec<Domains<'w>> {
    let own = anti_affinity(pod).iter().map(|term| selected(world, pod, term));
    let others = world.anti_affinities.get(pod.namespace()).into_iter().flatten();
    let others = others.filter(|(.., selector)| selector.matches(&pod.metadata.labels));
    own.chain(others.map(|(other, key, _)| Domains::of(world, key, [*other]))).collect()
}

/// For each strict spread constraint of a pod, the domains in which its replacement would exceed `maxSkew`.
pub(super) fn crowded<'w>(world: &World<'w>, loss: &Loss<'_>, pod: &'w Pod) -> Vec<Domains<'w>> {
    let strict = pod
        .spec
        .topology_spread_constraints
        .iter()
        .filter(|constraint| constraint.when_unsatisfiable == "DoNotSchedule");
    strict.map(|constraint| spread(world, loss, pod, constraint)).collect()
}

fn spread<'w>(
    world: &World<'w>,
    loss: &Loss<'_>,
    pod: &'w Pod,
    constraint: &'w TopologySpreadConstraint,
) -> Domains<'w> {
    let key: &str = &constraint.topology_key;
    let is_eligible = |node: &&Node<'w>| {
        (constraint.node_affinity_policy.as_deref() == Some("Ignore") || node.is_selected_by(pod))
            && (constraint.node_taints_policy.as_deref() != Some("Honor")
                || !loss.has(node) && node.is_tolerated_by(pod))
    };
    let is_peer = |other: &&Pod| {
        other.is_active()
            && constraint
                .match_label_keys
                .iter()
                .flatten()
                .all(|key| other.metadata.labels.get(key) == pod.metadata.labels.get(key))
    };
    let peers =
        world.index.select(pod.namespace(), constraint.label_selector.as_ref()).into_iter().filter(is_peer);
    let hosts =
        peers.filter_map(|peer| world.node_of(peer)).filter(is_eligible).filter(|node| !loss.has(node));
    // Only the domains that have a peer, because there may be thousands of others.
    let mut counts: BTreeMap<&String, i32> = BTreeMap::new();
    hosts.filter_map(|node| node.labels.get(key)).for_each(|value| *counts.entry(value).or_default() += 1);
    let mut domains = world.nodes.iter().filter(is_eligible).filter_map(|node| node.labels.get(key));
    let is_least_zero: bool = domains.any(|value| !counts.contains_key(value))
        || i32::try_from(counts.len()).is_ok_and(|domains| domains < constraint.min_domains.unwrap_or(1));
    let least: i32 = counts.values().copied().min().filter(|_| !is_least_zero).unwrap_or(0);
    let own: i32 = parse(constraint.label_selector.as_ref())
        .is_some_and(|selector| selector.matches(&pod.metadata.labels))
        .into();
    let crowded = counts.into_iter().filter(|(_, count)| count + own - least > constraint.max_skew);
    Domains { key, values: crowded.map(|(value, _)| value).collect() }
}
