//! A component needs a file that a reboot erases.

use super::prelude::*;
use crate::kubernetes::inspection::host::NeededFile;

pub(super) const RULE: RiskRule = RiskRule {
    name: "volatile-storage",
    example: "etcd's data is in `/tmp` or on a tmpfs.",
    is_speculative: false,
    compares_nodes: false,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let mut found: Vec<Finding> = Vec::new();
    for (node, host, NeededFile { component, setting, path, .. }) in facts.needed_files() {
        let mut add = |trigger: RiskTrigger, evidence: String, fix: &str| {
            found.push(Finding::of_component(&component, trigger, node, evidence, fix));
        };
        let is_data: bool = setting.ends_with("-dir");
        let Some(path) = path else {
            if is_data {
                let evidence = format!(
                    "{component} on {NODES} keeps its data ({setting}) outside of any hostPath volume, so the data is lost \
                     with the pod"
                );
                add(
                    RiskTrigger::Restart(component.clone()),
                    evidence,
                    "Mount a directory on a persistent disk",
                );
            }
            continue;
        };
        let Some(file) = host.files.get(&path) else { continue };
        for volatile in file.all("volatile").filter(|_| host.units.contains_key(&component)) {
            let evidence = format!("{component} on {NODES} needs {volatile} ({path}), which a reboot erases");
            add(
                RiskTrigger::Boot,
                evidence,
                "Use a file on a persistent disk, or enable the service that creates it",
            );
        }
        if ["tmpfs", "ramfs"].contains(&file.get("filesystem")) || path.starts_with("/tmp/") {
            let verb: &str = if is_data { "keeps its data in" } else { "needs" };
            let evidence = format!("{component} on {NODES} {verb} {path} ({setting}), which a reboot erases");
            add(RiskTrigger::Boot, evidence, "Move it to a persistent disk");
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;

    #[test]
    fn data_and_configuration_must_be_on_a_disk() {
        assert_eq!(risks_with("ext4", "tmpfs"), "volatile-storage cp3");
        assert_eq!(risks_with("hostPath: {path: /var/lib/etcd}", "emptyDir: {}"), "volatile-storage cp3");
        assert_eq!(risks_with("age=200", "volatile=/tmp/resolv.conf"), "volatile-storage cp3");
    }
}
