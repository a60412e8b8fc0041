//! The providers of clusters.

use std::{
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use async_trait::async_trait;
use futures::{FutureExt, future::BoxFuture};
use recoup_model::cluster::topology::ProviderKind;

use crate::{
    Cluster, ClusterError, Nodes, Objects, Profile,
    driver::Drivers,
    ownership::{ClusterLock, Holder, NotedUndo},
};

/// Receives a progress message for the user at each step.
pub type Progress<'a> = &'a (dyn Fn(String) + Send + Sync);

type Announce = dyn Fn(String) -> BoxFuture<'static, Result<(), ClusterError>> + Send + Sync;

/// The creation of a cluster: its token, and the process that is informed first, to clean up if its creator dies.
#[derive(Clone)]
pub struct ClusterCreation {
    /// The token of the cluster's containers.
    pub token: String,
    announce: Arc<Announce>,
}

impl ClusterCreation {
    /// `announce` gets the cluster's name right before anything is created, and can prevent it. Every container of the
    /// cluster has the token from its first moment on; it is unique and consists of letters, digits and `-`.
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
    /// If the announcement could not be recorded. The provider must then create nothing.
    pub async fn begins(&self, cluster: &str) -> Result<(), ClusterError> {
        (self.announce)(cluster.to_owned()).await
    }
}

impl Default for ClusterCreation {
    fn default() -> ClusterCreation {
        ClusterCreation::new(ClusterCreation::unique_token("made"), |_| async { Ok(()) })
    }
}

/// The result of [`Provider::discard`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Discarded {
    /// There was nothing of that name.
    Nothing,
    /// It is deleted.
    Deleted,
    /// It is complete, so it stays.
    Complete,
    /// It was not created with that token, so it stays.
    Foreign,
}

/// The cluster that a run needs.
#[derive(Clone)]
pub struct ClusterRequest {
    /// Its topology.
    pub profile: Profile,
    /// Its name; by default [`Profile::cluster_name`].
    pub name: String,
    /// The node image; none lets the provider choose.
    pub image: Option<String>,
    /// A Kubernetes version of clusters/versions.yaml, as in `1.33`.
    pub version: Option<String>,
    /// Use a cluster of that name even though recoup did not create it.
    pub adopt: bool,
    /// The IngressClass whose controller is tested; by default the only or the default one.
    pub ingress_class: Option<String>,
    /// The name of the steps' patches in `managedFields`, where recoup's own would give a game day's fault away.
    pub field_manager: Option<&'static str>,
    /// Seed of a simulated cluster's randomness.
    pub seed: u64,
    /// How the cluster is created if it does not exist.
    pub creation: ClusterCreation,
}

impl ClusterRequest {
    /// A cluster of the named profile; without a name it gets the default one.
    pub fn new(profile: &str, name: Option<String>) -> Result<ClusterRequest, ClusterError> {
        Ok(ClusterRequest::of(Profile::load(profile)?, name))
    }

    /// The same for a profile that is loaded.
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

/// A cluster as the list shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedCluster {
    /// Its name.
    pub name: String,
    /// The profile that recoup created it from; none if recoup did not create it.
    pub profile: Option<String>,
    /// Its nodes' names.
    pub nodes: Vec<String>,
}

/// Creates, adopts, lists and deletes clusters, and reaches their nodes even if the API is down. Unless documented
/// otherwise, a method fails if the provider does not answer or has no such cluster.
#[async_trait]
pub trait Provider: Send + Sync {
    /// Which provider this is.
    fn kind(&self) -> ProviderKind;

    /// The drivers that may run for its clusters.
    fn drivers(&self) -> Drivers {
        Drivers::default()
    }

    /// Checks that it can create clusters here and now. For kind: Docker answers, `kind` runs, there is a node image.
    ///
    /// # Errors
    /// What is missing, and what to do.
    async fn usable(&self, wanted: &ClusterRequest) -> Result<(), ClusterError>;

    /// Why its clusters cannot be what the profile describes; none if they can.
    fn lacks(&self, _profile: &Profile) -> Option<String> {
        None
    }

    /// All clusters of this provider, including those that recoup did not create.
    async fn list(&self) -> Result<Vec<ListedCluster>, ClusterError>;

    /// A healthy cluster: the one of that name if recoup created it (or `adopt` is set), else a new one. True if it is
    /// new.
    ///
    /// # Errors
    /// Why there is no such cluster. The message quotes kind's output, and says where the node logs are.
    async fn obtain(
        &self,
        wanted: &ClusterRequest,
        progress: Progress<'_>,
    ) -> Result<(Arc<dyn Cluster>, bool), ClusterError>;

    /// Deletes a cluster that recoup created.
    ///
    /// # Errors
    /// [`ClusterError::Foreign`] if recoup did not create it.
    async fn delete(&self, name: &str, progress: Progress<'_>) -> Result<(), ClusterError>;

    /// Deletes a cluster that a dead process created with this token, and kills processes that are still creating it.
    /// Keeps a cluster with another token or none, and a complete one unless `even_complete` is set.
    ///
    /// # Errors
    /// If some of it is still there.
    async fn discard(
        &self,
        name: &str,
        token: &str,
        even_complete: bool,
        progress: Progress<'_>,
    ) -> Result<Discarded, ClusterError>;

    /// Clusters whose creation by recoup was interrupted, with their tokens.
    async fn unfinished(&self) -> Result<Vec<(String, String)>, ClusterError>;

    /// Whether recoup has created the cluster, or has noted on it that something is left to undo. Changes nothing and
    /// starts nothing on it. True for a provider that lists only the cluster that the user named.
    async fn has_traces(&self, _cluster: &str) -> Result<bool, ClusterError> {
        Ok(true)
    }

    /// Takes the cluster's own lock, whose holder may inject faults and undo those of others. It is free again as
    /// soon as it is dropped or its process dies.
    ///
    /// # Errors
    /// [`ClusterError::InUse`] with who holds it; [`ClusterError::NoSuchCluster`].
    async fn lock(&self, cluster: &str, holder: &Holder) -> Result<Arc<dyn ClusterLock>, ClusterError>;

    /// The pending undos that are noted on the nodes of a cluster, by whatever run. They can be read from paused
    /// and stopped nodes, too.
    async fn noted_undos(&self, cluster: &str) -> Result<Vec<NotedUndo>, ClusterError>;

    /// Removes the objects that a killed run left in the API of a cluster that recoup did not create, and returns what
    /// could not be removed. None if no run has left any, which is known without the API.
    async fn remove_leftover_objects(&self, cluster: &str) -> Result<Option<Vec<String>>, ClusterError>;

    /// The settings of a `kube::Client` for a cluster's API.
    async fn client_config(&self, cluster: &str) -> Result<kube::Config, ClusterError> {
        Err(ClusterError::Missing {
            missing: format!("a Kubernetes API of {cluster}, which is simulated"),
            remedy: "use a real cluster".to_owned(),
        })
    }

    /// A kubeconfig of a cluster's administrator, for people; none if they have their own.
    async fn kubeconfig(&self, _cluster: &str) -> Result<Option<String>, ClusterError> {
        Ok(None)
    }

    /// The API of a cluster, to undo what is left in it. Connects at the first request, if it can wait that long.
    async fn objects(&self, cluster: &str) -> Result<Arc<dyn Objects>, ClusterError>;

    /// The nodes of a cluster, to undo what is left on them without the Kubernetes API.
    async fn nodes(&self, cluster: &str) -> Result<Arc<dyn Nodes>, ClusterError>;
}
