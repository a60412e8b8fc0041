//! Finds and removes what a killed recoup process left behind in kind clusters.

use async_trait::async_trait;

use super::{
    cleanup_partial,
    command::KindCli,
    connect,
    containers::{Container, nodes, token},
    docker::Docker,
    ownership::{self, ClusterOwner},
    provider::KindProvider,
};
use crate::{
    ClusterError, ClusterRecovery, Discarded, NotedUndo, Progress, kubernetes::objects::own_objects::OBJECTS,
};

#[async_trait]
impl ClusterRecovery for KindProvider {
    async fn discard(
        &self,
        name: &str,
        token: &str,
        even_complete: bool,
        progress: Progress<'_>,
    ) -> Result<Discarded, ClusterError> {
        let docker = Docker::connect().await?;
        let limit = cleanup_partial::LIMIT;
        let kind = KindCli::within;
        cleanup_partial::discard(&docker, name, token, even_complete, progress, limit, kind).await
    }

    async fn unfinished(&self) -> Result<Vec<(String, String)>, ClusterError> {
        let docker = Docker::connect().await?;
        let mut unfinished = Vec::new();
        for (name, containers) in docker.clusters().await? {
            if let Some(token) = token(&containers)
                && !cleanup_partial::is_being_created(&containers, token)
                && !ownership::is_complete(&docker, &containers).await?
            {
                unfinished.push((name, token.to_owned()));
            }
        }
        Ok(unfinished)
    }

    async fn has_traces(&self, cluster: &str) -> Result<bool, ClusterError> {
        let docker = Docker::connect().await?;
        let containers = docker.containers(cluster).await?;
        Ok(token(&containers).is_some()
            || ClusterOwner::read(&docker, &containers).await?.is_some()
            || has_objects(&docker, &containers).await?
            || !ownership::noted_undos(&docker, cluster).await?.is_empty())
    }

    async fn noted_undos(&self, cluster: &str) -> Result<Vec<NotedUndo>, ClusterError> {
        ownership::noted_undos(&Docker::connect().await?, cluster).await
    }

    async fn remove_leftover_objects(&self, cluster: &str) -> Result<Option<Vec<String>>, ClusterError> {
        let docker = Docker::connect().await?;
        if !has_objects(&docker, &docker.containers(cluster).await?).await? {
            return Ok(None);
        }
        let connected = connect::connect(docker, cluster, "", "", "", None).await?;
        // The killed run loaded the image, so it must be removed although this process did not load it.
        *connected.loaded.lock().await = true;
        Ok(Some(connected.delete_own_objects().await))
    }
}

/// Whether any node has the marker file that says that recoup created API objects in the cluster.
async fn has_objects(docker: &Docker, containers: &[Container]) -> Result<bool, ClusterError> {
    for node in nodes(containers) {
        if !docker.copy_files(&node.name, OBJECTS).await?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}
