//! Waits until every node of a cluster is Ready. kind itself can wait only for the control plane nodes.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{
    containers::{Container, control_planes, nodes},
    docker::Docker,
};
use crate::{ClusterError, ClusterRequest, kubernetes::objects::waiting::wait_for};

/// The time limit for a new cluster. Under load, a node can be slow to start its pod network.
pub const NEW: Duration = Duration::from_secs(300);
/// The time limit for an existing cluster. After a network partition, a node becomes Ready within a minute.
pub const EXISTING: Duration = Duration::from_secs(90);
/// The polling interval.
const PERIOD: Duration = Duration::from_secs(1);
/// Prints `NAME STATUS MESSAGE` of every node that the API knows.
const SCRIPT: &str = r#"kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout 5s get nodes \
    -o jsonpath='{range .items[*]}{.metadata.name} {.status.conditions[?(@.type=="Ready")].status} {.status.conditions[?(@.type=="Ready")].message}{"\n"}{end}'"#;
/// Appears in the message of the Ready condition if the node has no CNI plugin.
const NO_NETWORK: &str = "NetworkReady=false";

/// Waits until every node is Ready. With `disableDefaultCNI`, also accepts nodes that have no pod network
/// yet.
pub async fn wait(docker: &Docker, requested: &ClusterRequest, limit: Duration) -> Result<(), ClusterError> {
    let cluster = &requested.name;
    let needs_network = !requested.profile.has_own_pod_network();
    wait_for(format!("the nodes of {cluster} to be Ready"), Instant::now() + limit, || async {
        let last = match find_unready(docker, cluster, needs_network).await {
            Ok(unready) if unready.is_empty() => return Ok(()),
            Ok(unready) => unready.join(", "),
            Err(error) => error.to_string(),
        };
        sleep(PERIOD).await;
        Err(last)
    })
    .await
}

async fn find_unready(
    docker: &Docker,
    cluster: &str,
    needs_network: bool,
) -> Result<Vec<String>, ClusterError> {
    let containers = docker.containers(cluster).await?;
    let mut response = Err(ClusterError::NoSuchCluster(cluster.to_owned()));
    // One API server may be down, so run kubectl on each control plane node until it succeeds.
    for node in control_planes(&containers) {
        response = docker.shell(&node.name, SCRIPT).await;
        if response.is_ok() {
            break;
        }
    }
    Ok(describe_unready(&containers, &response?, needs_network))
}

fn describe_unready(containers: &[Container], response: &str, needs_network: bool) -> Vec<String> {
    let unready = nodes(containers).filter_map(|node| {
        let mut lines = response.lines().filter_map(|line| line.split_once(' '));
        match lines.find(|(name, _)| *name == node.name) {
            Some((_, status)) if status.starts_with("True") => None,
            Some((_, status)) if !needs_network && status.contains(NO_NETWORK) => None,
            Some((name, status)) => {
                Some(format!("{name} is not Ready ({})", status.trim().replacen(' ', ": ", 1)))
            }
            None => Some(format!("{} has not joined", node.name)),
        }
    });
    unready.collect()
}

#[cfg(test)]
mod tests {
    use recoup_model::cluster::topology::NodeRole;

    use super::*;

    #[test]
    fn every_node_is_waited_for_except_the_load_balancer() {
        let plane = Some(NodeRole::ControlPlane);
        let worker = Some(NodeRole::Worker);
        let containers =
            [("c-control-plane", plane), ("c-worker", worker), ("c-worker2", worker), ("c-lb", None)]
                .map(|(name, role)| Container::example(name, role, [127, 0, 0, 1]));
        let unready = describe_unready(
            &containers,
            "c-control-plane True\nc-worker2 False cni plugin not initialized\n",
            true,
        );
        assert_eq!(
            unready,
            ["c-worker has not joined", "c-worker2 is not Ready (False: cni plugin not initialized)"]
        );
        let ready = "c-control-plane True\nc-worker True\nc-worker2 True\n";
        assert!(describe_unready(&containers, ready, true).is_empty());
        let bare = "c-control-plane False not ready: NetworkReady=false\nc-worker Unknown stopped posting\n";
        assert_eq!(describe_unready(&containers, bare, true).len(), 3);
        assert_eq!(
            describe_unready(&containers, bare, false),
            ["c-worker is not Ready (Unknown: stopped posting)", "c-worker2 has not joined"]
        );
    }
}
