//! etcd loses its quorum with one more node.

use super::prelude::*;
use recoup_model::cluster::membership::{Membership, findings};

pub(super) const RULE: RiskRule = RiskRule {
    name: "etcd-quorum",
    example: "etcd has two members, or lists a member that has no node.",
    is_speculative: false,
    compares_nodes: true,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let finding = |nodes: Vec<&str>, evidence: String, fix: &str| {
        Finding::new("etcd", RiskTrigger::ApiServerLoss(vec![ClusterFunction::Api]), nodes, evidence, fix)
    };
    let mut found: Vec<Finding> = Vec::new();
    let mismatches: Vec<String> =
        findings(&Membership { members: facts.members.clone(), failure: None }, &facts.nodes);
    if !facts.members.is_empty() && !mismatches.is_empty() {
        let evidence =
            format!("etcd's member list does not match the control plane nodes: {}", mismatches.join("; "));
        found.push(finding(
            facts.plane_names(),
            evidence,
            "Give each control plane node one voting member, and remove all others",
        ));
    }
    let members: Vec<&str> = facts.flags("etcd").into_iter().map(|(node, _)| &*node.name).collect();
    if (1..3).contains(&members.len()) {
        let evidence =
            format!("etcd runs only on {}, so it loses its quorum with one node", humanize::list(&members));
        found.push(finding(members, evidence, "Run three or five members"));
    }
    found
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;

    #[test]
    fn etcd_needs_three_members() {
        assert_eq!(risks(&cluster_with(&["@@ process etcd\n100"; 2])), "etcd-quorum cp1 cp2");
        assert_eq!(risks(&cluster_with(&["@@ process etcd\n100"; 3])), "");
    }
}
