//! A timer delays the reaction to a lost node.

use std::time::Duration;

use recoup_model::cluster::topology::{Node, NodeRole};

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
            // A standby waits for the duration that the lost leader has written into the Lease.
            let matters = |other: &&Node| match flag {
                "leader-elect-lease-duration" => other.name == node.name,
                "election-timeout" => other.role == NodeRole::ControlPlane,
                _ => true,
            };
            let nodes = facts.nodes.iter().filter(matters).map(|node| &node.name);
            let trigger = RiskTrigger::NodeLoss(functions.to_vec());
            found.push(
                Finding::new(component, trigger, nodes, evidence, "Use a value near the default")
                    .on(&node.name),
            );
        }
    }
    found.extend(of_provisioners(facts));
    found
}

/// A standby of a storage provisioner takes over only when the leader's Lease has expired.
fn of_provisioners(facts: &Facts) -> impl Iterator<Item = Finding> {
    facts.workloads.iter().filter_map(|(object, workload)| {
        let lease: Duration = *facts.longest_leases.get(&workload.namespace)?;
        (workload.is_provisioner && workload.ready_nodes().len() > 1 && lease > LONGEST_TIMER).then(|| {
            let evidence: String = format!(
                "A Lease in the namespace of {object} lasts {} s, which may delay the takeover of its standby",
                lease.as_secs()
            );
            let trigger = RiskTrigger::NodeLoss(vec![ClusterFunction::Volumes]);
            let fix: &str = "Check whether its documentation allows a shorter Lease";
            Finding::new(object, trigger, workload.ready_nodes(), evidence, fix)
                .minor(Some("Only new volumes wait".to_owned()))
        })
    })
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::{discovery::workloads::example, inspection::example::*};

    #[test]
    fn a_long_lease_matters_only_on_its_own_node() {
        let long = "@@ process kube-scheduler\n100\n--leader-elect-lease-duration=5m";
        let usual = "@@ process kube-scheduler\n100";
        assert_eq!(
            risks(&cluster_with(&[usual, long, usual])),
            "slow-failover cp2, nodes-differ cp1 cp2 cp3"
        );
    }

    #[test]
    fn the_lease_of_a_replicated_provisioner_is_a_risk_that_users_can_accept() {
        let mut facts = cluster("", "");
        facts.workloads =
            example(&["ceph ReplicaSet csi-provisioner-abc cp1", "ceph ReplicaSet csi-provisioner-abc cp2"]);
        for (seconds, expected) in [(15, ""), (137, "slow-failover cp1 cp2")] {
            facts.longest_leases.insert("ceph".into(), std::time::Duration::from_secs(seconds));
            assert_eq!(risks(&facts), expected);
        }
    }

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
