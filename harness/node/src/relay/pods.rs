//! Finds the pods that are exempt from the relay, and makes the experiment's clients reconnect through the
//! relay.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
};

use recoup_action::{action::ProcessId, relay::RelaySettings};

use super::owner::Owner;
use crate::{
    error::{Error, Result},
    node::Node,
    packet_filter::API_PORT,
    sys,
};

/// Maps each pod's UID to its oldest process, which is the sandbox that holds the network namespace.
pub fn sandboxes(node: &Node) -> BTreeMap<String, ProcessId> {
    let mut processes: Vec<ProcessId> =
        node.pids().into_iter().filter_map(|pid| Some(node.process_state(pid)?.id)).collect();
    processes.sort_by_key(|process| std::cmp::Reverse(process.started));
    processes.into_iter().filter_map(|process| Some((Owner::of(node, process.pid).pod()?, process))).collect()
}

/// Returns the addresses and sandboxes of the exempt pods: running pods that are not clients in the
/// experiment.
pub fn exempt_pods(node: &Node, settings: &RelaySettings) -> BTreeMap<IpAddr, ProcessId> {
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

/// Parses the local addresses from /proc/PID/net/fib_trie, where each is followed by a `/32 host LOCAL` line.
fn local_addresses(routes: &str) -> impl Iterator<Item = IpAddr> {
    let pairs = routes.lines().zip(routes.lines().skip(1));
    pairs
        .filter(|(_, next)| next.trim() == "/32 host LOCAL")
        .filter_map(|(line, _)| line.split_whitespace().last()?.parse::<IpAddr>().ok())
        .filter(|address| !address.is_loopback())
}

/// Closes the clients' connections to API servers, and returns the UIDs of the interrupted pods.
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
            // Ignore the error if the process has exited or closed the connection.
            if let Err(source) = sys::shut_down_socket(pid, file, socket.inode)
                && node.connections(pid).iter().any(|(_, left)| left.inode == socket.inode)
            {
                return Err(Error::Io {
                    operation: "close a client's connection (requires Linux 5.6 or later)",
                    source,
                });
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
