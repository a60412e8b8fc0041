//! The iptables or nftables rules that redirect API server connections to the relay.

use std::{
    collections::BTreeSet,
    net::{IpAddr, SocketAddr},
};

use crate::{
    error::Result,
    node::Node,
    packet_filter::{API_PORT, RuleSet, V4, V6},
};

/// The packet mark bit that exempts a connection, such as the relay's own. kube-proxy, Calico, Cilium and
/// Amazon's VPC CNI use different bits.
pub const MARK: u32 = 0x20;
/// A port without a listener, so that clients redirected to it get "connection refused".
const CLOSED_PORT: u16 = 1;
const NFT_TABLE: &str = "recoup-relay";
/// The priority of the relay's chains. The first matching NAT chain wins, and kube-proxy's chains have
/// priority -100.
const NFT_PRIORITY: i32 = -101;

/// Where connections to API servers go.
pub struct Redirection {
    /// The relay's listener for processes in the node's network.
    pub for_node: SocketAddr,
    /// The relay's listener for pods.
    pub for_pods: SocketAddr,
    /// The address of the Service `kubernetes`, if pods are redirected.
    pub service: Option<SocketAddr>,
    /// The addresses of the exempt pods, which bypass the relay.
    pub exempt_pods: BTreeSet<IpAddr>,
    /// The servers that return "connection refused". The rules give their clients the same error.
    pub refusing: BTreeSet<SocketAddr>,
}

#[derive(Clone, Copy)]
enum Hook {
    Output,
    Prerouting,
}

enum Rule {
    /// Exempts a pod's connections to the Service.
    Exempt { pod: IpAddr, service: SocketAddr },
    /// Redirects connections to one server.
    Server { hook: Hook, server: SocketAddr, to: SocketAddr },
    /// Redirects the node's connections to the API server port, except for loopback connections.
    Port { to: SocketAddr },
}

impl Redirection {
    /// Replaces the relay's rules, in one transaction.
    pub fn apply(&self, node: &Node) -> Result<()> {
        if nft_tables(node).iter().any(|table| table.ends_with(" kube-proxy")) {
            return node.run_with_input("nft", &["-f", "-"], &self.for_nftables()).map(drop);
        }
        let ours = iptables_rules(node)?;
        let tool = if self.for_node.is_ipv6() { V6 } else { V4 };
        ours.replace_with(tool, self.for_iptables(&ours.comment))
    }

    /// Returns the rules in order of precedence.
    fn rules(&self) -> Vec<Rule> {
        let closed = SocketAddr::new(self.for_node.ip(), CLOSED_PORT);
        let mut rules = Vec::new();
        for &server in &self.refusing {
            rules.push(Rule::Server { hook: Hook::Output, server, to: closed });
        }
        if let Some(service) = self.service {
            rules.extend(self.exempt_pods.iter().map(|&pod| Rule::Exempt { pod, service }));
            let to = if self.refusing.contains(&service) { closed } else { self.for_pods };
            rules.push(Rule::Server { hook: Hook::Prerouting, server: service, to });
            rules.push(Rule::Server { hook: Hook::Output, server: service, to: self.for_node });
        }
        rules.push(Rule::Port { to: self.for_node });
        rules
    }

    fn loopback(&self) -> &'static str {
        if self.for_node.is_ipv6() { "::1" } else { "127.0.0.0/8" }
    }

    /// Formats the rules for iptables-restore. Each is inserted at the top of its chain, before kube-proxy's
    /// DNAT rules rewrite the Service address.
    fn for_iptables(&self, comment: &str) -> Vec<String> {
        let mark = format!("{MARK:#x}/{MARK:#x}");
        let common = format!("-m mark ! --mark {mark} -m comment --comment {comment}");
        let towards = |server: SocketAddr| format!("-d {} -p tcp --dport {}", server.ip(), server.port());
        let line = |rule: Rule| match rule {
            Rule::Exempt { pod, service } => {
                format!("-I PREROUTING 1 -s {pod} {} {common} -j MARK --set-xmark {mark}", towards(service))
            }
            Rule::Server { hook, server, to } => {
                let chain = hook.name().to_uppercase();
                format!("-I {chain} 1 {} {common} -j DNAT --to-destination {to}", towards(server))
            }
            Rule::Port { to } => format!(
                "-I OUTPUT 1 ! -d {} -p tcp --dport {API_PORT} {common} -j DNAT --to-destination {to}",
                self.loopback()
            ),
        };
        self.rules().into_iter().rev().map(line).collect()
    }

    fn for_nftables(&self) -> String {
        let ip = if self.for_node.is_ipv6() { "ip6" } else { "ip" };
        let table = format!("{ip} {NFT_TABLE}");
        let mut script = format!("add table {table}\nflush table {table}\n");
        for hook in [Hook::Output, Hook::Prerouting].map(Hook::name) {
            script +=
                &format!("add chain {table} {hook} {{ type nat hook {hook} priority {NFT_PRIORITY}; }}\n");
            script += &format!("add rule {table} {hook} meta mark & {MARK:#x} != 0 return\n");
        }
        for rule in self.rules() {
            let text = match rule {
                Rule::Exempt { pod, .. } => format!("prerouting {ip} saddr {pod} return"),
                Rule::Server { hook, server, to } => {
                    format!(
                        "{} {ip} daddr {} tcp dport {} dnat to {to}",
                        hook.name(),
                        server.ip(),
                        server.port()
                    )
                }
                Rule::Port { to } => {
                    format!("output {ip} daddr != {} tcp dport {API_PORT} dnat to {to}", self.loopback())
                }
            };
            script += &format!("add rule {table} {text}\n");
        }
        script
    }
}

impl Hook {
    fn name(self) -> &'static str {
        match self {
            Hook::Output => "output",
            Hook::Prerouting => "prerouting",
        }
    }
}

fn iptables_rules(node: &Node) -> Result<RuleSet<'_>> {
    RuleSet::new(node, "nat", "relay")
}

/// Lists the nftables tables, for example `table ip kube-proxy`. The list is empty on a node without `nft`.
fn nft_tables(node: &Node) -> Vec<String> {
    node.run("nft", &["list", "tables"]).unwrap_or_default().lines().map(str::to_owned).collect()
}

/// Removes the relay's rules, and returns whether there were any.
pub fn remove_rules(node: &Node) -> Result<bool> {
    let mut changed = iptables_rules(node)?.remove()?;
    for table in nft_tables(node).iter().filter(|table| table.ends_with(NFT_TABLE)) {
        // Add the table first, so that the deletion succeeds even if another process has just deleted it.
        node.run_with_input("nft", &["-f", "-"], &format!("add {table}\ndelete {table}\n"))?;
        changed = true;
    }
    Ok(changed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::FakeNode;

    fn with_pods() -> Redirection {
        Redirection {
            for_node: ([172, 18, 0, 3], 10903).into(),
            for_pods: ([172, 18, 0, 3], 6443).into(),
            service: Some(([10, 96, 0, 1], 443).into()),
            exempt_pods: BTreeSet::new(),
            refusing: BTreeSet::new(),
        }
    }

    /// The rules for pods, from the top of the chain.
    fn prerouting(redirection: &Redirection) -> Vec<String> {
        redirection.for_iptables("c").into_iter().rev().filter(|line| line.contains("PREROUTING")).collect()
    }

    #[test]
    fn pods_are_redirected_only_if_one_is_a_client() {
        let end = "-m mark ! --mark 0x20/0x20 -m comment --comment c -j DNAT --to-destination 172.18.0.3";
        assert_eq!(
            Redirection { service: None, ..with_pods() }.for_iptables("c"),
            [format!("-I OUTPUT 1 ! -d 127.0.0.0/8 -p tcp --dport 6443 {end}:10903")]
        );
        assert_eq!(
            prerouting(&with_pods()),
            [format!("-I PREROUTING 1 -d 10.96.0.1 -p tcp --dport 443 {end}:6443")]
        );
    }

    #[test]
    fn an_untargeted_pod_is_exempt_and_a_client_is_rejected_while_its_server_refuses() {
        let mut redirection = with_pods();
        redirection.exempt_pods.insert([10, 244, 0, 7].into());
        redirection.refusing.extend(redirection.service);
        let rules = prerouting(&redirection);
        assert!(
            rules[0].contains("-s 10.244.0.7") && rules[0].ends_with("--set-xmark 0x20/0x20"),
            "{rules:?}"
        );
        assert!(rules[1].ends_with("--to-destination 172.18.0.3:1"), "{rules:?}");
    }

    #[test]
    fn the_rules_come_before_those_of_a_kube_proxy_in_nftables_mode() {
        let fake = FakeNode::new();
        let script = fake.write("/script", "");
        let nft =
            format!("if [ $1 = list ]; then echo 'table ip kube-proxy'; else cat >{}; fi", script.display());
        fake.command("nft", &nft);
        with_pods().apply(&fake.node).unwrap();
        let script = std::fs::read_to_string(script).unwrap();
        assert!(script.contains("hook prerouting priority -101;"), "{script}");
        assert!(
            script.contains("prerouting ip daddr 10.96.0.1 tcp dport 443 dnat to 172.18.0.3:6443"),
            "{script}"
        );
    }
}
