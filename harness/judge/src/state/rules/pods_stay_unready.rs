use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::PodsStayUnready,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#types-of-probe",
    statement: "A pod does not become ready before its startup and readiness probes have passed.",
    case: "a pod whose probe never passes",
    exceptions: "Only canaries whose probes can never pass are judged.",
    symptoms: &["startup-probe-ignored", "readiness-probe-ignored"],
    reads: &[Resource::Pod],
    requires: Requires::Canary(&["failing-probes"]),
    checks: &[Check::Never(transitions)],
    #[cfg(test)]
    control,
};

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = cx.held::<Pod>(Resource::Pod, |pod| {
        pod.phase == PodPhase::Running && pod.meta.labels.has(NEVER_READY, "true")
    });
    for (before, pod) in cx.changes::<Pod>(Resource::Pod) {
        if !before.ready && pod.ready && pod.meta.labels.has(NEVER_READY, "true") {
            let has_startup_probe = pod.containers.iter().any(|container| container.has_startup_probe);
            let symptom = if has_startup_probe { "startup-probe-ignored" } else { "readiness-probe-ignored" };
            let case = pod.violated(symptom, "the pod became ready, although its probe never passed");
            cases.push(Case { until: pod.next_time(|later| !later.ready), ..case });
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let probe = if symptom == "startup-probe-ignored" { "startupProbe" } else { "readinessProbe" };
    let labels = json!({NEVER_READY: "true"});
    cluster.pod(
        0,
        "a",
        json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "app", probe: {}}]}}),
    );
    cluster.patch(1, "a", ready("False")).patch(
        10,
        "a",
        ready(if symptom.is_empty() { "False" } else { "True" }),
    );
}
