use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::RestartPolicy,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#restart-policy",
    statement: "A container that has exited is restarted if, and only if, its restart policy says so.",
    case: "a container that exits",
    exceptions: "The kubelet's back-off of up to 300 s is added to the time limit. Pods that are initializing \
        or terminating, that have `restartPolicyRules`, or whose node is not ready are skipped.",
    symptoms: &["not-restarted", "not-restarted-with-sidecar", "restarted"],
    reads: &[Resource::Pod],
    requires: Requires::Nothing,
    checks: &[
        Check::Never(transitions),
        Check::Converges(Convergence { within: 30, components: &[Process::Kubelet], differences }),
    ],
    #[cfg(test)]
    control,
};

fn must_restart(container: &Container) -> Option<bool> {
    match (container.restart_policy.as_str(), &container.state) {
        ("Never", _) => Some(false),
        ("Always", RunState::Terminated(_)) => Some(true),
        ("OnFailure", RunState::Terminated(code)) => Some(*code != 0),
        (_, RunState::Waiting(reason)) if reason == "CrashLoopBackOff" => Some(true),
        _ => None,
    }
}

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for (before, after) in cx.changes::<Pod>(Resource::Pod) {
        for (old, new) in before.with_role(ContainerRole::App).zip(after.with_role(ContainerRole::App)) {
            let has_run =
                matches!(old.state, RunState::Running | RunState::Terminated(_)) && !old.id.is_empty();
            if has_run
                && (matches!(new.state, RunState::Terminated(_)) || new.id != old.id)
                && !after.is_deleting()
            {
                cases.push(after.held());
            }
            if has_run && must_restart(old) == Some(false) && new.is_running() && new.id != old.id {
                let message = format!(
                    "container {} was restarted despite restartPolicy {}",
                    new.name, new.restart_policy
                );
                cases.push(after.violated("restarted", message));
            }
        }
    }
    cases
}

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for pod in cx.pods(now).filter(Object::is_active) {
        for container in pod.with_role(ContainerRole::App).filter(|one| must_restart(one) == Some(true)) {
            if awaits_restart(&pod) && cx.is_node_ready(&pod.node, now, now) {
                let has_sidecar = pod.with_role(ContainerRole::Sidecar).next().is_some();
                let symptom = if has_sidecar { "not-restarted-with-sidecar" } else { "not-restarted" };
                let case = pod
                    .violated(symptom, format!("container {} exited and was not restarted", container.name));
                cases.push(Case {
                    key: container.id.clone(),
                    extra_time: restart_backoff(container),
                    ..case
                });
            }
        }
    }
    cases
}

/// Whether the pod is initialized, and has an app container that must be restarted.
pub(super) fn awaits_restart(pod: &Pod) -> bool {
    pod.with_role(ContainerRole::Init).all(|init| init.state == RunState::Terminated(0))
        && pod.with_role(ContainerRole::Sidecar).all(|sidecar| sidecar.started)
        && pod.with_role(ContainerRole::App).any(|container| must_restart(container) == Some(true))
}

/// An upper bound of the kubelet's delay before the next restart. For the cap, see `MaxContainerBackOff` in
/// <https://github.com/kubernetes/kubernetes/blob/master/pkg/kubelet/apis/config/v1beta1/defaults.go>.
pub(super) fn restart_backoff(container: &Container) -> Duration {
    Duration::from_secs((10_u64 << container.restarts.min(5)).min(300))
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster.pod(
        0,
        "a",
        json!({"spec": {"restartPolicy": if symptom == "restarted" { "Never" } else { "Always" }}}),
    );
    if symptom.ends_with("sidecar") {
        cluster.patch(
            0,
            "a",
            json!({"spec": {"initContainers": [{"name": "b", "restartPolicy": "Always"}]}}),
        );
        cluster.patch(0, "a", json!({"status": {"initContainerStatuses": [{"name": "b", "started": true}]}}));
    }
    cluster.patch(10, "a", app("terminated", 4, false));
    cluster.patch(if symptom.starts_with("not") { 300 } else { 170 }, "a", app("running", 5, true));
}
