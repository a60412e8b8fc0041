//! Groups pods by the workload that owns them. Only the few fields that matter are parsed, because a cluster may have
//! thousands of pods.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::cluster::{
    observation::Failure,
    workloads::{Owner, Replica, Workload, Workloads},
};
use serde::Deserialize;

use crate::kubernetes::{client::api::Server, workload::names::NAMESPACE};

/// The path of all pods.
pub const ALL_PODS: &str = "/api/v1/pods";

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Pod {
    metadata: Metadata,
    spec: Spec,
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Metadata {
    name: String,
    namespace: String,
    labels: BTreeMap<String, String>,
    owner_references: Vec<OwnerReference>,
    deletion_timestamp: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct OwnerReference {
    kind: String,
    name: String,
    controller: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    node_name: String,
    priority_class_name: String,
    restart_policy: Option<String>,
    containers: Vec<Container>,
    volumes: Vec<Volume>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Container {
    name: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Volume {
    persistent_volume_claim: Option<PvcReference>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PvcReference {
    claim_name: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    phase: String,
    conditions: Vec<Condition>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Condition {
    r#type: String,
    status: String,
}

/// Whether a namespace is one of recoup's.
pub fn is_own(namespace: &str) -> bool {
    namespace.strip_prefix(NAMESPACE).is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
}

impl Pod {
    /// The owner of the pod's workload, with the workload's kind and name.
    fn workload(&self) -> (Owner, &str, &str) {
        let Metadata { name, labels, owner_references, .. } = &self.metadata;
        let Some(owner) = owner_references.iter().find(|owner| owner.controller) else {
            return (Owner::Nobody, "Pod", name);
        };
        let deployment: Option<&str> = (labels.get("pod-template-hash"))
            .and_then(|hash| owner.name.strip_suffix(hash)?.strip_suffix('-'));
        match (&*owner.kind, deployment) {
            ("Node", _) => (Owner::Kubelet, "Pod", name),
            ("DaemonSet", _) => (Owner::DaemonSet, &owner.kind, &owner.name),
            ("ReplicaSet", Some(name)) => (Owner::Controller, "Deployment", name),
            _ => (Owner::Controller, &owner.kind, &owner.name),
        }
    }

    /// `None` if the pod has no node, has terminated or is being deleted.
    pub fn replica(&self) -> Option<Replica> {
        let Pod { metadata, spec, status } = self;
        let has_ended: bool =
            metadata.deletion_timestamp.is_some() || ["Failed", "Succeeded"].contains(&&*status.phase);
        (!has_ended && !spec.node_name.is_empty()).then(|| Replica {
            name: metadata.name.clone(),
            node: spec.node_name.clone(),
            is_ready: status.conditions.iter().any(|found| found.r#type == "Ready" && found.status == "True"),
        })
    }

    pub fn namespace(&self) -> &str {
        &self.metadata.namespace
    }

    pub fn labels(&self) -> &BTreeMap<String, String> {
        &self.metadata.labels
    }
}

/// Lists the [maintained](Workload::is_maintained) workloads of the pods at these paths.
pub async fn list(server: &Server, paths: &[String], limit: Duration) -> Result<Workloads, Failure> {
    let mut pods: Vec<Pod> = Vec::new();
    for path in paths {
        pods.extend(server.list::<Pod>(path, limit).await?);
    }
    Ok(maintained(&pods))
}

fn maintained(pods: &[Pod]) -> Workloads {
    group(pods).into_iter().filter(|(_, workload)| workload.is_maintained()).collect()
}

/// The workloads of all pods except recoup's own.
pub fn group(pods: &[Pod]) -> Workloads {
    let mut all = Workloads::new();
    for pod @ Pod { metadata, spec, .. } in pods.iter().filter(|pod| !is_own(pod.namespace())) {
        let (owner, kind, name) = pod.workload();
        let completes: bool = spec.restart_policy.as_ref().is_some_and(|policy| policy != "Always");
        let key: String = format!("{kind} {}/{name}", metadata.namespace);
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
        let pvcs = spec.volumes.iter().filter_map(|volume| volume.persistent_volume_claim.as_ref());
        workload.pvcs.extend(pvcs.map(|pvc| pvc.claim_name.clone()));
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
    maintained(&Vec::from_iter(pods))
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
