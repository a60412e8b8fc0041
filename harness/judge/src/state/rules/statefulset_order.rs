use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::StatefulsetOrder,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/#deployment-and-scaling-guarantees",
    statement: "A StatefulSet creates a pod only after its predecessor is ready, scales down from the \
        highest ordinal, and keeps the PVC of each ordinal.",
    case: "a StatefulSet that creates or deletes a pod",
    exceptions: "The Parallel policy, and `maxUnavailable` above 1. Deletions and PVCs are judged only for \
        canaries, because users and retention policies may delete both.",
    symptoms: &["created-early", "deleted-early", "pvc-deleted"],
    reads: &[Resource::StatefulSet, Resource::Pod],
    requires: Requires::Nothing,
    checks: &[Check::Never(creations), Check::Never(deletions)],
    #[cfg(test)]
    control,
};

fn ordinal(pod: &ObjectState) -> Option<u32> {
    pod.name.rsplit('-').next()?.parse().ok()
}

/// The pod's StatefulSet if it is ordered, and the pod's ordinal.
fn member<'h>(cx: &Context<'h>, pod: Object<'h, Pod>) -> Option<(Object<'h, Controller>, u32)> {
    let set = cx.owner::<Controller>(pod.meta, Resource::StatefulSet, pod.at)?;
    (set.is_ordered && !set.is_deleting()).then_some((set, ordinal(pod.meta)?))
}

fn creations<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for pod in cx.creations::<Pod>(Resource::Pod) {
        let Some((set, own)) = member(cx, pod).filter(|(set, own)| *own > set.first_ordinal) else {
            continue;
        };
        let since = cx.oldest_cache(pod.at);
        let predecessors =
            cx.dependent_tracks(set.meta).filter(|track| ordinal(track.meta()) == Some(own - 1));
        let was_ready =
            predecessors.flat_map(|track| track.during::<Pod>(since, pod.at)).any(|one| one.ready);
        cases.push(pod.held());
        if !was_ready {
            let case = pod.violated(
                "created-early",
                "the pod was created before the pod with the previous ordinal was ready",
            );
            cases.extend(cx.if_watched(case, &[Resource::Pod], since));
        }
    }
    cases
}

fn deletions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for (before, pod) in cx.changes::<Pod>(Resource::Pod) {
        let is_deleted = pod.is_canary() && pod.is_deleting() && before.is_active() && pod.reason.is_empty();
        let Some((set, own)) = member(cx, pod).filter(|_| is_deleted) else { continue };
        let is_surplus =
            set.track.during::<Controller>(pod.at.minus(SKEW), pod.at).all(|set| own >= set.replicas);
        cases.extend(is_surplus.then(|| pod.held()));
        if is_surplus && cx.dependents::<Pod>(set.meta, pod.at).any(|other| ordinal(other.meta) > Some(own)) {
            let case = pod.violated(
                "deleted-early",
                "the pod was deleted while a pod with a higher ordinal still existed",
            );
            cases.extend(cx.if_watched(case, RULE.reads, pod.at));
        }
    }
    for pvc in cx.removals::<()>(Resource::PersistentVolumeClaim).filter(Object::is_canary) {
        let retaining = cx
            .tracks_of(Resource::StatefulSet)
            .filter(|set| set.all::<Controller>().all(|version| !version.deletes_pvcs));
        let pods = retaining.flat_map(|set| cx.dependent_tracks(set.meta()));
        if pods.flat_map(|pod| pod.all::<Pod>()).any(|pod| pod.pvcs.contains(&pvc.meta.name)) {
            cases.push(
                pvc.violated("pvc-deleted", "the PVC was deleted, although its StatefulSet retains PVCs"),
            );
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let member = || owned_by(Resource::StatefulSet, "db");
    cluster.add(
        0,
        Resource::StatefulSet,
        "db",
        json!({"spec": {"replicas": 2, "podManagementPolicy": "OrderedReady"}}),
    );
    cluster.add(0, Resource::PersistentVolumeClaim, "data", json!({})).pod(0, "db-0", member());
    cluster.patch(
        0,
        "db-0",
        json!({"spec": {"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]}}),
    );
    cluster.patch(0, "db-0", ready(if symptom == "created-early" { "False" } else { "True" })).pod(
        30,
        "db-1",
        member(),
    );
    cluster.patch(40, "db", json!({"spec": {"replicas": 0}})).patch(50, "db-0", deleted(30));
    cluster.remove(if symptom == "deleted-early" { 51 } else { 49 }, "db-1");
    if symptom == "pvc-deleted" {
        cluster.remove(60, "data");
    }
}
