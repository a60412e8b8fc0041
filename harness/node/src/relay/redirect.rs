//! Leads connections to API servers to the relay.

use std::net::SocketAddr;

use recoup_action::relay::RelaySettings;
use recoup_node::relay_protocol::RELAY_PORT;

use super::owner::Owner;
use crate::{
    node::{Node, Result},
    packet_filter::{API_PORT, RuleSet, V4, V6},
    sys,
};

/// The bit of the packet mark that exempts the relay's own connections. kube-proxy, Calico, Cilium and Amazon's VPC CNI
/// use others.
pub const MARK: u32 = 0x20;

/// The relay's rules.
pub fn rules(node: &Node) -> Result<RuleSet<'_>> {
    RuleSet::new(node, "nat", "relay")
}

/// Redirects new connections, and then closes the open ones of the clients.
pub fn begin(node: &Node, settings: &RelaySettings) -> Result<()> {
    let ours = rules(node)?;
    ours.remove()?;
    ours.apply(if settings.address.is_ipv6() { V6 } else { V4 }, &lines(settings, &ours.comment))?;
    node.pids().into_iter().try_for_each(|pid| close_connections(node, settings, pid))
}

/// They come before kube-proxy's rules, which would replace the address of the Service. An API server's connections to
/// itself stay as they are.
fn lines(settings: &RelaySettings, comment: &str) -> Vec<String> {
    let loopback = if settings.address.is_ipv6() { "::1" } else { "127.0.0.0/8" };
    let mut matches = vec![format!("OUTPUT 1 ! -d {loopback} -p tcp --dport {API_PORT}")];
    for chain in ["OUTPUT", "PREROUTING"] {
        let to_service = |to: SocketAddr| format!("{chain} 1 -d {} -p tcp --dport {}", to.ip(), to.port());
        matches.extend(settings.service.map(to_service));
    }
    let relay = SocketAddr::new(settings.address, RELAY_PORT);
    let others = format!("-m mark ! --mark {MARK:#x}/{MARK:#x}");
    let line =
        |one| format!("-I {one} {others} -m comment --comment {comment} -j DNAT --to-destination {relay}");
    matches.into_iter().map(line).collect()
}

fn close_connections(node: &Node, settings: &RelaySettings, pid: u32) -> Result<()> {
    let owner = Owner::of(node, pid);
    let is_selected = owner.pod().is_some_and(|uid| settings.pods.contains(&uid));
    if !is_selected && owner.process(node, &settings.processes).is_none() {
        return Ok(());
    }
    let is_api = |peer: SocketAddr| peer.port() == API_PORT || Some(peer) == settings.service;
    for (file, socket) in node.connections(pid).into_iter().filter(|(_, socket)| is_api(socket.peer)) {
        match sys::shut_down_socket(pid, file, socket.inode) {
            // The process or the connection may have ended meanwhile.
            Err(error) if node.connections(pid).iter().any(|(_, left)| left.inode == socket.inode) => {
                return Err(format!(
                    "a client's connection cannot be closed, which needs Linux 5.6: {error}"
                ));
            }
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_are_redirected_only_if_one_is_a_client() {
        let mut settings = RelaySettings {
            address: [172, 18, 0, 3].into(),
            token_hash: String::new(),
            processes: Vec::new(),
            service: None,
            pods: Vec::new(),
        };
        let end =
            "-m mark ! --mark 0x20/0x20 -m comment --comment c -j DNAT --to-destination 172.18.0.3:10903";
        assert_eq!(
            lines(&settings, "c"),
            [format!("-I OUTPUT 1 ! -d 127.0.0.0/8 -p tcp --dport 6443 {end}")]
        );
        settings.service = Some(([10, 96, 0, 1], 443).into());
        let forwarded = format!("-I PREROUTING 1 -d 10.96.0.1 -p tcp --dport 443 {end}");
        assert!(lines(&settings, "c").contains(&forwarded));
    }
}
