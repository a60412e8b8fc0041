//! Reads on new connections to the API servers.

use super::{Layout, Probe, Rate, Stream};
use crate::cluster::observation::{Conn, Freshness, Observation};

pub(super) const PROBE: Probe = Probe {
    key: "newConnections",
    enabled: true,
    rate: Rate::millis(1000, 2000),
    has_stream: |name| matches!(name, ["api", .., "new" | "*"]),
    streams,
};

fn streams(layout: &Layout, rate: Rate) -> Vec<Stream> {
    let read = |via| Observation::ApiRead { via, conn: Conn::New, from: Freshness::Linearizable };
    rate.streams(layout.endpoints().map(read))
}
