use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::NodeCapacity,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/#how-pods-with-resource-requests-are-scheduled",
    statement: "The scheduler binds a pod only to a node whose allocatable resources cover the requests of \
        all its pods.",
    case: "the binding of a pod with resource requests",
    exceptions: "Finished, terminating and static pods, and pods that are created with a `nodeName`, are not \
        counted.",
    symptoms: &["overcommitted"],
    reads: &[Resource::Pod, Resource::Node],
    requires: Requires::Nothing,
    checks: &[Check::Never(transitions)],
    #[cfg(test)]
    control,
};

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for (before, pod) in cx.changes::<Pod>(Resource::Pod) {
        let Some(node) = cx.node(&pod.node, pod.at).filter(|_| before.node.is_empty()) else { continue };
        cases.extend((pod.requests != Amounts::default()).then(|| pod.held()));
        let counts = |other: &Object<'_, Pod>| {
            let bypassed_scheduler = |first: Object<'_, Pod>| first.is_live && !first.node.is_empty();
            other.node == pod.node
                && other.meta.uid != pod.meta.uid
                && other.mirror_of.is_none()
                && !other.track.all().next().is_some_and(bypassed_scheduler)
                && other.track.at::<Pod>(pod.at.plus(SKEW)).is_some_and(|later| later.is_active())
        };
        let sum = cx.pods(pod.at).filter(counts).fold(pod.requests, |sum, other| sum.plus(other.requests));
        for (index, name) in Amounts::NAMES.iter().enumerate() {
            let (requested, allocatable) = (sum.0[index], node.allocatable.0[index]);
            if pod.requests.0[index] > 0 && allocatable > 0 && requested > allocatable {
                let percent = (requested as f64 / allocatable as f64 * 100.0).ceil();
                let message = format!(
                    "the pod was bound to {}, whose pods then requested {percent} % of the node's \
                     allocatable {name}",
                    pod.node
                );
                let case = pod.violated("overcommitted", message);
                cases.extend(cx.if_watched(case, &[Resource::Pod], pod.at));
            }
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let pod = |node: &str| json!({"spec": {"nodeName": node, "containers": [{"resources": {"requests": {"cpu": "1500m"}}}]}});
    cluster.patch(0, "n1", json!({"status": {"allocatable": {"cpu": "2"}}})).pod(0, "a", pod("n1")).pod(
        0,
        "b",
        pod(""),
    );
    cluster.patch(if symptom.is_empty() { 9 } else { 30 }, "a", phase("Succeeded")).patch(10, "b", pod("n1"));
}
