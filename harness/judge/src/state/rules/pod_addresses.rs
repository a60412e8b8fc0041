use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::PodAddresses,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/services-networking/#the-kubernetes-network-model",
    statement: "Ready pods have distinct IP addresses.",
    case: "a ready pod with its own IP address",
    exceptions: "Pods with `hostNetwork`, terminating pods, and pods on a node that is not ready.",
    symptoms: &["duplicate"],
    reads: &[Resource::Pod],
    requires: Requires::Nothing,
    checks: &[Check::Converges(Convergence { within: 30, components: &[Process::Kubelet], differences })],
    #[cfg(test)]
    control,
};

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    let mut owners: HashMap<&str, &ObjectState> = HashMap::new();
    for pod in cx.pods(now).filter(|pod| pod.is_serving() && !pod.host_network && !pod.ip.is_empty()) {
        cases.push(pod.held());
        if cx.is_node_ready(&pod.node, now, now)
            && let Some(other) = owners.insert(&pod.fields.ip, pod.meta)
        {
            cases.push(pod.violated(
                "duplicate",
                format!("the pod has the same IP address {} as {}", pod.ip, other.title()),
            ));
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    for name in ["a", "b"] {
        cluster.pod(
            0,
            name,
            json!({"spec": {"hostNetwork": symptom.is_empty() && name == "a"}, "status": {"podIP": "10.1.0.1"}}),
        );
    }
}
