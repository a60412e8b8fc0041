//! The interface for obtaining, accessing and cleaning up clusters.

use std::{
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use async_trait::async_trait;
use futures::{FutureExt, future::BoxFuture};
use recoup_model::cluster::topology::ProviderKind;

use crate::{
    Cluster, ClusterError, ClusterIdentity, Nodes, Objects, Profile,
    driver::Drivers,
    ownership::{ClusterLock, Holder, NotedUndo},
};

/// Receives a progress message for the user at each step.
pub type Progress<'a> = &'a (dyn Fn(String) + Send + Sync);

type Announce = dyn Fn(String) -> BoxFuture<'static, Result<(), ClusterError>> + Send + Sync;

/// Identifies the creation of a cluster, so that another process can clean up if the creator dies.
#[derive(Clone)]
pub struct ClusterCreation {
    /// The token that marks the cluster's containers.
    pub token: String,
    announce: Arc<Announce>,
}

impl ClusterCreation {
    /// `token` must be unique and consist of letters, digits and `-`. Every node carries it from the start.
    /// `announce` is called with the cluster's name just before the creation, and aborts it by returning an
    /// error.
    pub fn new<F>(
        token: impl Into<String>,
        announce: impl Fn(String) -> F + Send + Sync + 'static,
    ) -> ClusterCreation
    where
        F: Future<Output = Result<(), ClusterError>> + Send + 'static,
    {
        let announce = move |cluster| announce(cluster).boxed();
        ClusterCreation { token: token.into(), announce: Arc::new(announce) }
    }

    /// A token that is unique to this process and moment.
    pub fn unique_token(begin: &str) -> String {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        format!("{begin}-{:x}-{:x}", now.as_nanos(), std::process::id())
    }

    /// Announces the cluster, right before the provider creates it.
    ///
    /// # Errors
    /// Fails if the announcement could not be recorded. The provider must then create nothing.
    pub async fn begins(&self, cluster: &str) -> Result<(), ClusterError> {
        (self.announce)(cluster.to_owned()).await
    }
}

impl Default for ClusterCreation {
    fn default() -> ClusterCreation {
        ClusterCreation::new(ClusterCreation::unique_token("made"), |_| async { Ok(()) })
    }
}

/// The result of [`ClusterRecovery::discard`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Discarded {
    /// No cluster had that name.
    Nothing,
    /// The cluster was deleted.
    Deleted,
    /// The cluster was kept, because it is complete.
    Complete,
    /// The cluster was kept, because it was not created with that token.
    Foreign,
}

/// The cluster that a run needs.
#[derive(Clone)]
pub struct ClusterRequest {
    /// The cluster's topology.
    pub profile: Profile,
    /// The cluster's name. Defaults to [`Profile::cluster_name`].
    pub name: String,
    /// The node image. If `None`, the provider chooses one.
    pub image: Option<String>,
    /// A Kubernetes version from clusters/versions.yaml, for example `1.33`.
    pub version: Option<String>,
    /// Use a cluster of that name even though recoup did not create it.
    pub adopt: bool,
    /// The IngressClass whose controller is tested; by default the only or the default one.
    pub ingress_class: Option<String>,
    /// The field manager for the steps' patches. In a game day, recoup's name in `managedFields` would reveal
    /// the fault.
    pub field_manager: Option<&'static str>,
    /// Seed of a simulated cluster's randomness.
    pub seed: u64,
    /// How the cluster is created if it does not exist.
    pub creation: ClusterCreation,
}

impl ClusterRequest {
    /// Loads a profile, and requests a cluster of it. `name` defaults to [`Profile::cluster_name`].
    pub fn new(profile: &str, name: Option<String>) -> Result<ClusterRequest, ClusterError> {
        Ok(ClusterRequest::of(Profile::load(profile)?, name))
    }

    /// Like [`ClusterRequest::new`], for a profile that is already loaded.
    pub fn of(profile: Profile, name: Option<String>) -> ClusterRequest {
        ClusterRequest {
            name: name.unwrap_or_else(|| profile.cluster_name()),
            profile,
            image: None,
            version: None,
            adopt: false,
            ingress_class: None,
            field_manager: None,
            seed: 0,
            creation: ClusterCreation::default(),
        }
    }
}

/// An entry in the list of a provider's clusters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedCluster {
    /// The cluster's name.
    pub name: String,
    /// The profile that the cluster was created from, or `None` if recoup did not create it.
    pub profile: Option<String>,
    /// The names of the nodes.
    pub nodes: Vec<String>,
}

/// Creates, adopts, lists and deletes clusters.
///
/// Unless documented otherwise, a method of this trait or its supertraits fails if the provider does not
/// respond or has no such cluster.
#[async_trait]
pub trait Provider: ClusterAccess + ClusterRecovery {
    /// Which provider this is.
    fn kind(&self) -> ProviderKind;

    /// Returns the drivers that may run for this provider's clusters.
    fn drivers(&self) -> Drivers {
        Drivers::default()
    }

    /// Checks the prerequisites for the requested cluster. For kind, these are Docker, `kind` and a node
    /// image.
    ///
    /// # Errors
    /// Reports the missing prerequisite, with a suggested fix.
    async fn usable(&self, requested: &ClusterRequest) -> Result<(), ClusterError>;

    /// Returns the reason why the provider does not support a profile, or `None` if it does.
    fn lacks(&self, _profile: &Profile) -> Option<String> {
        None
    }

    /// Lists all clusters of this provider, including those that recoup did not create.
    async fn list(&self) -> Result<Vec<ListedCluster>, ClusterError>;

    /// Returns a healthy cluster, and whether it was newly created. Reuses the cluster with the requested
    /// name if recoup created it or `adopt` is set.
    ///
    /// # Errors
    /// Fails if no cluster can be reused or created. The message quotes kind's output and the path of the
    /// node logs.
    async fn obtain(
        &self,
        requested: &ClusterRequest,
        progress: Progress<'_>,
    ) -> Result<(Arc<dyn Cluster>, bool), ClusterError>;

    /// Deletes a cluster that recoup created.
    ///
    /// # Errors
    /// Returns [`ClusterError::Foreign`] if recoup did not create the cluster.
    async fn delete(&self, name: &str, progress: Progress<'_>) -> Result<(), ClusterError>;
}

/// Locks and reaches a cluster by name. Unlike [`Provider::obtain`], this does not need a healthy cluster.
#[async_trait]
pub trait ClusterAccess: Send + Sync {
    /// Acquires the cluster's lock. Only the holder may inject faults, or undo the faults of other runs. The
    /// lock is released when it is dropped or its process dies.
    ///
    /// # Errors
    /// Returns [`ClusterError::InUse`] with the current holder, or [`ClusterError::NoSuchCluster`].
    async fn lock(&self, cluster: &str, holder: &Holder) -> Result<Arc<dyn ClusterLock>, ClusterError>;

    /// Identifies the cluster that has this name now. Changes nothing. `None` if the name is enough.
    async fn identity(&self, _cluster: &str) -> Result<Option<ClusterIdentity>, ClusterError> {
        Ok(None)
    }

    /// Returns the configuration of a `kube::Client` for the cluster.
    async fn client_config(&self, cluster: &str) -> Result<kube::Config, ClusterError> {
        Err(ClusterError::Missing {
            missing: format!("cluster {cluster} is simulated and has no Kubernetes API"),
            remedy: "use a real cluster".to_owned(),
        })
    }

    /// Returns an admin kubeconfig to hand to the user, or `None` if the provider does not issue kubeconfigs.
    async fn kubeconfig(&self, _cluster: &str) -> Result<Option<String>, ClusterError> {
        Ok(None)
    }

    /// Returns access to the cluster's API, for undoing leftover changes. Connects lazily where possible.
    async fn objects(&self, cluster: &str) -> Result<Arc<dyn Objects>, ClusterError>;

    /// Returns access to the cluster's nodes, for undoing leftover faults without the Kubernetes API.
    async fn nodes(&self, cluster: &str) -> Result<Arc<dyn Nodes>, ClusterError>;
}

/// Finds and removes what a killed recoup process left behind: partial clusters, faults and API objects.
#[async_trait]
pub trait ClusterRecovery: Send + Sync {
    /// Deletes a cluster that a dead process created with this token, and kills processes that are still creating it.
    /// Keeps a cluster with another token or none, and a complete one unless `even_complete` is set.
    ///
    /// # Errors
    /// Fails if parts of the cluster remain.
    async fn discard(
        &self,
        name: &str,
        token: &str,
        even_complete: bool,
        progress: Progress<'_>,
    ) -> Result<Discarded, ClusterError>;

    /// Lists the names and tokens of the clusters whose creation by recoup was interrupted.
    async fn unfinished(&self) -> Result<Vec<(String, String)>, ClusterError>;

    /// Whether recoup created the cluster, or recorded on it that something is left to undo. The check is
    /// read-only, and starts nothing on the cluster.
    async fn has_traces(&self, _cluster: &str) -> Result<bool, ClusterError> {
        Ok(true)
    }

    /// Reads the pending undos that any run recorded on the cluster's nodes, including paused and stopped
    /// nodes.
    async fn noted_undos(&self, cluster: &str) -> Result<Vec<NotedUndo>, ClusterError>;

    /// Deletes the API objects that a killed run left in a cluster that recoup did not create, and returns a
    /// message for each failure. Returns `None`, without using the API, if no run left any objects.
    async fn remove_leftover_objects(&self, cluster: &str) -> Result<Option<Vec<String>>, ClusterError>;
}
