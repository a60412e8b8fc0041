use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::PendingDuringInit,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/workloads/pods/init-containers/#detailed-behavior",
    statement: "A pod is Pending while one of its init containers runs and none of its app containers does.",
    case: "an init container that runs",
    exceptions: "Pods with `restartPolicyRules`.",
    symptoms: &["without-sidecar", "with-sidecar"],
    reads: &[Resource::Pod],
    requires: Requires::Nothing,
    checks: &[Check::Never(transitions)],
    #[cfg(test)]
    control,
};

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> =
        cx.held::<Pod>(Resource::Pod, |pod| pod.with_role(ContainerRole::Init).any(Container::is_running));
    for (_, pod) in cx.changes::<Pod>(Resource::Pod) {
        let Some(init) = pod.with_role(ContainerRole::Init).find(|init| init.is_running()) else { continue };
        let has_running_app = pod.with_role(ContainerRole::App).any(Container::is_running);
        if pod.phase == PodPhase::Running && !has_running_app && !init.restart_policy.is_empty() {
            let symptom =
                pod.with_role(ContainerRole::Sidecar).next().map_or("without-sidecar", |_| "with-sidecar");
            cases.push(pod.violated(
                symptom,
                format!("the pod's phase was Running while init container {} was running", init.name),
            ));
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let policy = (symptom == "with-sidecar").then_some("Always");
    cluster.pod(
        0,
        "a",
        json!({"spec": {"initContainers": [{"name": "init"}, {"name": "b", "restartPolicy": policy}]}}),
    );
    cluster.patch(10, "a", app("terminated", 0, false));
    cluster.patch(10, "a", phase(if symptom.is_empty() { "Pending" } else { "Running" }));
    cluster.patch(
        11,
        "a",
        json!({"status": {"initContainerStatuses": [{"name": "init", "state": {"running": {}}}]}}),
    );
}
