//! Requests between all pairs of nodes, and between pods on all pairs of workers.

use super::{Layout, Probe, Rate, Stream};
use crate::cluster::observation::Observation;

// The timeout is 3 s because TCP retransmits a lost packet only after 1 s (RFC 6298).
pub(super) const PROBE: Probe = Probe {
    key: "mesh",
    enabled: false,
    rate: Rate::millis(1000, 3000),
    has_stream: |name| matches!(name, ["mesh" | "podmesh", ..]),
    streams,
};

fn streams(layout: &Layout, mut rate: Rate) -> Vec<Stream> {
    rate.period.0 *= period_factor(layout);
    let nodes = pairs(layout.all()).into_iter().map(|(from, to)| Observation::Mesh { from, to });
    let pods = pairs(layout.workers()).into_iter().map(|(from, to)| Observation::PodMesh { from, to });
    rate.streams(nodes.chain(pods))
}

fn pairs(nodes: impl Iterator<Item = String>) -> Vec<(String, String)> {
    let nodes: Vec<String> = nodes.collect();
    let all = nodes.iter().flat_map(|from| nodes.iter().map(|to| (from.clone(), to.clone())));
    all.filter(|(from, to)| from != to).collect()
}

/// The multiplier for the period, which keeps the total request rate constant above eight nodes. It is capped
/// at 4 (15 nodes), because a 30 s fault would otherwise have too few requests per pair for a median.
pub(super) fn period_factor(layout: &Layout) -> u32 {
    let count_pairs = |nodes: usize| nodes * nodes.saturating_sub(1);
    let pairs = count_pairs(layout.nodes.len()) + count_pairs(layout.workers().count());
    u32::try_from(pairs).unwrap_or(u32::MAX).div_ceil(90).clamp(1, 4)
}
