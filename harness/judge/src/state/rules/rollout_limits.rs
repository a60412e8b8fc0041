use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::RolloutLimits,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/workloads/controllers/deployment/#rolling-update-deployment",
    statement: "A rolling update scales its ReplicaSets within `maxSurge` and `maxUnavailable`.",
    case: "a rolling update of a Deployment",
    exceptions: "Terminating pods, pods that become unavailable for another reason, and Deployments that are \
        being scaled.",
    symptoms: &["surge", "unavailable"],
    reads: &[Resource::Deployment, Resource::ReplicaSet],
    requires: Requires::Nothing,
    checks: &[Check::Never(transitions)],
    #[cfg(test)]
    control,
};

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    let created = cx.creations::<Controller>(Resource::ReplicaSet).map(|set| (0, set));
    let changed =
        cx.changes::<Controller>(Resource::ReplicaSet).into_iter().map(|(old, new)| (old.replicas, new));
    for (previous, set) in created.chain(changed).filter(|(previous, set)| *previous != set.replicas) {
        let Some(deployment) = cx.owner::<Controller>(set.meta, Resource::Deployment, set.at) else {
            continue;
        };
        let Some((surge, unavailable)) = deployment.rollout_limits else { continue };
        let since = cx.oldest_cache(set.at);
        let mut recent = deployment.track.during::<Controller>(since, set.at.plus(SKEW));
        if recent
            .any(|one| (one.replicas, one.rollout_limits) != (deployment.replicas, deployment.rollout_limits))
        {
            continue;
        }
        let remaining = |one: Object<'_, Controller>| {
            let available = one.track.during::<Controller>(since, set.at).map(|then| then.available_replicas);
            u64::from(available.max().unwrap_or_default().min(one.replicas))
        };
        let sets = || cx.dependents::<Controller>(deployment.meta, set.at);
        cases.extend((sets().count() > 1).then(|| deployment.held()));
        let total: u64 = sets().map(|one| u64::from(one.replicas)).sum();
        let available: u64 = sets().map(remaining).sum();
        let most = u64::from(deployment.replicas.saturating_add(surge));
        let least = u64::from(deployment.replicas.saturating_sub(unavailable));
        let (symptom, message) = if set.replicas > previous && total > most {
            (
                "surge",
                format!(
                    "the Deployment scaled its ReplicaSets up to {total} pods, but maxSurge allows {most}"
                ),
            )
        } else if set.replicas < previous.min(set.available_replicas) && available < least {
            (
                "unavailable",
                format!(
                    "the Deployment scaled down to {available} available pods, but maxUnavailable requires \
                     {least}"
                ),
            )
        } else {
            continue;
        };
        let case = Case { at: set.at, ..deployment.violated(symptom, message) };
        cases.extend(cx.if_watched(case, RULE.reads, since));
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let size = |replicas: u32, available: u32| json!({"spec": {"replicas": replicas}, "status": {"availableReplicas": available}});
    let strategy = json!({"rollingUpdate": {"maxSurge": "25%", "maxUnavailable": "25%"}});
    cluster.add(0, Resource::Deployment, "web", json!({"spec": {"replicas": 2, "strategy": strategy}}));
    for name in ["old", "new"] {
        cluster.add(0, Resource::ReplicaSet, name, owned_by(Resource::Deployment, "web"));
    }
    cluster.patch(0, "old", size(2, 2));
    cluster.patch(20, "new", size(1 + u32::from(symptom == "surge"), u32::from(symptom != "unavailable")));
    cluster.patch(30, "old", size(1, 2));
}
