//! Tests which etcd members can open a TCP connection to each other.
//!
//! etcd's own metric `etcd_network_active_peers` is no substitute: it stays at 1 while a firewall silently drops the
//! packets of an established connection.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use reqwest::Url;

use super::host::{Host, host_of, with_arguments};
use crate::kubernetes::host::Hosts;

/// Prints the exit status of a connection attempt to each argument, which has the form `NODE/HOST/PORT`.
const CONNECT: &str = r#"for peer; do
  (timeout 2 bash -c 'exec 3<>"/dev/tcp/$0"' "${peer#*/}" 2>/dev/null && status=0 || status=$?; echo "${peer%%/*} $status") &
done; wait"#;

/// Whether the first node can connect to the peer port of the second. A pair that was not tested is absent.
pub(super) type PeerLinks = BTreeMap<(String, String), bool>;

/// Connects from each node that runs etcd to the peer URLs of all members.
pub(super) async fn test_links(shell: &dyn Hosts, hosts: &BTreeMap<String, Host>) -> PeerLinks {
    let members: BTreeMap<&str, String> =
        hosts.iter().filter_map(|(node, host)| Some((node.as_str(), peer_argument(node, host)?))).collect();
    let script: String = with_arguments(&BTreeSet::from_iter(members.values().cloned()), CONNECT);
    let outputs = join_all(members.keys().map(|node| shell.shell(node, &script))).await;
    let outputs = members.keys().zip(outputs).filter_map(|(node, output)| Some((node, output.ok()?)));
    outputs.flat_map(|(node, output)| parse(node, &output)).collect()
}

fn peer_argument(node: &str, host: &Host) -> Option<String> {
    let urls: &str = host.processes.get("etcd")?.flags.get("initial-advertise-peer-urls")?;
    Some(format!("{node}/{}/{}", host_of(urls)?, Url::parse(urls).ok()?.port()?))
}

fn parse(from: &str, output: &str) -> PeerLinks {
    let link = |line: &str| {
        let (to, status) = line.split_once(' ')?;
        let is_open: bool = match status {
            "0" => true,
            // The connection was rejected, or it timed out. Any other status means that a command is missing.
            "1" | "124" => false,
            _ => return None,
        };
        Some(((from.to_owned(), to.to_owned()), is_open))
    };
    output.lines().filter_map(link).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_missing_command_is_not_a_blocked_port() {
        let links = super::parse("a", "b 0\nc 1\nd 124\ne 127\n");
        assert_eq!(Vec::from_iter(links.into_values()), [true, false, false]);
    }
}
