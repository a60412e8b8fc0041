//! Weaknesses that follow plainly from the manifests. No trial is needed to see them, and they fail nothing.

use recoup_model::cluster::json::items;

use crate::manifests::{Manifest, Workload};

pub(crate) fn advice(manifests: &[Manifest], workloads: &[Workload]) -> Vec<String> {
    let mut all = Vec::new();
    for workload in workloads.iter().filter(|one| one.template.is_object()) {
        let (name, namespace) = (&workload.name, &workload.pods.namespace);
        let is_selected = |kind: &str, selector: &str| {
            let selects = |one: &Manifest| {
                one.value.pointer(selector).is_some_and(|labels| workload.has_labels(one.namespace(), labels))
            };
            manifests.iter().any(|one| one.is(kind) && one.namespace() == namespace && selects(one))
        };
        let serves = is_selected("Service", "/spec/selector");
        let mut add = |condition: bool, text: &str| all.extend(condition.then(|| format!("{name} {text}")));
        add(workload.replicas == Some(1), "has one replica, so each restart or drain interrupts it");
        add(
            serves
                && workload.replicas > Some(1)
                && !is_selected("PodDisruptionBudget", "/spec/selector/matchLabels"),
            "has no PodDisruptionBudget, so drains may evict all of its pods at once",
        );
        add(
            serves
                && items(&workload.template["spec"]["containers"]).all(|one| one["readinessProbe"].is_null()),
            "has no readiness probe, so its Service sends requests to pods that are still starting",
        );
        add(workload.keeps_state_in_pods(), "is a StatefulSet with an emptyDir, which a drain deletes");
    }
    all
}
