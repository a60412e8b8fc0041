use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::Replicas,
    level: Level::Expected,
    source: "https://kubernetes.io/docs/concepts/workloads/controllers/replicaset/#how-a-replicaset-works",
    statement: "The pods and the status of a Deployment, ReplicaSet, StatefulSet or DaemonSet converge to \
        its spec, and a ReplicaSet that has enough pods creates no more.",
    exceptions: "Pods that the API server rejects, and a StatefulSet or rollout that waits for a pod. Of your \
        own workloads, only ReplicaSets are compared with their pods.",
    symptoms: &["count-differs", "status-differs", "extra-pod"],
    reads: &[Resource::Pod, Resource::ReplicaSet],
    requires: Requires::Nothing,
    checks: &[
        Check::Never(violations),
        Check::Converges(Convergence {
            within: 45,
            components: &[Process::KubeControllerManager],
            differences,
        }),
    ],
    #[cfg(test)]
    control,
};

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Finding<'h>> {
    let mut found: Vec<Finding<'h>> = Vec::new();
    let resources = [Resource::Deployment, Resource::ReplicaSet, Resource::StatefulSet, Resource::DaemonSet];
    for controller in resources.into_iter().flat_map(|resource| cx.all::<Controller>(resource, now)) {
        let ObjectState { resource, namespace, .. } = controller.meta;
        let is_replica_set = *resource == Resource::ReplicaSet;
        let is_judged =
            (is_replica_set || controller.is_canary()) && cx.is_synced(*resource, namespace, now, now);
        if !is_judged || controller.is_deleting() || controller.has_replica_failure {
            continue;
        }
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
        let finding = if active != replicas {
            controller.finding(
                "count-differs",
                format!("the workload has {active} pods, but should have {replicas}"),
            )
        } else if ready != ready_replicas {
            controller.finding(
                "status-differs",
                format!("`status` shows {ready_replicas} ready pods, but the workload has {ready}"),
            )
        } else if is_unobserved || (!is_replica_set && updated_replicas != replicas) {
            controller.finding("status-differs", "the workload's latest spec is not rolled out")
        } else {
            continue;
        };
        // A large workload takes longer than the limit, so any progress restarts the clock.
        found.push(Finding { key: finding.message.clone(), ..finding });
    }
    found
}

fn violations<'h>(cx: &Context<'h>) -> Vec<Finding<'h>> {
    let mut found: Vec<Finding<'h>> = Vec::new();
    for pod in cx.creations::<Pod>(Resource::Pod).filter(Object::is_canary) {
        let Some(set) = cx.owner::<Controller>(pod.meta, Resource::ReplicaSet, pod.at) else { continue };
        let most = set.track.all::<Controller>().map(|version| version.replicas).max().unwrap_or_default();
        let active = cx.dependents::<Pod>(set.meta, pod.at).filter(Object::is_active).count() as u32;
        // The controller has to repeat a creation whose response was lost.
        let may_be_retry = cx.faults_before(pod.at).any(|fault| {
            fault.may_affect_api()
                || (matches!(fault.effect, Effect::Requests { .. }) && !fault.affects_only_watches())
        });
        if active > most && !may_be_retry {
            let message = format!(
                "the ReplicaSet grew to {active} pods, although `spec.replicas` never exceeded {most}"
            );
            found.push(Finding { at: pod.at, ..set.finding("extra-pod", message) });
        }
    }
    found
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
