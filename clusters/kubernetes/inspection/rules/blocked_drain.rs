//! A PodDisruptionBudget keeps a node from being drained.

use std::collections::HashMap;

use super::prelude::*;

pub(super) const RULE: RiskRule = RiskRule {
    name: "blocked-drain",
    example: "A PodDisruptionBudget allows no disruption, or two budgets select one pod.",
    is_speculative: false,
    compares_nodes: false,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let mut first_budget: HashMap<&String, &String> = HashMap::new();
    let mut found: Vec<Finding> = Vec::new();
    for (object, budget) in facts.budgets.iter().filter(|(_, budget)| !budget.pods.is_empty()) {
        let earlier = budget.pods.iter().map(|pod| *first_budget.entry(pod).or_insert(object));
        let (cause, fix): (String, &str) = match earlier.filter(|first| *first != object).min() {
            Some(other) => (
                format!("selects a pod of {other}, and the eviction API rejects such a pod"),
                "Let each pod have only one budget",
            ),
            None if budget.allowed > 0 => continue,
            None if budget.unready > 0 => (
                format!(
                    "allows no disruption while it has {}",
                    humanize::count(budget.unready, "unready pod")
                ),
                "Repair those pods",
            ),
            None => {
                ("allows no disruption, although all its pods are ready".to_owned(), "Set maxUnavailable: 1")
            }
        };
        found.push(Finding::new(
            object,
            RiskTrigger::Drain,
            &budget.nodes,
            format!("A drain would hang, because {object} {cause}"),
            fix,
        ));
    }
    found
}

#[cfg(test)]
mod tests {
    use recoup_model::cluster::workloads::DisruptionBudget;

    use crate::kubernetes::inspection::example::*;

    #[test]
    fn a_budget_blocks_a_drain_if_it_allows_nothing_or_shares_a_pod() {
        for (allowed, pods, expected) in [
            (1, &["b"][..], ""),
            (0, &["b"], "blocked-drain cp2"),
            (1, &["a"], "blocked-drain cp2"),
            (0, &[], ""),
        ] {
            let mut facts = cluster("", "");
            let budget = |allowed, pods: &[&str]| DisruptionBudget {
                allowed,
                nodes: vec!["cp2".into()],
                pods: pods.iter().map(ToString::to_string).collect(),
                unready: 0,
            };
            facts.budgets =
                [("first".into(), budget(1, &["a"])), ("second".into(), budget(allowed, pods))].into();
            assert_eq!(risks(&facts), expected, "{allowed} {pods:?}");
        }
    }
}
