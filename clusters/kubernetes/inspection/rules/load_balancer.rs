//! The load balancer does not fail over between the API servers.

use super::prelude::*;
use crate::kubernetes::inspection::servers::Balancer;

pub(super) const RULE: RiskRule = RiskRule {
    name: "load-balancer",
    example: "kind's load balancer omits an API server, or has no health check.",
    is_speculative: false,
    compares_nodes: true,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let Some(balancer) = Balancer::of(facts) else { return Vec::new() };
    let finding = |nodes: &[&String], evidence: String, fix: &str| {
        Finding::new(
            "load balancer",
            RiskTrigger::ApiServerLoss(vec![ClusterFunction::Api]),
            nodes,
            evidence,
            fix,
        )
    };
    let used: Vec<(&String, &Vec<&str>)> =
        facts.control_planes().filter_map(|node| Some((&node.name, balancer.server_line(node)?))).collect();
    let mut found: Vec<Finding> = Vec::new();
    if (1..facts.control_planes().count()).contains(&used.len()) {
        let names: Vec<&String> = used.iter().map(|(name, _)| *name).collect();
        let evidence =
            format!("The load balancer forwards only to {} ({})", humanize::list(&names), balancer.place);
        found.push(finding(&names, evidence, "Add all control plane nodes"));
    }
    let checks_all: bool = balancer.lines.iter().any(|words| {
        words.contains(&"health_checks") || (words.contains(&"default-server") && words.contains(&"check"))
    });
    for (node, _) in used.into_iter().filter(|(_, words)| !checks_all && !words.contains(&"check")) {
        let evidence = format!(
            "The load balancer has no health check for the API server on {NODES} ({})",
            balancer.place
        );
        found.push(finding(&[node], evidence, "Check /readyz of every API server").on(node));
    }
    found
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;

    #[test]
    fn the_load_balancer_must_list_and_check_every_server() {
        for (text, expected) in [
            ("server a cp1:6443 check\nserver b cp2:6443 check\nserver c 10.0.0.3:6443 check", ""),
            ("server a cp1:6443 check\n# server b cp2:6443 check", "load-balancer cp1"),
            ("server a cp1:6443 check\nserver b cp2:6443\nserver c cp3:6443 check", "load-balancer cp2"),
            ("health_checks:\n address: cp1\n address: cp2\n address: cp3", ""),
        ] {
            assert_eq!(
                risks(&behind(&format!("default-server on-marked-down shutdown-sessions\n{text}"))),
                expected,
                "{text}"
            );
        }
    }
}
