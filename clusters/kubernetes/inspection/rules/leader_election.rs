//! Several instances of a component act at once.

use super::prelude::*;
use recoup_model::cluster::observation::LEASES;

pub(super) const RULE: RiskRule = RiskRule {
    name: "leader-election",
    example: "A scheduler has `--leader-elect=false`.",
    is_speculative: false,
    compares_nodes: true,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let mut found: Vec<Finding> = Vec::new();
    for component in LEASES {
        for (node, _) in
            facts.flags(component).iter().filter(|(_, flags)| flags.get("leader-elect") == Some("false"))
        {
            let evidence =
                format!("{component} on {NODES} has --leader-elect=false, so several instances act at once");
            found.push(
                Finding::new(
                    component,
                    RiskTrigger::Unknown,
                    [&node.name],
                    evidence,
                    "Enable leader election",
                )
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
    fn standbys_need_leader_election() {
        assert_eq!(
            risks(&cluster_with(&["@@ process kube-scheduler\n100\n--leader-elect=false"; 3])),
            "leader-election cp1 cp2 cp3"
        );
    }
}
