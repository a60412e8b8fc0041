//! Groups pods by the workload that owns them. Only the few fields that matter are parsed, because a cluster may have
//! thousands of pods.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use recoup_model::cluster::observation::Failure;
use serde::Deserialize;

use crate::kubernetes::{client::api::Server, workload::names::NAMESPACE};

/// The path of all pods.
pub const ALL_PODS: &str = "/api/v1/pods";

/// Workloads by their names, for example `Deployment kube-system/coredns`.
pub type Workloads = BTreeMap<String, Workload>;

/// The pods of a Deployment, a StatefulSet, a DaemonSet or a custom resource.
#[derive(Clone, Debug, Default)]
pub struct Workload {
    pub namespace: String,
    pub is_daemon_set: bool,
    /// Whether it belongs to the system: it is in `kube-system`, or has one of the system's PriorityClasses.
    pub is_add_on: bool,
    /// Whether it seems to provision volumes.
    pub is_provisioner: bool,
    /// The pods that have a node, and are not being deleted.
    pub pods: Vec<Replica>,
    /// The names of the PVCs that the pods use.
    pub pvcs: BTreeSet<String>,
}

#[derive(Clone, Debug)]
pub struct Replica {
    pub name: String,
    pub node: String,
    pub is_ready: bool,
}

impl Workload {
    /// The node of each ready pod.
    pub fn ready(&self) -> impl Iterator<Item = &String> {
        self.pods.iter().filter(|pod| pod.is_ready).map(|pod| &pod.node)
    }

    /// The nodes that have a ready pod.
    pub fn ready_nodes(&self) -> BTreeSet<&String> {
        self.ready().collect()
    }
}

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
    labels: Labels,
    owner_references: Vec<Owner>,
    deletion_timestamp: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct Labels {
    pod_template_hash: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Owner {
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

impl Pod {
    /// The kind and the name of the pod's workload. `None` for static pods, pods that run to completion, pods without
    /// a controller, and recoup's own pods.
    fn workload(&self) -> Option<(&str, &str)> {
        let Metadata { namespace, labels, owner_references, .. } = &self.metadata;
        let owner: &Owner = owner_references.iter().find(|owner| owner.controller && owner.kind != "Node")?;
        let is_own: bool =
            namespace.strip_prefix(NAMESPACE).is_some_and(|rest| rest.is_empty() || rest.starts_with('-'));
        if is_own || self.spec.restart_policy.as_ref().is_some_and(|policy| policy != "Always") {
            return None;
        }
        let deployment =
            owner.name.strip_suffix(&labels.pod_template_hash).and_then(|name| name.strip_suffix('-'));
        Some(match deployment {
            Some(name) if owner.kind == "ReplicaSet" => ("Deployment", name),
            _ => (&owner.kind, &owner.name),
        })
    }
}

/// Lists the workloads of the pods at these paths.
pub async fn list(server: &Server, paths: &[String], limit: Duration) -> Result<Workloads, Failure> {
    let mut pods: Vec<Pod> = Vec::new();
    for path in paths {
        pods.extend(server.list::<Pod>(path, limit).await?);
    }
    Ok(group(&pods))
}

pub fn group(pods: &[Pod]) -> Workloads {
    let mut all = Workloads::new();
    for pod @ Pod { metadata, spec, status } in pods {
        let Some((kind, name)) = pod.workload() else { continue };
        let workload: &mut Workload = all.entry(format!("{kind} {}/{name}", metadata.namespace)).or_default();
        workload.namespace.clone_from(&metadata.namespace);
        workload.is_daemon_set = kind == "DaemonSet";
        workload.is_add_on =
            metadata.namespace == "kube-system" || spec.priority_class_name.starts_with("system-");
        workload.is_provisioner =
            spec.containers.iter().any(|container| container.name.ends_with("provisioner"));
        let pvcs = spec.volumes.iter().filter_map(|volume| volume.persistent_volume_claim.as_ref());
        workload.pvcs.extend(pvcs.map(|pvc| pvc.claim_name.clone()));
        if metadata.deletion_timestamp.is_none() && !spec.node_name.is_empty() && status.phase != "Failed" {
            workload.pods.push(Replica {
                name: metadata.name.clone(),
                node: spec.node_name.clone(),
                is_ready: status
                    .conditions
                    .iter()
                    .any(|found| found.r#type == "Ready" && found.status == "True"),
            });
        }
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
    group(&Vec::from_iter(pods))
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
