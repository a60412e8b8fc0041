//! The nodes and the workload's pods, as the API shows them.

use super::{Layout, Probe, Rate, Stream};
use crate::cluster::observation::Observation;

pub(super) const PROBE: Probe = Probe {
    key: "nodes",
    enabled: true,
    rate: Rate::millis(500, 2000),
    has_stream: |name| matches!(name, ["nodes" | "pods"]),
    streams,
};

fn streams(_layout: &Layout, rate: Rate) -> Vec<Stream> {
    rate.streams([Observation::Nodes, Observation::Pods])
}
