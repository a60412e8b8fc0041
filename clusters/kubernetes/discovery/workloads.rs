//! Groups pods by the workload that owns them.

use recoup_model::cluster::workloads::{Workload, Workloads};

use super::pod::Pod;
use crate::kubernetes::workload::names::NAMESPACE;

/// The path of all pods.
pub const ALL_PODS: &str = "/api/v1/pods";

/// Whether a namespace is one of recoup's.
pub fn is_own(namespace: &str) -> bool {
    namespace.strip_prefix(NAMESPACE).is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
}

/// The workloads of all pods except recoup's own.
pub fn group<'p>(pods: impl IntoIterator<Item = &'p Pod>) -> Workloads {
    let mut all = Workloads::new();
    for pod @ Pod { metadata, spec, .. } in pods.into_iter().filter(|pod| !is_own(pod.namespace())) {
        let (owner, completes, key) = (pod.workload().0, pod.completes(), pod.workload_name());
        // An operator may own both servers and pods that run once.
        if completes && all.get(&key).is_some_and(|known: &Workload| !known.completes) {
            continue;
        }
        let workload: &mut Workload = all.entry(key).or_default();
        if workload.completes && !completes {
            *workload = Workload::default();
        }
        workload.namespace.clone_from(&metadata.namespace);
        (workload.owner, workload.completes) = (owner, completes);
        workload.is_add_on =
            metadata.namespace == "kube-system" || spec.priority_class_name.starts_with("system-");
        workload.is_provisioner =
            spec.containers.iter().any(|container| container.name.ends_with("provisioner"));
        workload.elects_leader = pod.elects_leader();
        workload.has_empty_dir |= pod.is_active() && pod.has_empty_dir();
        workload.pvcs.extend(pod.pvcs().cloned());
        workload
            .unscheduled
            .extend((pod.is_active() && spec.node_name.is_empty()).then(|| metadata.name.clone()));
        workload.pods.extend(pod.replica());
    }
    all
}

/// The workloads of pods that are written as `NAMESPACE KIND OWNER NODE`. The node `-` stands for a pod on `w1` that
/// is not ready.
#[cfg(test)]
pub fn example(pods: &[&str]) -> Workloads {
    let pods = pods.iter().map(|pod| {
        let [namespace, kind, owner, node] = Vec::from_iter(pod.split(' '))[..] else { panic!("{pod}") };
        serde_json::from_value(serde_json::json!({
            "metadata": {
                "name": format!("{owner}-{node}"), "namespace": namespace, "labels": {"pod-template-hash": "abc"},
                "ownerReferences": [{"kind": kind, "name": owner, "controller": true}],
            },
            "spec": {"nodeName": node.replace('-', "w1"), "containers": [{"name": owner.replace("-abc", "")}]},
            "status": {"conditions": [{"type": "Ready", "status": if node == "-" { "False" } else { "True" }}]},
        }))
        .unwrap()
    });
    group(&Vec::from_iter(pods)).into_iter().filter(|(_, workload)| workload.is_maintained()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_are_grouped_by_their_workload_except_for_static_pods_and_those_of_recoup() {
        let all = example(&[
            "shop ReplicaSet web-abc w1",
            "shop ReplicaSet web-abc -",
            "shop Cluster db w2",
            "kube-system Node cp1 cp1",
            "kube-system DaemonSet proxy w1",
            "recoup DaemonSet prober w1",
            "recouped StatefulSet a w1",
        ]);
        let found =
            all.iter().map(|(name, workload)| (&**name, workload.ready().count(), workload.is_add_on));
        assert_eq!(
            Vec::from_iter(found),
            [
                ("Cluster shop/db", 1, false),
                ("DaemonSet kube-system/proxy", 1, true),
                ("Deployment shop/web", 1, false),
                ("StatefulSet recouped/a", 1, false)
            ]
        );
    }
}
