//! A static pod would start differently from how it runs now.

use recoup_model::trials::repetition::group;

use super::prelude::*;
use crate::kubernetes::settings::node::Flags;

pub(super) const RULE: RiskRule = RiskRule {
    name: "static-pod",
    example: "A backup of `etcd.yaml` is in the manifest directory.",
    is_speculative: false,
    compares_nodes: false,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let mut found: Vec<Finding> = Vec::new();
    let restart = |component: &str| RiskTrigger::Restart(component.to_owned());
    for (node, host) in &facts.hosts {
        for (path, _) in host.manifests.iter().filter(|(_, pod)| pod["kind"] != "Pod") {
            let evidence =
                format!("{path} on {NODES} is not a valid pod manifest, so a new kubelet ignores it");
            found.push(Finding::of_component(
                "kubelet",
                restart("kubelet"),
                node,
                evidence,
                "Repair or remove the file",
            ));
        }
        let pods = host.manifests.iter().filter(|(_, pod)| pod["kind"] == "Pod");
        for (pod, paths) in group(pods.map(|(path, pod)| (text(&pod["metadata"]["name"]), path))) {
            if paths.len() > 1 {
                let evidence = format!(
                    "{} on {NODES} define the same pod, {pod}, and a new kubelet may use either",
                    humanize::list(paths)
                );
                found.push(Finding::of_component(
                    pod,
                    restart("kubelet"),
                    node,
                    evidence,
                    "Move backups out of the directory",
                ));
            }
        }
    }
    for (node, path, container) in facts.static_containers() {
        if Flags::of_container(container).get("force-new-cluster") == Some("true") {
            let name: &str = text(&container["name"]);
            let evidence = format!(
                "{name} on {NODES} has --force-new-cluster, so it leaves the other members at its next start ({path})"
            );
            found.push(Finding::of_component(name, restart(name), node, evidence, "Remove the flag"));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;

    #[test]
    fn each_manifest_must_be_valid_and_define_another_pod() {
        assert_eq!(risks_with("kind: Pod", "kind: ["), "static-pod cp3");
        assert_eq!(
            risks(&cluster_with(&["@@ manifest /etcd.bak\nkind: Pod\nmetadata: {name: etcd}"])),
            "static-pod cp1"
        );
        assert_eq!(risks_with("command: [", "command: [--force-new-cluster=true, "), "static-pod cp3");
    }
}
