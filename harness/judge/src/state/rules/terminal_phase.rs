use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::TerminalPhase,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#pod-phase",
    statement: "The phases Succeeded and Failed are final, and no container of the pod starts afterwards.",
    case: "a pod that has succeeded or failed",
    exceptions: "Static pods, and containers on a node that is not ready.",
    symptoms: &["changed", "container-started"],
    reads: &[Resource::Pod],
    requires: Requires::Nothing,
    checks: &[Check::Never(transitions)],
    #[cfg(test)]
    control,
};

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> =
        cx.held::<Pod>(Resource::Pod, |pod| pod.is_terminal() && pod.mirror_of.is_none());
    cases.extend(cx.missing_journals(|pod| pod.track.all::<Pod>().any(|later| later.is_terminal())));
    for (before, after) in cx.changes::<Pod>(Resource::Pod) {
        if before.is_terminal() && after.phase != before.phase && after.mirror_of.is_none() {
            cases.push(after.violated(
                "changed",
                format!("the pod's phase changed from {:?} to {:?}", before.phase, after.phase),
            ));
        }
    }
    for (pod, journal) in cx.journals().filter(|(pod, _)| pod.mirror_of.is_none()) {
        let Some(terminal) = pod.track.all::<Pod>().find(|pod| pod.is_terminal()) else { continue };
        for start in journal.iter().filter(|entry| entry.event == ContainerEvent::Started) {
            if start.at > terminal.at.plus(SKEW) && cx.is_node_ready(&pod.node, terminal.at, terminal.at) {
                let message = format!(
                    "container {} started after the pod had reached the phase {:?}",
                    start.source.container, terminal.phase
                );
                cases.push(Case { at: start.at, ..pod.violated("container-started", message) });
            }
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster.pod(0, "a", json!({})).patch(10, "a", phase("Succeeded"));
    cluster.patch(20, "a", phase(if symptom == "changed" { "Failed" } else { "Succeeded" }));
    cluster.log(if symptom == "container-started" { 30 } else { 5 }, "a", "app", ContainerEvent::Started);
}
