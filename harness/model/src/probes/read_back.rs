//! Quorum reads of the latest write, for the linearizability invariant.

use super::{Layout, Probe, Rate, Stream};
use crate::cluster::observation::Observation;

pub(super) const PROBE: Probe = Probe {
    key: "readBack",
    enabled: true,
    rate: Rate::millis(1000, 1000),
    has_stream: |name| matches!(name, ["api", "readback", _]),
    streams,
};

fn streams(layout: &Layout, rate: Rate) -> Vec<Stream> {
    rate.streams(layout.endpoints().map(|via| Observation::ApiReadBack { via }))
}
