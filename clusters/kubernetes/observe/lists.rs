//! Lists of nodes, of the workload's pods, and of the control plane's containers.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Node, Pod};
use recoup_model::cluster::observation::{Failure, NodeState, Observed, PodState};

use crate::{
    Attempt,
    kubernetes::{
        objects::states::{node_state, pod_state, running_containers},
        state::KubernetesCluster,
        workload::manifests::{pods_in, workload_pods},
    },
};

/// Selects the pods of etcd, API servers, controller-managers and schedulers, as kubeadm labels them.
const CONTROL_PLANE: &str = "tier%3Dcontrol-plane";

impl KubernetesCluster {
    /// A guest leaves out no node, and spares etcd.
    pub(super) async fn node_states(&self, attempt: Attempt) -> Result<Observed, Failure> {
        let is_guest = self.observer.guest_of.is_some();
        let path =
            if is_guest { "/api/v1/nodes?resourceVersion=0".to_owned() } else { self.left_out.list_path() };
        let mut nodes = self.reader(attempt.number).list_at_once::<Node>(path, attempt.timeout).await?;
        if !is_guest {
            self.left_out.remove_from(&mut nodes);
        }
        let nodes: Vec<NodeState> = nodes.iter().map(node_state).collect();
        if let Some(substitutes) = &self.observer.substitutes {
            substitutes.follow(&self.api, &nodes);
        }
        Ok(Observed::Nodes(nodes))
    }

    pub(super) async fn pod_states(&self, attempt: Attempt) -> Result<Observed, Failure> {
        let pods = self.reader(attempt.number).list_at_once::<Pod>(workload_pods(), attempt.timeout).await?;
        let pods: Vec<PodState> = pods.iter().map(pod_state).collect();
        self.note_pods(&pods);
        Ok(Observed::Pods(pods))
    }

    pub(super) async fn control_plane_containers(&self, limit: Duration) -> Result<Observed, Failure> {
        let path = format!("{}?labelSelector={CONTROL_PLANE}&resourceVersion=0", pods_in("kube-system"));
        let pods = self.api.lb.list_at_once::<Pod>(path, limit).await?;
        Ok(Observed::Containers(pods.iter().flat_map(running_containers).collect()))
    }
}
