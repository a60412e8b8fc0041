//! The forecast for one of the user's workloads is not that it survives.

use recoup_model::cluster::forecast::{Fate, Forecast};

use super::prelude::*;
use crate::kubernetes::inspection::placement::providers;

pub(super) const RULE: RiskRule = RiskRule {
    name: "workload-outage",
    example: "A workload is down for minutes, or until its node returns, or its forecast is unknown.",
    is_speculative: false,
    compares_nodes: false,
    check: |facts| check(facts, false),
};

pub(super) const ZONE_RULE: RiskRule = RiskRule {
    name: "workload-zone-outage",
    example: "The loss of a zone is worse for a workload than the loss of any one node.",
    check: |facts| check(facts, true),
    ..RULE
};

fn check(facts: &Facts, of_zones: bool) -> Vec<Finding> {
    // The rules `single-node` and `single-zone` report what the cluster itself needs.
    let of_cluster = providers(facts);
    let at_risk = facts.forecasts.iter().filter(|forecast| {
        forecast.fate != Fate::Survives
            && forecast.zone.is_some() == of_zones
            && !of_cluster.contains_key(&forecast.object)
            && !facts
                .workloads
                .get(&forecast.object)
                .is_some_and(|workload| workload.is_add_on || workload.is_provisioner)
    });
    let finding = |forecast @ Forecast { object, fate, nodes, cause, fix, .. }: &Forecast| {
        let evidence: String = format!("Forecast for {object}: {}, because {cause}", forecast.outcome());
        Finding::new(object, RiskTrigger::Forecast(*fate), nodes, evidence, fix)
    };
    at_risk.map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::{discovery::workloads::example, inspection::example::*};

    #[test]
    fn an_add_on_has_only_the_risk_of_its_own_rule() {
        let mut facts = cluster("", "");
        facts.workloads = example(&["kube-system ReplicaSet usage-abc cp2", "shop ReplicaSet web-abc cp1"]);
        let forecast = |object: &str, fate, node: &str| Forecast {
            object: object.into(),
            fate,
            nodes: vec![node.into()],
            zone: None,
            cause: String::new(),
            fix: String::new(),
        };
        facts.forecasts = vec![
            forecast("Deployment kube-system/usage", Fate::UntilReturn, "cp2"),
            forecast("Deployment shop/web", Fate::Unknown, "cp1"),
            forecast("Deployment shop/cart", Fate::Survives, "cp3"),
        ];
        assert_eq!(risks(&facts), "single-node cp2, workload-outage cp1");
    }
}
