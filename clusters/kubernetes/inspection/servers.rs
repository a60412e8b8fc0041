//! Finds clients that depend on one API server or etcd member, and endpoints that do not fail over.

use std::{collections::BTreeSet, net::IpAddr};

use recoup_model::{
    cluster::{
        function::ClusterFunction::{self, *},
        ports::API_PORT,
        risk::RiskTrigger,
        topology::Node,
    },
    humanize,
};
use reqwest::Url;
use serde_json::Value;

use super::{
    NODES, Risks,
    facts::{Facts, JOIN_CONFIG, config_maps_of},
    host::container_flags,
    risk,
};
use crate::kubernetes::objects::json::{items, text};

const USE_BALANCER: &str = "Point it at the load balancer";

pub(super) fn check(facts: &Facts, risks: &mut Risks) {
    for client in clients_in_files(facts).into_iter().chain(clients_in_pods(facts)) {
        let Client { name, node, servers, source } = &client;
        if let Some(server) = only_server(facts, node, servers) {
            let evidence = format!(
                "{name} on {NODES} uses only {}, the API server of {} ({source})",
                servers[0], server.name
            );
            let found = risk(
                "single-api-server",
                RiskTrigger::ApiServerLoss(functions_of(name)),
                [&server.name],
                evidence,
                USE_BALANCER,
            );
            // A component may use the API server of its own node, because both are lost together.
            let is_shared = client.source.starts_with("ConfigMap")
                && facts.pods.iter().any(|pod| {
                    pod["spec"]["containers"][0]["name"] == **name && pod["spec"]["nodeName"] != **node
                });
            if server.name != *node || is_shared {
                risks.add_from(node, found);
            }
        }
    }
    join_address(facts, risks);
    etcd_servers(facts, risks);
    service_endpoints(facts, risks);
    load_balancer(facts, risks);
}

/// A component's setting for the API's address.
struct Client {
    name: String,
    node: String,
    servers: Vec<String>,
    /// Where the setting is.
    source: String,
}

/// The functions that fail if a component loses the API.
fn functions_of(component: &str) -> Vec<ClusterFunction> {
    match component {
        "kubelet" => vec![Heartbeats, NewPods],
        "kube-proxy" => vec![ServiceRouting, InClusterApi],
        "kube-controller-manager" => vec![Controllers],
        "kube-scheduler" => vec![Scheduler],
        "coredns" => vec![NewNames, Dns],
        // Most other system pods belong to the network plugin.
        _ => vec![NewPods, ServiceRouting],
    }
}

/// The host name or IP address in a URL, or in `HOST:PORT`.
pub(super) fn host_of(server: &str) -> Option<String> {
    let server = server.trim_matches(['"', '\'']);
    if server.parse::<IpAddr>().is_ok() {
        return Some(server.to_owned());
    }
    let url = Url::parse(&format!("https://{}", server.rsplit("://").next()?)).ok()?;
    Some(url.host_str()?.trim_matches(['[', ']']).to_owned())
}

/// The control plane node at which all `servers` point, as seen from the node `from`.
fn only_server<'f>(facts: &'f Facts, from: &str, servers: &[String]) -> Option<&'f Node> {
    let mut nodes: Vec<&Node> = Vec::new();
    for server in servers {
        let name = host_of(server)?;
        let resolved = facts.hosts.get(from).and_then(|host| host.addresses.get(&name));
        let is_target = |node: &&Node| {
            node.name == name
                || name.parse() == Ok(node.address)
                || resolved.is_some_and(|all| all.contains(&node.address))
        };
        let mut targets = facts.control_planes().filter(is_target);
        nodes.push(targets.next()?);
        nodes.extend(targets);
    }
    nodes.first().copied().filter(|first| nodes.iter().all(|node| node == first))
}

fn clients_in_files(facts: &Facts) -> Vec<Client> {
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

/// The API server addresses in a ConfigMap: those of a kubeconfig, and any others with the API's usual port.
fn servers_in(config_map: &Value) -> Vec<String> {
    let port = format!(":{API_PORT}");
    let mut servers = BTreeSet::new();
    for (key, value) in config_map["data"].as_object().into_iter().flatten() {
        let mut previous = key.as_str();
        for word in
            text(value).lines().flat_map(|line| line.split('#').next().unwrap_or_default().split_whitespace())
        {
            let word = word.trim_matches(['"', '\'', ',', ';']);
            if word.ends_with(&port)
                || previous == "KUBERNETES_SERVICE_HOST"
                || (previous == "server:" && word.starts_with("https://"))
            {
                servers.insert(word.to_owned());
            }
            previous = word;
        }
    }
    servers.into_iter().collect()
}

fn clients_in_pods(facts: &Facts) -> Vec<Client> {
    let mut clients = Vec::new();
    for pod in &facts.pods {
        let container = &pod["spec"]["containers"][0];
        let mut add = |servers: Vec<String>, source: String| {
            clients.push(Client {
                name: text(&container["name"]).to_owned(),
                node: text(&pod["spec"]["nodeName"]).to_owned(),
                servers,
                source,
            });
        };
        for variable in items(&container["env"]) {
            let (name, value) = (text(&variable["name"]), text(&variable["value"]));
            if name == "KUBERNETES_SERVICE_HOST" || value.ends_with(&format!(":{API_PORT}")) {
                add(value.split(',').map(str::to_owned).collect(), format!("environment variable {name}"));
            }
        }
        add(
            container_flags(container).get("master").into_iter().map(str::to_owned).collect(),
            "--master".to_owned(),
        );
        for key in config_maps_of(pod) {
            add(
                facts.config_maps.get(&key).map(servers_in).unwrap_or_default(),
                format!("ConfigMap {}/{}", key.0, key.1),
            );
        }
    }
    clients
}

/// The API server addresses that system pods use.
pub(super) fn in_objects(facts: &Facts) -> Vec<String> {
    clients_in_pods(facts).into_iter().flat_map(|client| client.servers).collect()
}

fn join_address(facts: &Facts, risks: &mut Risks) {
    for (namespace, name) in JOIN_CONFIG {
        let servers = facts
            .config_maps
            .get(&(namespace.to_owned(), name.to_owned()))
            .map(servers_in)
            .unwrap_or_default();
        if let Some(server) = only_server(facts, "", &servers) {
            let evidence = format!(
                "New nodes join only through {}, the API server of {} (ConfigMap {namespace}/{name})",
                servers[0], server.name
            );
            risks.add(risk(
                "single-api-server",
                RiskTrigger::Unknown,
                [&server.name],
                evidence,
                USE_BALANCER,
            ));
        }
    }
}

fn etcd_servers(facts: &Facts, risks: &mut Risks) {
    for (node, flags) in facts.flags("kube-apiserver") {
        let overrides = flags.get("etcd-servers-overrides").into_iter().flat_map(|all| all.split(','));
        let overrides =
            overrides.filter_map(|entry| Some(("etcd-servers-overrides", entry.split_once('#')?.1)));
        for (flag, list) in
            flags.get("etcd-servers").map(|list| ("etcd-servers", list)).into_iter().chain(overrides)
        {
            let servers: Vec<String> = list.split([',', ';']).map(str::to_owned).collect();
            if let Some(member) = only_server(facts, &node.name, &servers).filter(|member| *member != node) {
                let evidence = format!(
                    "kube-apiserver on {NODES} uses only {list}, the etcd member of {} (--{flag})",
                    member.name
                );
                let trigger = RiskTrigger::ApiServerLoss(ClusterFunction::ALL.to_vec());
                risks.add_from(
                    &node.name,
                    risk(
                        "single-etcd-member",
                        trigger,
                        [&member.name],
                        evidence,
                        "List the local member, or all members",
                    ),
                );
            }
        }
    }
}

/// Whether an API server on another node than `server` adds its own address to the Service `kubernetes`. Its
/// endpoint is then missing only while it restarts or cannot renew its lease in etcd.
fn has_other_advertiser(facts: &Facts, server: &Node) -> bool {
    facts.flags("kube-apiserver").into_iter().any(|(node, flags)| {
        node != server
            && flags.get("advertise-address").is_some_and(|address| address.parse() == Ok(node.address))
            && flags.get("endpoint-reconciler-type").is_none_or(|name| name == "lease")
    })
}

/// Checks the Service `kubernetes`. An endpoint that is not a node's address may be a load balancer.
fn service_endpoints(facts: &Facts, risks: &mut Risks) {
    let trigger = || RiskTrigger::ApiServerLoss(vec![InClusterApi]);
    if let Some(server) = only_server(facts, "", &facts.api_endpoints)
        && !has_other_advertiser(facts, server)
    {
        let evidence = format!(
            "The Service kubernetes has only the endpoint {}, the API server of {}",
            server.address, server.name
        );
        risks.add(risk(
            "api-endpoints",
            trigger(),
            [&server.name],
            evidence,
            "Set --advertise-address of each API server to its own node's address",
        ));
        return;
    }
    for (node, flags) in facts.flags("kube-apiserver") {
        let advertised = Vec::from_iter(flags.get("advertise-address").map(str::to_owned));
        if let Some(other) = only_server(facts, "", &advertised).filter(|other| *other != node) {
            let evidence = format!(
                "kube-apiserver on {NODES} advertises {}, the address of {}",
                other.address, other.name
            );
            risks.add_from(
                &node.name,
                risk(
                    "api-endpoints",
                    trigger(),
                    [&other.name],
                    evidence,
                    "Set --advertise-address to the node's own address",
                ),
            );
        }
        if let Some(reconciler) = flags
            .get("endpoint-reconciler-type")
            .filter(|name| *name != "lease" && facts.api_endpoints.len() > 1)
        {
            let evidence = format!(
                "kube-apiserver on {NODES} has --endpoint-reconciler-type={reconciler}, so a lost server stays in the Service kubernetes"
            );
            risks.add_from(
                &node.name,
                risk("api-endpoints", trigger(), facts.plane_names(), evidence, "Use the default, lease"),
            );
        }
    }
}

fn load_balancer(facts: &Facts, risks: &mut Risks) {
    let Some(file) = &facts.balancer else { return };
    let lines: Vec<Vec<&str>> = file
        .text
        .lines()
        .map(|line| {
            let uncommented = line.split('#').next().unwrap_or_default();
            uncommented.split([' ', '\t', ':', '"', ',']).filter(|word| !word.is_empty()).collect()
        })
        .collect();
    // HAProxy has lines `server NAME HOST:PORT`, and Envoy has `address: HOST`.
    let server_line = |node: &Node| {
        lines.iter().find(|words| match words[..] {
            ["server", _, host, ..] | ["address", host] => {
                (host == node.name || host.parse() == Ok(node.address)) && !words.contains(&"disabled")
            }
            _ => false,
        })
    };
    let trigger = || RiskTrigger::ApiServerLoss(vec![Api]);
    let used: Vec<&Node> = facts.control_planes().filter(|node| server_line(node).is_some()).collect();
    if (1..facts.control_planes().count()).contains(&used.len()) {
        let names = used.iter().map(|node| &node.name);
        let evidence =
            format!("The load balancer forwards only to {} ({})", humanize::list(names.clone()), file.place);
        risks.add(risk("load-balancer", trigger(), names, evidence, "Add all control plane nodes"));
    }
    let checks_all = lines.iter().any(|words| {
        words.contains(&"health_checks") || (words.contains(&"default-server") && words.contains(&"check"))
    });
    let closes = lines.iter().any(|words| {
        words.contains(&"shutdown-sessions")
            || words[..] == ["close_connections_on_host_health_failure", "true"]
    });
    if !closes && !used.is_empty() {
        risks.add(risk(
            "stale-connections",
            RiskTrigger::ApiServerLoss(vec![Api, Heartbeats, ServiceRouting]),
            facts.plane_names(),
            format!("The load balancer keeps kubelets connected to an unhealthy API server ({})", file.place),
            "Set `on-marked-down shutdown-sessions` in HAProxy, or `close_connections_on_host_health_failure` in Envoy",
        ));
    }
    for node in used
        .into_iter()
        .filter(|node| !checks_all && server_line(node).is_some_and(|words| !words.contains(&"check")))
    {
        let evidence =
            format!("The load balancer has no health check for the API server on {NODES} ({})", file.place);
        risks.add_from(
            &node.name,
            risk("load-balancer", trigger(), [&node.name], evidence, "Check /readyz of every API server"),
        );
    }
}
