//! Creates and replaces kind clusters, and cleans up if a creation fails.

use std::time::Duration;

use recoup_model::{humanize, remedy::Remedy};
use tempfile::TempDir;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::{
    audit,
    balancer::{self, OnUnhealthy},
    command::{KindCli, scratch},
    config,
    containers::{load_balancer, token},
    crash_loop,
    docker::Docker,
    doctor::resource_warnings,
    first_workload, name, node_image,
    ownership::ClusterOwner,
    ready,
};
use crate::{ClusterError, ClusterRequest, Progress};

/// The time for the load balancer to read the configuration that kind has just written.
const BALANCER_RELOAD: Duration = Duration::from_secs(2);

/// Saves the node logs of a broken cluster, deletes it and creates it again. Returns the new node image.
pub async fn replace(
    docker: &Docker,
    requested: &ClusterRequest,
    kind: &str,
    why: &str,
    progress: Progress<'_>,
) -> Result<String, ClusterError> {
    // Check the image first, so that the cluster is not deleted if no replacement can be created.
    node_image::choose(docker, kind, requested).await?;
    let name = &requested.name;
    progress(format!("replacing kind cluster {name} ({why})"));
    progress(format!("saving the node logs of kind cluster {name} before deleting it"));
    let logs = match scratch("logs") {
        Ok(folder) => KindCli::default().export_logs(name, &folder.keep().join("logs")).await,
        Err(error) => format!("could not save the node logs: {error}"),
    };
    progress(format!("kind cluster {name}: {logs}"));
    requested.creation.begins(name).await?;
    KindCli::default().delete(name).await?;
    create(docker, requested, kind, progress).await
}

/// Creates the cluster with this version of kind, and returns its image.
pub async fn create(
    docker: &Docker,
    requested: &ClusterRequest,
    kind: &str,
    progress: Progress<'_>,
) -> Result<String, ClusterError> {
    name::check(&requested.name, &requested.profile)?;
    let choice = node_image::choose(docker, kind, requested).await?;
    progress(format!(
        "creating kind cluster {}: profile {}, {}, {} ({})",
        requested.name,
        requested.profile.name,
        humanize::count(requested.profile.nodes.len(), "node"),
        choice.image,
        choice.because
    ));
    if let Some(unsupported_reason) = audit::unsupported_reason(&requested.profile) {
        let file = &requested.profile.name;
        progress(format!(
            "{file} {unsupported_reason}, so recoup cannot enable its audit log, and cannot check that only Lease \
             holders write"
        ));
    }
    describe_outdated(docker, requested).await.unwrap_or_default().into_iter().for_each(progress);
    resource_warnings(docker, &requested.profile).await.into_iter().for_each(progress);
    // The folder's name identifies this cluster's kind process, in case this process dies.
    let folder = scratch(&requested.creation.token)?;
    requested.creation.begins(&requested.name).await?;
    let images = choice.of_nodes(requested);
    match try_create(docker, requested, &images, &folder, progress).await {
        Ok(()) => Ok(images.into_iter().next().unwrap_or(choice.image)),
        Err(error) => Err(clean_up_failed(docker, requested, error, folder, progress).await),
    }
}

/// Describes the clusters that were created from another version of the same kind configuration. They use
/// memory, and may occupy its host ports.
async fn describe_outdated(docker: &Docker, requested: &ClusterRequest) -> Result<Vec<String>, ClusterError> {
    let mut found = Vec::new();
    if requested.profile.kind_config.is_none() {
        return Ok(found);
    }
    for (name, containers) in docker.clusters().await? {
        let owner = ClusterOwner::read(docker, &containers).await?;
        let owner = owner.filter(|owner| owner.profile == requested.profile.name);
        if let Some(origin) = owner.and_then(|owner| owner.other_origin(&requested.profile)) {
            let down = Remedy::cluster_down(&name);
            found.push(format!("cluster {name} was created from {origin}; to delete it: {down}"));
        }
    }
    Ok(found)
}

async fn try_create(
    docker: &Docker,
    requested: &ClusterRequest,
    images: &[String],
    folder: &TempDir,
    progress: Progress<'_>,
) -> Result<(), ClusterError> {
    let path = folder.path().join("kind.yaml");
    std::fs::write(
        &path,
        config::render(&requested.name, &requested.profile, images, &requested.creation.token),
    )
    .map_err(|source| ClusterError::File { path: path.display().to_string(), source })?;
    let (prepared, are_prepared) = oneshot::channel();
    let kind = KindCli::default();
    let has_started = CancellationToken::new();
    let has_balancer = CancellationToken::new();
    let follow = |step: String| {
        if step.ends_with("external load balancer") {
            has_balancer.cancel();
        }
        if step.ends_with("Starting control-plane") {
            has_started.cancel();
        }
        progress(step);
    };
    let creating = async {
        let created = kind.create(&requested.name, folder.path(), &follow, prepared).await;
        // kind may have failed before that step.
        has_balancer.cancel();
        created
    };
    // Watch only the first control plane node. On the others, API servers crash until their etcd members
    // join.
    let first = format!("{}-control-plane", requested.name);
    let crashing = has_started.run_until_cancelled(crash_loop::watch(docker, &requested.name, &first));
    // Mark the cluster as recoup's as early as possible, in case its creation is interrupted.
    let marking = async {
        if are_prepared.await.is_ok() {
            let containers = docker.containers(&requested.name).await?;
            ClusterOwner::of(&requested.profile, false, &containers).write(docker, &containers).await?;
            if audit::unsupported_reason(&requested.profile).is_none() {
                audit::install_policy(docker, &containers).await?;
            }
            // This must happen before the first kubelet connects.
            if let Some(container) = load_balancer(&containers) {
                has_balancer.cancelled().await;
                tokio::time::sleep(BALANCER_RELOAD).await;
                balancer::configure(docker, container, OnUnhealthy::Close).await?;
            }
        }
        Ok::<(), ClusterError>(())
    };
    let (created, marked) = tokio::select! {
        ended = futures::future::join(creating, marking) => ended,
        Some(cause) = crashing => return Err(cause),
    };
    created?;
    marked?;
    progress(format!("waiting for the nodes of {}", requested.name));
    // Without a pod network, no echo pod can start.
    let begun = match requested.profile.has_own_pod_network() {
        true => None,
        false => Some(first_workload::begin(docker, &requested.name).await),
    };
    ready::wait(docker, requested, ready::NEW).await?;
    let containers = docker.containers(&requested.name).await?;
    ClusterOwner::of(&requested.profile, true, &containers).write(docker, &containers).await?;
    let started = match begun {
        Some(Ok((lb, others))) => first_workload::apply(&lb, &others).await,
        Some(Err(error)) => Err(error),
        None => Ok(()),
    };
    if let Err(error) = started {
        tracing::debug!(%error, "failed to deploy the echo pods; the first experiment will retry");
    }
    Ok(())
}

/// Cleans up after a failed creation: saves the node logs and the kind configuration, deletes the partial
/// cluster, and adds the file locations to the error.
async fn clean_up_failed(
    docker: &Docker,
    requested: &ClusterRequest,
    error: ClusterError,
    folder: TempDir,
    progress: Progress<'_>,
) -> ClusterError {
    // Keep the directory, so that the user can rerun the command in the message.
    let folder = folder.keep();
    let mut notes = format!("\nconfiguration: {}", folder.join("kind.yaml").display());
    // Nothing to delete if there is no container (with an unknown image, for instance), or if another process created a
    // cluster of that name first.
    let containers = docker.containers(&requested.name).await.unwrap_or_default();
    if token(&containers) == Some(requested.creation.token.as_str()) {
        progress(format!(
            "kind cluster {} could not be created: saving its logs, then deleting it",
            requested.name
        ));
        let logs = KindCli::default().export_logs(&requested.name, &folder.join("logs")).await;
        notes.push_str(&format!("\n{logs}"));
        if let Err(error) = KindCli::default().delete(&requested.name).await {
            notes.push_str(&format!("\ncould not delete the partially created cluster: {error}"));
        }
    }
    error.with_notes(&notes)
}
