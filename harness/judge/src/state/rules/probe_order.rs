use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::ProbeOrder,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#types-of-probe",
    statement: "A container receives no readiness probe before it has passed its startup probe.",
    case: "a container with a startup probe and a readiness probe",
    exceptions: "None.",
    symptoms: &["probed-early"],
    reads: &[Resource::Pod],
    requires: Requires::NodeAccess(&["probes"]),
    checks: &[Check::Never(transitions)],
    #[cfg(test)]
    control,
};

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> =
        cx.missing_journals(|pod| pod.containers.iter().any(|container| container.has_startup_probe));
    for (pod, journal) in cx.journals() {
        for container in pod.containers.iter().filter(|container| container.has_startup_probe) {
            let entries = journal.iter().filter(|entry| entry.source.container == container.name);
            for (previous, probe) in entries.clone().zip(entries.skip(1)) {
                cases.extend((probe.event == ContainerEvent::ReadinessProbed).then(|| pod.held()));
                if previous.event == ContainerEvent::Started && probe.event == ContainerEvent::ReadinessProbed
                {
                    let message = format!(
                        "container {} received a readiness probe before it had passed its startup probe",
                        container.name
                    );
                    cases.push(Case { at: probe.at, ..pod.violated("probed-early", message) });
                }
            }
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster.pod(0, "a", json!({"spec": {"containers": [{"name": "app", "startupProbe": {}}]}}));
    cluster.log(10, "a", "app", ContainerEvent::Started).log(
        12,
        "a",
        "app",
        ContainerEvent::StartupProbePassed,
    );
    cluster.log(if symptom.is_empty() { 13 } else { 11 }, "a", "app", ContainerEvent::ReadinessProbed);
}
