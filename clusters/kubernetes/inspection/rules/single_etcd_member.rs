//! An API server depends on the etcd member of another node.

use super::prelude::*;
use crate::kubernetes::inspection::servers::only_server;

pub(super) const RULE: RiskRule = RiskRule {
    name: "single-etcd-member",
    example: "An API server uses only the etcd member of another node.",
    is_speculative: false,
    compares_nodes: true,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let mut found: Vec<Finding> = Vec::new();
    for (node, flags) in facts.flags("kube-apiserver") {
        let overrides = flags.get("etcd-servers-overrides").into_iter().flat_map(|all| all.split(','));
        let overrides =
            overrides.filter_map(|entry| Some(("etcd-servers-overrides", entry.split_once('#')?.1)));
        for (flag, list) in
            flags.get("etcd-servers").map(|list| ("etcd-servers", list)).into_iter().chain(overrides)
        {
            let servers: Vec<String> = list.split([',', ';']).map(str::to_owned).collect();
            if let Some(member) = only_server(facts, &node.name, &servers).filter(|member| *member != node) {
                let evidence = format!(
                    "kube-apiserver on {NODES} uses only {list}, the etcd member of {} (--{flag})",
                    member.name
                );
                let trigger = RiskTrigger::ApiServerLoss(ClusterFunction::core().collect());
                let fix = "List the local member, or all members";
                found.push(
                    Finding::new("kube-apiserver", trigger, [&member.name], evidence, fix).on(&node.name),
                );
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;

    #[test]
    fn an_api_server_must_not_need_the_member_of_another_node() {
        assert_eq!(risks_with("127.0.0.1", "10.0.0.1"), "single-etcd-member cp1");
        assert_eq!(risks_with("127.0.0.1", "SELF"), "");
    }
}
