//! Reads and writes on keep-alive connections to the API servers.

use super::{Layout, Probe, Rate, Stream};
use crate::cluster::observation::{Conn, Freshness, Observation};

// Three control plane nodes result in twelve streams. At ten attempts per second, they use 0.6 cores, which
// is more than the idle cluster (0.5) and leaves a two-core host no CPU for the recovery.
pub(super) const PROBE: Probe = Probe {
    key: "api",
    enabled: true,
    rate: Rate::millis(250, 1000),
    has_stream: |name| matches!(name, ["api", .., "reused"]),
    streams,
};

fn streams(layout: &Layout, rate: Rate) -> Vec<Stream> {
    rate.streams(layout.endpoints().flat_map(|via| {
        let read = |from| Observation::ApiRead { via: via.clone(), conn: Conn::Reused, from };
        [
            read(Freshness::Linearizable),
            read(Freshness::Cache),
            Observation::ApiWrite { via, conn: Conn::Reused },
        ]
    }))
}
