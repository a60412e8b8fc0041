//! The workloads of a cluster, whatever their namespace. The guards, the inspection and the streams share these types.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// Workloads by their names, for example `Deployment kube-system/coredns` or `Pod shop/db`.
pub type Workloads = BTreeMap<String, Workload>;

/// The pods of one controller, or one pod without a controller.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Workload {
    /// The namespace.
    pub namespace: String,
    /// What creates the pods.
    pub owner: Owner,
    /// The number of pods that the owner asks for, if recoup has read the owner.
    pub desired: Option<usize>,
    /// Whether the pods may exit permanently, as those of a Job do.
    pub completes: bool,
    /// Whether it belongs to the system: it is in `kube-system`, or has one of the system's PriorityClasses.
    pub is_add_on: bool,
    /// Whether it seems to provision volumes.
    pub is_provisioner: bool,
    /// Whether a pod's command line enables leader election, which shows that the software supports replicas.
    pub elects_leader: bool,
    /// The pods that have a node, and have neither terminated nor are being deleted.
    pub pods: Vec<Replica>,
    /// The names of the pods that wait for a node.
    pub unscheduled: Vec<String>,
    /// Whether a PodDisruptionBudget for this workload alone demands a ready pod.
    pub is_protected: bool,
    /// Whether a pod has an `emptyDir` or a generic ephemeral volume, which is deleted with the pod.
    pub has_empty_dir: bool,
    /// The names of the PVCs that the pods use.
    pub pvcs: BTreeSet<String>,
}

/// What creates the pods of a workload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Owner {
    /// A Deployment, a StatefulSet, a Job or a custom resource.
    #[default]
    Controller,
    /// A DaemonSet.
    DaemonSet,
    /// The kubelet, from a static pod's manifest.
    Kubelet,
    /// Nothing: the pod is not replaced.
    Nobody,
}

/// What a workload must do while a node is away. Afterwards, every workload must have its replicas again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum WorkloadClass {
    /// The workload has several replicas, or a PodDisruptionBudget that demands one. It must keep serving.
    MeantToSurvive,
    /// The workload is a DaemonSet or a static pod. It must work on the other nodes.
    PerNode,
    /// The workload has one pod. Its outage is reported.
    #[default]
    Single,
}

/// A pod of a workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replica {
    /// The pod's name.
    pub name: String,
    /// The pod's node.
    pub node: String,
    /// Whether the pod is ready.
    pub is_ready: bool,
}

/// A PodDisruptionBudget.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DisruptionBudget {
    /// How many of its pods may be disrupted now.
    pub allowed: usize,
    /// The node of each ready pod that it selects.
    pub nodes: Vec<String>,
    /// Those pods, for example `shop/web-1`.
    pub pods: Vec<String>,
    /// The number of pods that it selects and that are not ready.
    pub unready: usize,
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

    /// Those of the `nodes` that have a pod, but no ready one.
    pub fn unready_on(&self, nodes: &BTreeSet<String>) -> Vec<String> {
        let ready: BTreeSet<&String> = self.ready_nodes();
        self.pods
            .iter()
            .map(|pod| &pod.node)
            .filter(|node| nodes.contains(*node) && !ready.contains(node))
            .cloned()
            .collect()
    }

    /// The number of pods that exist, with or without a node.
    pub fn existing(&self) -> usize {
        self.pods.len() + self.unscheduled.len()
    }

    /// What the workload must do while a node is away.
    pub fn class(&self) -> WorkloadClass {
        match self.desired.unwrap_or(self.existing()) {
            _ if self.is_per_node() => WorkloadClass::PerNode,
            replicas if replicas > 1 || self.is_protected => WorkloadClass::MeantToSurvive,
            _ => WorkloadClass::Single,
        }
    }

    /// Whether each pod serves its own node, and disappears with it.
    pub fn is_per_node(&self) -> bool {
        matches!(self.owner, Owner::DaemonSet | Owner::Kubelet)
    }

    /// Whether a controller keeps the pods running.
    pub fn is_maintained(&self) -> bool {
        !self.completes && matches!(self.owner, Owner::Controller | Owner::DaemonSet)
    }
}
