//! CPU usage of the host that the cluster runs on.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::time::Span;

/// CPU usage from the first fault (or from the start of the baseline, if there was none) to the end of
/// observation, in thousandths of all CPUs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HostCpuUsage {
    /// The number of logical CPUs.
    pub processors: u32,
    /// The share of the cluster's nodes and its load balancer.
    pub cluster_permille: u32,
    /// The share of recoup itself.
    pub harness_permille: u32,
    /// The share of the container runtime that runs the nodes; none where it is included in `othersPermille`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runtime_permille: Option<u32>,
    /// The share of other processes on the host, plus steal time.
    pub others_permille: u32,
    /// The idle share.
    pub idle_permille: u32,
    /// How long there was CPU contention: other processes used more than 20 %, and less than one CPU was
    /// idle.
    #[serde(alias = "crowded")]
    pub contended: Span,
    /// The share of other processes during CPU contention.
    #[serde(alias = "crowdPermille")]
    pub contention_permille: u32,
    /// Whether the host is too small or too slow for the experiment: the load before the fault left less than 10 % of
    /// its CPU time idle. One CPU is added to that load if a node boots, there is no fault, or a `slowdown` assertion
    /// compares response times. Periods with less than 10 % idle time then also count as contention.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub too_small: bool,
}

impl HostCpuUsage {
    /// True if there was contention at any time.
    pub fn was_contended(&self) -> bool {
        self.contended > Span::default()
    }

    /// A share in thousandths as the nearest percentage.
    pub fn percent(permille: u32) -> u32 {
        (permille + 5) / 10
    }
}

impl fmt::Display for HostCpuUsage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let percent = Self::percent;
        write!(
            f,
            "{} CPUs: cluster {} %, recoup {} %, ",
            self.processors,
            percent(self.cluster_permille),
            percent(self.harness_permille)
        )?;
        if let Some(runtime) = self.runtime_permille {
            write!(f, "container runtime {} %, ", percent(runtime))?;
        }
        write!(
            f,
            "other processes {} %, idle {} %",
            percent(self.others_permille),
            percent(self.idle_permille)
        )
    }
}
