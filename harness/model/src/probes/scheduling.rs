//! How long a new pod takes to be scheduled.

use super::{Layout, Probe, Rate, Stream};
use crate::cluster::observation::Observation;

pub(super) const PROBE: Probe = Probe {
    key: "scheduling",
    enabled: false,
    rate: Rate::millis(2000, 90_000).slow_after(5000),
    has_stream: |name| matches!(name, ["schedule"]),
    streams,
};

fn streams(_layout: &Layout, rate: Rate) -> Vec<Stream> {
    rate.streams([Observation::Schedule])
}
