//! The lease holders of controller-manager and scheduler.

use super::{Layout, Probe, Rate, Stream};
use crate::cluster::observation::{LEASES, Observation};

pub(super) const PROBE: Probe = Probe {
    key: "leases",
    enabled: true,
    rate: Rate::millis(200, 1000),
    has_stream: |name| matches!(name, ["lease", ..]),
    streams,
};

fn streams(_layout: &Layout, rate: Rate) -> Vec<Stream> {
    rate.streams(LEASES.map(|name| Observation::Lease { name: name.into() }))
}
