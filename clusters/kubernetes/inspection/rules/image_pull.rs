//! A static pod needs its registry to start again.

use super::prelude::*;

pub(super) const RULE: RiskRule = RiskRule {
    name: "image-pull",
    example: "A static pod's image is missing from the node.",
    is_speculative: false,
    compares_nodes: false,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let findings = facts.static_containers().filter_map(|(node, path, container)| {
        let (name, image) = (text(&container["name"]), text(&container["image"]));
        let reference: &str = image.rsplit('@').next().unwrap_or(image);
        let stored: &[String] = &facts.hosts.get(node)?.images;
        let (evidence, fix) = if container["imagePullPolicy"] == "Always" {
            (format!("{name} on {NODES} has imagePullPolicy Always, so it needs its registry for every start ({path})"), "Use IfNotPresent")
        } else if !stored.is_empty() && !stored.iter().any(|stored| stored.contains(reference)) {
            (format!("The image of {name} is missing on {NODES}, so the next start needs its registry ({path})"), "Pull the image again")
        } else {
            return None;
        };
        Some(Finding::of_component(name, RiskTrigger::Restart(name.to_owned()), node, evidence, fix))
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;

    #[test]
    fn a_static_pod_must_start_without_its_registry() {
        assert_eq!(
            risks_with("{name: etcd, command", "{name: etcd, imagePullPolicy: Always, command"),
            "image-pull cp3"
        );
    }
}
