//! The node enables swap at boot, with which its kubelet does not start.

use super::prelude::*;

pub(super) const RULE: RiskRule = RiskRule {
    name: "swap",
    example: "`/etc/fstab` enables swap, which the kubelet's configuration does not allow.",
    is_speculative: false,
    compares_nodes: false,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let hosts = facts.hosts.iter().filter(|(_, host)| {
        let kubelet = host.processes.get("kubelet");
        host.enables_swap && kubelet.is_some_and(|kubelet| kubelet.flags.get("fail-swap-on") != Some("false"))
    });
    let evidence =
        format!("/etc/fstab on {NODES} enables swap at boot, and the kubelet does not start with swap");
    let fix = "Remove the entry, or set failSwapOn to false";
    hosts
        .map(|(node, _)| Finding::of_component("kubelet", RiskTrigger::Boot, node, evidence.clone(), fix))
        .collect()
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;

    #[test]
    fn swap_must_not_be_enabled_at_boot() {
        assert_eq!(risks(&cluster_with(&["@@ swap fstab\n/swapfile"])), "swap cp1");
    }
}
