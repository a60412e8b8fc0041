//! The streams that test the functions of a cluster. They run only if a milestone or an assertion uses them.

use super::probe::{Layout, Rate, Stream};
use crate::{
    cluster::{function::ClusterFunction, observation::Observation, topology::Node},
    plan::Plan,
    suite::{Assertion, Milestone, Pattern},
};

/// The maximum number of nodes for which a function is tested, because each node adds load.
const MAX_NODES: usize = 20;

/// The rate of a function's streams.
fn rate(function: ClusterFunction) -> Rate {
    match function {
        ClusterFunction::NewPods | ClusterFunction::Scheduler => Rate::millis(5000, 20_000),
        _ if function.is_operation() => Rate::millis(4000, 15_000),
        ClusterFunction::Heartbeats | ClusterFunction::Rejoin => Rate::millis(2000, 3000),
        // If one of three servers is dead, 30 requests in 10 s all miss it with a probability of 1 in 190,000.
        _ => Rate::millis(333, 2000),
    }
}

/// The streams of `functions` on a cluster with these nodes.
pub(crate) fn streams(functions: &[ClusterFunction], nodes: &[Node], unrouted: &[String]) -> Vec<Stream> {
    use ClusterFunction::*;
    let layout = Layout { nodes, unrouted };
    let mut all = Vec::new();
    for &function in functions {
        let nodes: Vec<Option<String>> = match function {
            Api | Controllers | Scheduler => vec![None],
            Heartbeats | Rejoin => layout.all().map(Some).collect(),
            InClusterApi | NewPods | ServiceRouting | Dns | NewNames => {
                layout.workers().filter(|worker| !unrouted.contains(worker)).map(Some).collect()
            }
            // The probe `workload` has these streams.
            Applications => Vec::new(),
        };
        let observations =
            nodes.into_iter().take(MAX_NODES).map(|node| Observation::Function { function, node });
        all.extend(rate(function).streams(observations));
    }
    all
}

impl Pattern {
    /// The function whose streams the pattern selects by name, for example `health/dns/*`.
    pub fn function(&self) -> Option<ClusterFunction> {
        ClusterFunction::from_key(self.0.strip_prefix("health/")?.split('/').next()?)
    }
}

impl Plan {
    /// The functions whose streams the plan's milestones and assertions use.
    pub fn probed_functions(&self) -> Vec<ClusterFunction> {
        let asserted = self.assertions.iter().flat_map(Assertion::patterns);
        let patterns = self.milestones.iter().filter_map(Milestone::pattern).chain(asserted);
        let mut functions: Vec<ClusterFunction> = patterns.filter_map(|pattern| pattern.function()).collect();
        functions.sort();
        functions.dedup();
        functions
    }
}
