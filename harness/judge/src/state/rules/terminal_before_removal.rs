use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::TerminalBeforeRemoval,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#pod-phase",
    statement: "A deleted pod reaches a terminal phase before it disappears.",
    case: "the graceful deletion of a canary pod",
    exceptions: "Static pods, pods that were never bound, and forced deletions. Only canaries are judged, \
        because a watch does not show whether somebody has forced a deletion that was in progress.",
    symptoms: &["not-terminal"],
    reads: &[Resource::Pod],
    requires: Requires::Canaries,
    checks: &[Check::Never(transitions)],
    #[cfg(test)]
    control,
};

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for pod in cx.removals::<Pod>(Resource::Pod).filter(Object::is_canary) {
        let was_graceful = pod.track.all::<Pod>().any(|version| version.meta.deletion > Some(0));
        if !was_graceful || pod.node.is_empty() || pod.mirror_of.is_some() {
            continue;
        }
        cases.push(pod.held());
        if !pod.is_terminal() {
            cases.push(pod.violated(
                "not-terminal",
                format!("the pod was removed while its phase was {:?}", pod.phase),
            ));
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster.pod(0, "forced", json!({})).patch(10, "forced", deleted(0)).remove(10, "forced");
    cluster.pod(0, "a", json!({})).patch(10, "a", deleted(30));
    cluster.patch(11, "a", phase(if symptom.is_empty() { "Failed" } else { "Running" })).remove(12, "a");
}
