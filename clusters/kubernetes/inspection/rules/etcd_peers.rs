//! Two etcd members cannot reach each other. Both stay healthy for as long as a third member leads them.

use std::collections::BTreeSet;

use super::prelude::*;

pub(super) const RULE: RiskRule = RiskRule {
    name: "etcd-peers",
    example: "A firewall blocks port 2380 between two etcd members, so both depend on the third.",
    is_speculative: false,
    compares_nodes: true,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let link = |from: &str, to: &str| facts.peer_links.get(&(from.to_owned(), to.to_owned())).copied();
    let members: BTreeSet<&str> = facts.peer_links.keys().map(|(_, to)| to.as_str()).collect();
    // Members on nodes that recoup could not read have no links, but count towards the quorum.
    let size: usize = members.len().max(facts.members.len()).max(facts.control_planes().count());
    let mut found: Vec<Finding> = Vec::new();
    for (first, second) in facts.peer_links.keys().filter(|(first, second)| first < second) {
        let pair: [&str; 2] = [first, second];
        let others: Vec<&str> = members.iter().copied().filter(|node| !pair.contains(node)).collect();
        // etcd needs a connection in only one direction. A third member shows that both peer URLs are valid.
        let is_blocked: bool = [link(first, second), link(second, first)] == [Some(false); 2];
        if !is_blocked || !others.iter().any(|other| pair.iter().all(|to| link(other, to) == Some(true))) {
            continue;
        }
        // A larger cluster keeps its quorum without any one member.
        let (trigger, nodes): (RiskTrigger, Vec<&str>) = match size {
            3 => (RiskTrigger::ApiServerLoss(vec![ClusterFunction::Api]), others),
            _ => (RiskTrigger::Unknown, pair.to_vec()),
        };
        let evidence: String =
            format!("The etcd members on {first} and {second} cannot connect to each other's peer port");
        let fix: &str = "Allow that port between these nodes";
        found.push(Finding::new(format!("etcd {first} {second}"), trigger, nodes, evidence, fix));
    }
    found
}

#[cfg(test)]
mod tests {
    use recoup_model::cluster::topology::Node;

    use crate::kubernetes::inspection::{example::*, facts::Facts};

    fn with_blocked(blocked: &[(u8, u8)]) -> Facts {
        let mut facts = cluster("", "");
        for (from, to) in (1..=3).flat_map(|from| (1..=3).map(move |to| (from, to))) {
            facts.peer_links.insert((format!("cp{from}"), format!("cp{to}")), !blocked.contains(&(from, to)));
        }
        facts
    }

    fn risks_if_blocked(blocked: &[(u8, u8)]) -> String {
        risks(&with_blocked(blocked))
    }

    #[test]
    fn members_on_unread_nodes_count_towards_the_quorum() {
        let mut facts = with_blocked(&[(2, 3), (3, 2)]);
        for name in ["cp4", "cp5"] {
            facts.nodes.push(Node { name: name.into(), ..facts.nodes[0].clone() });
        }
        assert!(risks(&facts).contains("etcd-peers cp2 cp3"), "the loss of cp1 costs no quorum");
    }

    #[test]
    fn two_members_that_cannot_connect_depend_on_the_third() {
        assert_eq!(risks_if_blocked(&[(2, 3), (3, 2)]), "etcd-peers cp1");
        assert_eq!(risks_if_blocked(&[(2, 3)]), "", "one direction is enough");
        assert_eq!(risks_if_blocked(&[(2, 3), (3, 2), (1, 3)]), "", "the peer URL of cp3 may be stale");
    }
}
