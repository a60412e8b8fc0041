//! The health checks of kubelet and kube-proxy on each worker.

use super::{Layout, Probe, Rate, Stream};
use crate::cluster::observation::{HealthPort, Observation};

pub(super) const PROBE: Probe = Probe {
    key: "health",
    enabled: true,
    rate: Rate::millis(200, 1000),
    has_stream: |name| matches!(name, ["health", ..]),
    streams,
};

fn streams(layout: &Layout, rate: Rate) -> Vec<Stream> {
    rate.streams(layout.workers().flat_map(|node| {
        [HealthPort::Kubelet, HealthPort::KubeProxy]
            .map(|component| Observation::Health { node: node.clone(), component })
    }))
}
