//! Something that the cluster needs runs in only one of its zones.

use recoup_model::trials::repetition::group;

use super::prelude::*;
use crate::kubernetes::inspection::placement::{has_zones, providers, zone_of};

pub(super) const RULE: RiskRule = RiskRule {
    name: "single-zone",
    example: "All pods of DNS, or most of etcd's members, share a zone.",
    is_speculative: false,
    compares_nodes: true,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let mut found: Vec<Finding> = Vec::new();
    if !has_zones(facts) {
        return found;
    }
    for (object, provider) in providers(facts) {
        // The rule `single-node` reports pods that share a node.
        if let [first, others @ ..] = &provider.nodes[..]
            && let Some(zone) = zone_of(facts, first)
            && others.iter().any(|node| node != first)
            && others.iter().all(|node| zone_of(facts, node) == Some(zone))
        {
            let (evidence, fix) = provider.describe(&object, &format!("in {zone}"));
            let finding = Finding::new(object, RiskTrigger::ZoneLoss, &provider.nodes, evidence, fix);
            found.push(finding.breaks(&provider.functions).affects(provider.objects));
        }
    }
    let members: Vec<&str> = facts.flags("etcd").into_iter().map(|(node, _)| &*node.name).collect();
    for (zone, nodes) in group(members.iter().filter_map(|member| Some((zone_of(facts, member)?, member)))) {
        if members.len() >= 3 && nodes.len() * 2 >= members.len() {
            let evidence = format!(
                "{} of {} etcd members are in {zone}, so etcd loses its quorum with that zone",
                nodes.len(),
                members.len()
            );
            let finding = Finding::new(
                "etcd",
                RiskTrigger::ZoneLoss,
                nodes,
                evidence,
                "Spread the members over three zones",
            );
            found.push(finding.breaks(&[ClusterFunction::Api]));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;

    #[test]
    fn no_zone_may_hold_the_quorum_of_etcd() {
        for (zones, expected) in
            [(["a", "b", "c"], ""), (["a", "a", "a"], ""), (["a", "b", "b"], "single-zone cp2 cp3")]
        {
            let mut facts = cluster_with(&["@@ process etcd\n100"; 3]);
            facts.nodes.iter_mut().zip(zones).for_each(|(node, zone)| node.zone = Some(zone.into()));
            assert_eq!(risks(&facts), expected, "{zones:?}");
        }
    }
}
