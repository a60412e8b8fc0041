//! The load balancer keeps connections to an API server that fails its health check.

use super::prelude::*;
use crate::kubernetes::inspection::servers::Balancer;

pub(super) const RULE: RiskRule = RiskRule {
    name: "stale-connections",
    example: "kind's load balancer keeps kubelets connected to an API server that has lost its etcd member.",
    is_speculative: true,
    compares_nodes: true,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    use ClusterFunction::{Api, Heartbeats, ServiceRouting};
    let Some(balancer) = Balancer::of(facts) else { return Vec::new() };
    let closes: bool = balancer.lines.iter().any(|words| {
        words.contains(&"shutdown-sessions")
            || words[..] == ["close_connections_on_host_health_failure", "true"]
    });
    if closes || facts.control_planes().all(|node| balancer.server_line(node).is_none()) {
        return Vec::new();
    }
    let evidence =
        format!("The load balancer keeps kubelets connected to an unhealthy API server ({})", balancer.place);
    let fix = "Set `on-marked-down shutdown-sessions` in HAProxy, or `close_connections_on_host_health_failure` in Envoy";
    let found =
        Finding::new("load balancer", RiskTrigger::EtcdMemberLoss, facts.plane_names(), evidence, fix);
    vec![found.breaks(&[Api, Heartbeats, ServiceRouting])]
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;

    #[test]
    fn the_load_balancer_must_close_connections_to_an_unhealthy_server() {
        for (line, expected) in [
            ("close_connections_on_host_health_failure: true", ""),
            ("close_connections_on_host_health_failure: false", "stale-connections cp1 cp2 cp3"),
            ("# default-server on-marked-down shutdown-sessions", "stale-connections cp1 cp2 cp3"),
        ] {
            let text = format!("{line}\nhealth_checks:\n address: cp1\n address: cp2\n address: cp3");
            assert_eq!(risks(&behind(&text)), expected, "{line}");
        }
    }
}
