use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::InitOrder,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/workloads/pods/init-containers/#detailed-behavior",
    statement: "Each init container succeeds before the next container starts.",
    case: "a pod with an init container",
    exceptions: "Init containers may run again, for example after a node reboot.",
    symptoms: &["overlap", "skipped"],
    reads: &[Resource::Pod],
    requires: Requires::Nothing,
    checks: &[Check::Never(in_status), Check::Never(in_journal)],
    #[cfg(test)]
    control,
};

fn has_init_container(pod: &Object<'_, Pod>) -> bool {
    pod.with_role(ContainerRole::Init).next().is_some()
}

fn in_status<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = cx.held::<Pod>(Resource::Pod, has_init_container);
    for (before, after) in cx.changes::<Pod>(Resource::Pod) {
        let mut containers = before.containers.iter().zip(&after.containers);
        let Some((_, init)) = containers.find(|(_, new)| new.role == ContainerRole::Init && new.is_running())
        else {
            continue;
        };
        if let Some((_, later)) = containers.find(|(old, new)| new.is_running() && new.id != old.id) {
            let message =
                format!("container {} started while init container {} was running", later.name, init.name);
            cases.push(after.violated("overlap", message));
        }
    }
    cases
}

fn in_journal<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = cx.missing_journals(has_init_container);
    for (pod, journal) in cx.journals() {
        for (index, start) in
            journal.iter().enumerate().filter(|(_, entry)| entry.event == ContainerEvent::Started)
        {
            let name = &start.source.container;
            let earlier = pod.containers.iter().take_while(|container| container.name != *name);
            for init in earlier.filter(|container| container.role == ContainerRole::Init) {
                let last = journal[..index].iter().rfind(|entry| entry.source.container == init.name);
                if last.is_none_or(|entry| entry.event != ContainerEvent::Exited) {
                    let message =
                        format!("container {name} started before init container {} had succeeded", init.name);
                    cases.push(Case { at: start.at, ..pod.violated("skipped", message) });
                }
            }
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let state = if symptom == "overlap" { "running" } else { "terminated" };
    let status = json!({"initContainerStatuses": [{"name": "init", "state": {state: {}}}]});
    cluster.pod(0, "a", json!({"spec": {"initContainers": [{"name": "init"}]}, "status": status}));
    cluster.patch(10, "a", app("running", 1, true)).log(10, "a", "app", ContainerEvent::Started);
    cluster.log(if symptom == "skipped" { 11 } else { 9 }, "a", "init", ContainerEvent::Exited);
}
