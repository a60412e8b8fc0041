//! Copies the binaries and images for a Kubernetes upgrade out of the target version's node image.

use std::{collections::BTreeSet, time::Duration};

use bollard::{
    models::{ContainerCreateBody, HostConfig},
    query_parameters::{CreateContainerOptions, CreateImageOptionsBuilder},
};
use futures::TryStreamExt as _;
use recoup_node::RELEASE;
use tokio::time::Instant;

use super::{
    docker::{Docker, failed},
    node_image::{Versions, find_local},
};
use crate::{ClusterError, kubernetes::objects::waiting::wait_for};

/// The scratch container exits and is removed after this many seconds, even if recoup is killed.
const LIFE: &str = "600";
/// Name fragments of the images that every node needs.
const EVERYWHERE: [&str; 3] = ["/kube-proxy:", "/coredns:", "/pause:"];
/// Name fragments of the images that only control plane nodes need.
const CONTROL_PLANE: [&str; 4] =
    ["/kube-apiserver:", "/kube-controller-manager:", "/kube-scheduler:", "/etcd:"];
const IMAGES: [&str; 3] = ["ctr", "--namespace=k8s.io", "images"];

/// Resolves a version such as `1.34`, or an image reference, to a node image. Pulls the image if necessary.
///
/// # Errors
/// Fails if the version is unknown or the image cannot be pulled.
pub async fn find_release(requested: &str) -> Result<String, ClusterError> {
    let docker = Docker::connect().await?;
    let image = if requested.contains([':', '/']) {
        requested.to_owned()
    } else {
        let versions = Versions::load()?;
        let version = versions.named(requested)?;
        find_local(&docker, version).await?.unwrap_or_else(|| version.pinned())
    };
    if !docker.has_image(&image).await? {
        let options = CreateImageOptionsBuilder::default().from_image(&image).build();
        let pulled =
            docker.engine.create_image(Some(options), None, None).try_for_each(|_| async { Ok(()) }).await;
        pulled.map_err(failed(format!("pull {image}")))?;
    }
    Ok(image)
}

/// Copies the release into the nodes. A node image has its images in containerd's store, so a scratch container runs
/// containerd, without privileges and without a network.
pub async fn copy(docker: &Docker, image: &str, nodes: &BTreeSet<String>) -> Result<(), ClusterError> {
    let settings = ContainerCreateBody {
        image: Some(image.to_owned()),
        entrypoint: Some(["timeout", LIFE, "containerd"].map(str::to_owned).into()),
        cmd: Some(Vec::new()),
        host_config: Some(HostConfig {
            auto_remove: Some(true),
            network_mode: Some("none".to_owned()),
            ..HostConfig::default()
        }),
        ..ContainerCreateBody::default()
    };
    let created = docker.engine.create_container(None::<CreateContainerOptions>, settings).await;
    let scratch = created.map_err(failed(format!("create a container of {image}")))?.id;
    docker.engine.start_container(&scratch, None).await.map_err(failed(format!("start {image}")))?;
    let copied = copy_from(docker, &scratch, nodes).await;
    docker.engine.kill_container(&scratch, None).await.ok();
    copied
}

async fn copy_from(docker: &Docker, scratch: &str, nodes: &BTreeSet<String>) -> Result<(), ClusterError> {
    let deadline = Instant::now() + Duration::from_secs(30);
    let list = "ctr --namespace=k8s.io images ls -q";
    let offered =
        wait_for("containerd in the new node image", deadline, || docker.shell(scratch, list)).await?;
    let export = export_command(&docker.shell(scratch, "ctr images export --help").await?);
    let pack = ["tar", "-ch", "-C", "/usr/bin", "kubeadm", "kubelet", "kubectl", "-C", "/kind", "version"];
    let unpack = ["sh", "-c", r#"mkdir -p "$1" && tar -x -C "$1""#, "recoup", RELEASE];
    for node in nodes {
        docker.pipe((scratch, &pack), (node, &unpack)).await?;
        let manifests = docker.shell(node, "ls /etc/kubernetes/manifests").await.unwrap_or_default();
        let own = CONTROL_PLANE.iter().filter(|_| manifests.contains("kube-apiserver"));
        let is_needed = |name: &&str| EVERYWHERE.iter().chain(own.clone()).any(|part| name.contains(part));
        let present = docker.shell(node, list).await?;
        let missing: Vec<&str> = offered
            .lines()
            .filter(is_needed)
            .filter(|name| present.lines().all(|line| line != *name))
            .collect();
        if !missing.is_empty() {
            let export = [&export[..], &missing].concat();
            // Unpack the images now, so that this does not count towards the measured upgrade.
            docker.pipe((scratch, &export), (node, &[&IMAGES[..], &["import", "-"]].concat())).await?;
        }
    }
    Ok(())
}

/// Builds the command that exports images to stdout, based on its help text. Without `--local`, containerd 2
/// copies in the background and may exit too early. containerd 1.6 does not have that option.
fn export_command(help: &str) -> Vec<&'static str> {
    let local = help.contains("--local").then_some("--local");
    IMAGES.into_iter().chain(["export"]).chain(local).chain(["-"]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_are_exported_locally_where_ctr_has_that_option() {
        assert_eq!(export_command("  --all-platforms\n  --local\n")[3..], ["export", "--local", "-"]);
        assert_eq!(export_command("  --all-platforms\n")[3..], ["export", "-"]);
    }
}
