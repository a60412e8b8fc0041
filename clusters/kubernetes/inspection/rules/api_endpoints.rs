//! The Service `kubernetes` does not fail over. An endpoint that is not a node's address may be a load balancer.

use recoup_model::cluster::topology::Node;

use super::prelude::*;
use crate::kubernetes::inspection::servers::only_server;

pub(super) const RULE: RiskRule = RiskRule {
    name: "api-endpoints",
    example: "The Service `kubernetes` has one control plane node as its only endpoint.",
    is_speculative: false,
    compares_nodes: true,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let finding = |nodes: Vec<&str>, evidence: String, fix: &str| {
        let trigger = RiskTrigger::ApiServerLoss(vec![ClusterFunction::InClusterApi]);
        Finding::new("Service default/kubernetes", trigger, nodes, evidence, fix)
    };
    if let Some(server) = only_server(facts, "", &facts.api_endpoints)
        && !has_other_advertiser(facts, server)
    {
        let evidence = format!(
            "The Service kubernetes has only the endpoint {}, the API server of {}",
            server.address, server.name
        );
        return vec![finding(
            vec![&server.name],
            evidence,
            "Set --advertise-address of each API server to its own node's address",
        )];
    }
    let mut found: Vec<Finding> = Vec::new();
    for (node, flags) in facts.flags("kube-apiserver") {
        let advertised = Vec::from_iter(flags.get("advertise-address").map(str::to_owned));
        if let Some(other) = only_server(facts, "", &advertised).filter(|other| *other != node) {
            let evidence = format!(
                "kube-apiserver on {NODES} advertises {}, the address of {}",
                other.address, other.name
            );
            found.push(
                finding(vec![&other.name], evidence, "Set --advertise-address to the node's own address")
                    .on(&node.name),
            );
        }
        if let Some(reconciler) = flags
            .get("endpoint-reconciler-type")
            .filter(|name| *name != "lease" && facts.api_endpoints.len() > 1)
        {
            let evidence = format!(
                "kube-apiserver on {NODES} has --endpoint-reconciler-type={reconciler}, so a lost server stays in the \
                 Service kubernetes"
            );
            found.push(finding(facts.plane_names(), evidence, "Use the default, lease").on(&node.name));
        }
    }
    found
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

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;

    #[test]
    fn each_server_must_advertise_its_own_address() {
        assert_eq!(risks_with("=SELF", "=10.0.0.1"), "api-endpoints cp1");
    }

    #[test]
    fn an_endpoint_that_is_missing_only_temporarily_is_not_a_risk() {
        for (flag, expected) in [
            ("=SELF", ""),
            ("=SELF\n--endpoint-reconciler-type=none", "api-endpoints cp1, nodes-differ cp1 cp2 cp3"),
        ] {
            let mut facts = cluster("=SELF", flag);
            facts.hosts.remove("cp2");
            facts.api_endpoints.truncate(1);
            assert_eq!(risks(&facts), expected);
        }
    }

    #[test]
    fn the_only_endpoint_may_be_a_load_balancer() {
        for (endpoint, expected) in [("10.0.0.9", ""), ("10.0.0.1", "api-endpoints cp1")] {
            let mut facts = cluster("", "");
            facts.hosts.clear();
            facts.api_endpoints = vec![endpoint.into()];
            assert_eq!(risks(&facts), expected);
        }
    }
}
