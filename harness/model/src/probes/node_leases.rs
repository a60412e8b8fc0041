//! Whether each kubelet renews its Lease.

use super::{Layout, Probe, Rate, Stream};
use crate::cluster::observation::Observation;

pub(super) const PROBE: Probe = Probe {
    key: "nodeLeases",
    enabled: true,
    rate: Rate::millis(1000, 1000),
    has_stream: |name| matches!(name, ["nodelease", ..]),
    streams,
};

fn streams(layout: &Layout, rate: Rate) -> Vec<Stream> {
    rate.streams(layout.all().map(|node| Observation::NodeLease { node }))
}
