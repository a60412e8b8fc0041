//! A client uses one API server instead of the load balancer.

use super::prelude::*;
use crate::kubernetes::inspection::{
    clients::{Client, clients_in_pods, servers_in},
    facts::JOIN_CONFIG,
    servers::{clients_in_files, only_server},
};

pub(super) const RULE: RiskRule = RiskRule {
    name: "single-api-server",
    example: "kube-proxy's ConfigMap has the address of one control plane node.",
    is_speculative: false,
    compares_nodes: true,
    check,
};

const FIX: &str = "Point it at the load balancer, and restart it";

fn check(facts: &Facts) -> Vec<Finding> {
    let mut found: Vec<Finding> = Vec::new();
    for Client { name, node, servers, source } in
        clients_in_files(facts).into_iter().chain(clients_in_pods(&facts.pods, &facts.config_maps))
    {
        let Some(server) = only_server(facts, &node, &servers) else { continue };
        // A component may use the API server of its own node, because both are lost together.
        let is_shared: bool = source.starts_with("ConfigMap")
            && facts
                .pods
                .iter()
                .any(|pod| pod["spec"]["containers"][0]["name"] == *name && pod["spec"]["nodeName"] != *node);
        if server.name != node || is_shared {
            let evidence = format!(
                "{name} on {NODES} uses only {}, the API server of {} ({source})",
                servers[0], server.name
            );
            let trigger = RiskTrigger::ApiServerLoss(ClusterFunction::provided_by(&name).to_vec());
            found.push(Finding::new(&name, trigger, [&server.name], evidence, FIX).on(&node));
        }
    }
    if let Some((host, addresses)) = &facts.own_server
        && let [server] = Vec::from_iter(
            facts
                .control_planes()
                .chain(&facts.controllers)
                .filter(|server| addresses.contains(&server.address)),
        )[..]
        && addresses
            .iter()
            .all(|other| *other == server.address || other.is_ipv4() != server.address.is_ipv4())
    {
        let evidence: String =
            format!("Your kubeconfig names only {host}, the API server of {}", server.name);
        let fix: &str = "Give its users a load balancer or a virtual IP in front of all API servers";
        let trigger = RiskTrigger::ApiServerLoss(vec![ClusterFunction::Api]);
        found.push(Finding::new("kubeconfig", trigger, [&server.name], evidence, fix));
    }
    for (namespace, name) in JOIN_CONFIG {
        let servers: Vec<String> = facts
            .config_maps
            .get(&(namespace.to_owned(), name.to_owned()))
            .map(servers_in)
            .unwrap_or_default();
        if let Some(server) = only_server(facts, "", &servers) {
            let object = format!("ConfigMap {namespace}/{name}");
            let evidence = format!(
                "New nodes join only through {}, the API server of {} ({object})",
                servers[0], server.name
            );
            found.push(Finding::new(object, RiskTrigger::Unknown, [&server.name], evidence, FIX));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;
    use crate::kubernetes::inspection::{facts::Facts, find_risks};
    use serde_json::json;

    #[test]
    fn a_client_may_use_the_load_balancer_or_the_server_of_its_own_node() {
        assert_eq!(risks_with("", ""), "");
        assert_eq!(risks_with("https://balancer", "https://SELF"), "");
        assert_eq!(risks_with("https://balancer", "https://10.0.0.1"), "single-api-server cp1");
        assert_eq!(risks_with("10.0.0.9", "10.0.0.2"), "single-api-server cp2");
        assert_eq!(risks_with("10.0.0.9", "10.0.0.2 10.0.0.1"), "");
    }

    #[test]
    fn the_kubeconfig_of_the_user_must_not_name_one_server() {
        for (addresses, expected) in [
            (&["10.0.0.9"][..], ""),
            (&["10.0.0.2"], "single-api-server cp2"),
            (&["10.0.0.1", "10.0.0.2"], ""),
        ] {
            let mut facts = cluster("", "");
            facts.own_server =
                Some(("api".into(), addresses.iter().map(|address| address.parse().unwrap()).collect()));
            assert_eq!(risks(&facts), expected);
        }
    }

    #[test]
    fn an_address_does_not_reveal_credentials() {
        let found = find_risks(&cluster("https://balancer", "https://user:credential@10.0.0.1"));
        assert!(found.len() == 1 && !format!("{found:?}").contains("credential"), "{found:?}");
    }

    #[test]
    fn a_config_map_that_pins_a_daemon_set_is_one_risk() {
        let mut facts = cluster("", "");
        let pod = |node| json!({"spec": {"nodeName": node, "containers": [{"name": "kube-proxy"}], "volumes": [{"configMap": {"name": "kube-proxy"}}]}});
        facts.pods = ["cp1", "cp2", "cp3"].map(pod).to_vec();
        facts.config_maps.insert(
            ("kube-system".into(), "kube-proxy".into()),
            json!({"data": {"k": "  server: https://10.0.0.1:6443"}}),
        );
        assert_eq!(
            Vec::from_iter(find_risks(&facts).iter().map(ToString::to_string)),
            [
                "kube-proxy on all nodes uses only https://10.0.0.1:6443, the API server of cp1 (ConfigMap kube-system/kube-proxy). Point it at the load balancer, and restart it."
            ]
        );
    }

    #[test]
    fn a_client_must_not_use_one_controller_either() {
        let mut facts = Facts { controllers: cluster("", "").nodes, ..Facts::default() };
        let variable = json!({"name": "KUBERNETES_SERVICE_HOST", "value": "10.0.0.2"});
        facts.pods = vec![
            json!({"spec": {"nodeName": "w1", "containers": [{"name": "kube-proxy", "env": [variable]}]}}),
        ];
        assert_eq!(risks(&facts), "single-api-server cp2");
    }

    #[test]
    fn new_nodes_must_join_through_the_load_balancer() {
        for (address, expected) in [("10.0.0.9", ""), ("10.0.0.1", "single-api-server cp1")] {
            let mut facts = cluster("", "");
            facts.config_maps.insert(
                ("kube-public".into(), "cluster-info".into()),
                json!({"data": {"kubeconfig": format!("server: https://{address}:6443")}}),
            );
            assert_eq!(risks(&facts), expected);
        }
    }
}
