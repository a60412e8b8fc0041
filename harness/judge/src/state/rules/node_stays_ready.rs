use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::NodeStaysReady,
    level: Level::Expected,
    source: "https://kubernetes.io/docs/reference/node/node-status/#condition",
    statement: "A kubelet does not report its healthy node as not ready, and a node that is not ready \
        recovers.",
    case: "a ready node",
    exceptions: "Nodes that were not ready before the first step, or that leave the cluster.",
    symptoms: &["reported-not-ready", "not-recovered"],
    reads: &[Resource::Node],
    requires: Requires::Steps,
    checks: &[
        Check::Never(transitions),
        Check::Converges(Convergence {
            within: 90,
            components: &[Process::Kubelet, Process::KubeControllerManager],
            differences,
        }),
    ],
    #[cfg(test)]
    control,
};

fn is_judged(cx: &Context<'_>, node: &Object<'_, Node>) -> bool {
    node.track.removed.is_none()
        && node.track.at::<Node>(cx.baseline_end).is_some_and(|before| before.is_ready())
}

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = cx.held::<Node>(Resource::Node, |node| is_judged(cx, node));
    for (before, after) in cx.changes_after_baseline::<Node>(Resource::Node) {
        if before.is_ready() && after.ready == "False" && is_judged(cx, &after) {
            let case = after.violated("reported-not-ready", "the kubelet reported Ready=False");
            cases.push(Case {
                deviation: Deviation::NotReady,
                until: after.next_time(Node::is_ready),
                ..case
            });
        }
    }
    cases
}

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let unready = cx.all::<Node>(Resource::Node, now).filter(|node| !node.is_ready() && is_judged(cx, node));
    unready
        .map(|node| {
            node.violated("not-recovered", format!("the node still has the condition Ready={}", node.ready))
        })
        .collect()
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster.stop_kubelet(10, 200);
    cluster.patch(60, "n1", ready(if symptom == "reported-not-ready" { "False" } else { "Unknown" }));
    cluster.patch(if symptom == "not-recovered" { 390 } else { 240 }, "n1", ready("True"));
}
