//! How long a scaled Deployment takes to converge.

use super::{Layout, Probe, Rate, Stream};
use crate::cluster::observation::Observation;

pub(super) const PROBE: Probe = Probe {
    key: "convergence",
    enabled: false,
    rate: Rate::millis(2000, 90_000).slow_after(8000),
    has_stream: |name| matches!(name, ["converge"]),
    streams,
};

fn streams(_layout: &Layout, rate: Rate) -> Vec<Stream> {
    rate.streams([Observation::Converge])
}
