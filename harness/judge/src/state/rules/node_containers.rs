use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::NodeContainers,
    level: Level::Expected,
    source: "https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#container-states",
    statement: "The containers that run on a node converge to those that the API reports as running.",
    case: "a canary pod",
    exceptions: "Nodes that are not ready. For a static pod, the time limit is 90 s longer, so that the \
                 kubelet can recreate the mirror pod.",
    symptoms: &["unreported", "missing", "duplicate"],
    reads: &[Resource::Pod],
    requires: Requires::NodeAccess(&[]),
    checks: &[Check::Converges(Convergence { within: 30, components: &[Process::Kubelet], differences })],
    #[cfg(test)]
    control,
};

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for (node, inspection) in cx.inspections_at(now).filter(|(node, _)| cx.is_node_ready(node, now, now)) {
        // The latest version of each pod, even if it is gone. A new mirror pod replaces the previous one.
        let pods =
            cx.tracks_of(Resource::Pod).filter_map(|track| track.all::<Pod>().rfind(|pod| pod.at <= now));
        let pods = pods.filter(|pod| pod.is_canary() && pod.node == node);
        let pods: BTreeMap<String, Object<'h, Pod>> =
            pods.map(|pod| (pod.runtime_uid().to_owned(), pod)).collect();
        let mut running: HashMap<(&str, &str), usize> = HashMap::new();
        for process in &inspection.running {
            *running.entry((&process.uid, &process.container)).or_default() += 1;
        }
        for (uid, pod) in pods {
            cases.push(pod.held());
            let exists = pod.track.at::<Pod>(now).is_some() && !pod.is_terminal();
            for container in &pod.containers {
                let name = &container.name;
                let processes = running.get(&(uid.as_str(), name.as_str())).copied().unwrap_or_default();
                let (symptom, problem) = match (processes, exists && container.is_running()) {
                    (0, false) | (1, true) => continue,
                    (0, true) => ("missing", "is reported as running, but has no process"),
                    (_, false) => ("unreported", "is not reported as running, but has a process"),
                    (_, true) => ("duplicate", "has several processes"),
                };
                let case = pod.violated(symptom, format!("container {name} {problem} on {node}"));
                let extra_time = Duration::from_secs(if pod.mirror_of.is_some() { 90 } else { 0 });
                cases.push(Case { key: name.clone(), extra_time, ..case });
            }
        }
    }
    cases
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
