use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::ComponentsKeepRunning,
    level: Level::Expected,
    source: "https://kubernetes.io/docs/reference/using-api/api-concepts/#efficient-detection-of-changes",
    statement: "The controller-manager, the scheduler and kube-proxy do not exit when their watches are \
        delayed or expire.",
    exceptions: "Experiments with any other fault, and a leader that could not renew its Lease.",
    symptoms: &["exited"],
    reads: &[Resource::Pod],
    requires: Requires::Canaries,
    checks: &[Check::Never(violations)],
    #[cfg(test)]
    control,
};

/// Slightly less than the 10 s after which a leader that cannot renew its Lease exits. See `RenewDeadline` in
/// <https://github.com/kubernetes/client-go/blob/v0.34.3/tools/leaderelection/leaderelection.go>.
const RENEWING: Duration = Duration::from_secs(9);

fn violations<'h>(cx: &Context<'h>) -> Vec<Finding<'h>> {
    let mut found: Vec<Finding<'h>> = Vec::new();
    for (before, pod) in cx.changes::<Pod>(Resource::Pod) {
        for (old, new) in before.containers.iter().zip(&pod.containers) {
            let mut faults = cx.faults_before(pod.at);
            let was_renewing = cx.leaderless.iter().any(|(process, from, to)| {
                process.is_named(&old.name) && (from.plus(RENEWING)..*to).contains(&pod.at)
            });
            if old.is_running()
                && (matches!(new.state, RunState::Terminated(_)) || new.restarts > old.restarts)
                && faults.clone().all(|fault| fault.affects_only_watches())
                && faults.any(|fault| fault.effect.hits(&old.name) && fault.is_on(&pod.node))
                && !was_renewing
            {
                found.push(pod.finding(
                    "exited",
                    format!("{} exited, although only its watches were disrupted", old.name),
                ));
            }
        }
    }
    found
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let status = |restarts: u32| json!({"containerStatuses": [{"name": "kube-scheduler", "state": {"running": {}}, "restartCount": restarts}]});
    cluster.namespace = "kube-system";
    cluster.pod(0, "a", json!({"spec": {"containers": [{"name": "kube-scheduler"}]}, "status": status(0)}));
    let (key, value) = if symptom.is_empty() { ("answer", "429") } else { ("watches", "expired") };
    cluster.fault(10, 20, json!({"requests": {"of": "kube-scheduler", key: value, "for": "10s"}}));
    cluster.patch(21, "a", json!({"status": status(1)}));
}
