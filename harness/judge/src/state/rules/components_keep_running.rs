use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::ComponentsKeepRunning,
    level: Level::Expected,
    source: "https://kubernetes.io/docs/reference/using-api/api-concepts/#efficient-detection-of-changes",
    statement: "etcd, the API server, the controller-manager, the scheduler, kube-proxy and the CNI daemon \
        do not exit, even if their requests fail or their watches expire.",
    case: "a Kubernetes component that runs as a pod",
    exceptions: "Pods that are being deleted.",
    symptoms: &["exited"],
    reads: &[Resource::Pod],
    requires: Requires::Canaries,
    checks: &[Check::Never(transitions)],
    #[cfg(test)]
    control,
};

fn is_running_component(container: &Container) -> bool {
    container.is_running()
        && container.role == ContainerRole::App
        && Process::ALL.iter().any(|process| process.is_named(&container.name))
}

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> =
        cx.held::<Pod>(Resource::Pod, |pod| pod.containers.iter().any(is_running_component));
    for (before, pod) in cx.changes_after_baseline::<Pod>(Resource::Pod) {
        for (old, new) in before.containers.iter().zip(&pod.containers) {
            let has_exited = !new.is_running() || new.restarts > old.restarts;
            if is_running_component(old) && has_exited && !pod.is_deleting() {
                let case = pod.violated("exited", format!("{} exited", old.name));
                cases.push(Case { deviation: Deviation::Restart, key: old.name.clone(), ..case });
            }
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let status = |restarts: u32| json!({"containerStatuses": [{"name": "kube-scheduler", "state": {"running": {}}, "restartCount": restarts}]});
    cluster.namespace = "kube-system";
    cluster.pod(0, "a", json!({"spec": {"containers": [{"name": "kube-scheduler"}]}, "status": status(0)}));
    let rule = json!({"of": "kube-scheduler", "match": {"resource": "pods"}, "answer": 500, "for": "10s"});
    cluster.fault(10, 20, json!({"requests": rule}));
    cluster.patch(21, "a", json!({"status": status(u32::from(!symptom.is_empty()))}));
}
