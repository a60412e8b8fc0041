use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::PodProgress,
    level: Level::Expected,
    source: "https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/",
    statement: "A canary pod is scheduled and becomes ready or succeeds, and it disappears after its \
        deletion.",
    case: "a canary pod",
    exceptions: "Pods that do not fit on a node, and pods on a node that is not ready. The kubelet's back-off \
        is added to the time limit.",
    symptoms: &["not-scheduled", "not-ready", "never-started", "not-removed"],
    reads: &[Resource::Pod],
    requires: Requires::Canaries,
    checks: &[
        Check::Converges(Convergence {
            within: 60,
            components: &[Process::Kubelet, Process::KubeScheduler, Process::KubeControllerManager],
            differences: unscheduled,
        }),
        Check::Converges(Convergence {
            within: 60,
            components: &[Process::Kubelet, Process::KubeControllerManager],
            differences,
        }),
    ],
    #[cfg(test)]
    control,
};

/// The kubelet reports a container in the CRI state Created as waiting, without a reason.
fn is_only_created(container: &Container) -> bool {
    container.restart_policy == "Never"
        && container.state == RunState::Waiting(String::new())
        && !container.id.is_empty()
}

fn unscheduled<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let is_closed =
        |node: Object<'_, Node>| node.taints.iter().any(|taint| taint.starts_with("node.kubernetes.io/"));
    let may_wait = |pod: &Object<'_, Pod>| {
        pod.reason == "Unschedulable"
            && (pod.meta.labels.has(MAY_STAY_PENDING, "true") || cx.all(Resource::Node, now).any(is_closed))
    };
    let waiting = cx
        .pods(now)
        .filter(|pod| pod.node.is_empty() && pod.is_canary() && !pod.is_deleting() && !may_wait(pod));
    let message = |pod: &Pod| {
        if pod.reason.is_empty() {
            "the pod is neither scheduled nor marked as Unschedulable"
        } else {
            "the pod is not scheduled"
        }
    };
    waiting.map(|pod| pod.violated("not-scheduled", message(&pod))).collect()
}

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for pod in cx.pods(now).filter(|pod| pod.is_canary() && (!pod.node.is_empty() || pod.is_deleting())) {
        cases.push(pod.held());
        let is_up = pod.ready || (pod.meta.labels.has(NEVER_READY, "true") && pod.phase == PodPhase::Running);
        if !pod.node.is_empty() && !cx.is_node_ready(&pod.node, now, now) {
            continue;
        } else if pod.is_deleting() {
            cases.push(pod.violated("not-removed", "the pod is still terminating"));
        } else if pod.phase == PodPhase::Pending && pod.containers.iter().any(is_only_created) {
            cases.push(pod.violated(
                "never-started",
                "the pod has restartPolicy Never, and its container was created but never started",
            ));
        } else if !is_up && !pod.is_terminal() && !super::restart_policy::awaits_restart(&pod) {
            let waiting = pod.containers.iter().find_map(|container| match &container.state {
                RunState::Waiting(reason) => {
                    Some(format!(": container {} is waiting ({reason})", container.name))
                }
                _ => None,
            });
            let extra_time =
                pod.containers.iter().map(super::restart_policy::restart_backoff).max().unwrap_or_default();
            cases.push(Case {
                extra_time,
                ..pod.violated("not-ready", format!("the pod is not ready{}", waiting.unwrap_or_default()))
            });
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let delay = |own: &str| if symptom == own { 90 } else { 5 };
    cluster.pod(0, "a", json!({"spec": {"nodeName": ""}})).patch(
        delay("not-scheduled"),
        "a",
        json!({"spec": {"nodeName": "n1"}}),
    );
    cluster.patch(100, "a", ready("False")).patch(100 + delay("not-ready"), "a", ready("True"));
    cluster.pod(0, "b", json!({"spec": {"restartPolicy": "Never"}})).patch(1, "b", phase("Pending"));
    cluster.patch(1, "b", app("waiting", 0, false)).remove(delay("never-started"), "b");
    cluster.patch(200, "a", deleted(30)).remove(200 + delay("not-removed"), "a");
}
