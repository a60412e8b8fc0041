use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::TaintEviction,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/scheduling-eviction/taint-and-toleration/#taint-based-evictions",
    statement: "A NoExecute taint evicts a pod when its `tolerationSeconds` have elapsed, and not before.",
    case: "a pod whose toleration of a NoExecute taint expires",
    exceptions: "Static pods. The time counts from the taint, so the rate limit for tainting nodes does not \
        matter. It keeps counting if a node that stays unhealthy loses its taint for only a moment.",
    symptoms: &["late", "early"],
    reads: &[Resource::Pod, Resource::Node],
    requires: Requires::Nothing,
    checks: &[
        Check::Never(transitions),
        Check::Converges(Convergence {
            within: 10,
            components: &[Process::KubeControllerManager],
            differences,
        }),
    ],
    #[cfg(test)]
    control,
};

/// The shortest and the longest time for which the pod may tolerate the NoExecute taints of its node, or `None` if it may
/// stay. They differ if several tolerations match.
fn toleration(pod: &Pod, node: &Node) -> Option<(Duration, Duration)> {
    let keys = node.taints.iter().filter_map(|taint| taint.strip_suffix(":NoExecute"));
    let bounds = keys.filter_map(|key| {
        let matching = pod.tolerations.iter().filter(|(own, _)| own.is_empty() || own == key);
        let seconds: Vec<u64> = matching.map(|(_, seconds)| *seconds).collect::<Option<_>>()?;
        let duration = |seconds: Option<&u64>| Duration::from_secs(seconds.copied().unwrap_or_default());
        Some((duration(seconds.iter().min()), duration(seconds.iter().max())))
    });
    bounds.min()
}

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for pod in cx.pods(now).filter(|pod| pod.is_active() && pod.mirror_of.is_none()) {
        let Some(node) = cx.node(&pod.node, now) else { continue };
        let Some((_, longest)) = toleration(&pod, &node) else { continue };
        let since = now.minus(longest);
        let is_tainted =
            |time: Offset| node.track.at::<Node>(time).is_some_and(|then| toleration(&pod, &then).is_some());
        let stays_tainted = |then: Object<'_, Node>| {
            is_tainted(then.at)
                || (then.ready == node.ready && node.ready != "True" && is_tainted(then.at.plus(SKEW)))
        };
        if pod.track.at::<Pod>(since).is_some_and(|then| then.node == pod.node)
            && node.track.during::<Node>(since, now).all(stays_tainted)
            && cx.is_listed(Resource::Node, "", since)
        {
            cases.push(pod.violated(
                "late",
                format!("the pod was not evicted, although its toleration of {} expired", Span(longest)),
            ));
        }
    }
    cases
}

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for (before, pod) in cx.changes::<Pod>(Resource::Pod) {
        let is_evicted = pod.reason == "DeletionByTaintManager" && before.reason != pod.reason;
        let Some(node) = cx.node(&pod.node, pod.at).filter(|_| is_evicted) else { continue };
        let Some((shortest, _)) = toleration(&pod, &node) else { continue };
        cases.push(pod.held());
        let tainted = node.track.all::<Node>().find(|then| toleration(&pod, then).is_some());
        if let Some(tainted) =
            tainted.filter(|tainted| tainted.is_live && pod.at.since(tainted.at) + SKEW < shortest)
        {
            let (elapsed, shortest) = (Span(pod.at.since(tainted.at)), Span(shortest));
            let case = pod.violated(
                "early",
                format!(
                    "the pod was evicted {elapsed} after its node was tainted, but tolerates the taint for \
                     {shortest}"
                ),
            );
            cases.extend(cx.if_watched(case, &[Resource::Node], pod.at));
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster.pod(0, "a", json!({"spec": {"tolerations": [{"key": "lost", "tolerationSeconds": 60}]}}));
    cluster.pod(0, "tolerant", json!({"spec": {"tolerations": [{"operator": "Exists"}]}}));
    cluster.patch(10, "n1", json!({"spec": {"taints": [{"key": "lost", "effect": "NoExecute"}]}}));
    cluster.patch(10, "n1", ready("Unknown")).patch(20, "n1", json!({"spec": {"taints": []}}));
    cluster.patch(21, "n1", json!({"spec": {"taints": [{"key": "lost", "effect": "NoExecute"}]}}));
    let time = match symptom {
        "early" => 30,
        "late" => 85,
        _ => 71,
    };
    let condition = json!({"type": "DisruptionTarget", "status": "True", "reason": "DeletionByTaintManager"});
    cluster.patch(time, "a", json!({"status": {"conditions": [condition]}})).patch(time, "a", deleted(30));
}
