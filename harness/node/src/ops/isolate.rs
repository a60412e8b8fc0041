//! Cuts a node off the network, as if its cables were unplugged. Traffic inside the node continues.

use std::collections::BTreeSet;

use recoup_action::action::ActionReport;
use recoup_node::AGENT_PORT;

use crate::{
    error::{Error, Result},
    node::Node,
    packet_filter::{RuleSet, V4, V6},
};

/// Drops the packets on the node's uplinks. The agent stays reachable for the evidence and the undo.
pub fn cut_off(node: &Node, tag: &str) -> Result<ActionReport> {
    let routes = node.run("ip", &["route", "show", "table", "all"])?;
    let addresses = node.run("ip", &["-o", "address"])?;
    let uplinks = uplinks(&routes, &addresses, &std::env::var("HOST_IP").unwrap_or_default());
    if uplinks.is_empty() {
        return Err(Error::Unavailable { feature: "an interface with a default route" });
    }
    let filter = RuleSet::new(node, "filter", tag)?;
    let mut rules: Vec<String> = Vec::new();
    for (chain, direction, port) in [("INPUT", "-i", "--dport"), ("OUTPUT", "-o", "--sport")] {
        for link in &uplinks {
            rules.push(format!("FORWARD 1 {direction} {link}"));
            rules.push(format!("{chain} 1 {direction} {link} -p tcp ! {port} {AGENT_PORT}"));
            // ICMP passes, because IPv6 needs neighbour discovery. DHCP passes, or the node could lose its address.
            rules.push(format!("{chain} 1 {direction} {link} -p udp -m multiport ! {port}s 68,546"));
            // IP in IP, IPv6 in IP, GRE, IPsec and SCTP.
            rules.extend(
                ["4", "41", "47", "50", "132"]
                    .map(|protocol| format!("{chain} 1 {direction} {link} -p {protocol}")),
            );
        }
    }
    let lines: Vec<String> = rules
        .iter()
        .map(|rule| format!("-I {rule} -m comment --comment {} -j DROP", filter.comment))
        .collect();
    filter.replace_with(V4, lines.clone())?;
    if node.run("ip6tables-save", &["-t", "filter"]).is_ok() {
        filter.replace_with(V6, lines)?;
    }
    let how = Some(format!("iptables on {}", Vec::from_iter(uplinks).join(", ")));
    Ok(ActionReport { changed: true, how, ..ActionReport::default() })
}

/// The interfaces that have a default route through a gateway, or the node's address.
fn uplinks<'a>(routes: &'a str, addresses: &'a str, own: &str) -> BTreeSet<&'a str> {
    let defaults = routes.lines().filter(|line| line.starts_with("default via "));
    let routed = defaults.filter_map(|line| line.split_once(" dev ")?.1.split(' ').next());
    let with_address = addresses.lines().filter(|line| line.contains(&format!(" {own}/")));
    routed
        .chain(with_address.filter_map(|line| line.split_whitespace().nth(1)))
        .filter(|link| *link != "lo")
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interfaces_of_pods_are_not_uplinks() {
        let routes = "default via 10.0.0.1 dev ens5 proto dhcp\ndefault via 10.0.0.1 dev ens6 table 2\n10.244.1.2 dev veth1";
        let addresses = "3: ens7    inet 192.168.0.2/24 scope global ens7\n4: veth1    inet 192.168.0.21/32";
        assert_eq!(Vec::from_iter(uplinks(routes, addresses, "192.168.0.2")), ["ens5", "ens6", "ens7"]);
    }
}
