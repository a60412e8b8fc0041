use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::LeaseRelease,
    level: Level::Expected,
    source: "https://kubernetes.io/docs/concepts/architecture/leases/#leader-election",
    statement: "A scheduler that can neither renew nor release its Lease stops writing before another \
        instance takes over.",
    case: "a scheduler that loses its Lease during a `requests` step",
    exceptions: "Writes after the release has timed out, which `noWritesWithoutLease` judges.",
    symptoms: &["late-write"],
    reads: &[Resource::Node],
    requires: Requires::Steps,
    checks: &[Check::Never(late_writes)],
    #[cfg(test)]
    control,
};

fn late_writes<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let cases = cx.former_schedulers.iter().filter_map(|(name, write)| {
        let node = cx.history.node(name, cx.ended)?;
        let Some(write) = write else { return Some(node.held()) };
        let at = write.exchange.sent;
        Some(Case { at, until: Some(at), ..node.violated("late-write", &write.description) })
    });
    cases.collect()
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster.timeline.grace.insert("kube-scheduler".into(), Span::seconds(12));
    let renewal = json!({
        "verb": "update", "group": "coordination.k8s.io", "resource": "leases",
        "namespace": "kube-system", "name": "kube-scheduler",
    });
    let binding = json!({"verb": "create", "resource": "pods", "subresource": "binding", "name": "a"});
    let last = if symptom.is_empty() { 21 } else { 26 };
    for (time, node, request, applied) in [
        (10, "n1", &renewal, true),
        (12, "n1", &renewal, false),
        (25, "cp", &renewal, true),
        (last, "n1", &binding, false),
    ] {
        let event = json!({
            "event": "requested", "id": time, "by": {"name": "kube-scheduler", "node": node},
            "request": request, "sent": at(time), "applied": applied,
        });
        cluster.event(time, serde_json::from_value(event).unwrap());
    }
}
