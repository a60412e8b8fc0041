//! CPU time on the host of the cluster's nodes.

use serde::{Deserialize, Serialize};

/// CPU time counters of the host that runs the nodes, in milliseconds, summed over all CPUs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Processors {
    /// Number of logical CPUs.
    pub count: u32,
    /// Time in use.
    pub busy_ms: u64,
    /// Idle time, including waiting for disks.
    pub idle_ms: u64,
    /// Steal time: time that the hypervisor gave to other virtual machines.
    pub stolen_ms: u64,
    /// The part of `busyMs` used by the cluster's nodes and its load balancer.
    pub cluster_ms: u64,
    /// The part of `busyMs` used by recoup itself, and its child processes that have exited.
    pub harness_ms: u64,
    /// The part of `busyMs` used by the container runtime, which runs the nodes and recoup's commands on
    /// them. `None` in older records, which count this time under other processes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runtime_ms: Option<u64>,
    /// Whether the reading is from `recoup check`. A check has generous limits, and its parallel workers
    /// count as other processes.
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

    /// The time of all CPUs, whether busy, idle or stolen.
    pub fn all_ms(&self) -> u64 {
        self.busy_ms.saturating_add(self.idle_ms).saturating_add(self.stolen_ms)
    }

    /// The CPU time of unrelated processes, plus steal time. The container runtime is excluded, because the
    /// cluster needs it.
    pub fn others_ms(&self) -> u64 {
        let known = self
            .cluster_ms
            .saturating_add(self.harness_ms)
            .saturating_add(self.runtime_ms.unwrap_or_default());
        self.busy_ms.saturating_sub(known).saturating_add(self.stolen_ms)
    }

    /// `ms` in thousandths of the total CPU time.
    pub fn permille(&self, ms: u64) -> u32 {
        u32::try_from(ms.saturating_mul(1000).checked_div(self.all_ms()).unwrap_or_default())
            .unwrap_or(u32::MAX)
    }

    /// Whether there was CPU contention: other processes used more than [`CONTENTION_PERMILLE`] of the host, and less than
    /// one CPU was idle on average. In `recoup check`, other processes count only if the host is also
    /// saturated.
    pub fn contended(&self) -> bool {
        let full = self.idle_ms.saturating_mul(self.count.into()) < self.all_ms();
        let others = if self.is_check && !self.exhausted() { self.stolen_ms } else { self.others_ms() };
        full && self.permille(others) > CONTENTION_PERMILLE
    }

    /// True if less than [`SATURATION_IDLE_PERMILLE`] of the host was idle.
    pub fn exhausted(&self) -> bool {
        self.all_ms() > 0 && self.permille(self.idle_ms) < SATURATION_IDLE_PERMILLE
    }

    /// True if the host may have delayed the cluster.
    pub fn delays_cluster(&self, too_small: bool) -> bool {
        self.contended() || too_small && self.exhausted()
    }
}

/// The threshold for CPU contention, in thousandths. Other processes use 0 to 30 on an idle host with five
/// nodes. A compiler on a host with two CPUs uses 500.
pub(crate) const CONTENTION_PERMILLE: u32 = 200;

/// The idle share, in thousandths, below which the host is saturated and processes wait as long as they run.
/// Before a fault, five nodes and recoup's probes leave 150 to 450 idle on two CPUs, and nothing on a host
/// half as fast.
pub(crate) const SATURATION_IDLE_PERMILLE: u32 = 100;
