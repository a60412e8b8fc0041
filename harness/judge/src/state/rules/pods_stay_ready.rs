use super::{containers_keep_running::is_judged, prelude::*};

pub(super) const RULE: Rule = Rule {
    name: RuleName::PodsStayReady,
    level: Level::Expected,
    source: "https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#kubelet-restarts",
    statement: "A healthy pod stays ready. From 1.35, Kubernetes guarantees this for a restart of the \
        kubelet.",
    case: "a ready pod",
    exceptions: "The same as for `containers-keep-running`, and pods that the controller-manager marks as not ready \
        because of their node.",
    symptoms: &["with-probe", "new-container", "without-probe"],
    reads: &[Resource::Pod, Resource::Node],
    requires: Requires::Steps,
    checks: &[Check::Never(transitions)],
    #[cfg(test)]
    control,
};

/// kube-controller-manager marks pods as not ready within this time after their node becomes not ready.
const MARKING: Duration = Duration::from_secs(20);

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = cx.held::<Pod>(Resource::Pod, |pod| pod.ready && is_judged(cx, *pod));
    for (before, after) in cx.changes_after_baseline::<Pod>(Resource::Pod) {
        let mut containers = before.containers.iter().zip(&after.containers);
        // Only the kubelet changes the readiness of a container. It may do so if its node was unreachable.
        let was_unreachable = || {
            cx.node(&after.node, after.at).is_none_or(|node| {
                node.track
                    .during::<Node>(after.at.minus(MARKING * 3), after.at)
                    .any(|then| then.ready == "Unknown")
            })
        };
        let has_unready_container =
            containers.clone().any(|(old, new)| old.is_running() && old.ready && !new.ready);
        let has_flipped =
            before.ready && cx.is_node_ready(&after.node, after.at.minus(MARKING), after.at.plus(SKEW));
        if !after.ready
            && !after.meta.labels.has(NEVER_READY, "true")
            && (has_flipped || (before.ready && has_unready_container && !was_unreachable()))
            && containers.all(|(old, new)| (&old.id, &old.state) == (&new.id, &new.state))
            && is_judged(cx, after)
        {
            let has_probe = |one: &Container| one.has_readiness_probe || one.has_startup_probe;
            let symptom =
                if after.containers.iter().any(|one| has_probe(one) && cx.is_new_container(after, one)) {
                    "new-container"
                } else if after.containers.iter().any(has_probe) {
                    "with-probe"
                } else {
                    "without-probe"
                };
            let case =
                after.violated(symptom, "the pod became not ready, although its containers kept running");
            let case = Case {
                deviation: Deviation::NotReady,
                until: after.next_time(|pod| pod.ready || pod.is_terminal()),
                ..case
            };
            // Unless the kubelet has made the change, it is a violation only if the node stayed ready.
            let compared: &[Resource] = if has_unready_container { &[] } else { RULE.reads };
            cases.extend(cx.if_watched(case, compared, after.at));
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let probe = (symptom != "without-probe").then(|| json!({}));
    cluster.pod(0, "a", json!({"spec": {"containers": [{"name": "app", "readinessProbe": probe}]}}));
    if symptom == "new-container" {
        cluster.patch(55, "a", app("running", 1, true));
    }
    let never_ready = json!({"metadata": {"labels": {NEVER_READY: "true"}}});
    cluster.pod(0, "b", never_ready).patch(20, "b", ready("False"));
    cluster.stop_kubelet(10, 59).patch(60, "a", ready("False"));
    cluster.patch(61, "n1", ready(if symptom.is_empty() { "Unknown" } else { "True" }));
}
