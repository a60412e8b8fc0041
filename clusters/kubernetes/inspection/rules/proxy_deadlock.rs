//! kube-proxy reaches the API through the Service that it must first program itself.

use super::prelude::*;
use crate::kubernetes::inspection::{
    clients::{Client, clients_in_pods},
    host::host_of,
};

pub(super) const RULE: RiskRule = RiskRule {
    name: "proxy-deadlock",
    example: "kube-proxy's kubeconfig has the cluster IP of the Service `kubernetes`, which works until a reboot.",
    is_speculative: false,
    compares_nodes: false,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let is_service = |server: &String| {
        host_of(server).is_some_and(|host| {
            Some(&host) == facts.api_service.as_ref() || host.starts_with("kubernetes.default")
        })
    };
    let mut clients: Vec<Client> = clients_in_pods(&facts.pods, &facts.config_maps);
    clients.retain(|client| {
        client.name == "kube-proxy" && !client.servers.is_empty() && client.servers.iter().all(is_service)
    });
    let findings = clients.into_iter().map(|Client { name, node, servers, source }| {
        let evidence = format!(
            "{name} on {NODES} uses {}, the Service kubernetes ({source}), for which a node has no rules after a reboot",
            servers[0]
        );
        Finding::of_component(&name, RiskTrigger::Boot, &node, evidence, "Point it at the load balancer, and restart it")
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::kubernetes::inspection::example::*;

    #[test]
    fn only_kube_proxy_must_not_use_the_service_kubernetes() {
        for (name, host, expected) in [
            ("kube-proxy", "10.96.0.1", "proxy-deadlock cp1"),
            ("kube-proxy", "10.0.0.9", ""),
            ("coredns", "10.96.0.1", ""),
        ] {
            let mut facts = cluster("", "");
            facts.api_service = Some("10.96.0.1".into());
            let container =
                json!({"name": name, "env": [{"name": "KUBERNETES_SERVICE_HOST", "value": host}]});
            facts.pods = vec![json!({"spec": {"nodeName": "cp1", "containers": [container]}})];
            assert_eq!(risks(&facts), expected);
        }
    }
}
