//! So many control plane nodes are down that the others cannot lose one more.

use super::prelude::*;

pub(super) const RULE: RiskRule = RiskRule {
    name: "node-not-ready",
    example: "One of three control plane nodes is not ready.",
    is_speculative: false,
    compares_nodes: true,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let planes: Vec<&str> = facts.plane_names();
    let (down, up): (Vec<&str>, Vec<&str>) =
        planes.iter().partition(|plane| facts.unready_nodes.iter().any(|node| node == *plane));
    if down.is_empty() || up.len().saturating_sub(1) * 2 > planes.len() {
        return Vec::new();
    }
    let evidence = format!(
        "{} {} not ready, so etcd cannot lose another member if it runs on the control plane nodes",
        humanize::list(&down),
        if down.len() == 1 { "is" } else { "are" }
    );
    let trigger = RiskTrigger::NodeLoss(vec![ClusterFunction::Api]);
    vec![Finding::new("control plane", trigger, up, evidence, "Repair or remove the node first")]
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;

    #[test]
    fn only_a_control_plane_node_that_is_down_endangers_the_quorum() {
        for (down, expected) in [("w1", ""), ("cp3", "node-not-ready cp1 cp2")] {
            let mut facts = cluster("", "");
            facts.unready_nodes = vec![down.into()];
            assert_eq!(risks(&facts), expected);
        }
    }
}
