//! CPU time on the machine of the cluster's nodes.

use serde::{Deserialize, Serialize};

/// CPU time on the machine of the cluster's nodes, in milliseconds: counters over all processors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Processors {
    /// Number of logical processors.
    pub count: u32,
    /// Time in use.
    pub busy_ms: u64,
    /// Idle time, including waiting for disks.
    pub idle_ms: u64,
    /// Time that a hypervisor gave to other machines.
    pub stolen_ms: u64,
    /// Of `busyMs`: the cluster's nodes and its load balancer.
    pub cluster_ms: u64,
    /// Of `busyMs`: recoup itself, and its child processes that have ended.
    pub harness_ms: u64,
    /// Of `busyMs`: the container runtime that runs the nodes and recoup's commands on them. None in older records, where other
    /// processes include it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runtime_ms: Option<u64>,
    /// It is of a check, whose limits are generous, and whose other jobs are among the other processes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_check: bool,
}

impl Processors {
    /// The time between two readings; none if a counter was reset in between.
    pub fn since(&self, earlier: &Processors) -> Option<Processors> {
        Some(Processors {
            count: self.count,
            is_check: self.is_check,
            busy_ms: self.busy_ms.checked_sub(earlier.busy_ms)?,
            idle_ms: self.idle_ms.checked_sub(earlier.idle_ms)?,
            stolen_ms: self.stolen_ms.checked_sub(earlier.stolen_ms)?,
            cluster_ms: self.cluster_ms.checked_sub(earlier.cluster_ms)?,
            harness_ms: self.harness_ms.checked_sub(earlier.harness_ms)?,
            runtime_ms: match (self.runtime_ms, earlier.runtime_ms) {
                (Some(now), Some(then)) => Some(now.checked_sub(then)?),
                _ => None,
            },
        })
    }

    /// The sum of two intervals.
    pub fn plus(&self, other: &Processors) -> Processors {
        Processors {
            count: self.count.max(other.count),
            is_check: self.is_check || other.is_check,
            busy_ms: self.busy_ms.saturating_add(other.busy_ms),
            idle_ms: self.idle_ms.saturating_add(other.idle_ms),
            stolen_ms: self.stolen_ms.saturating_add(other.stolen_ms),
            cluster_ms: self.cluster_ms.saturating_add(other.cluster_ms),
            harness_ms: self.harness_ms.saturating_add(other.harness_ms),
            runtime_ms: match (self.runtime_ms, other.runtime_ms) {
                (None, None) => None,
                (one, another) => Some(one.unwrap_or_default().saturating_add(another.unwrap_or_default())),
            },
        }
    }

    /// The time of all processors, whether busy, idle or stolen.
    pub fn all_ms(&self) -> u64 {
        self.busy_ms.saturating_add(self.idle_ms).saturating_add(self.stolen_ms)
    }

    /// The time of all other processes and machines. The container runtime is not one of them, because the cluster needs it.
    pub fn others_ms(&self) -> u64 {
        let known = self
            .cluster_ms
            .saturating_add(self.harness_ms)
            .saturating_add(self.runtime_ms.unwrap_or_default());
        self.busy_ms.saturating_sub(known).saturating_add(self.stolen_ms)
    }

    /// The share of `ms` in the time of all processors.
    pub fn permille(&self, ms: u64) -> u32 {
        u32::try_from(ms.saturating_mul(1000).checked_div(self.all_ms()).unwrap_or_default())
            .unwrap_or(u32::MAX)
    }

    /// True if others used more than [`OTHERS`] of the machine, and less than one processor was idle on average.
    /// In a check, other processes count only if they use the machine up.
    pub fn contended(&self) -> bool {
        let full = self.idle_ms.saturating_mul(self.count.into()) < self.all_ms();
        let others = if self.is_check && !self.exhausted() { self.stolen_ms } else { self.others_ms() };
        full && self.permille(others) > OTHERS
    }

    /// True if less than [`EXHAUSTED`] of the machine was idle.
    pub fn exhausted(&self) -> bool {
        self.all_ms() > 0 && self.permille(self.idle_ms) < EXHAUSTED
    }

    /// True if the machine may have delayed the cluster.
    pub fn delays_cluster(&self, too_small: bool) -> bool {
        self.contended() || too_small && self.exhausted()
    }
}

/// In thousandths. Others use 0 to 30 on an idle machine with five nodes; a compiler on two processors uses 500.
const OTHERS: u32 = 200;

/// In thousandths. With less idle time, processes wait for as long as they run. In a baseline, five nodes and recoup's probes
/// leave 150 to 450 of two processors, and nothing on a machine of half the speed.
const EXHAUSTED: u32 = 100;
