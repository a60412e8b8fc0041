//! A provider whose calls never return.

use std::{future::pending, sync::Arc, time::Duration};

use async_trait::async_trait;
use recoup_clusters::{
    Cluster, ClusterAccess, ClusterError, ClusterLock, ClusterRecovery, ClusterRequest, Discarded, Holder,
    ListedCluster, Nodes, NotedUndo, Progress, Provider,
};
use recoup_engine::{reaper::reap, undo_log::UndoLog};
use recoup_model::cluster::topology::ProviderKind;
use tokio::time::Instant;

/// Never responds to any call.
struct Hanging;

#[async_trait]
impl Provider for Hanging {
    fn kind(&self) -> ProviderKind {
        ProviderKind::Sim
    }

    async fn usable(&self, _: &ClusterRequest) -> Result<(), ClusterError> {
        pending().await
    }

    async fn list(&self) -> Result<Vec<ListedCluster>, ClusterError> {
        pending().await
    }

    async fn obtain(
        &self,
        _: &ClusterRequest,
        _: Progress<'_>,
    ) -> Result<(Arc<dyn Cluster>, bool), ClusterError> {
        pending().await
    }

    async fn delete(&self, _: &str, _: Progress<'_>) -> Result<(), ClusterError> {
        pending().await
    }
}

#[async_trait]
impl ClusterAccess for Hanging {
    async fn lock(&self, _: &str, _: &Holder) -> Result<Arc<dyn ClusterLock>, ClusterError> {
        pending().await
    }

    async fn objects(&self, _: &str) -> Result<Arc<dyn recoup_clusters::Objects>, ClusterError> {
        pending().await
    }

    async fn nodes(&self, _: &str) -> Result<Arc<dyn Nodes>, ClusterError> {
        pending().await
    }
}

#[async_trait]
impl ClusterRecovery for Hanging {
    async fn discard(&self, _: &str, _: &str, _: bool, _: Progress<'_>) -> Result<Discarded, ClusterError> {
        pending().await
    }

    async fn unfinished(&self) -> Result<Vec<(String, String)>, ClusterError> {
        pending().await
    }

    async fn noted_undos(&self, _: &str) -> Result<Vec<NotedUndo>, ClusterError> {
        pending().await
    }

    async fn remove_leftover_objects(&self, _: &str) -> Result<Option<Vec<String>>, ClusterError> {
        pending().await
    }
}

#[tokio::test(start_paused = true)]
async fn the_reaper_gives_up_on_a_cluster_whose_provider_hangs() {
    let dir = tempfile::tempdir().unwrap();
    UndoLog::open(dir.path()).unwrap().begin_creation(ProviderKind::Sim, "recoup-ha", "t-1", false).unwrap();
    let began = Instant::now();
    let provider: Arc<dyn Provider> = Arc::new(Hanging);
    let left = reap(dir.path(), |_| Arc::clone(&provider), &|_| ()).await.unwrap();
    assert_eq!(left, 1);
    let took = began.elapsed();
    assert!(took >= Duration::from_secs(300) && took < Duration::from_secs(400), "{took:?}");
}
