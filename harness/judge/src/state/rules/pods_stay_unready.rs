use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::PodsStayUnready,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#types-of-probe",
    statement: "A pod does not become ready before its startup and readiness probes have passed.",
    exceptions: "Only canaries whose probes can never pass are judged.",
    symptoms: &["startup-probe-ignored", "readiness-probe-ignored"],
    reads: &[Resource::Pod],
    requires: Requires::Canaries,
    checks: &[Check::Never(violations)],
    #[cfg(test)]
    control,
};

fn violations<'h>(cx: &Context<'h>) -> Vec<Finding<'h>> {
    let mut found: Vec<Finding<'h>> = Vec::new();
    for (before, pod) in cx.changes::<Pod>(Resource::Pod) {
        if !before.ready && pod.ready && pod.meta.labels.has(NEVER_READY, "true") {
            let has_startup_probe = pod.containers.iter().any(|container| container.has_startup_probe);
            let symptom = if has_startup_probe { "startup-probe-ignored" } else { "readiness-probe-ignored" };
            found.push(pod.finding(symptom, "the pod became ready, although its probe never passed"));
        }
    }
    found
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let probe = if symptom == "startup-probe-ignored" { "startupProbe" } else { "readinessProbe" };
    let labels = json!({NEVER_READY: (!symptom.is_empty()).to_string()});
    cluster.pod(
        0,
        "a",
        json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "app", probe: {}}]}}),
    );
    cluster.patch(1, "a", ready("False")).patch(10, "a", ready("True"));
}
