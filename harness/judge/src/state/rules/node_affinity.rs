use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::NodeAffinity,
    level: Level::Expected,
    source: "https://kubernetes.io/docs/concepts/scheduling-eviction/assign-pod-node/#node-affinity",
    statement: "A running pod keeps running when the labels of its node change. The concept page promises \
        this, but the API reference allows an eviction.",
    case: "a running pod whose node loses a required label",
    exceptions: "A kubelet may reject a pod that has not started yet.",
    symptoms: &["failed", "stopped"],
    reads: &[Resource::Pod],
    requires: Requires::Nothing,
    checks: &[Check::Never(transitions)],
    #[cfg(test)]
    control,
};

/// Whether the pod's node has lost a label that its `nodeSelector` requires.
pub(super) fn has_lost_label(cx: &Context<'_>, pod: Object<'_, Pod>) -> bool {
    cx.node(&pod.node, pod.at).is_some_and(|node| !node.meta.labels.matches(&pod.node_selector))
}

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for (_, node) in
        cx.changes::<Node>(Resource::Node).into_iter().filter(|(old, new)| old.meta.labels != new.meta.labels)
    {
        let running =
            cx.pods(node.at).filter(|pod| pod.node == node.meta.name && pod.phase == PodPhase::Running);
        cases.extend(
            running.filter(|pod| !node.meta.labels.matches(&pod.node_selector)).map(|pod| pod.held()),
        );
    }
    for (before, after) in cx.changes::<Pod>(Resource::Pod) {
        if before.phase != PodPhase::Running || !matches!(after.phase, PodPhase::Failed | PodPhase::Succeeded)
        {
            continue;
        }
        let must_restart = after.with_role(ContainerRole::App).all(|app| app.restart_policy == "Always");
        // The kubelet may overwrite its rejection with a status that has no `reason`, and whose phase follows
        // from the exit codes.
        if after.reason.is_empty() && must_restart && !after.is_deleting() && has_lost_label(cx, after) {
            cases.push(
                after.violated("stopped", "the pod was stopped after its node had lost a required label"),
            );
        } else if after.reason == "NodeAffinity" {
            cases.push(
                after.violated("failed", "the pod was running, and then failed with the reason NodeAffinity"),
            );
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster.pod(0, "a", phase(if symptom.is_empty() { "Pending" } else { "Running" }));
    cluster.patch(0, "a", json!({"spec": {"nodeSelector": {"removed": "true"}}}));
    cluster.pod(0, "b", json!({"spec": {"nodeSelector": {"removed": "true"}}}));
    cluster.patch(5, "n1", json!({"metadata": {"labels": {"removed": "false"}}}));
    let rejection = json!({"status": {"phase": "Failed", "reason": "NodeAffinity"}});
    cluster.patch(10, "a", if symptom == "stopped" { phase("Succeeded") } else { rejection });
}
