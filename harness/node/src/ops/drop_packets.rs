//! Drops packets on the node with iptables.

use std::net::{IpAddr, SocketAddr};

use recoup_action::action::{ActionReport, Direction, DropRule, Process};

use super::settings::running_flags;
use crate::{
    error::{Error, Result},
    node::Node,
    packet_filter::{API_PORT, RuleSet, parse_peers},
};

/// Drops matching packets that the node sends, receives, or forwards for its pods. Replaces any rules with
/// the same tag.
///
/// The rules are inserted at the top of the built-in chains, before kube-proxy's ACCEPT rules.
pub fn add(node: &Node, rule: &DropRule) -> Result<ActionReport> {
    let chains: &[(&str, &str)] = match rule.only {
        // Exclude the loopback interface, because a partitioned node can still reach itself.
        _ if rule.peers.is_empty() => &[("INPUT 1 ! -i lo", ""), ("OUTPUT 1 ! -o lo", ""), ("FORWARD 1", "")],
        None => &[("INPUT 1", "-s"), ("OUTPUT 1", "-d"), ("FORWARD 1", "-s"), ("FORWARD 1", "-d")],
        Some(Direction::Incoming) => &[("INPUT 1", "-s"), ("FORWARD 1", "-s")],
        Some(Direction::Outgoing) => &[("OUTPUT 1", "-d"), ("FORWARD 1", "-d")],
        Some(Direction::FromNode) => &[("OUTPUT 1", "-d")],
    };
    let addresses = parse_peers(&rule.peers)?;
    let mut peers = rule.peers.clone();
    match networks_behind(node, &addresses) {
        Ok(networks) => peers.extend(networks),
        // Without the pod CIDRs, the partition would not separate the pods.
        Err(error) if rule.ports.is_empty() => return Err(error),
        Err(_) => {}
    }
    let cuts_api = rule.peers.is_empty() && rule.ports.contains(&API_PORT);
    let servers = if cuts_api { find_api_servers(node)? } else { Vec::new() };
    let filter = RuleSet::new(node, "filter", &rule.tag)?;
    filter.replace(chains, &peers, &rule.ports, "DROP")?;
    // Match only these addresses, because other servers use port 443 too. Pods are exempt, because recoup may
    // run in one.
    filter.add_drops(servers.iter().flat_map(|server| {
        let ip = server.ip();
        let port = server.port();
        let matches = [
            format!("INPUT 1 ! -i lo -s {ip} -p tcp --sport {port}"),
            format!("OUTPUT 1 ! -o lo -d {ip} -p tcp --dport {port}"),
        ];
        matches.map(|one| (ip, one))
    }))?;
    Ok(ActionReport { changed: true, ..ActionReport::default() })
}

/// Returns the addresses of the kubelet's API server, unless it uses port 6443. Managed clusters use port 443
/// on an external host.
fn find_api_servers(node: &Node) -> Result<Vec<SocketAddr>> {
    let known = read_api_server(node).filter(|(_, port)| *port != API_PORT);
    let Some((host, port)) = known else { return Ok(Vec::new()) };
    let found = if host.parse::<IpAddr>().is_ok() {
        host
    } else {
        // Use getent, because a statically linked binary cannot load the node's NSS modules.
        let found = node.run("getent", &["ahosts", &host]);
        found.map_err(|_| Error::ApiServerLookup)?
    };
    // Example line: `10.0.1.7 STREAM api.example.com`.
    let addresses = found.lines().filter_map(|line| line.split_whitespace().next()?.parse().ok());
    Ok(addresses.map(|ip| SocketAddr::new(ip, port)).collect())
}

/// The API server's host and port in the kubelet's kubeconfig.
fn read_api_server(node: &Node) -> Option<(String, u16)> {
    let flags = running_flags(node, Process::Kubelet)?;
    let file = flags.split_once("\n--kubeconfig")?.1.strip_prefix(['=', '\n'])?.lines().next()?;
    let kubeconfig = node.text(file)?;
    let mut lines = kubeconfig.lines().map(|line| line.trim_start_matches([' ', '-']));
    let server = lines.find_map(|line| line.strip_prefix("server:"))?;
    let server = server.trim().trim_matches(['"', '\'']).strip_prefix("https://")?.split('/').next()?;
    let (host, port) = match server.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, port.parse().ok()?),
        _ => (server, 443),
    };
    Some((host.trim_matches(['[', ']']).to_owned(), port))
}

/// Returns the pod CIDRs that the node routes through `peers`. An overlay network needs no rules for pod
/// CIDRs, because its packets carry node addresses.
fn networks_behind(node: &Node, peers: &[IpAddr]) -> Result<Vec<String>> {
    let v6 = node.run("ip", &["-6", "route"]).unwrap_or_default();
    let routes = [node.run("ip", &["-4", "route"])?, v6];
    // Example line: `10.244.1.0/24 via 172.18.0.4 dev eth0`. The default route is ignored.
    let network = |line: &str| {
        let (network, rest) = line.split_once(" via ")?;
        let via = rest.split(' ').next()?.parse().ok()?;
        (network.contains(['.', ':']) && peers.contains(&via)).then(|| network.to_owned())
    };
    Ok(routes.iter().flat_map(|text| text.lines()).filter_map(network).collect())
}

pub fn remove(node: &Node, tag: &str) -> Result<ActionReport> {
    let changed = RuleSet::new(node, "filter", tag)?.remove()?;
    Ok(ActionReport { changed, ..ActionReport::default() })
}

pub fn count(node: &Node, tag: &str) -> Result<ActionReport> {
    let packets = RuleSet::new(node, "filter", tag)?.count_packets()?.iter().sum();
    Ok(ActionReport { packets, ..ActionReport::default() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{node::tests::FakeNode, packet_filter};

    /// Returns the rules that are added on a node with routes to the pod CIDRs of other nodes.
    fn rules(peers: &[&str], ports: &[u16], only: Option<Direction>) -> Result<Vec<String>> {
        let fake = FakeNode::new();
        let routes = r#"case $1 in
            -4) echo "default via 172.18.0.7 dev eth0
10.244.1.0/24 via 172.18.0.8 dev eth0
10.244.2.0/24 via 172.18.0.7 dev eth0" ;;
            -6) echo "fd00:10:2::/64 via fc00::7 dev eth0 metric 1024" ;;
        esac"#;
        fake.command("ip", routes);
        packet_filter::tests::install(&fake);
        fake.write("/v6", "");
        let peers = peers.iter().map(ToString::to_string).collect();
        add(&fake.node, &DropRule { tag: "run-1/2".into(), peers, ports: ports.to_vec(), only })?;
        Ok(fake.calls().lines().filter(|line| line.contains("-I ")).map(str::to_owned).collect())
    }

    #[test]
    fn peers_and_ports_are_dropped_in_both_directions() {
        let rules = rules(&["172.18.0.7", "fc00::7"], &[2380], None).unwrap();
        // 2 IP families, 2 addresses (the peer and its pods), 4 directions, and source or destination port.
        assert_eq!(rules.len(), 32, "{rules:#?}");
        let output =
            "-I OUTPUT 1 -d 172.18.0.7 -p tcp --dport 2380 -m comment --comment recoup:run-1/2 -j DROP";
        assert!(rules.iter().any(|rule| rule == output), "{rules:#?}");
        assert!(rules.iter().all(|rule| rule.starts_with("v6 ") == rule.contains("::")), "{rules:#?}");
    }

    #[test]
    fn pods_of_a_peer_are_dropped_with_it_and_one_direction_alone() {
        let rules = rules(&["172.18.0.7", "fc00::7"], &[], Some(Direction::Incoming)).unwrap();
        let of = |chain: &str, peer: &str| {
            format!("-I {chain} 1 -s {peer} -m comment --comment recoup:run-1/2 -j DROP")
        };
        let expected =
            ["172.18.0.7", "10.244.2.0/24"].map(|peer| ["INPUT", "FORWARD"].map(|chain| of(chain, peer)));
        let (v6, v4): (Vec<_>, Vec<_>) = rules.into_iter().partition(|rule| rule.starts_with("v6 "));
        assert!(v4.len() == 4 && expected.as_flattened().iter().all(|rule| v4.contains(rule)), "{v4:#?}");
        assert!(v6.len() == 4 && v6.contains(&format!("v6 {}", of("FORWARD", "fd00:10:2::/64"))), "{v6:#?}");
    }

    #[test]
    fn packets_of_the_node_itself_are_dropped_without_those_of_its_pods() {
        let rules = rules(&["10.244.1.5"], &[], Some(Direction::FromNode)).unwrap();
        assert_eq!(rules, ["-I OUTPUT 1 -d 10.244.1.5 -m comment --comment recoup:run-1/2 -j DROP"]);
    }

    #[test]
    fn a_node_that_is_cut_off_still_reaches_itself() {
        let rules = rules(&[], &[], None).unwrap();
        assert_eq!(rules.len(), 6, "three chains for each family");
        assert!(
            rules.iter().filter(|rule| rule.contains("PUT")).all(|rule| rule.contains("lo ")),
            "{rules:#?}"
        );
    }

    #[test]
    fn a_kubelet_that_reaches_the_api_at_another_port_loses_it_too() {
        let rules = |flag: &str, server: &str| {
            let fake = FakeNode::new();
            packet_filter::tests::install(&fake);
            fake.write("/v6", "");
            fake.command("ip", "true");
            let names = r"printf '10.0.1.7 STREAM\n10.0.1.7 RAW\nfd00::7 STREAM\n'";
            fake.command("getent", &format!("[ $2 = api.example.com ] && {names}"));
            let kubelet = fake.start("kubelet");
            fake.command("systemctl", &format!("echo {}", kubelet.0.id()));
            let flags =
                format!("kubelet\0--bootstrap-kubeconfig=/other\0--kubeconfig{flag}/kubeconfig\0--v=2\0");
            fake.write(&format!("/proc/{}/cmdline", kubelet.0.id()), &flags);
            fake.write("/kubeconfig", &format!("clusters:\n- cluster:\n    server: {server}\n  name: c\n"));
            add(&fake.node, &DropRule { tag: "1".into(), peers: vec![], ports: vec![6443], only: None })?;
            let calls = fake.calls();
            let added = calls.lines().filter(|line| line.contains("-I ") && !line.contains("port 6443"));
            Ok::<_, Error>(added.map(str::to_owned).collect::<Vec<_>>())
        };
        let both = |family: &str, ip: &str, port: u16| {
            let end = "-m comment --comment recoup:1 -j DROP";
            [
                format!("{family}-I INPUT 1 ! -i lo -s {ip} -p tcp --sport {port} {end}"),
                format!("{family}-I OUTPUT 1 ! -o lo -d {ip} -p tcp --dport {port} {end}"),
            ]
        };
        let by_name = [both("", "10.0.1.7", 443), both("v6 ", "fd00::7", 443)].concat();
        assert_eq!(rules("=", "https://api.example.com").unwrap(), by_name);
        assert_eq!(rules("\0", "\"https://10.0.1.8:8443/\"").unwrap(), both("", "10.0.1.8", 8443));
        assert_eq!(rules("=", "https://[fd00::8]").unwrap(), both("v6 ", "fd00::8", 443));
        assert_eq!(rules("=", "https://control-plane:6443").unwrap(), [""; 0], "kind uses the usual port");
        assert!(
            rules("=", "https://unknown.example.com").unwrap_err().full_message().contains("cannot resolve")
        );
    }

    #[test]
    fn a_peer_that_is_not_an_address_is_rejected() {
        assert!(rules(&["worker2"], &[], None).is_err());
    }
}
