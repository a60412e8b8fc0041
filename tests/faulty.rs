//! Wraps a cluster in an interceptor that misbehaves on purpose, to test how the harness reacts.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use recoup_clusters::{
    Attempt, AuditedWrite, Cluster, ClusterAccess, ClusterError, ClusterHealth, ClusterLock, ClusterRecovery,
    ClusterRequest, Discarded, Fixture, Fixtures, Holder, ListedCluster, LoadGenerator, LoadSettings,
    LoadTarget, Nodes, NotedUndo, Objects, Observer, Progress, Provider, ReadBack, WatchCallback,
    WriteHistory,
    application::{Application, Component},
    sim::SimProvider,
};
use recoup_model::{
    action::{ActionReport, Capability, NodeAction},
    actions::{ApiAction, ApiReport, DriverAction},
    cluster::{
        accepted_risks::AcceptedRisk,
        application::Scope,
        configuration::Configuration,
        discovery::Discovery,
        function::ClusterFunction,
        inventory::Inventory,
        membership::ListedMember,
        observation::{ContainerState, Endpoint, Failure, Observation, Observed},
        quorum::Voters,
        risk::Inspection,
        topology::{Fingerprint, ProviderKind},
    },
    plan::ImageNodes,
    probes::Stream,
    record::{event::SlowRequests, processors::Processors},
    streams::Streams,
    suite::WorkloadSpec,
};

/// Intercepts calls from the harness to a cluster. By default, each method forwards the call unchanged.
#[async_trait]
pub trait Interceptor: Send + Sync {
    /// Called when the harness obtains a cluster.
    fn obtained(&self, _cluster: &Arc<dyn Cluster>) {}

    /// Called when the harness acquires a lock. The harness uses the returned lock instead.
    fn locked(&self, lock: Arc<dyn ClusterLock>) -> Arc<dyn ClusterLock> {
        lock
    }

    /// See [`Nodes::act`].
    ///
    /// # Errors
    /// The wrapped call's error, or an injected one.
    async fn act(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        nodes.act(node, action).await
    }

    /// See [`Objects::request`].
    ///
    /// # Errors
    /// The wrapped call's error, or an injected one.
    async fn request(&self, api: &dyn Objects, action: &ApiAction) -> Result<ApiReport, Failure> {
        api.request(action).await
    }

    /// See [`Cluster::operate`].
    ///
    /// # Errors
    /// The wrapped call's error, or an injected one.
    async fn operate(
        &self,
        cluster: &Arc<dyn Cluster>,
        action: &DriverAction,
    ) -> Result<ActionReport, ClusterError> {
        cluster.operate(action).await
    }

    /// See [`Fixtures::fixture`].
    ///
    /// # Errors
    /// The wrapped call's error, or an injected one.
    async fn fixture(
        &self,
        cluster: &Arc<dyn Cluster>,
        workload: &WorkloadSpec,
    ) -> Result<Fixture, ClusterError> {
        cluster.fixture(workload).await
    }

    /// See [`Cluster::application`].
    fn application(&self, cluster: &Arc<dyn Cluster>, scope: Scope) -> Option<Arc<dyn Application>> {
        cluster.application(scope)
    }

    /// See [`ClusterHealth::inventory`].
    ///
    /// # Errors
    /// The wrapped call's error, or an injected one.
    async fn inventory(&self, cluster: &Arc<dyn Cluster>) -> Result<Inventory, ClusterError> {
        cluster.inventory().await
    }

    /// See [`ClusterHealth::voters`].
    async fn voters(&self, cluster: &Arc<dyn Cluster>) -> Voters {
        cluster.voters().await
    }

    /// See [`Fixtures::closed_workers`].
    async fn closed_workers(&self, cluster: &Arc<dyn Cluster>) -> Vec<(String, String)> {
        cluster.closed_workers().await
    }

    /// See [`ClusterHealth::stopping_containers`].
    async fn stopping_containers(&self, cluster: &Arc<dyn Cluster>) -> Vec<String> {
        cluster.stopping_containers().await
    }

    /// See [`Observer::observe`].
    ///
    /// # Errors
    /// The wrapped call's error, or an injected one.
    async fn observe(
        &self,
        cluster: &Arc<dyn Cluster>,
        observation: &Observation,
        attempt: Attempt,
    ) -> Result<Observed, Failure> {
        cluster.observe(observation, attempt).await
    }

    /// See [`WriteHistory::read_back_api`].
    ///
    /// # Errors
    /// The wrapped call's error, or an injected one.
    async fn read_back_api(
        &self,
        cluster: &Arc<dyn Cluster>,
        through: &Endpoint,
    ) -> Result<ReadBack, Failure> {
        cluster.read_back_api(through).await
    }

    /// See [`WriteHistory::read_back_etcd`].
    ///
    /// # Errors
    /// The wrapped call's error, or an injected one.
    async fn read_back_etcd(&self, cluster: &Arc<dyn Cluster>, member: &str) -> Result<ReadBack, Failure> {
        cluster.read_back_etcd(member).await
    }

    /// See [`WriteHistory::watch`].
    ///
    /// # Errors
    /// The wrapped call's error, or an injected one.
    async fn watch(
        &self,
        cluster: &Arc<dyn Cluster>,
        through: &Endpoint,
        after: Option<u64>,
        notify: WatchCallback<'_>,
    ) -> Result<(), Failure> {
        cluster.watch(through, after, notify).await
    }

    /// See [`WriteHistory::component_writes`].
    ///
    /// # Errors
    /// The wrapped call's error, or an injected one.
    async fn component_writes(
        &self,
        cluster: &Arc<dyn Cluster>,
        last: Duration,
    ) -> Result<Vec<AuditedWrite>, Failure> {
        cluster.component_writes(last).await
    }

    /// See [`LoadGenerator::load`].
    ///
    /// # Errors
    /// The wrapped call's error, or an injected one.
    async fn load(
        &self,
        cluster: &Arc<dyn Cluster>,
        requested: &LoadSettings,
    ) -> Result<Arc<dyn LoadTarget>, ClusterError> {
        cluster.load(requested).await
    }

    /// See [`Observer::processors`].
    ///
    /// # Errors
    /// The wrapped call's error, or an injected one.
    async fn processors(&self, cluster: &Arc<dyn Cluster>) -> Result<Option<Processors>, ClusterError> {
        cluster.processors().await
    }

    /// Changes the result of [`Fixtures::open_functions`].
    fn discovered(&self, _: &mut Discovery) {}

    /// See [`Fixtures::remove_own_objects`].
    async fn remove_own_objects(&self, cluster: &Arc<dyn Cluster>) -> Vec<String> {
        cluster.remove_own_objects().await
    }

    /// See [`ClusterHealth::health`].
    async fn health(&self, cluster: &Arc<dyn Cluster>) -> Vec<String> {
        cluster.health().await
    }
}

/// How an intercepted action is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interception {
    /// The action is performed normally.
    None,
    /// The action is skipped, but reported as successful.
    Swallow,
    /// The call panics.
    Panic,
    /// The call fails.
    Fail,
}

/// An interceptor that handles each action independently.
struct ActionInterceptor<F>(F);

#[async_trait]
impl<F: Fn(&NodeAction) -> Interception + Send + Sync> Interceptor for ActionInterceptor<F> {
    /// An action is performed only if its future is awaited.
    async fn act(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        match (self.0)(action) {
            Interception::None => nodes.act(node, action).await,
            Interception::Swallow => Ok(ActionReport::default()),
            Interception::Panic => panic!("a panic on purpose: {}", action.name()),
            Interception::Fail => Err(ClusterError::NoSuchNode(node.to_owned())),
        }
    }
}

/// Wraps another provider's clusters in an interceptor.
pub struct FaultyProvider {
    inner: Arc<dyn Provider>,
    interceptor: Arc<dyn Interceptor>,
}

impl FaultyProvider {
    /// Wraps the simulation. `intercept` decides how each node action is handled.
    pub fn new(
        sim: &Arc<SimProvider>,
        intercept: impl Fn(&NodeAction) -> Interception + Send + Sync + 'static,
    ) -> Arc<FaultyProvider> {
        FaultyProvider::with(Arc::<SimProvider>::clone(sim), Arc::new(ActionInterceptor(intercept)))
    }

    /// Wraps any provider.
    pub fn with(inner: Arc<dyn Provider>, interceptor: Arc<dyn Interceptor>) -> Arc<FaultyProvider> {
        Arc::new(FaultyProvider { inner, interceptor })
    }
}

#[async_trait]
impl Provider for FaultyProvider {
    fn kind(&self) -> ProviderKind {
        self.inner.kind()
    }

    async fn usable(&self, requested: &ClusterRequest) -> Result<(), ClusterError> {
        self.inner.usable(requested).await
    }

    async fn list(&self) -> Result<Vec<ListedCluster>, ClusterError> {
        self.inner.list().await
    }

    async fn obtain(
        &self,
        requested: &ClusterRequest,
        progress: Progress<'_>,
    ) -> Result<(Arc<dyn Cluster>, bool), ClusterError> {
        let (inner, created) = self.inner.obtain(requested, progress).await?;
        self.interceptor.obtained(&inner);
        Ok((Arc::new(Faulty { inner, interceptor: Arc::clone(&self.interceptor) }), created))
    }

    async fn delete(&self, name: &str, progress: Progress<'_>) -> Result<(), ClusterError> {
        self.inner.delete(name, progress).await
    }
}

#[async_trait]
impl ClusterAccess for FaultyProvider {
    async fn lock(&self, cluster: &str, holder: &Holder) -> Result<Arc<dyn ClusterLock>, ClusterError> {
        self.inner.lock(cluster, holder).await.map(|lock| self.interceptor.locked(lock))
    }

    async fn identity(
        &self,
        cluster: &str,
    ) -> Result<Option<recoup_clusters::ClusterIdentity>, ClusterError> {
        self.inner.identity(cluster).await
    }

    async fn objects(&self, cluster: &str) -> Result<Arc<dyn Objects>, ClusterError> {
        let inner = self.inner.objects(cluster).await?;
        Ok(Arc::new(FaultyObjects { inner, interceptor: Arc::clone(&self.interceptor) }))
    }

    async fn nodes(&self, cluster: &str) -> Result<Arc<dyn Nodes>, ClusterError> {
        let inner = self.inner.nodes(cluster).await?;
        Ok(Arc::new(FaultyNodes { inner, interceptor: Arc::clone(&self.interceptor) }))
    }
}

#[async_trait]
impl ClusterRecovery for FaultyProvider {
    async fn discard(
        &self,
        name: &str,
        token: &str,
        even_complete: bool,
        progress: Progress<'_>,
    ) -> Result<Discarded, ClusterError> {
        self.inner.discard(name, token, even_complete, progress).await
    }

    async fn unfinished(&self) -> Result<Vec<(String, String)>, ClusterError> {
        self.inner.unfinished().await
    }

    async fn has_traces(&self, cluster: &str) -> Result<bool, ClusterError> {
        self.inner.has_traces(cluster).await
    }

    async fn noted_undos(&self, cluster: &str) -> Result<Vec<NotedUndo>, ClusterError> {
        self.inner.noted_undos(cluster).await
    }

    async fn remove_leftover_objects(&self, cluster: &str) -> Result<Option<Vec<String>>, ClusterError> {
        self.inner.remove_leftover_objects(cluster).await
    }
}

struct FaultyNodes {
    inner: Arc<dyn Nodes>,
    interceptor: Arc<dyn Interceptor>,
}

#[async_trait]
impl Nodes for FaultyNodes {
    async fn act(&self, node: &str, action: &NodeAction) -> Result<ActionReport, ClusterError> {
        self.interceptor.act(&self.inner, node, action).await
    }
}

struct FaultyObjects {
    inner: Arc<dyn Objects>,
    interceptor: Arc<dyn Interceptor>,
}

#[async_trait]
impl Objects for FaultyObjects {
    async fn request(&self, action: &ApiAction) -> Result<ApiReport, Failure> {
        self.interceptor.request(&*self.inner, action).await
    }
}

struct Faulty {
    inner: Arc<dyn Cluster>,
    interceptor: Arc<dyn Interceptor>,
}

#[async_trait]
impl Nodes for Faulty {
    async fn act(&self, node: &str, action: &NodeAction) -> Result<ActionReport, ClusterError> {
        let nodes: Arc<dyn Nodes> = Arc::<dyn Cluster>::clone(&self.inner);
        self.interceptor.act(&nodes, node, action).await
    }
}

#[async_trait]
impl Objects for Faulty {
    async fn request(&self, action: &ApiAction) -> Result<ApiReport, Failure> {
        self.interceptor.request(&*self.inner, action).await
    }
}

#[async_trait]
impl Observer for Faulty {
    fn fingerprint(&self) -> &Fingerprint {
        self.inner.fingerprint()
    }

    async fn processors(&self) -> Result<Option<Processors>, ClusterError> {
        self.interceptor.processors(&self.inner).await
    }

    async fn observe(&self, observation: &Observation, attempt: Attempt) -> Result<Observed, Failure> {
        self.interceptor.observe(&self.inner, observation, attempt).await
    }
}

#[async_trait]
impl Cluster for Faulty {
    fn capabilities(&self) -> &[Capability] {
        self.inner.capabilities()
    }

    fn observes(&self, observation: &Observation) -> bool {
        self.inner.observes(observation)
    }

    fn configuration(&self) -> &Configuration {
        self.inner.configuration()
    }

    async fn configuration_now(&self) -> Result<Configuration, ClusterError> {
        self.inner.configuration_now().await
    }

    fn application(&self, scope: Scope) -> Option<Arc<dyn Application>> {
        self.interceptor.application(&self.inner, scope)
    }

    async fn operate(&self, action: &DriverAction) -> Result<ActionReport, ClusterError> {
        self.interceptor.operate(&self.inner, action).await
    }
}

#[async_trait]
impl Fixtures for Faulty {
    async fn open_functions(
        &self,
        functions: &[ClusterFunction],
        streams: &[Stream],
        accepted: &[AcceptedRisk],
        target: Option<&str>,
    ) -> Discovery {
        let mut discovery: Discovery = self.inner.open_functions(functions, streams, accepted, target).await;
        self.interceptor.discovered(&mut discovery);
        discovery
    }

    async fn fixture(&self, workload: &WorkloadSpec) -> Result<Fixture, ClusterError> {
        self.interceptor.fixture(&self.inner, workload).await
    }

    async fn declare(&self, declared: &Streams, streams: &[Stream]) -> Result<(), ClusterError> {
        self.inner.declare(declared, streams).await
    }

    async fn closed_workers(&self) -> Vec<(String, String)> {
        self.interceptor.closed_workers(&self.inner).await
    }

    async fn load_image(&self, image: &str, nodes: ImageNodes) -> Result<bool, ClusterError> {
        self.inner.load_image(image, nodes).await
    }

    async fn remove_own_objects(&self) -> Vec<String> {
        self.interceptor.remove_own_objects(&self.inner).await
    }
}

#[async_trait]
impl ClusterHealth for Faulty {
    async fn inspect(&self) -> Option<Inspection> {
        self.inner.inspect().await
    }

    async fn inventory(&self) -> Result<Inventory, ClusterError> {
        self.interceptor.inventory(&self.inner).await
    }

    async fn voters(&self) -> Voters {
        self.interceptor.voters(&self.inner).await
    }

    async fn down_components(&self) -> Vec<(Component, String)> {
        self.inner.down_components().await
    }

    async fn health(&self) -> Vec<String> {
        self.interceptor.health(&self.inner).await
    }

    async fn containers(&self) -> Result<Vec<ContainerState>, Failure> {
        self.inner.containers().await
    }

    async fn stopping_containers(&self) -> Vec<String> {
        self.interceptor.stopping_containers(&self.inner).await
    }

    async fn in_backoff(&self) -> Result<Vec<(String, String)>, Failure> {
        self.inner.in_backoff().await
    }

    async fn etcd_members(&self) -> Result<Vec<ListedMember>, Failure> {
        self.inner.etcd_members().await
    }
}

#[async_trait]
impl WriteHistory for Faulty {
    async fn read_back_api(&self, through: &Endpoint) -> Result<ReadBack, Failure> {
        self.interceptor.read_back_api(&self.inner, through).await
    }

    async fn read_back_etcd(&self, member: &str) -> Result<ReadBack, Failure> {
        self.interceptor.read_back_etcd(&self.inner, member).await
    }

    async fn watch(
        &self,
        through: &Endpoint,
        after: Option<u64>,
        notify: WatchCallback<'_>,
    ) -> Result<(), Failure> {
        self.interceptor.watch(&self.inner, through, after, notify).await
    }

    async fn component_writes(&self, last: Duration) -> Result<Vec<AuditedWrite>, Failure> {
        self.interceptor.component_writes(&self.inner, last).await
    }
}

#[async_trait]
impl LoadGenerator for Faulty {
    async fn load(&self, requested: &LoadSettings) -> Result<Arc<dyn LoadTarget>, ClusterError> {
        self.interceptor.load(&self.inner, requested).await
    }

    async fn request_slowly(&self, count: u32, takes: Duration) -> Result<SlowRequests, Failure> {
        self.inner.request_slowly(count, takes).await
    }
}
