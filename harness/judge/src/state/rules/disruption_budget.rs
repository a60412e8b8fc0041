use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::DisruptionBudget,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/workloads/pods/disruptions/#pod-disruption-budgets",
    statement: "No eviction leaves fewer healthy pods than a PodDisruptionBudget requires.",
    case: "the eviction of a pod that has a PodDisruptionBudget",
    exceptions: "Pods that have just been lost in another way, and budgets whose selector has \
        `matchExpressions`.",
    symptoms: &["exceeded"],
    reads: &[Resource::PodDisruptionBudget, Resource::Pod],
    requires: Requires::Nothing,
    checks: &[Check::Never(transitions)],
    #[cfg(test)]
    control,
};

const EVICTED: &str = "EvictionByEvictionAPI";

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for (before, pod) in cx.changes::<Pod>(Resource::Pod) {
        if !(before.is_serving() && pod.is_deleting() && pod.reason == EVICTED) {
            continue;
        }
        let since = cx.oldest_cache(pod.at);
        for budget in cx.all::<Budget>(Resource::PodDisruptionBudget, pod.at.minus(SKEW)) {
            let covers = |pod: &ObjectState| {
                pod.namespace == budget.meta.namespace
                    && budget.selector.as_ref().is_some_and(|one| pod.labels.matches(one))
            };
            if !covers(pod.meta) {
                continue;
            }
            cases.push(budget.held());
            // The budget may still count a pod that has just failed, but never one that was evicted.
            let healthy = cx.tracks_of(Resource::Pod).filter(|track| {
                track.during::<Pod>(since, pod.at).any(|one| one.is_serving() && covers(one.meta))
                    && !track
                        .during::<Pod>(since, pod.at)
                        .any(|one| one.is_deleting() && one.reason == EVICTED)
            });
            let healthy = healthy.count() as u32;
            let required =
                budget.track.during::<Budget>(since, pod.at.plus(SKEW)).map(|one| one.desired_healthy).min();
            if let Some(required) = required.filter(|required| healthy < *required)
                && budget.track.at::<Budget>(pod.at.plus(SKEW)).is_some()
            {
                let message =
                    format!("the eviction of {} left {healthy} of {required} required pods", pod.meta.name);
                let case = Case { at: pod.at, ..budget.violated("exceeded", message) };
                cases.extend(cx.if_watched(case, RULE.reads, since));
            }
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let budget =
        json!({"spec": {"selector": {"matchLabels": {"app": "web"}}}, "status": {"desiredHealthy": 1}});
    cluster.add(0, Resource::PodDisruptionBudget, "budget", budget);
    for (time, pod, reason) in [(20, "a", if symptom.is_empty() { "" } else { EVICTED }), (21, "b", EVICTED)]
    {
        cluster.pod(0, pod, json!({})).patch(time, pod, json!({"status": {"reason": reason}})).patch(
            time,
            pod,
            deleted(30),
        );
    }
}
