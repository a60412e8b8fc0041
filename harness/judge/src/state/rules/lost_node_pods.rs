use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::LostNodePods,
    level: Level::Expected,
    source: "https://kubernetes.io/docs/concepts/architecture/nodes/#node-controller",
    statement: "The pods of a node that has stopped sending heartbeats become not ready, so that they leave \
        their Services.",
    case: "a pod on a node that has stopped sending heartbeats",
    exceptions: "None.",
    symptoms: &["after-ready", "after-not-ready"],
    reads: &[Resource::Pod, Resource::Node],
    requires: Requires::Nothing,
    checks: &[Check::Converges(Convergence {
        within: 15,
        components: &[Process::KubeControllerManager],
        differences,
    })],
    #[cfg(test)]
    control,
};

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for node in cx.all::<Node>(Resource::Node, now).filter(|node| node.ready == "Unknown") {
        let last_report =
            node.track.during::<Node>(Offset(0), now).filter(|then| then.ready != "Unknown").last();
        let symptom =
            if last_report.is_some_and(|then| then.is_ready()) { "after-ready" } else { "after-not-ready" };
        cases.extend(cx.pods(now).filter(|pod| pod.node == node.meta.name).map(|pod| pod.held()));
        for pod in cx.pods(now).filter(|pod| pod.node == node.meta.name && pod.is_serving()) {
            cases.push(pod.violated(
                symptom,
                format!("the pod is still ready, although its node {} is unreachable", pod.node),
            ));
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster.pod(0, "a", json!({})).stop_kubelet(10, 300);
    cluster.patch(9, "n1", ready(if symptom == "after-not-ready" { "False" } else { "True" })).patch(
        60,
        "n1",
        ready("Unknown"),
    );
    cluster.patch(if symptom.is_empty() { 61 } else { 100 }, "a", ready("False"));
}
