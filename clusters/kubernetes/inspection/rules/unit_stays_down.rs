//! systemd does not start a component again after a crash.

use super::prelude::*;

pub(super) const RULE: RiskRule = RiskRule {
    name: "unit-stays-down",
    example: "The kubelet's unit has `Restart=no` or `BindsTo=containerd.service`.",
    is_speculative: false,
    compares_nodes: false,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let mut found: Vec<Finding> = Vec::new();
    for (node, host) in &facts.hosts {
        for (name, unit) in &host.units {
            if let policy @ ("no" | "on-success") = unit.get("Restart") {
                let evidence =
                    format!("{name}.service on {NODES} has Restart={policy}, so it stays down after a crash");
                found.push(Finding::of_component(
                    name,
                    RiskTrigger::Crash(name.clone()),
                    node,
                    evidence,
                    "Set Restart=always",
                ));
            }
            for other in unit.get("BindsTo").split_whitespace().filter(|_| unit.get("UpheldBy").is_empty()) {
                if let Some(service) =
                    other.strip_suffix(".service").filter(|_| !unit.get("WantedBy").contains(other))
                {
                    let evidence = format!(
                        "{name}.service on {NODES} has BindsTo={other}, so systemd stops it when {service} crashes, and \
                         does not start it again"
                    );
                    let trigger = RiskTrigger::Crash(service.to_owned());
                    found.push(Finding::of_component(
                        name,
                        trigger,
                        node,
                        evidence,
                        "Use Wants= instead of BindsTo=",
                    ));
                }
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;

    #[test]
    fn a_unit_must_restart_after_any_crash() {
        assert_eq!(risks_with("=always", "=no"), "unit-stays-down cp3");
        assert_eq!(risks_with("BindsTo=", "BindsTo=containerd.service"), "unit-stays-down cp3");
    }
}
