//! The streams that test the functions of a cluster. They run only if a milestone or an assertion uses them.

use super::probe::{Layout, Rate, Stream};
use crate::{
    cluster::{
        function::{Attempts, ClusterFunction, Scope},
        observation::Observation,
        topology::Node,
    },
    plan::{Plan, ResolvedPlan},
    suite::{Assertion, Milestone, Pattern},
};

/// The maximum number of nodes for which a function is tested, because each node adds load.
const MAX_NODES: usize = 20;

/// The rate of a function's streams.
fn rate(function: ClusterFunction) -> Rate {
    let Attempts { period, timeout, .. } = function.properties().attempts;
    Rate::millis(period, timeout)
}

/// The streams of `functions` on a cluster with these nodes. `turn` is the node that the experiment takes away.
pub(crate) fn streams(
    functions: &[ClusterFunction],
    nodes: &[Node],
    unrouted: &[String],
    turn: Option<&Node>,
) -> Vec<Stream> {
    let layout = Layout { nodes, unrouted };
    let workers: Vec<String> = layout.workers().filter(|worker| !unrouted.contains(worker)).collect();
    let rebooted: Option<&String> = turn.map(|node| &node.name).filter(|node| {
        functions.contains(&ClusterFunction::PodNetwork)
            && !workers.contains(node)
            && !unrouted.contains(node)
    });
    let mut all: Vec<Stream> = Vec::new();
    for &function in functions {
        let nodes: Vec<Option<String>> = match function.properties().scope {
            Scope::Cluster => vec![None],
            Scope::Objects | Scope::EchoPods => Vec::new(),
            Scope::Nodes => layout.all().map(Some).collect(),
            Scope::WorkersAndTarget => rebooted.into_iter().chain(&workers).cloned().map(Some).collect(),
            Scope::Workers => workers.iter().cloned().map(Some).collect(),
        };
        let observations =
            nodes.into_iter().take(MAX_NODES).map(|node| Observation::Function { function, node });
        all.extend(rate(function).streams(observations));
    }
    all
}

impl ResolvedPlan {
    /// The streams of the probed functions and of the discovered objects, on a cluster with these nodes.
    pub(crate) fn all_function_streams(&self, nodes: &[Node], unrouted: &[String]) -> Vec<Stream> {
        let offerings = self.discovery.offerings.iter().cloned();
        let offerings = offerings.map(|(function, object)| offering_stream(function, object));
        self.function_streams(nodes, unrouted).into_iter().chain(offerings).collect()
    }
}

/// The stream of an object that provides a function.
pub fn offering_stream(function: ClusterFunction, object: String) -> Stream {
    Stream::new(Observation::Offering { function, object }, rate(function))
}

impl Pattern {
    /// The function whose streams the pattern selects by name, for example `health/dns/*`.
    pub fn function(&self) -> Option<ClusterFunction> {
        ClusterFunction::from_key(self.0.strip_prefix("health/")?.split('/').next()?)
    }
}

impl Plan {
    /// The streams of the probed functions on a cluster with these nodes, except for those of discovered objects.
    pub fn function_streams(&self, nodes: &[Node], unrouted: &[String]) -> Vec<Stream> {
        streams(
            &self.probed_functions(),
            nodes,
            unrouted,
            self.turns.as_ref().and_then(|turns| turns.node(nodes)),
        )
    }

    /// The streams that test whether the control plane hosts without a Node object rejoin.
    pub fn controller_streams(&self, controllers: &[Node]) -> Vec<Stream> {
        let function = ClusterFunction::Rejoin;
        let tested = controllers.iter().filter(|_| self.tests_rejoin());
        rate(function)
            .streams(tested.map(|host| Observation::Function { function, node: Some(host.name.clone()) }))
    }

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
