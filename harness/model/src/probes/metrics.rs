//! The metrics of the control plane's components.

use super::{Layout, Probe, Rate, Stream};
use crate::cluster::observation::{METERED, Observation};

pub(super) const PROBE: Probe = Probe {
    key: "metrics",
    enabled: true,
    rate: Rate::millis(5000, 4000),
    has_stream: |name| matches!(name, ["metrics", ..]),
    streams,
};

fn streams(layout: &Layout, rate: Rate) -> Vec<Stream> {
    rate.streams(
        layout
            .control_planes()
            .flat_map(|node| METERED.map(|component| Observation::Metrics { component, node: node.clone() })),
    )
}
