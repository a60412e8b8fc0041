use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::PodBinding,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#pod-lifetime",
    statement: "A pod is bound to one node, once.",
    case: "a bound pod",
    exceptions: "A new pod may have the name of an earlier one.",
    symptoms: &["moved"],
    reads: &[Resource::Pod],
    requires: Requires::Nothing,
    checks: &[Check::Never(transitions)],
    #[cfg(test)]
    control,
};

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = cx.held::<Pod>(Resource::Pod, |pod| !pod.node.is_empty());
    for (before, after) in cx.changes::<Pod>(Resource::Pod) {
        if !before.node.is_empty() && before.node != after.node {
            cases.push(after.violated(
                "moved",
                format!("the pod's node changed from {:?} to {:?}", before.node, after.node),
            ));
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let node = if symptom == "moved" { "n1" } else { "" };
    cluster.pod(0, "a", json!({"spec": {"nodeName": node}})).patch(
        10,
        "a",
        json!({"spec": {"nodeName": "n2"}}),
    );
}
