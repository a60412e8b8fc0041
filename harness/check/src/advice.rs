//! Advice on weaknesses that are visible in the manifests. Advice needs no trial and never affects the
//! verdict.

use recoup_model::cluster::json::items;

use crate::manifests::{Manifest, Workload};

pub(crate) fn advice(manifests: &[Manifest], workloads: &[Workload]) -> Vec<String> {
    let mut all = Vec::new();
    for workload in workloads.iter().filter(|workload| workload.template.is_object()) {
        let name = &workload.name;
        let serves = is_selected(workload, manifests, "Service", "/spec/selector");
        let has_budget =
            is_selected(workload, manifests, "PodDisruptionBudget", "/spec/selector/matchLabels");
        let has_probe = items(&workload.template["spec"]["containers"])
            .any(|container| !container["readinessProbe"].is_null());
        if workload.replicas == Some(1) {
            all.push(format!("{name} has one replica, so each restart or drain interrupts it"));
        }
        if serves && workload.replicas > Some(1) && !has_budget {
            all.push(format!(
                "{name} has no PodDisruptionBudget, so drains may evict all of its pods at once"
            ));
        }
        if serves && !has_probe {
            all.push(format!(
                "{name} has no readiness probe, so its Service sends requests to pods that are still starting"
            ));
        }
        if workload.keeps_state_in_pods() {
            all.push(format!(
                "{name} is a StatefulSet with an emptyDir volume, whose data is lost in a node drain"
            ));
        }
    }
    all
}

/// Whether an object of `kind` selects the workload's pods. `pointer` is the JSON pointer to its selector.
fn is_selected(workload: &Workload, manifests: &[Manifest], kind: &str, pointer: &str) -> bool {
    manifests.iter().filter(|manifest| manifest.is(kind)).any(|manifest| {
        manifest
            .value
            .pointer(pointer)
            .is_some_and(|labels| workload.has_labels(manifest.namespace(), labels))
    })
}
