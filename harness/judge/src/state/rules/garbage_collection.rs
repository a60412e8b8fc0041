use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::GarbageCollection,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/architecture/garbage-collection/#owners-dependents",
    statement: "A dependent is deleted if, and only if, all its owners are gone.",
    case: "an object with an owner",
    exceptions: "Orphaned dependents, foreground deletion, finalizers, and owners of a kind that recoup does \
        not watch. Early deletion is judged only for the ConfigMaps of canaries.",
    symptoms: &["not-collected", "owner-recreated", "collected-early"],
    reads: &[Resource::Pod],
    requires: Requires::Nothing,
    checks: &[
        Check::Never(transitions),
        // The garbage collector discovers new kinds every 30 s, and waits for up to 30 s for their caches.
        // See the call of its `Sync` method in
        // <https://github.com/kubernetes/kubernetes/blob/master/cmd/kube-controller-manager/app/core.go>.
        Check::Converges(Convergence {
            within: 65,
            components: &[Process::KubeControllerManager],
            differences,
        }),
    ],
    #[cfg(test)]
    control,
};

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for object in cx.tracks.iter().filter_map(|track| track.at::<()>(now)) {
        // During a gap, the last known state counts.
        let is_watched = |resource: Resource| cx.is_listed(resource, &object.meta.namespace, now);
        let is_gone =
            |owner: &Owner| cx.get::<()>(&owner.uid, now).is_none() && owner.resource.is_some_and(is_watched);
        let owners = &object.meta.owners;
        if owners.iter().any(|owner| owner.resource.is_some_and(is_watched)) {
            cases.push(object.held());
        }
        if !owners.is_empty() && !object.is_deleting() && owners.iter().all(is_gone) {
            let case = match owners.iter().any(|owner| is_recreated(cx, owner, now)) {
                true => object.violated(
                    "owner-recreated",
                    "the object still exists, although its owner was deleted and recreated",
                ),
                false => object
                    .violated("not-collected", "the object still exists, although its owners were deleted"),
            };
            let also_reads = owners.iter().filter_map(|owner| owner.resource).collect();
            cases.push(Case { also_reads, ..case });
        }
    }
    cases
}

/// Whether another object has had the name of a deleted owner.
fn is_recreated(cx: &Context<'_>, owner: &Owner, now: Offset) -> bool {
    let tracks = || cx.tracks_of(owner.resource.unwrap_or_default());
    tracks().find(|track| track.meta().uid == owner.uid).is_some_and(|old| {
        let lifetime = old.versions[0].at..=now;
        tracks().any(|new| {
            let (own, other) = (old.meta(), new.meta());
            (&own.namespace, &own.name) == (&other.namespace, &other.name)
                && own.uid != other.uid
                && lifetime.contains(&new.versions[0].at)
        })
    })
}

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for track in cx.tracks_of(Resource::ConfigMap).filter(|track| track.removed.is_some()) {
        let Some(object) = track.all::<()>().next_back().filter(Object::is_canary) else { continue };
        // An owner that exists at the end has existed all the time, even during a gap.
        let end = cx.ended;
        let mut owners = object.meta.owners.iter().filter_map(|owner| cx.get::<()>(&owner.uid, end));
        if let Some(owner) = owners.find(|owner| !owner.is_deleting())
            && object.at.plus(SKEW) < end
            && cx.is_synced(owner.meta.resource, &owner.meta.namespace, end, end)
        {
            cases.push(object.violated(
                "collected-early",
                format!("the object was deleted, although its owner {} exists", owner.meta.title()),
            ));
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster.pod(0, "owner", json!({})).add(0, Resource::ConfigMap, "child", owned_by(Resource::Pod, "owner"));
    if symptom != "collected-early" {
        cluster.remove(10, "owner");
    }
    if symptom == "owner-recreated" {
        cluster.pod(11, "owner#2", json!({}));
    }
    cluster.remove(if ["not-collected", "owner-recreated"].contains(&symptom) { 200 } else { 50 }, "child");
}
