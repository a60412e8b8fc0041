//! A running component needs a file that does not exist.

use super::prelude::*;
use crate::kubernetes::inspection::host::NeededFile;

pub(super) const RULE: RiskRule = RiskRule {
    name: "missing-file",
    example: "A running API server's audit policy was deleted.",
    is_speculative: false,
    compares_nodes: false,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let mut found: Vec<Finding> = Vec::new();
    for (node, host, NeededFile { component, setting, path, is_required }) in facts.needed_files() {
        let Some(path) = path else { continue };
        // Each missing file, and the setting or the file that refers to it.
        let missing: Vec<(&str, &str)> = match host.files.get(&path) {
            None if is_required => vec![(&path, &setting)],
            Some(file) if host.units.contains_key(&component) => {
                file.all("missing").map(|other| (other, &*path)).collect()
            }
            _ => Vec::new(),
        };
        for (file, source) in missing {
            let evidence = format!("{component} on {NODES} needs {file} ({source}), which does not exist");
            let trigger = RiskTrigger::Restart(component.clone());
            found.push(Finding::of_component(
                &component,
                trigger,
                node,
                evidence,
                "Restore it before the next restart",
            ));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;

    #[test]
    fn every_file_that_a_component_refers_to_must_exist() {
        assert_eq!(risks_with("file /etc/kubelet.conf", "file /other"), "missing-file cp3");
        assert_eq!(risks_with("age=200", "missing=/pki/client.pem"), "missing-file cp3");
    }
}
