use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::SidecarOrder,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#termination-with-sidecars",
    statement: "When a pod is deleted, its sidecars receive SIGTERM after the app containers have exited, in \
        reverse order.",
    case: "the deletion of a pod with a sidecar",
    exceptions: "The grace period has expired.",
    symptoms: &["stopped-early"],
    reads: &[Resource::Pod],
    requires: Requires::NodeAccess(&["sidecar"]),
    checks: &[Check::Never(transitions)],
    #[cfg(test)]
    control,
};

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> =
        cx.missing_journals(|pod| pod.with_role(ContainerRole::Sidecar).next().is_some());
    for (pod, journal) in cx.journals() {
        let Some(deleted) = pod.track.all::<Pod>().find(Object::is_deleting) else { continue };
        let grace = Duration::from_secs(deleted.meta.deletion.unwrap_or_default());
        let period = deleted.at.minus(SKEW)..deleted.at.plus(grace).minus(SKEW);
        for (index, signal) in journal.iter().enumerate() {
            let mut containers = pod.containers.iter().skip_while(|one| one.name != signal.source.container);
            let Some(sidecar) = containers.next().filter(|one| one.role == ContainerRole::Sidecar) else {
                continue;
            };
            let exits_later = |container: &&Container| {
                let mut later =
                    journal[index..].iter().filter(|entry| entry.source.container == container.name);
                container.role != ContainerRole::Init
                    && later.any(|entry| entry.event == ContainerEvent::Exited)
            };
            if signal.event != ContainerEvent::Terminating || !period.contains(&signal.at) {
                continue;
            }
            cases.push(pod.held());
            if let Some(running) = containers.find(exits_later) {
                let message = format!(
                    "sidecar {} received SIGTERM before container {} had exited",
                    sidecar.name, running.name
                );
                cases.push(Case { at: signal.at, ..pod.violated("stopped-early", message) });
            }
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster.pod(0, "a", json!({"spec": {"initContainers": [{"name": "proxy", "restartPolicy": "Always"}]}}));
    cluster.patch(10, "a", deleted(30)).log(12, "a", "app", ContainerEvent::Exited);
    cluster.log(if symptom.is_empty() { 13 } else { 11 }, "a", "proxy", ContainerEvent::Terminating);
}
