//! Finds the API servers that clients and the load balancer are configured to use.

use recoup_model::cluster::topology::Node;

use super::{clients::Client, facts::Facts, host::host_of};

/// The control plane node or the controller at which all `servers` point, as seen from the node `from`.
pub(super) fn only_server<'f>(facts: &'f Facts, from: &str, servers: &[String]) -> Option<&'f Node> {
    let mut nodes: Vec<&Node> = Vec::new();
    for server in servers {
        let name = host_of(server)?;
        let resolved = facts.hosts.get(from).and_then(|host| host.addresses.get(&name));
        let is_target = |node: &&Node| {
            node.name == name
                || name.parse() == Ok(node.address)
                || resolved.is_some_and(|all| all.contains(&node.address))
        };
        let mut targets = facts.control_planes().chain(&facts.controllers).filter(is_target);
        nodes.push(targets.next()?);
        nodes.extend(targets);
    }
    nodes.first().copied().filter(|first| nodes.iter().all(|node| node == first))
}

pub(super) fn clients_in_files(facts: &Facts) -> Vec<Client> {
    let mut clients = Vec::new();
    for (node, host) in &facts.hosts {
        for file in host.needed_files().into_iter().filter(|file| file.setting == "--kubeconfig") {
            let source = file.path.unwrap_or_default();
            let servers = host
                .files
                .get(&source)
                .into_iter()
                .flat_map(|found| found.all("server"))
                .map(str::to_owned)
                .collect();
            clients.push(Client { name: file.component, node: node.clone(), servers, source });
        }
    }
    clients
}

/// The configuration of the load balancer.
pub(super) struct Balancer<'f> {
    /// Where the file is.
    pub place: &'f str,
    /// The words of each line, without comments.
    pub lines: Vec<Vec<&'f str>>,
}

impl<'f> Balancer<'f> {
    pub fn of(facts: &'f Facts) -> Option<Balancer<'f>> {
        let file = facts.balancer.as_ref()?;
        let lines = file.text.lines().map(|line| {
            let uncommented = line.split('#').next().unwrap_or_default();
            uncommented.split([' ', '\t', ':', '"', ',']).filter(|word| !word.is_empty()).collect()
        });
        Some(Balancer { place: &file.place, lines: lines.collect() })
    }

    /// The line that forwards to a node. HAProxy has lines `server NAME HOST:PORT`, and Envoy has `address: HOST`.
    pub fn server_line(&self, node: &Node) -> Option<&Vec<&'f str>> {
        self.lines.iter().find(|words| match words[..] {
            ["server", _, host, ..] | ["address", host] => {
                (host == node.name || host.parse() == Ok(node.address)) && !words.contains(&"disabled")
            }
            _ => false,
        })
    }
}
