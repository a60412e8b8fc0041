use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::Quota,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/policy/resource-quotas/",
    statement: "A ResourceQuota admits no object above its `hard` count, and `used` converges after a \
        deletion.",
    case: "the creation or deletion of an object that a ResourceQuota counts",
    exceptions: "Quotas with scopes, compute resources, and a quota that was lowered. A failed creation stays \
        charged until the next resync.",
    symptoms: &["exceeded", "used-differs"],
    reads: &[Resource::ResourceQuota],
    requires: Requires::Nothing,
    checks: &[
        Check::Never(transitions),
        Check::Converges(Convergence {
            within: 45,
            components: &[Process::KubeControllerManager],
            differences,
        }),
    ],
    #[cfg(test)]
    control,
};

/// The minimum and maximum number of objects that the quota may count. A terminating pod counts only during
/// its grace period; see `QuotaV1Pod` in
/// <https://github.com/kubernetes/kubernetes/blob/master/pkg/quota/v1/evaluator/core/pods.go>.
fn count(cx: &Context<'_>, resource: Resource, namespace: &str, at: Offset) -> (u64, u64) {
    let objects = cx.all::<()>(resource, at).filter(|object| object.meta.namespace == namespace);
    let counted = objects.filter(|object| !Pod::of(object.meta).is_some_and(Pod::is_terminal));
    counted.fold((0, 0), |(least, most), object| (least + u64::from(!object.is_deleting()), most + 1))
}

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for track in cx.tracks_of(Resource::ResourceQuota) {
        let namespace = &track.meta().namespace;
        let limited: BTreeSet<&Resource> =
            track.all::<Quota>().flat_map(|quota| quota.fields.hard.keys()).collect();
        let created = limited.into_iter().flat_map(|resource| cx.creations::<()>(*resource));
        for object in created.filter(|object| object.meta.namespace == *namespace) {
            let (resource, from, to) = (object.meta.resource, object.at.minus(SKEW), object.at.plus(SKEW));
            let Some((quota, later)) = track.at::<Quota>(from).zip(track.at::<Quota>(to)) else { continue };
            cases.push(quota.held());
            let (count, _) = count(cx, resource, namespace, object.at);
            if let Some(hard) =
                quota.hard.get(&resource).filter(|hard| count > **hard && quota.hard == later.hard)
            {
                let message = format!(
                    "the quota admitted {count} {}, but its hard limit is {hard}",
                    resource.names().2
                );
                let case = Case { at: object.at, ..quota.violated("exceeded", message) };
                cases.extend(cx.if_watched(case, RULE.reads, from));
            }
        }
    }
    cases
}

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for quota in cx.all::<Quota>(Resource::ResourceQuota, now) {
        let namespace = &quota.meta.namespace;
        for (resource, used) in
            quota.used.iter().filter(|(resource, _)| cx.is_listed(**resource, namespace, now))
        {
            // A deletion makes the quota controller recalculate the usage. After a later charge, only the
            // periodic resync does.
            let tracks = cx.tracks_of(*resource).filter(|track| track.meta().namespace == *namespace);
            let Some(deleted) = tracks.filter_map(|track| track.removed).filter(|at| *at <= now).max() else {
                continue;
            };
            cases.push(quota.held());
            let usage = quota
                .track
                .during::<Quota>(deleted.minus(SKEW), now)
                .map(|one| one.fields.used.get(resource));
            let was_charged = !usage.is_sorted_by(|earlier, later| earlier >= later);
            let (least, most) = count(cx, *resource, namespace, now);
            if !was_charged && !(least..=most).contains(used) {
                let name = resource.names().2;
                let case = quota.violated(
                    "used-differs",
                    format!("the quota's `status.used` counts {used} {name}, but there are {most}"),
                );
                cases.push(Case { key: name.to_owned(), also_reads: vec![*resource], ..case });
            }
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let used = |used: &str| json!({"status": {"hard": {"pods": "1"}, "used": {"pods": used}}});
    cluster.add(0, Resource::ResourceQuota, "quota", used("1"));
    cluster.pod(0, "a", phase(if symptom == "exceeded" { "Running" } else { "Succeeded" })).pod(
        10,
        "b",
        json!({}),
    );
    cluster.remove(20, "a").remove(20, "b").patch(
        if symptom == "used-differs" { 100 } else { 21 },
        "quota",
        used("0"),
    );
}
