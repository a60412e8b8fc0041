use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::ContainersKeepRunning,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#kubelet-restarts",
    statement: "A restart or an outage of a Kubernetes component stops no healthy container.",
    exceptions: "Pods that a step deletes or crashes, and pods on a node that is switched off, frozen or cut \
        off. Your own pods are judged only for one minute after a restart of their kubelet or \
        container runtime.",
    symptoms: &["startup-probe-repeated", "new-container", "stopped"],
    reads: &[Resource::Pod],
    requires: Requires::Faults,
    checks: &[Check::Never(violations)],
    #[cfg(test)]
    control,
};

fn violations<'h>(cx: &Context<'h>) -> Vec<Finding<'h>> {
    let mut found: Vec<Finding<'h>> = Vec::new();
    for (before, after) in cx.changes::<Pod>(Resource::Pod) {
        for (index, (old, new)) in before.containers.iter().zip(&after.containers).enumerate() {
            let has_stopped = old.is_running() && (!new.is_running() || new.id != old.id);
            if !has_stopped || old.restart_policy != "Always" || !must_be_unaffected(cx, after) {
                continue;
            }
            let was_ready = before.track.during::<Pod>(Offset(0), before.at).any(|version| {
                version
                    .containers
                    .get(index)
                    .is_some_and(|container| container.id == old.id && container.ready)
            });
            let (symptom, what) = match old.has_startup_probe && !old.started {
                true if was_new_at_restart(cx, before, old) => (
                    "new-container",
                    "was killed by a repeated startup probe, because the container had started just before \
                     the kubelet restarted",
                ),
                true => {
                    ("startup-probe-repeated", "was killed after the kubelet had run its startup probe again")
                }
                false => ("stopped", "stopped running"),
            };
            found.extend(
                was_ready
                    .then(|| after.finding(symptom, format!("the healthy container {} {what}", old.name))),
            );
        }
    }
    found
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster
        .pod(
            if symptom == "new-container" { 5 } else { 0 },
            "a",
            json!({"spec": {"containers": [{"name": "app", "startupProbe": {}}]}}),
        )
        .stop_kubelet(10, 11);
    if symptom.is_empty() {
        cluster.entry(12, recoup_model::history::HistoryEntry::Crashed { uid: "a".into() });
    }
    cluster.patch(12, "a", app("running", 0, symptom == "stopped")).patch(15, "a", app("running", 1, true));
}
