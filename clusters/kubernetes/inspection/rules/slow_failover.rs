//! A timer delays the reaction to a lost node.

use std::time::Duration;

use super::prelude::*;
use crate::kubernetes::settings::node::parse_duration;

pub(super) const RULE: RiskRule = RiskRule {
    name: "slow-failover",
    example: "`--node-monitor-grace-period` is longer than 60 s.",
    is_speculative: false,
    compares_nodes: true,
    check,
};

/// The component, its flag, and the functions that wait for the timer.
const TIMERS: [(&str, &str, &[ClusterFunction]); 5] = {
    use ClusterFunction::*;
    [
        ("kube-controller-manager", "leader-elect-lease-duration", &[Controllers, Dns]),
        ("kube-scheduler", "leader-elect-lease-duration", &[Scheduler]),
        ("kube-controller-manager", "node-monitor-grace-period", &[Dns, Applications]),
        ("kube-controller-manager", "node-monitor-period", &[Dns, Applications]),
        ("etcd", "election-timeout", &[Api]),
    ]
};
/// With a longer timer, the built-in failover experiments may miss their budgets.
const LONGEST_TIMER: Duration = Duration::from_secs(60);
/// An election of etcd may take twice this many milliseconds, and controllers exit after 10 s without writes.
const LONGEST_ELECTION: u32 = 5000;

fn check(facts: &Facts) -> Vec<Finding> {
    let is_long = |value: &&str| match value.parse::<u32>() {
        Ok(millis) => millis > LONGEST_ELECTION,
        Err(_) => parse_duration(value) > Some(LONGEST_TIMER),
    };
    let mut found: Vec<Finding> = Vec::new();
    for (component, flag, functions) in TIMERS {
        for (node, flags) in facts.flags(component) {
            let Some(value) = flags.get(flag).filter(is_long) else { continue };
            let evidence = format!(
                "{component} on {NODES} has --{flag}={value}, which delays the reaction to a lost node"
            );
            let (trigger, nodes) =
                (RiskTrigger::NodeLoss(functions.to_vec()), facts.nodes.iter().map(|node| &node.name));
            found.push(
                Finding::new(component, trigger, nodes, evidence, "Use a value near the default")
                    .on(&node.name),
            );
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;

    #[test]
    fn a_standby_must_take_over_in_time() {
        for (process, expected) in [
            ("kube-scheduler\n100\n--leader-elect-lease-duration=60s", ""),
            ("kube-scheduler\n100\n--leader-elect-lease-duration=61s", "slow-failover cp1 cp2 cp3"),
            ("etcd\n100\n--election-timeout=5001", "slow-failover cp1 cp2 cp3"),
        ] {
            assert_eq!(risks(&cluster_with(&[&*format!("@@ process {process}"); 3])), expected, "{process}");
        }
    }
}
