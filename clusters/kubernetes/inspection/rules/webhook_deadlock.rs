//! A mandatory webhook can block the recovery of its own pods.

use super::prelude::*;
use crate::kubernetes::inspection::placement::{functions_of, intercepts};

pub(super) const RULE: RiskRule = RiskRule {
    name: "webhook-deadlock",
    example: "A webhook with `failurePolicy: Fail` must admit its own pods.",
    is_speculative: false,
    compares_nodes: true,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let mut found: Vec<Finding> = Vec::new();
    for (extension, webhook) in facts.admission_webhooks() {
        let selects_all: bool = ["namespaceSelector", "objectSelector"]
            .iter()
            .all(|field| webhook[field].as_object().is_none_or(|selector| selector.is_empty()));
        let blocks_recovery: bool = [("", "pods"), ("", "nodes"), ("coordination.k8s.io", "leases")]
            .iter()
            .any(|(group, resource)| intercepts(webhook, group, resource));
        if selects_all
            && blocks_recovery
            && webhook["matchConditions"].is_null()
            && extension.service().is_object()
        {
            let evidence = format!(
                "The admission webhook {} has failurePolicy Fail in all namespaces, so it can block the recovery of its \
                 own pods",
                text(&webhook["name"])
            );
            let fix = "Exclude its own namespace, kube-system and kube-node-lease with a namespaceSelector";
            let finding = Finding::new(
                extension.object(),
                RiskTrigger::Boot,
                facts.backend_nodes(extension.service()),
                evidence,
                fix,
            );
            found.push(finding.breaks(&functions_of(extension)).affects(vec![extension.object()]));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;
    use serde_json::json;

    #[test]
    fn a_mandatory_webhook_must_not_admit_its_own_pods() {
        let selector = json!({"matchLabels": {"policy": "enforced"}});
        for (group, namespaces, expected) in [
            ("", json!({}), "webhook-deadlock cp2 cp3"),
            ("", selector, ""),
            ("cert-manager.io", json!({}), ""),
        ] {
            assert_eq!(risks(&with_webhook(group, "*/*", namespaces, &["cp2", "cp3"])), expected);
        }
    }
}
