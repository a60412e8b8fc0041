use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::StatefulsetIdentity,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/tasks/run-application/force-delete-stateful-set-pod/#statefulset-considerations",
    statement: "At most one pod runs for each ordinal of a StatefulSet, according to the processes on the \
        nodes.",
    case: "the replacement of a pod of a StatefulSet",
    exceptions: "Forced deletions, deleted nodes and the out-of-service taint.",
    symptoms: &["duplicate"],
    reads: &[Resource::StatefulSet],
    requires: Requires::NodeAccess(&["statefulset"]),
    checks: &[Check::Never(transitions)],
    #[cfg(test)]
    control,
};

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    let is_member = |pod: &Object<'_, Pod>| {
        pod.meta.owners.iter().any(|owner| owner.resource == Some(Resource::StatefulSet))
    };
    cases.extend(cx.missing_journals(is_member));
    for (old, old_journal) in cx.journals().filter(|(pod, _)| is_member(pod)) {
        let Some(removed) = old.track.removed else { continue };
        let was_graceful = old.track.all::<Pod>().any(|version| version.meta.deletion > Some(0));
        let is_in_service =
            |node: Object<'_, Node>| !node.taints.iter().any(|taint| taint.contains("out-of-service"));
        if !was_graceful || !cx.node(&old.node, removed).is_some_and(is_in_service) {
            continue;
        }
        let inspections = cx.inspections.values().flatten();
        let seen =
            inspections.filter(|(_, one)| one.running.iter().any(|process| process.uid == old.meta.uid));
        let last_alive = seen.map(|(at, _)| *at).chain(old_journal.iter().map(|entry| entry.at)).max();
        for (new, journal) in
            cx.journals().filter(|(new, _)| new.meta.name == old.meta.name && new.at > removed)
        {
            cases.push(new.held());
            if Some(journal[0].at.plus(SKEW)) < last_alive {
                let message = format!(
                    "the pod ran at the same time as an earlier pod with the same name on {}",
                    old.node
                );
                cases.push(Case { at: journal[0].at, ..new.violated("duplicate", message) });
            }
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let member = || owned_by(Resource::StatefulSet, "db");
    cluster.add(0, Resource::StatefulSet, "db", json!({})).pod(0, "db-0", member());
    cluster.patch(10, "db-0", deleted(30)).remove(11, "db-0");
    cluster.pod(12, "db-0#2", member()).log(13, "db-0#2", "app", ContainerEvent::Started);
    cluster.log(if symptom.is_empty() { 10 } else { 30 }, "db-0", "app", ContainerEvent::Exited);
}
