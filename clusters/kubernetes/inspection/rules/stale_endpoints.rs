//! The DNS Service keeps using the pods of a lost node.

use super::prelude::*;

pub(super) const RULE: RiskRule = RiskRule {
    name: "stale-endpoints",
    example: "The DNS Service has `publishNotReadyAddresses`.",
    is_speculative: false,
    compares_nodes: true,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let services =
        facts.dns_services.iter().filter(|service| service["spec"]["publishNotReadyAddresses"] == true);
    let finding = |service: &serde_json::Value| {
        Finding::new(
            format!("Service kube-system/{}", text(&service["metadata"]["name"])),
            RiskTrigger::NodeLoss(vec![ClusterFunction::Dns, ClusterFunction::NewNames]),
            facts.backend_nodes(&service["metadata"]),
            "The DNS Service has publishNotReadyAddresses, so it keeps using the pods of a lost node"
                .to_owned(),
            "Remove that field",
        )
    };
    services.map(finding).collect()
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;

    #[test]
    fn dns_must_not_publish_pods_that_are_not_ready() {
        let mut facts = cluster("", "");
        let service = add_service(&mut facts, "kube-dns", &["cp1", "cp2"]);
        facts.dns_services =
            vec![serde_json::json!({"metadata": service, "spec": {"publishNotReadyAddresses": true}})];
        assert_eq!(risks(&facts), "stale-endpoints cp1 cp2");
    }
}
