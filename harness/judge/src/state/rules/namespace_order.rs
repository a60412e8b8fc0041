use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::NamespaceOrder,
    level: Level::Expected,
    source: "https://github.com/kubernetes/enhancements/issues/5080",
    statement: "A deleted namespace disappears. From Kubernetes 1.33, its pods are gone before its other \
        objects are deleted.",
    case: "the deletion of a namespace",
    exceptions: "Only canaries are judged.",
    symptoms: &["pods-last", "stuck"],
    reads: &[Resource::Namespace],
    requires: Requires::Canary(&["namespace"]),
    checks: &[
        Check::Never(transitions),
        Check::Converges(Convergence {
            within: 90,
            components: &[Process::KubeControllerManager, Process::Kubelet],
            differences,
        }),
    ],
    #[cfg(test)]
    control,
};

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = cx.held::<()>(Resource::Namespace, Object::is_deleting);
    let is_ordered = cx.kubernetes.parse::<Version>().is_ok_and(|version| version >= Version(1, 33, 0));
    for object in cx.removals::<()>(Resource::ConfigMap).filter(|object| is_ordered && object.is_canary()) {
        let (namespace, later) = (&object.meta.namespace, object.at.plus(SKEW));
        if cx
            .all::<()>(Resource::Namespace, object.at)
            .any(|one| one.meta.name == *namespace && one.is_deleting())
            && let Some(pod) = cx.pods(later).find(|pod| pod.meta.namespace == *namespace)
        {
            let case = object.violated(
                "pods-last",
                format!("the deletion of the namespace removed this ConfigMap before pod {}", pod.meta.name),
            );
            cases.extend(cx.if_watched(case, &[Resource::Pod], object.at));
        }
    }
    cases
}

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let terminating = cx.all::<()>(Resource::Namespace, now).filter(Object::is_deleting);
    terminating.map(|namespace| namespace.violated("stuck", "the namespace is still terminating")).collect()
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster.add(0, Resource::Namespace, "recoup-canaries", json!({})).add(
        0,
        Resource::ConfigMap,
        "settings",
        json!({}),
    );
    cluster.pod(0, "a", json!({})).patch(10, "recoup-canaries", deleted(0)).remove(20, "a");
    cluster.remove(if symptom == "pods-last" { 11 } else { 21 }, "settings");
    cluster.remove(if symptom == "stuck" { 200 } else { 30 }, "recoup-canaries");
}
