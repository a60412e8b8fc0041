//! The pods and components on the node: those whose connections must move to the relay, and those that it leaves alone.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
};

use recoup_action::{action::ProcessId, relay::RelaySettings};

use super::owner::Owner;
use crate::{
    node::{Node, Result},
    packet_filter::API_PORT,
    sys,
};

/// The oldest process of each pod, which holds its network, by the pod's uid.
pub fn sandboxes(node: &Node) -> BTreeMap<String, ProcessId> {
    let mut processes: Vec<ProcessId> =
        node.pids().into_iter().filter_map(|pid| Some(node.process_state(pid)?.id)).collect();
    processes.sort_by_key(|process| std::cmp::Reverse(process.started));
    processes.into_iter().filter_map(|process| Some((Owner::of(node, process.pid).pod()?, process))).collect()
}

/// The addresses of the running pods that are no clients, each with the pod's sandbox.
pub fn bystanders(node: &Node, settings: &RelaySettings) -> BTreeMap<IpAddr, ProcessId> {
    let mut found = BTreeMap::new();
    if settings.service.is_none_or(|service| service.is_ipv6()) {
        return found;
    }
    for (uid, sandbox) in sandboxes(node) {
        if settings.pods.contains(&uid) || node.is_in_node_network(sandbox.pid) {
            continue;
        }
        let routes = node.text(&format!("/proc/{}/net/fib_trie", sandbox.pid)).unwrap_or_default();
        found.extend(local_addresses(&routes).map(|address| (address, sandbox.clone())));
    }
    found
}

/// In /proc/PID/net/fib_trie, the line after a local address says so.
fn local_addresses(routes: &str) -> impl Iterator<Item = IpAddr> {
    let pairs = routes.lines().zip(routes.lines().skip(1));
    pairs
        .filter(|(_, next)| next.trim() == "/32 host LOCAL")
        .filter_map(|(line, _)| line.split_whitespace().last()?.parse::<IpAddr>().ok())
        .filter(|address| !address.is_loopback())
}

/// Closes the clients' connections to API servers, and returns the uids of the pods that had one.
pub fn close_connections(node: &Node, settings: &RelaySettings) -> Result<BTreeSet<String>> {
    let is_api = |peer: SocketAddr| peer.port() == API_PORT || Some(peer) == settings.service;
    let mut interrupted = BTreeSet::new();
    for pid in node.pids() {
        let owner = Owner::of(node, pid);
        let pod = owner.pod().filter(|uid| settings.pods.contains(uid));
        if pod.is_none() && owner.process(node, &settings.processes).is_none() {
            continue;
        }
        for (file, socket) in node.connections(pid).into_iter().filter(|(_, socket)| is_api(socket.peer)) {
            // The process or the connection may have ended meanwhile.
            if let Err(error) = sys::shut_down_socket(pid, file, socket.inode)
                && node.connections(pid).iter().any(|(_, left)| left.inode == socket.inode)
            {
                return Err(format!(
                    "a client's connection cannot be closed, which needs Linux 5.6: {error}"
                ));
            }
            interrupted.extend(pod.clone());
        }
    }
    Ok(interrupted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_has_its_own_address_and_not_its_gateways() {
        let routes = "  |-- 10.244.1.1\n     /32 link UNICAST\n  |-- 10.244.1.7\n     /32 host LOCAL\n  \
                      |-- 127.0.0.1\n     /32 host LOCAL\n";
        assert_eq!(Vec::from_iter(local_addresses(routes)), [IpAddr::from([10, 244, 1, 7])]);
    }
}
