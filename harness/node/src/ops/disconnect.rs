//! Drops the packets between a running component and the API server.
//!
//! iptables has no portable way to match a component: kube-proxy and the kubelet run as the same user, and
//! cgroup matching differs between v1 and v2. The rules therefore match the source ports of the component's
//! open connections. The component would reconnect from a new port, so the rules also drop all new
//! connections from the node to the same servers.

use std::{collections::BTreeSet, net::SocketAddr};

use recoup_action::action::{ActionReport, Process};

use crate::{
    error::{Error, Result},
    node::Node,
    packet_filter::RuleSet,
};

/// Disconnects a component from the API server. Replaces any rules with the same tag.
pub fn cut(node: &Node, process: Process, tag: &str) -> Result<ActionReport> {
    let processes = node.find_component(process);
    let connections = processes.iter().flat_map(|found| node.connections(found.id.pid));
    let connections: BTreeSet<(SocketAddr, SocketAddr)> =
        connections.map(|(_, socket)| (socket.own, socket.peer)).collect();
    if connections.is_empty() {
        return Err(Error::NoApiConnection { process });
    }
    let filter = RuleSet::new(node, "filter", tag)?;
    filter.remove()?;
    filter.add_drops(connections.iter().flat_map(|(own, server)| {
        let own = own.port();
        let ip = server.ip();
        let port = server.port();
        let matches = [
            format!("INPUT 1 -s {ip} -p tcp --sport {port} --dport {own}"),
            format!("OUTPUT 1 -d {ip} -p tcp --sport {own} --dport {port}"),
            format!("OUTPUT 1 -d {ip} -p tcp --dport {port} --syn"),
        ];
        matches.map(|one| (ip, one))
    }))?;
    Ok(ActionReport { processes, changed: true, ..ActionReport::default() })
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::symlink};

    use super::*;
    use crate::{
        node::tests::FakeNode,
        packet_filter,
        sockets::{ESTABLISHED, LISTEN},
    };

    /// Formats a line of /proc/PID/net/tcp.
    fn line(own: ([u8; 4], u16), peer: ([u8; 4], u16), state: u8, inode: u32) -> String {
        let address = |(ip, port): ([u8; 4], u16)| format!("{:08X}:{port:04X}", u32::from_ne_bytes(ip));
        format!("0: {} {} {state:02X} 00:00 00:00 00 0 0 {inode} 1", address(own), address(peer))
    }

    #[test]
    fn only_connections_that_the_component_has_opened_and_new_ones_are_cut() {
        let fake = FakeNode::new();
        packet_filter::tests::install(&fake);
        let process = fake.start("kube-proxy");
        let folder = format!("/proc/{}", process.0.id());
        assert!(
            cut(&fake.node, Process::KubeProxy, "run-1")
                .unwrap_err()
                .full_message()
                .contains("has no connection")
        );
        let node = [172, 18, 0, 3];
        let server = [172, 18, 0, 2];
        let loopback = [127, 0, 0, 1];
        let sockets = [
            "sl local_address rem_address st tx_queue rx_queue".to_owned(),
            line((node, 40_001), (server, 6443), ESTABLISHED, 11),
            // The kubelet's connection.
            line((node, 40_002), (server, 6443), ESTABLISHED, 12),
            line((loopback, 40_003), (loopback, 6443), ESTABLISHED, 13),
            // kube-proxy's health port, and an incoming connection to it.
            line(([0; 4], 10_256), ([0; 4], 0), LISTEN, 14),
            line((node, 10_256), (server, 40_004), ESTABLISHED, 15),
        ];
        fake.write(&format!("{folder}/net/tcp"), &sockets.join("\n"));
        fs::create_dir(fake.node.path(&format!("{folder}/fd"))).unwrap();
        for inode in [11, 13, 14, 15] {
            let file = fake.node.path(&format!("{folder}/fd/{inode}"));
            symlink(format!("socket:[{inode}]"), file).unwrap();
        }
        let report = cut(&fake.node, Process::KubeProxy, "run-1").unwrap();
        assert!(report.changed && report.processes.len() == 1);
        let calls = fake.calls();
        let mut rules: Vec<&str> = calls.lines().filter(|line| line.starts_with("-I ")).collect();
        rules.sort_unstable();
        let end = "-m comment --comment recoup:run-1 -j DROP";
        assert_eq!(
            rules,
            [
                format!("-I INPUT 1 -s 172.18.0.2 -p tcp --sport 6443 --dport 40001 {end}"),
                format!("-I OUTPUT 1 -d 172.18.0.2 -p tcp --dport 6443 --syn {end}"),
                format!("-I OUTPUT 1 -d 172.18.0.2 -p tcp --sport 40001 --dport 6443 {end}"),
            ]
        );
    }
}
