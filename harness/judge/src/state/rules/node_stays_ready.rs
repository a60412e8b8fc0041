use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::NodeStaysReady,
    level: Level::Expected,
    source: "https://kubernetes.io/docs/reference/node/node-status/#condition",
    statement: "A restarted kubelet does not report its healthy node as not ready, and a node is ready again \
        after its faults.",
    exceptions: "Missed heartbeats, and any other fault on the node.",
    symptoms: &["reported-not-ready", "not-recovered"],
    reads: &[Resource::Node],
    requires: Requires::Faults,
    checks: &[
        Check::Never(violations),
        Check::Converges(Convergence {
            within: 90,
            components: &[Process::Kubelet, Process::KubeControllerManager],
            differences,
        }),
    ],
    #[cfg(test)]
    control,
};

fn violations<'h>(cx: &Context<'h>) -> Vec<Finding<'h>> {
    let mut found: Vec<Finding<'h>> = Vec::new();
    for (before, after) in cx.changes::<Node>(Resource::Node) {
        let mut faults = cx.faults_before(after.at).filter(|fault| fault.is_on(&after.meta.name)).peekable();
        let is_only_restarted =
            faults.peek().is_some() && faults.all(|fault| fault.restarts(Process::Kubelet));
        if before.is_ready() && after.ready == "False" && is_only_restarted {
            found.push(
                after.finding("reported-not-ready", "the kubelet reported Ready=False after it restarted"),
            );
        }
    }
    found
}

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Finding<'h>> {
    let mut found: Vec<Finding<'h>> = Vec::new();
    for node in cx.all::<Node>(Resource::Node, now).filter(|node| !node.is_ready()) {
        if cx.timeline.targets().contains(&node.meta.name) {
            found.push(
                node.finding(
                    "not-recovered",
                    format!("the node still has the condition Ready={}", node.ready),
                ),
            );
        }
    }
    found
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster.stop_kubelet(10, 200);
    cluster.patch(60, "n1", ready(if symptom == "reported-not-ready" { "False" } else { "Unknown" }));
    cluster.patch(if symptom == "not-recovered" { 390 } else { 210 }, "n1", ready("True"));
}
