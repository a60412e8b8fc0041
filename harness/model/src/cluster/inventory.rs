//! What runs on a cluster at one moment, and what is missing compared with an earlier moment.

use std::collections::{BTreeMap, BTreeSet};

use super::workloads::{DisruptionBudget, Workload, Workloads};
use crate::humanize::count;

/// The nodes, workloads and PodDisruptionBudgets of a cluster, without recoup's own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// Whether each node is Ready, by name. This includes the nodes that experiments skip.
    pub nodes: BTreeMap<String, bool>,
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
