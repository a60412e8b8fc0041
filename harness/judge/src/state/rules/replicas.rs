use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::Replicas,
    level: Level::Expected,
    source: "https://kubernetes.io/docs/concepts/workloads/controllers/replicaset/#how-a-replicaset-works",
    statement: "The pods and the status of a Deployment, ReplicaSet, StatefulSet or DaemonSet converge to \
        its spec, and a workload that has enough pods creates no more.",
    case: "a ReplicaSet, or a canary with replicas",
    exceptions: "A StatefulSet or rollout that waits for a pod. A DaemonSet's pod on a node with a NoSchedule \
        taint. Of your own workloads, only ReplicaSets are compared with their pods, unless the API server \
        rejects those.",
    symptoms: &["count-differs", "status-differs", "extra-pod"],
    reads: &[Resource::Pod, Resource::ReplicaSet],
    requires: Requires::Nothing,
    checks: &[
        Check::Never(transitions),
        Check::Converges(Convergence {
            within: 45,
            components: &[Process::KubeControllerManager],
            differences,
        }),
    ],
    #[cfg(test)]
    control,
};

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    let resources = [Resource::Deployment, Resource::ReplicaSet, Resource::StatefulSet, Resource::DaemonSet];
    for controller in resources.into_iter().flat_map(|resource| cx.all::<Controller>(resource, now)) {
        let ObjectState { resource, namespace, .. } = controller.meta;
        let is_replica_set = *resource == Resource::ReplicaSet;
        let is_judged = (is_replica_set || controller.is_canary()) && cx.is_listed(*resource, namespace, now);
        if !is_judged
            || controller.is_deleting()
            || (controller.has_replica_failure && !controller.is_canary())
        {
            continue;
        }
        cases.push(controller.held());
        let owners = cx.dependents::<Controller>(controller.meta, now).chain([controller]);
        let pods: Vec<Object<'h, Pod>> = owners.flat_map(|owner| cx.dependents(owner.meta, now)).collect();
        if !is_replica_set && !pods.iter().all(Object::is_serving) {
            continue;
        }
        // The rule garbage-collection reports the pod of a deleted StatefulSet, whose name the new one needs.
        let blocks_name = |pod: Object<'_, Pod>| {
            pod.meta.name.rsplit_once('-').is_some_and(|(set, _)| set == controller.meta.name)
                && pod.meta.namespace == *namespace
                && pod.meta.owners.iter().any(|owner| cx.get::<()>(&owner.uid, now).is_none())
        };
        if *resource == Resource::StatefulSet && cx.pods(now).any(blocks_name) {
            continue;
        }
        let active = pods.iter().filter(|pod| pod.is_active()).count() as u32;
        let ready = pods.iter().filter(|pod| pod.is_serving()).count() as u32;
        let Controller { replicas, ready_replicas, updated_replicas, is_unobserved, .. } = *controller;
        let uncounted = match resource {
            Resource::DaemonSet => misscheduled(cx, &pods, replicas, now),
            _ => 0,
        };
        let case = if active != replicas + uncounted {
            let cause = if controller.has_replica_failure {
                "; the API server rejects its pods, as its events show"
            } else {
                ""
            };
            controller.violated(
                "count-differs",
                format!("the workload has {active} pods, but should have {replicas}{cause}"),
            )
        } else if ready != ready_replicas + uncounted {
            controller.violated(
                "status-differs",
                format!("`status` shows {ready_replicas} ready pods, but the workload has {ready}"),
            )
        } else if is_unobserved || (!is_replica_set && updated_replicas != replicas) {
            controller.violated("status-differs", "the workload's latest spec is not rolled out")
        } else {
            continue;
        };
        // A large workload takes longer than the limit, so any progress restarts the clock.
        cases.push(Case { key: format!("{active} {ready} {ready_replicas} {replicas}"), ..case });
    }
    cases
}

/// The number of pods that a DaemonSet's status may omit. A pod stays on a node that gets a NoSchedule taint, but the
/// next status counts it only in `numberMisscheduled`.
fn misscheduled(cx: &Context<'_>, pods: &[Object<'_, Pod>], desired: u32, now: Offset) -> u32 {
    let is_tainted = |node: Object<'_, Node>| node.taints.iter().any(|taint| taint.ends_with(":NoSchedule"));
    let nodes: BTreeSet<&str> = pods.iter().map(|pod| pod.node.as_str()).collect();
    let tainted = nodes.iter().filter(|name| cx.node(name, now).is_some_and(is_tainted)).count() as u32;
    tainted.min((nodes.len() as u32).saturating_sub(desired))
}

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for pod in cx.creations::<Pod>(Resource::Pod).filter(Object::is_canary) {
        let resources = [Resource::ReplicaSet, Resource::StatefulSet, Resource::DaemonSet];
        let Some(set) =
            resources.into_iter().find_map(|resource| cx.owner::<Controller>(pod.meta, resource, pod.at))
        else {
            continue;
        };
        let since = cx.oldest_cache(pod.at);
        // A DaemonSet reports its size only after it has created its pods.
        let (from, to) = if set.meta.resource == Resource::DaemonSet {
            (Offset(0), cx.ended)
        } else {
            (since, pod.at.plus(SKEW))
        };
        let most = set
            .track
            .during::<Controller>(from, to)
            .map(|version| version.replicas)
            .max()
            .unwrap_or_default();
        let active = cx.dependents::<Pod>(set.meta, pod.at).filter(Object::is_active).count() as u32;
        let is_sized = set.meta.resource != Resource::DaemonSet || most > 0;
        if active > most && is_sized {
            let message =
                format!("the workload grew to {active} pods, although it should have at most {most}");
            let case = Case {
                at: pod.at,
                deviation: Deviation::RepeatedWrite,
                ..set.violated("extra-pod", message)
            };
            cases.extend(cx.if_watched(case, &[set.meta.resource], since));
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let status = json!({"readyReplicas": u32::from(symptom != "status-differs")});
    cluster.add(0, Resource::ReplicaSet, "set", json!({"spec": {"replicas": 1}, "status": status}));
    cluster.pod(0, "a", owned_by(Resource::ReplicaSet, "set")).patch(20, "a", deleted(30));
    let replaced = match symptom {
        "extra-pod" => 10,
        "count-differs" => 100,
        _ => 21,
    };
    cluster.pod(replaced, "b", owned_by(Resource::ReplicaSet, "set"));
}
