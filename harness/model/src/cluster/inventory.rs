//! What runs on a cluster at one moment, and what is missing compared with an earlier moment.

use std::collections::{BTreeMap, BTreeSet};

use super::workloads::{DisruptionBudget, Workload, Workloads};
use crate::humanize::count;

/// The nodes, workloads and PodDisruptionBudgets of a cluster, without recoup's own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// Whether each node is Ready, by name. This includes the nodes that experiments skip.
    pub nodes: BTreeMap<String, bool>,
    /// The nodes that are cordoned.
    pub cordoned: BTreeSet<String>,
    /// The nodes or controllers on which this process runs.
    pub own_hosts: BTreeSet<String>,
    /// The workloads.
    pub workloads: Workloads,
    /// The budgets by their names, for example `PodDisruptionBudget shop/web`.
    pub budgets: BTreeMap<String, DisruptionBudget>,
}

impl Inventory {
    /// The nodes that are not Ready.
    pub fn down(&self) -> impl Iterator<Item = &String> {
        self.nodes.iter().filter(|(_, is_ready)| !**is_ready).map(|(name, _)| name)
    }

    /// Omits the workloads and budgets that did not exist at the `start`, such as those of an experiment's setup.
    #[must_use]
    pub fn limited_to(mut self, start: &Inventory) -> Inventory {
        self.workloads.retain(|name, _| start.workloads.contains_key(name));
        self.budgets.retain(|name, _| start.budgets.contains_key(name));
        self
    }

    /// Describes what was ready at the `start` and is not now. What its owner has deleted or scaled down is not missing.
    pub fn missing_since(&self, start: &Inventory) -> Vec<String> {
        let nodes = self.down().filter(|node| start.nodes.get(*node) != Some(&false));
        let nodes = nodes.map(|node| format!("node {node} is not ready"));
        let workloads = start.workloads.iter().filter_map(|(name, before)| {
            let now: Option<&Workload> = self.workloads.get(name);
            let ready: usize = now.map_or(0, |now| now.ready().count());
            let required: usize = self.required(before, now);
            (ready < required).then(|| format!("{name} has {ready} of {}", count(required, "ready pod")))
        });
        let budgets = self.budgets.iter().filter_map(|(name, now)| {
            let before: &DisruptionBudget = start.budgets.get(name)?;
            (now.allowed < before.allowed).then(|| {
                format!("{name} allows {} instead of {}", count(now.allowed, "disruption"), before.allowed)
            })
        });
        nodes.chain(workloads).chain(budgets).collect()
    }

    /// The number of ready pods that a workload must have again.
    fn required(&self, before: &Workload, now: Option<&Workload>) -> usize {
        let is_deleted: bool = before.desired.is_some() && now.is_none();
        if before.completes || is_deleted {
            return 0;
        }
        let remaining = before.ready().filter(|node| !before.is_per_node() || self.nodes.contains_key(*node));
        remaining.count().min(now.and_then(|now| now.desired).unwrap_or(usize::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::workloads::{Owner, Replica},
        *,
    };

    fn inventory(owner: Owner, desired: usize, ready_on: &[&str], allowed: usize) -> Inventory {
        let pods =
            ready_on.iter().map(|node| Replica { name: "p".into(), node: (*node).into(), is_ready: true });
        Inventory {
            nodes: [("a".into(), true), ("b".into(), true)].into(),
            workloads: [(
                "web".into(),
                Workload { owner, desired: Some(desired), pods: pods.collect(), ..Workload::default() },
            )]
            .into(),
            budgets: [(
                "budget".into(),
                DisruptionBudget { allowed, nodes: Vec::new(), ..DisruptionBudget::default() },
            )]
            .into(),
            ..Inventory::default()
        }
    }

    #[test]
    fn what_was_ready_is_missing_unless_its_owner_has_removed_it() {
        let web =
            |desired, ready_on: &[&str], allowed| inventory(Owner::Controller, desired, ready_on, allowed);
        let start = web(3, &["a", "b"], 1);
        assert_eq!(web(3, &["b", "b"], 1).missing_since(&start), [""; 0], "the third pod was never ready");
        assert_eq!(
            web(3, &["b"], 0).missing_since(&start),
            ["web has 1 of 2 ready pods", "budget allows 0 disruptions instead of 1"]
        );
        assert_eq!(web(1, &["b"], 1).missing_since(&start), [""; 0], "scaled down");
        assert_eq!(Inventory::default().missing_since(&start), [""; 0], "deleted");
        let mut now = inventory(Owner::DaemonSet, 2, &["a"], 1);
        let start = inventory(Owner::DaemonSet, 2, &["a", "b"], 1);
        now.nodes.insert("b".into(), false);
        assert_eq!(now.missing_since(&start), ["node b is not ready", "web has 1 of 2 ready pods"]);
        now.nodes.remove("b");
        assert_eq!(now.missing_since(&start), [""; 0], "an autoscaler has removed the node");
    }
}
