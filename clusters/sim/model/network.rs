//! Models the packet filters on the nodes, which determine connectivity.

use std::cell::Cell;

use recoup_model::action::{Direction, DropRule, Process};

use super::World;

/// One end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Party {
    Node(usize),
    Balancer,
    Observer,
}

/// An active rule, with the number of packets that it has dropped.
#[derive(Debug)]
pub struct Filter {
    pub rule: DropRule,
    /// If set, the rule drops only this component's traffic to and from API servers.
    pub only_of: Option<Process>,
    pub packets: Cell<u64>,
}

impl World {
    /// Whether packets on this TCP port pass between two parties. Counts dropped packets, as iptables does.
    /// No rule applies to loopback traffic.
    pub fn reaches(&self, a: Party, b: Party, port: u16) -> bool {
        a == b || (self.lets_through(a, b, port) && self.lets_through(b, a, port))
    }

    fn lets_through(&self, at: Party, peer: Party, port: u16) -> bool {
        let Party::Node(node) = at else { return true };
        let mut filters = self.nodes[node].filters.iter().filter(|filter| filter.only_of.is_none());
        let dropping = filters.find(|Filter { rule, .. }| {
            let address = match peer {
                Party::Node(peer) => Some(&self.nodes[peer].address),
                Party::Balancer | Party::Observer => None,
            };
            (rule.peers.is_empty() || address.is_some_and(|address| rule.peers.contains(address)))
                && (rule.ports.is_empty() || rule.ports.contains(&port))
        });
        dropping.inspect(|filter| filter.packets.set(filter.packets.get() + 1)).is_none()
    }

    /// Whether the node drops its own packets to a pod, including the kubelet's probes. Counts a dropped packet.
    pub fn drops_probes(&self, node: usize, pod: u32) -> bool {
        let mut filters = self.nodes[node].filters.iter();
        let filter = filters.find(|filter| {
            filter.rule.only == Some(Direction::FromNode)
                && filter.rule.peers.contains(&format!("10.244.{node}.{pod}"))
        });
        filter.inspect(|filter| filter.packets.set(filter.packets.get() + 1)).is_some()
    }

    /// Whether a component is cut off from the API servers, although its node is not. Each call counts as a packet.
    pub fn is_disconnected(&self, node: usize, process: Process) -> bool {
        let filter = self.nodes[node].filters.iter().find(|filter| filter.only_of == Some(process));
        filter.inspect(|filter| filter.packets.set(filter.packets.get() + 1)).is_some()
    }
}
