//! Waits until every node of a cluster is Ready: kind returns as soon as the control planes are.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{
    containers::{Container, control_planes, nodes},
    docker::Docker,
};
use crate::{ClusterError, kubernetes::objects::waiting::wait_for};

/// For a cluster that kind has just created. A node under load takes its time to start its pod network.
pub const NEW: Duration = Duration::from_secs(300);
/// For an existing cluster: a node that an earlier fault had cut off is Ready within a minute of its return.
pub const EXISTING: Duration = Duration::from_secs(90);
/// Between checks.
const PERIOD: Duration = Duration::from_secs(1);
/// Prints `NAME STATUS MESSAGE` of every node that the API knows.
const SCRIPT: &str = r#"kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout 5s get nodes \
    -o jsonpath='{range .items[*]}{.metadata.name} {.status.conditions[?(@.type=="Ready")].status} {.status.conditions[?(@.type=="Ready")].message}{"\n"}{end}'"#;

/// Waits until the Ready condition of each node is true.
pub async fn wait(docker: &Docker, cluster: &str, limit: Duration) -> Result<(), ClusterError> {
    wait_for(format!("the nodes of {cluster} to be Ready"), Instant::now() + limit, || async {
        let last = match find_unready(docker, cluster).await {
            Ok(unready) if unready.is_empty() => return Ok(()),
            Ok(unready) => unready.join(", "),
            Err(error) => error.to_string(),
        };
        sleep(PERIOD).await;
        Err(last)
    })
    .await
}

async fn find_unready(docker: &Docker, cluster: &str) -> Result<Vec<String>, ClusterError> {
    let containers = docker.containers(cluster).await?;
    let mut answer = Err(ClusterError::NoSuchCluster(cluster.to_owned()));
    // One API server may be down; each control plane asks through the load balancer or its own.
    for node in control_planes(&containers) {
        answer = docker.shell(&node.name, SCRIPT).await;
        if answer.is_ok() {
            break;
        }
    }
    Ok(describe_unready(&containers, &answer?))
}

fn describe_unready(containers: &[Container], answer: &str) -> Vec<String> {
    let unready = nodes(containers).filter_map(|node| {
        let mut lines = answer.lines().filter_map(|line| line.split_once(' '));
        match lines.find(|(name, _)| *name == node.name) {
            Some((_, status)) if status.starts_with("True") => None,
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
        let (plane, worker) = (Some(NodeRole::ControlPlane), Some(NodeRole::Worker));
        let containers =
            [("c-control-plane", plane), ("c-worker", worker), ("c-worker2", worker), ("c-lb", None)]
                .map(|(name, role)| Container::example(name, role, [127, 0, 0, 1]));
        let unready = describe_unready(
            &containers,
            "c-control-plane True\nc-worker2 False cni plugin not initialized\n",
        );
        assert_eq!(
            unready,
            ["c-worker has not joined", "c-worker2 is not Ready (False: cni plugin not initialized)"]
        );
        let ready = "c-control-plane True\nc-worker True\nc-worker2 True\n";
        assert!(describe_unready(&containers, ready).is_empty());
    }
}
