//! Whether a host is too small for a cluster. The probes' rates, the number of parallel jobs and the judge share this
//! definition.

use crate::record::processors::{CONTENTION_PERMILLE, Processors, SATURATION_IDLE_PERMILLE};

/// The CPU time of a working node, in millicores.
const NODE: u64 = 300;
/// How many times more CPU time a working node uses than an idle one.
const WORKING: u64 = 3;
/// The CPU time that the probes of a control plane node cost at their full rates, in millicores.
const PROBES: u64 = 350;
/// The CPU time that a burst of work, such as the boot of a node, adds, in millicores.
const BURST: u64 = 1000;
/// The CPU time that any other recovery adds, such as the restart of an etcd member, in millicores.
const RECOVERY: u64 = 250;

/// A host on which both recoup and the nodes run.
#[derive(Clone, Copy, Debug)]
pub struct SharedHost {
    /// The number of CPUs.
    pub cpus: u32,
    /// The load without probes, in thousandths of all CPU time, or 0 if it was not measured. Add-ons, hidden control
    /// plane nodes and slow CPUs all raise it.
    pub idle_permille: u32,
}

impl SharedHost {
    /// The expected load of the working cluster, if its idle load were all that is known.
    pub fn working_load(self) -> HostLoad {
        let cpus: u64 = self.cpus.into();
        HostLoad { cpus, millicores: u64::from(self.idle_permille) * cpus * WORKING }
    }
}

/// The CPU time that a host must provide.
#[derive(Clone, Copy, Debug)]
pub struct HostLoad {
    cpus: u64,
    millicores: u64,
}

impl HostLoad {
    /// The expected load of `nodes` nodes, of which recoup probes `control_planes` at the full rates.
    pub fn estimated(cpus: u64, nodes: u64, control_planes: u64) -> HostLoad {
        HostLoad { cpus, millicores: nodes * NODE + control_planes * PROBES }
    }

    /// The load during an interval, or `None` if it is empty. Other processes count only up to the share at which they
    /// become contention.
    pub fn measured(used: &Processors) -> Option<HostLoad> {
        let contention: u32 = used.permille(used.others_ms()).saturating_sub(CONTENTION_PERMILLE);
        let permille: u32 = 1000_u32.saturating_sub(used.permille(used.idle_ms) + contention);
        let cpus: u64 = used.count.into();
        (used.all_ms() > 0).then(|| HostLoad { cpus, millicores: u64::from(permille) * cpus })
    }

    /// The same load during a fault: with one more CPU if the experiment needs room for a burst of work.
    pub fn with_burst(self, has_burst: bool) -> HostLoad {
        HostLoad { millicores: self.millicores + if has_burst { BURST } else { RECOVERY }, ..self }
    }

    /// Whether the host is too small, because the load leaves less than 10 % of its CPU time idle.
    pub fn saturates(self) -> bool {
        self.millicores > self.cpus * u64::from(1000 - SATURATION_IDLE_PERMILLE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_probed_control_plane_nodes_need_three_cpus() {
        assert_eq!([2, 3].map(|cpus| HostLoad::estimated(cpus, 5, 3).saturates()), [true, false]);
        assert!(HostLoad::estimated(2, 3, 3).saturates() && !HostLoad::estimated(2, 3, 1).saturates());
    }

    #[test]
    fn a_busy_host_is_not_small_and_a_burst_needs_one_cpu() {
        let load = |count, cluster_ms, others_ms| {
            let busy_ms = cluster_ms + others_ms;
            let used =
                Processors { count, busy_ms, cluster_ms, idle_ms: 1000 - busy_ms, ..Processors::default() };
            HostLoad::measured(&used).unwrap()
        };
        assert!(load(2, 870, 50).saturates() && !load(2, 300, 700).saturates());
        assert_eq!([2, 4].map(|cpus| load(cpus, 600, 0).with_burst(true).saturates()), [true, false]);
        assert_eq!([850, 750].map(|used| load(2, used, 0).with_burst(false).saturates()), [true, false]);
        assert!(HostLoad::measured(&Processors::default()).is_none());
    }
}
