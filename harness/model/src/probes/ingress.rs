//! Requests from each worker to the echo pods, through the ingress controller.

use super::{Layout, Probe, Rate, Stream};
use crate::cluster::observation::{IngressConn, Observation};

pub(super) const PROBE: Probe = Probe {
    key: "ingress",
    enabled: false,
    rate: super::workload::PROBE.rate,
    has_stream: |name| matches!(name, ["ingress", ..]),
    streams,
};

fn streams(layout: &Layout, rate: Rate) -> Vec<Stream> {
    let conns = [IngressConn::New, IngressConn::KeepAlive, IngressConn::WebSocket];
    rate.streams(
        layout.workers().flat_map(|from| conns.map(|conn| Observation::Ingress { from: from.clone(), conn })),
    )
}
