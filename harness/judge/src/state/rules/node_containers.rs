use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::NodeContainers,
    level: Level::Expected,
    source: "https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#container-states",
    statement: "The containers that run on a node converge to those that the API reports as running.",
    exceptions: "Nodes that are not ready. For a static pod, the time limit is 90 s longer, so that the \
                 kubelet can recreate the mirror pod.",
    symptoms: &["unreported", "missing", "duplicate"],
    reads: &[Resource::Pod, Resource::Node],
    requires: Requires::NodeAccess,
    checks: &[Check::Converges(Convergence { within: 30, components: &[Process::Kubelet], differences })],
    #[cfg(test)]
    control,
};

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Finding<'h>> {
    let mut found: Vec<Finding<'h>> = Vec::new();
    for (node, inspection) in cx.inspections_at(now).filter(|(node, _)| cx.is_node_ready(node, now, now)) {
        // The latest version of each pod, even if it is gone. A new mirror pod replaces the previous one.
        let pods =
            cx.tracks_of(Resource::Pod).filter_map(|track| track.all::<Pod>().rfind(|pod| pod.at <= now));
        let pods = pods.filter(|pod| pod.is_canary() && pod.node == node);
        let pods: BTreeMap<String, Object<'h, Pod>> =
            pods.map(|pod| (pod.runtime_uid().to_owned(), pod)).collect();
        for (uid, pod) in pods {
            let exists = pod.track.at::<Pod>(now).is_some() && !pod.is_terminal();
            for container in &pod.containers {
                let name = &container.name;
                let processes =
                    inspection.running.iter().filter(|one| one.uid == uid && one.container == *name).count();
                let (symptom, problem) = match (processes, exists && container.is_running()) {
                    (0, false) | (1, true) => continue,
                    (0, true) => ("missing", "is reported as running, but has no process"),
                    (_, false) => ("unreported", "is not reported as running, but has a process"),
                    (_, true) => ("duplicate", "has several processes"),
                };
                let finding = pod.finding(symptom, format!("container {name} {problem} on {node}"));
                let extra_time = Duration::from_secs(if pod.mirror_of.is_some() { 90 } else { 0 });
                found.push(Finding { key: name.clone(), extra_time, ..finding });
            }
        }
    }
    found
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let processes = match symptom {
        "missing" => 0,
        "duplicate" => 2,
        _ => 1,
    };
    let running = vec![container("a", "app"); processes];
    cluster.pod(0, "a", json!({})).inspect(1..400, NodeInspection { running, ..Default::default() });
    if symptom == "unreported" {
        cluster.remove(10, "a");
    }
}
