//! Requests from each worker to its local echo pod and to the echo pods' Service.

use super::{Layout, Probe, Rate, Stream};
use crate::cluster::observation::{Observation, Route};

// The timeout is 3 s because TCP retransmits a lost packet only after 1 s (RFC 6298).
pub(super) const PROBE: Probe = Probe {
    key: "workload",
    enabled: true,
    rate: Rate::millis(100, 3000).slow_after(1000),
    has_stream: |name| matches!(name, ["workload", ..]),
    streams,
};

fn streams(layout: &Layout, rate: Rate) -> Vec<Stream> {
    rate.streams(layout.workers().flat_map(|from| {
        let service = (!layout.unrouted.contains(&from)).then_some(Route::Service);
        [Route::Pod]
            .into_iter()
            .chain(service)
            .map(move |to| Observation::Workload { from: from.clone(), to })
    }))
}
