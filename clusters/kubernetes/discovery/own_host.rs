//! Finds the host on which this process runs among those of a cluster.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket},
};

use k8s_openapi::api::core::v1::Node;
use recoup_model::cluster::topology::Fingerprint;

use super::pod::Pod;
use crate::{
    kubernetes::objects::{pods::OWN_POD, states::name},
    proc_stat::has_own_kernel,
};

/// The hosts that have this process's kernel, one of its addresses or its pod.
pub(super) fn own_hosts(cluster: &Fingerprint, nodes: &[Node], pods: &[Pod]) -> BTreeSet<String> {
    let mut own: BTreeSet<String> = nodes
        .iter()
        .filter(|node| has_own_kernel(node))
        .map(|node| name(&node.metadata).to_owned())
        .collect();
    // Nodes that share a kernel are containers, and stopping one of them stops only its own processes.
    if own.len() > 1 || nodes.len() == 1 {
        own.clear();
    }
    own.extend(cluster.hosts().into_iter().filter(|host| is_local(host.address)).map(|host| host.name));
    if let Some((_, pod)) = &*OWN_POD {
        own.extend(
            pods.iter()
                .filter_map(Pod::replica)
                .filter(|replica| replica.name == *pod)
                .map(|replica| replica.node),
        );
    }
    own
}

/// Whether an interface other than loopback has this address. Connecting a UDP socket sends nothing. Binding to the
/// address would also succeed on a host with `ip_nonlocal_bind`, which load balancers set.
fn is_local(address: IpAddr) -> bool {
    let any: IpAddr =
        if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let source = || {
        let socket: UdpSocket = UdpSocket::bind((any, 0))?;
        socket.connect((address, 9))?;
        socket.local_addr()
    };
    !address.is_loopback() && source().is_ok_and(|source| source.ip() == address)
}
