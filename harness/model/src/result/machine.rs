//! CPU usage of the machine that the cluster runs on.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::time::Span;

/// CPU usage from the first fault (or from the start of the baseline, if there was none) to the end of observation, in
/// thousandths of all processors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MachineUse {
    /// The number of logical processors.
    pub processors: u32,
    /// The share of the cluster's nodes and its load balancer.
    pub cluster_permille: u32,
    /// The share of recoup itself.
    pub harness_permille: u32,
    /// The share of the container runtime that runs the nodes; none where it is included in `othersPermille`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runtime_permille: Option<u32>,
    /// The share of other processes on this machine, and the time that a hypervisor gave to other machines.
    pub others_permille: u32,
    /// The idle share.
    pub idle_permille: u32,
    /// For how long there was contention: other processes used more than 20 %, and less than one processor was idle.
    #[serde(alias = "crowded")]
    pub contended: Span,
    /// The share of other processes in that time.
    #[serde(alias = "crowdPermille")]
    pub contention_permille: u32,
    /// Less than 10 % was idle before the fault: the machine is too small or too slow for the cluster and its probes. Such
    /// times after the fault count as contention as well.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub too_small: bool,
}

impl MachineUse {
    /// True if there was contention at any time.
    pub fn was_contended(&self) -> bool {
        self.contended > Span::default()
    }

    /// A share in thousandths as the nearest percentage.
    pub fn percent(permille: u32) -> u32 {
        (permille + 5) / 10
    }
}

impl fmt::Display for MachineUse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let percent = Self::percent;
        write!(
            f,
            "{} processors: cluster {} %, recoup {} %, ",
            self.processors,
            percent(self.cluster_permille),
            percent(self.harness_permille)
        )?;
        if let Some(runtime) = self.runtime_permille {
            write!(f, "container runtime {} %, ", percent(runtime))?;
        }
        write!(f, "others {} %, idle {} %", percent(self.others_permille), percent(self.idle_permille))
    }
}
