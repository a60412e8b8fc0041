//! A running component does not start at boot.

use super::prelude::*;

pub(super) const RULE: RiskRule = RiskRule {
    name: "unit-disabled",
    example: "The kubelet runs, but its systemd unit is not enabled.",
    is_speculative: false,
    compares_nodes: false,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let mut found: Vec<Finding> = Vec::new();
    for (node, host) in &facts.hosts {
        for (name, unit) in host.units.iter().filter(|(name, _)| host.processes.contains_key(*name)) {
            let state: &str = unit.get("UnitFileState");
            // systemd lists a target under `WantedBy` until its next reload, even if the unit was disabled since.
            let is_started: bool =
                ["WantedBy", "RequiredBy"].iter().any(|property| unit.get(property).contains(".service"))
                    || (host.has_bootstrapper && ["kubelet", "containerd"].contains(&name.as_str()));
            if state == "masked" || (["disabled", "enabled-runtime"].contains(&state) && !is_started) {
                let evidence = format!("{name}.service on {NODES} is {state}, so it does not start at boot");
                let fix = format!("Enable it with `systemctl enable {name}`");
                found.push(Finding::of_component(name, RiskTrigger::Boot, node, evidence, &fix));
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;

    #[test]
    fn a_unit_must_be_enabled_unless_another_service_starts_it() {
        assert_eq!(risks_with("=enabled", "=disabled"), "unit-disabled cp3");
        assert_eq!(risks_with("=enabled", "=disabled\n@@ bootstrapper nodeadm-run"), "");
    }
}
