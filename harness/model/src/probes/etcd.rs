//! The status of each etcd member, and writes through it.

use super::{Layout, Probe, Rate, Stream};
use crate::cluster::observation::Observation;

pub(super) const PROBE: Probe = Probe {
    key: "etcd",
    enabled: true,
    rate: Rate::millis(250, 1000),
    has_stream: |name| matches!(name, ["etcd", ..]),
    streams,
};

fn streams(layout: &Layout, rate: Rate) -> Vec<Stream> {
    rate.streams(layout.control_planes().flat_map(|member| {
        [Observation::EtcdStatus { member: member.clone() }, Observation::EtcdPut { member }]
    }))
}
