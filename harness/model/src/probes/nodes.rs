//! Lists the nodes and the echo pods through the API.

use super::{Layout, Probe, Rate, Stream};
use crate::{cluster::observation::Observation, time::Span};

pub(super) const PROBE: Probe = Probe {
    key: "nodes",
    enabled: true,
    rate: Rate::millis(500, 2000),
    has_stream: |name| matches!(name, ["nodes" | "pods"]),
    streams,
};

/// A list of this many nodes is about 2 MB.
const NODES_PER_PERIOD: usize = 200;

fn streams(layout: &Layout, rate: Rate) -> Vec<Stream> {
    let longer = |span: Span| Span(span.0 * node_list_factor(layout.nodes.len()));
    let of_nodes = Rate { period: longer(rate.period), timeout: longer(rate.timeout), ..rate };
    vec![Stream::new(Observation::Nodes, of_nodes), Stream::new(Observation::Pods, rate)]
}

/// The multiplier for the period of node lists, so that listing a large cluster does not add significant
/// load.
pub fn node_list_factor(nodes: usize) -> u32 {
    u32::try_from(nodes.div_ceil(NODES_PER_PERIOD)).unwrap_or(u32::MAX).max(1)
}
