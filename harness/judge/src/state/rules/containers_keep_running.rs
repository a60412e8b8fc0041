use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::ContainersKeepRunning,
    level: Level::Expected,
    source: "https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#kubelet-restarts",
    statement: "A healthy container keeps running. Kubernetes guarantees this for a restart of the kubelet, \
        but not of the container runtime.",
    case: "a ready container",
    exceptions: "Pods that are being deleted, and your own pods if they were not ready before the first step.",
    symptoms: &["startup-probe-repeated", "new-container", "stopped"],
    reads: &[Resource::Pod],
    requires: Requires::Steps,
    checks: &[Check::Never(transitions)],
    #[cfg(test)]
    control,
};

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = cx.held::<Pod>(Resource::Pod, |pod| pod.ready && is_judged(cx, *pod));
    for (before, after) in cx.changes_after_baseline::<Pod>(Resource::Pod) {
        for (index, (old, new)) in before.containers.iter().zip(&after.containers).enumerate() {
            let has_stopped = old.is_running() && (!new.is_running() || new.id != old.id);
            // A canary that runs to completion never fails by itself.
            let may_exit =
                old.restart_policy != "Always" && !(after.is_canary() && new.restarts > old.restarts);
            if !has_stopped || may_exit || !is_judged(cx, after) {
                continue;
            }
            let was_ready = before.track.during::<Pod>(Offset(0), before.at).any(|version| {
                version
                    .containers
                    .get(index)
                    .is_some_and(|container| container.id == old.id && container.ready)
            });
            let (symptom, what) = match old.has_startup_probe && !old.started {
                true if cx.is_new_container(before, old) => (
                    "new-container",
                    "was killed by a repeated startup probe, because the container had started just before \
                     the kubelet restarted",
                ),
                true => {
                    ("startup-probe-repeated", "was killed after the kubelet had run its startup probe again")
                }
                false => ("stopped", "stopped running"),
            };
            // Only a startup probe may kill a canary before it is ready.
            let cannot_fail = !old.has_startup_probe || after.meta.labels.has(NEVER_READY, "true");
            if was_ready || (after.is_canary() && cannot_fail) {
                let case = after.violated(symptom, format!("the healthy container {} {what}", old.name));
                cases.push(Case { deviation: Deviation::Restart, key: old.name.clone(), ..case });
            }
        }
    }
    cases
}

/// The kubelet reports a rejection, or deletes a mirror pod, within this time after it has stopped the containers.
const LEAVING: Duration = Duration::from_secs(60);
/// If the deletion of a mirror pod fails, the kubelet retries at its next sync, which is up to this much later.
const NEXT_SYNC: Duration = Duration::from_secs(90);

/// Whether a version of a pod is meant to be running.
pub(super) fn is_judged(cx: &Context<'_>, pod: Object<'_, Pod>) -> bool {
    let leaving = if pod.mirror_of.is_some() { LEAVING + NEXT_SYNC } else { LEAVING };
    // The rule node-affinity reports a pod that the kubelet rejects.
    let is_leaving = pod.track.during::<Pod>(pod.at, pod.at.plus(leaving)).any(|later| {
        later.reason == "NodeAffinity"
            || (later.is_deleting() && (later.at == pod.at || pod.mirror_of.is_some()))
    });
    // The user's pod may fail by itself.
    let is_healthy =
        pod.is_canary() || pod.track.at::<Pod>(cx.baseline_end).is_some_and(|before| before.ready);
    is_healthy && !is_leaving && !super::node_affinity::has_lost_label(cx, pod)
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
        cluster
            .pod(0, "b", json!({}))
            .entry(12, recoup_model::history::HistoryEntry::Crashed { uid: "a".into() });
    }
    cluster.patch(12, "a", app("running", 0, symptom == "stopped")).patch(15, "a", app("running", 1, true));
}
