use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::KubeletWithoutApi,
    level: Level::Expected,
    source: "https://kubernetes.io/docs/tasks/configure-pod-container/static-pod/#dynamic-addition-and-removal-of-static-pods",
    statement: "Even while it cannot reach the API, a kubelet stops a static pod whose manifest was removed or changed, \
        and restarts a container that has exited.",
    case: "a canary pod",
    exceptions: "A restarted kubelet knows only its static pods until it reaches the API. For a restart, the time \
        limit is 60 s longer, and the kubelet's back-off is added.",
    symptoms: &["static-pod-stays", "not-restarted"],
    reads: &[Resource::Pod],
    requires: Requires::NodeAccess(&[]),
    // Unlike the kubelet, the container runtime is not delayed by an outage of the API.
    checks: &[Check::Converges(Convergence { within: 30, components: &[Process::Containerd], differences })],
    #[cfg(test)]
    control,
};

/// Before it starts a container, the kubelet may wait for several API requests to time out.
const REQUEST_TIMEOUTS: Duration = Duration::from_secs(60);

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let manifest: Option<&ManifestChange> = cx.manifest_changes.iter().rfind(|change| change.at <= now);
    let mut cases: Vec<Case<'h>> = Vec::new();
    for (node, inspection) in cx.inspections_at(now) {
        // The latest version of each pod, even if it is gone.
        let pods =
            cx.tracks_of(Resource::Pod).filter_map(|track| track.all::<Pod>().rfind(|pod| pod.at <= now));
        for pod in pods.filter(|pod| pod.is_canary() && pod.node == node) {
            cases.push(pod.held());
            let is_static: bool = pod.mirror_of.is_some();
            let is_outdated = |change: &ManifestChange| pod.track.versions[0].at < change.at;
            if is_static
                && manifest.is_some_and(is_outdated)
                && inspection.running.iter().any(|process| process.uid == pod.runtime_uid())
            {
                let message =
                    format!("the pod still runs on {node}, although its manifest was removed or changed");
                cases.push(pod.violated("static-pod-stays", message));
            }
            let is_known: bool = match is_static {
                true => !manifest.is_some_and(|change| change.is_removal),
                false => {
                    !cx.kubelet_starts.iter().any(|(other, at)| *other == node && *at >= pod.at.minus(SKEW))
                }
            };
            if !is_known || pod.track.at::<Pod>(now).is_none() || !pod.is_active() {
                continue;
            }
            for container in pod.with_role(ContainerRole::App) {
                // A changed static pod has the same name as its mirror pod, but another UID.
                let has_process: bool = inspection.running.iter().any(|process| {
                    (process.uid == pod.runtime_uid() || process.pod == pod.meta.name)
                        && process.container == container.name
                });
                if container.is_running() && container.restart_policy == "Always" && !has_process {
                    let message =
                        format!("container {} exited on {node} and was not restarted", container.name);
                    cases.push(Case {
                        key: container.name.clone(),
                        extra_time: REQUEST_TIMEOUTS + super::restart_policy::restart_backoff(container),
                        ..pod.violated("not-restarted", message)
                    });
                }
            }
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let running = |pods: &[&str]| NodeInspection {
        running: pods.iter().map(|pod| container(pod, "app")).collect(),
        ..Default::default()
    };
    let mirror = json!({"metadata": {"annotations": {"kubernetes.io/config.mirror": "static"}}});
    cluster.pod(0, "static", mirror).pod(0, "a", json!({})).patch(55, "n1", ready("Unknown"));
    cluster.fault(5, 390, json!({"drop": {"on": "worker", "ports": [6443], "for": "1s"}}));
    cluster.fault(10, 10, json!({"change": ["static-pod/remove"]}));
    let (stopped, restarted) = match symptom {
        "static-pod-stays" => (66, 111),
        "not-restarted" => (16, 301),
        _ => (16, 111),
    };
    cluster.inspect(1..stopped, running(&["static", "a"])).inspect(stopped..101, running(&["a"]));
    cluster.inspect(101..restarted, running(&[])).inspect(restarted..400, running(&["a"]));
}
