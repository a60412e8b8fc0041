//! Creates and stores simulated clusters. They live as long as the provider: other processes cannot see them, and they
//! leave nothing to heal.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::Duration,
};

use async_trait::async_trait;
use recoup_model::cluster::topology::{NodeRole, ProviderKind};
use tokio::time::{Instant, sleep};

use super::SimCluster;
use crate::{
    Cluster, ClusterAccess, ClusterError, ClusterHealth, ClusterLock, ClusterRecovery, ClusterRequest,
    Discarded, Holder, ListedCluster, Nodes, Note, NotedUndo, Observer, Profile, Progress, Provider,
};

/// A cluster that does not become healthy within this long is replaced by a new one.
const HEALTHY_WITHIN: Duration = Duration::from_secs(120);

/// The provider of simulated clusters.
#[derive(Default)]
pub struct SimProvider(Mutex<State>);

#[derive(Default)]
struct State {
    clusters: BTreeMap<String, StoredCluster>,
    /// The number of clusters created so far.
    made: u64,
}

struct StoredCluster {
    cluster: Arc<SimCluster>,
    token: String,
    complete: bool,
    lock: Weak<SimLock>,
    freed: Freed,
}

/// When a cluster's lock was last released.
type Freed = Arc<Mutex<Option<Instant>>>;

/// A cluster's lock, held until it is dropped.
struct SimLock {
    holder: Holder,
    free_since: Option<Instant>,
    freed: Freed,
}

impl Drop for SimLock {
    fn drop(&mut self) {
        *self.freed.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }
}

#[async_trait]
impl ClusterLock for SimLock {
    fn free_since(&self) -> Option<Instant> {
        self.free_since
    }

    fn is_held(&self) -> bool {
        true
    }

    async fn renew(&self) -> Result<(), ClusterError> {
        Ok(())
    }
}

impl SimProvider {
    /// Returns the cluster with this name as its concrete type, which exposes the ground truth.
    pub fn cluster(&self, name: &str) -> Option<Arc<SimCluster>> {
        self.state().clusters.get(name).map(|made| Arc::clone(&made.cluster))
    }

    /// Makes a cluster look as if its creator had died before it was complete.
    pub fn leave_unfinished(&self, name: &str) {
        if let Some(made) = self.state().clusters.get_mut(name) {
            made.complete = false;
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn find(&self, name: &str) -> Result<Arc<SimCluster>, ClusterError> {
        self.cluster(name).ok_or_else(|| ClusterError::NoSuchCluster(name.to_owned()))
    }
}

#[async_trait]
impl Provider for SimProvider {
    fn kind(&self) -> ProviderKind {
        ProviderKind::Sim
    }

    async fn usable(&self, _requested: &ClusterRequest) -> Result<(), ClusterError> {
        Ok(())
    }

    fn lacks(&self, profile: &Profile) -> Option<String> {
        let mut lacking = profile.kind_config.as_ref()?.changes();
        lacking.extend((profile.count(NodeRole::Worker) == 0).then_some("pods on control plane nodes"));
        let what = lacking.join(", ");
        let file = &profile.name;
        (!lacking.is_empty())
            .then(|| format!("it needs a real cluster: the simulation does not support {what} in {file}"))
    }

    async fn list(&self) -> Result<Vec<ListedCluster>, ClusterError> {
        let listed = |(name, StoredCluster { cluster, .. }): (&String, &StoredCluster)| ListedCluster {
            name: name.clone(),
            profile: Some(cluster.fingerprint().profile.clone()),
            nodes: cluster.fingerprint().nodes.iter().map(|node| node.name.clone()).collect(),
        };
        Ok(self.state().clusters.iter().map(listed).collect())
    }

    async fn obtain(
        &self,
        requested: &ClusterRequest,
        progress: Progress<'_>,
    ) -> Result<(Arc<dyn Cluster>, bool), ClusterError> {
        let ClusterRequest { name, seed, .. } = requested;
        if let Some(known) = self.cluster(name)
            && known.fingerprint().profile == requested.profile.name
        {
            let deadline = Instant::now() + HEALTHY_WITHIN;
            while Instant::now() < deadline {
                if known.health().await.is_empty() {
                    let known = Arc::new(known.reconnect());
                    if let Some(made) = self.state().clusters.get_mut(name) {
                        made.cluster = Arc::clone(&known);
                    }
                    return Ok((known, false));
                }
                sleep(Duration::from_secs(1)).await;
            }
            progress(format!("replacing simulated cluster {name}, because it did not become healthy"));
        }
        progress(format!("creating simulated cluster {name} (seed {seed})"));
        requested.creation.begins(name).await?;
        let mut state = self.state();
        state.made += 1;
        let cluster = Arc::new(SimCluster::new(requested, state.made));
        // The new cluster inherits the lock of the cluster that it replaces.
        let (lock, freed) = state.clusters.remove(name).map(|old| (old.lock, old.freed)).unwrap_or_default();
        let token = requested.creation.token.clone();
        let made = StoredCluster { cluster: Arc::clone(&cluster), token, complete: true, lock, freed };
        state.clusters.insert(name.clone(), made);
        Ok((cluster, true))
    }

    async fn delete(&self, name: &str, progress: Progress<'_>) -> Result<(), ClusterError> {
        self.find(name)?;
        self.state().clusters.remove(name);
        progress(format!("deleted simulated cluster {name}"));
        Ok(())
    }
}

#[async_trait]
impl ClusterAccess for SimProvider {
    async fn lock(&self, cluster: &str, holder: &Holder) -> Result<Arc<dyn ClusterLock>, ClusterError> {
        let mut state = self.state();
        let made = state.clusters.get_mut(cluster);
        let made = made.ok_or_else(|| ClusterError::NoSuchCluster(cluster.to_owned()))?;
        if let Some(lock) = made.lock.upgrade() {
            return Err(ClusterError::in_use(cluster, Some(lock.holder.clone())));
        }
        let free_since = *made.freed.lock().unwrap_or_else(PoisonError::into_inner);
        let lock = SimLock { holder: holder.clone(), free_since, freed: Arc::clone(&made.freed) };
        let lock = Arc::new(lock);
        made.lock = Arc::downgrade(&lock);
        Ok(lock)
    }

    async fn objects(&self, cluster: &str) -> Result<Arc<dyn crate::Objects>, ClusterError> {
        Ok(self.find(cluster)?)
    }

    async fn nodes(&self, cluster: &str) -> Result<Arc<dyn Nodes>, ClusterError> {
        Ok(self.find(cluster)?)
    }
}

#[async_trait]
impl ClusterRecovery for SimProvider {
    async fn discard(
        &self,
        name: &str,
        token: &str,
        even_complete: bool,
        progress: Progress<'_>,
    ) -> Result<Discarded, ClusterError> {
        match self.state().clusters.get(name) {
            None => return Ok(Discarded::Nothing),
            Some(made) if made.token != token => return Ok(Discarded::Foreign),
            Some(made) if made.complete && !even_complete => return Ok(Discarded::Complete),
            Some(_) => {}
        }
        self.delete(name, progress).await.map(|()| Discarded::Deleted)
    }

    async fn unfinished(&self) -> Result<Vec<(String, String)>, ClusterError> {
        let state = self.state();
        let unfinished = state.clusters.iter().filter(|(_, made)| !made.complete);
        Ok(unfinished.map(|(name, made)| (name.clone(), made.token.clone())).collect())
    }

    async fn noted_undos(&self, cluster: &str) -> Result<Vec<NotedUndo>, ClusterError> {
        let cluster = self.find(cluster)?;
        let world = cluster.lock_world();
        let notes = world.nodes.iter().flat_map(|node| {
            node.deadlines.iter().map(|(id, (_, step, undo))| NotedUndo {
                node: node.name.clone(),
                id: id.clone(),
                note: Some(Note::new(*step, undo)),
            })
        });
        Ok(notes.collect())
    }

    async fn remove_leftover_objects(&self, _cluster: &str) -> Result<Option<Vec<String>>, ClusterError> {
        Ok(None)
    }
}
