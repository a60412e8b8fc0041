//! Lists the nodes, the echo pods, and the containers of the control plane.
//!
//! Nodes and pods come from the watches. They are listed only while a watch may be stale or is not permitted.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Node, Pod};
use recoup_model::{
    cluster::observation::{Failure, NodeState, Observed, PodState},
    history::{ObjectState, Resource},
};

use crate::{
    Attempt,
    kubernetes::{
        objects::states::{node_state, pod_state, running_containers},
        state::KubernetesCluster,
        workload::names::{NAMESPACE, WORKLOAD, pods_in, workload_pods},
    },
};

/// Selects the pods of etcd, API servers, controller-managers and schedulers, as kubeadm labels them.
const CONTROL_PLANE: &str = "tier%3Dcontrol-plane";

impl KubernetesCluster {
    pub(super) async fn node_states(&self, attempt: Attempt) -> Result<Observed, Failure> {
        let nodes = match self.watched_nodes() {
            Some(nodes) => nodes,
            None => self.listed_nodes(attempt).await?,
        };
        if let Some(substitutes) = &self.observer.substitutes {
            substitutes.follow(&self.api, &nodes);
        }
        Ok(Observed::Nodes(nodes))
    }

    fn watched_nodes(&self) -> Option<Vec<NodeState>> {
        let mut nodes = self.object_watches().cached_states(&Resource::Node.in_cluster())?;
        nodes.retain(|node| self.observer.guest_of.is_some() || !self.skipped_nodes.excludes(node));
        nodes.iter().map(ObjectState::as_node_state).collect()
    }

    /// Lists the nodes. `recoup observe` skips no nodes, and reads from the watch cache to avoid load on
    /// etcd.
    async fn listed_nodes(&self, attempt: Attempt) -> Result<Vec<NodeState>, Failure> {
        let is_guest = self.observer.guest_of.is_some();
        let path = if is_guest {
            "/api/v1/nodes?resourceVersion=0".to_owned()
        } else {
            self.skipped_nodes.list_path()
        };
        let mut nodes = self.reader(attempt.number).list_at_once::<Node>(path, attempt.timeout).await?;
        if !is_guest {
            self.skipped_nodes.remove_from(&mut nodes);
        }
        Ok(nodes.iter().map(node_state).collect())
    }

    pub(super) async fn pod_states(&self, attempt: Attempt) -> Result<Observed, Failure> {
        let pods: Vec<PodState> =
            match self.object_watches().cached_states(&Resource::Pod.in_namespace(NAMESPACE)) {
                Some(all) => all
                    .iter()
                    .filter(|pod| pod.labels.has("app", WORKLOAD))
                    .filter_map(ObjectState::as_pod_state)
                    .collect(),
                None => {
                    let listing =
                        self.reader(attempt.number).list_at_once::<Pod>(workload_pods(), attempt.timeout);
                    listing.await?.iter().map(pod_state).collect()
                }
            };
        self.note_pods(&pods);
        Ok(Observed::Pods(pods))
    }

    pub(super) async fn control_plane_containers(&self, limit: Duration) -> Result<Observed, Failure> {
        let path = format!("{}?labelSelector={CONTROL_PLANE}&resourceVersion=0", pods_in("kube-system"));
        let pods = self.api.lb.list_at_once::<Pod>(path, limit).await?;
        Ok(Observed::Containers(pods.iter().flat_map(running_containers).collect()))
    }
}
