//! Starts the echo pods of a new cluster while its nodes become Ready, to save the first experiment time.
//! This is best effort: that experiment verifies the setup, and repeats any step that failed here.

use futures::future::try_join_all;
use recoup_model::{
    action::{NodeAction, Unit},
    cluster::topology::NodeRole,
    suite::WorkloadSpec,
};
use tokio::time::Instant;

use super::{
    connect::open_api,
    containers::{control_planes, nodes},
    docker::Docker,
    nodes::KindNodes,
    workload_image::Archive,
};
use crate::{
    ClusterError, Nodes,
    kubernetes::{
        client::api::{REQUEST_TIMEOUT, Server},
        objects::namespace,
        workload::{
            image::Image,
            manifests,
            names::{Manifest, NAMESPACE, SENDER_POD, apps},
        },
    },
};

/// Performs the steps that need no Ready node: clears the restart back-off, loads the image, and starts the
/// sender pods, which use `hostNetwork`. Returns the remaining manifests. Apply them once all nodes are Ready, or
/// all pods would be scheduled on the first Ready worker.
pub async fn begin(docker: &Docker, cluster: &str) -> Result<(Server, Vec<Manifest>), ClusterError> {
    let containers = docker.containers(cluster).await?;
    let hosts = KindNodes::connect(docker.clone(), cluster).await?;
    // On a joining control plane node, the API server crashes until its etcd member has joined. Restart the
    // kubelet to reset the resulting back-off.
    let restart = NodeAction::UnitRestart { unit: Unit::Kubelet };
    let joined = control_planes(&containers).skip(1);
    let restarts: Vec<_> = joined.map(|node| hosts.act(&node.name, &restart)).collect();
    try_join_all(restarts).await?;
    let archive = Archive::workload()?;
    let loads: Vec<_> = nodes(&containers).map(|node| archive.load(docker, &node.name)).collect();
    try_join_all(loads).await?;

    let (lb, _, sender_pod) = open_api(docker, cluster).await?;
    let image = Image::loaded(archive.name);
    let has_workers = nodes(&containers).any(|node| node.role == Some(NodeRole::Worker));
    let sender_pods = apps("daemonsets", SENDER_POD);
    let workload = WorkloadSpec::default();
    let (mut first, others): (Vec<_>, Vec<_>) =
        manifests::all(&image, &sender_pod, &workload, has_workers, &[])
            .into_iter()
            .partition(|manifest| manifest.path == sender_pods);
    first.insert(0, namespace::manifest(NAMESPACE));
    apply(&lb, &first).await?;
    Ok((lb, others))
}

/// Applies these objects one after the other. Does not wait for their pods.
pub async fn apply(lb: &Server, manifests: &[Manifest]) -> Result<(), ClusterError> {
    for manifest in manifests {
        manifest.apply(lb, Instant::now() + REQUEST_TIMEOUT).await?;
    }
    Ok(())
}
