//! The interface through which an experiment uses a cluster, independent of its provider.

use std::{collections::BTreeMap, ops::Range, sync::Arc, time::Duration};

use async_trait::async_trait;
use recoup_model::{
    action::{ActionReport, Capability},
    actions::DriverAction,
    cluster::{
        application::Scope,
        configuration::Configuration,
        membership::ListedMember,
        observation::{ContainerState, Endpoint, Failure, FailureClass, Observation, Observed},
        topology::Fingerprint,
    },
    faults::{LoadStep, LoadVerb},
    plan::ImageNodes,
    probes::Stream,
    record::{
        event::{RouteTime, SlowRequests, WatchEvent},
        processors::Processors,
    },
    streams::Streams,
    suite::WorkloadSpec,
};

use crate::{ClusterError, Nodes, Objects, application::Application, driver::Drivers, kubernetes::Watches};

pub use k8s_openapi;
pub use kube;
pub(crate) use recoup_node::LOAD_NAMESPACE;

/// One attempt at an observation.
#[derive(Clone, Copy, Debug)]
pub struct Attempt {
    /// Counts the attempts of a stream from 0. Write probes write this number, and it selects the API server.
    pub number: u64,
    /// Time limit of the attempt.
    pub timeout: Duration,
}

/// The result of deploying the canary pods and probers before an experiment.
#[derive(Clone, Debug, Default)]
pub struct Fixture {
    /// Problems found beforehand, each with the action taken (see `Event::Precondition`).
    pub preconditions: Vec<(String, String)>,
    /// Nodes from which the probes send no requests through the Service.
    pub unrouted: Vec<String>,
}

/// The probes' writes as they are read back after an experiment: the highest number by stream and slot.
pub type ReadBack = BTreeMap<String, BTreeMap<u64, u64>>;

/// Receives the events of a watcher; must not block.
pub type WatchCallback<'a> = &'a (dyn Fn(WatchEvent) + Send + Sync);

/// An API write by one instance of a leader-elected component. See
/// [`recoup_model::record::event::ComponentWrite`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditedWrite {
    /// The component's Lease.
    pub lease: String,
    /// The node of the instance.
    pub node: String,
    /// How long ago the API server received the request.
    pub ago: Duration,
    /// The API verb, for example `patch`.
    pub verb: String,
    /// The resource and object, for example `pods/binding default/web-1`.
    pub object: String,
}

/// The settings of a request load.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadSettings {
    /// The number of persistent connections, distributed round-robin over the API servers' own addresses.
    pub connections: u32,
    /// The size of each object, in bytes.
    pub size: u64,
    /// The number of objects that are created in advance, which the load reads, lists, watches and updates.
    pub objects: u32,
    /// The user that the requests impersonate.
    pub user: Option<String>,
}

impl LoadSettings {
    /// Returns the settings for one connection and the default number of one-byte objects.
    pub fn small() -> LoadSettings {
        LoadSettings { connections: 1, size: 1, objects: 32, user: None }
    }

    /// Returns the settings of a `load` step.
    pub fn of(load: &LoadStep) -> LoadSettings {
        let objects = load.objects.unwrap_or(LoadSettings::small().objects);
        LoadSettings { connections: load.connections, size: load.size.0, objects, user: load.user.clone() }
    }
}

/// Time limit of [`Cluster::load`]: removing a namespace takes seconds, or longer with a busy controller-manager.
pub const LOAD_SETUP_TIMEOUT: Duration = Duration::from_secs(90);

/// One request of a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoadRequest {
    /// The zero-based index of the connection to use.
    pub connection: u32,
    /// The API verb.
    pub verb: LoadVerb,
    /// The sequence number of the request within the load.
    pub number: u64,
}

/// Sends the requests of one load, whose objects exist and whose connections are open.
#[async_trait]
pub trait LoadTarget: Send + Sync {
    /// Sends one request and waits for the response. Many calls may be in flight, and any may be cancelled.
    ///
    /// # Errors
    /// Returns the failure of the request. Its class is `Observer` if the request was never sent.
    async fn send(&self, request: LoadRequest) -> Result<(), Failure>;

    /// The number of objects that loads have created and not deleted.
    async fn left(&self) -> Result<u64, Failure>;

    /// Returns the interface for creating Services in the load's namespace, or `None` if that is not
    /// supported.
    fn services(&self) -> Option<&dyn ServiceTarget> {
        None
    }
}

/// Creates and deletes numbered Services.
#[async_trait]
pub trait ServiceTarget: Send + Sync {
    /// Creates Services concurrently, each with this number of endpoints. The endpoints are either one canary
    /// pod or several addresses without pods.
    async fn create(&self, numbers: Range<u32>, endpoints: u32) -> Result<(), ClusterError>;

    /// Deletes Services concurrently, and ignores those that do not exist.
    async fn remove(&self, _numbers: Range<u32>) -> Result<(), ClusterError> {
        Ok(())
    }

    /// Does the unmeasured preparation for [`ServiceTarget::time`] with these numbers.
    async fn prepare(&self, _numbers: Range<u32>) -> Result<(), ClusterError> {
        Ok(())
    }

    /// Creates another Service backed by a pod, and measures how long each node takes to get a response from
    /// it, up to `limit`. Skips nodes that cannot reach the pod directly either.
    async fn time(&self, number: u32, limit: Duration) -> Result<BTreeMap<String, RouteTime>, ClusterError>;

    /// Repeats the requests to a Service that [`ServiceTarget::time`] created, and returns the nodes that get
    /// no response within `limit`.
    async fn unanswered(&self, _number: u32, _limit: Duration) -> Result<Vec<String>, ClusterError> {
        Ok(Vec::new())
    }

    /// How long after the first change older connections may still be closed because of that change.
    fn draining(&self) -> Duration {
        Duration::ZERO
    }
}

/// Performs the observations of probe streams on a cluster.
#[async_trait]
pub trait Observer: Send + Sync {
    /// Returns the cluster's versions, host details and visible nodes.
    fn fingerprint(&self) -> &Fingerprint;

    /// Returns the watches on the cluster's objects, or `None` for a simulated cluster.
    fn watches(&self) -> Option<&Watches> {
        None
    }

    /// Makes one attempt at one observation.
    ///
    /// # Errors
    /// Returns the failure of the attempt. Its class is `Observer` if the cause lies with recoup, not the
    /// cluster.
    async fn observe(&self, observation: &Observation, attempt: Attempt) -> Result<Observed, Failure>;
}

/// A cluster that exists.
///
/// All methods may be called from many tasks at once. None of them retries. Only [`Cluster::fixture`], [`Cluster::declare`],
/// [`Cluster::load_image`], [`Cluster::load`], [`Cluster::request_slowly`], [`Cluster::read_back_api`],
/// [`Cluster::read_back_etcd`] and [`Cluster::health`] may take longer than a few seconds. Unless documented otherwise,
/// a method fails if there is no response or the API rejects the request.
#[async_trait]
pub trait Cluster: Observer + Nodes + Objects {
    /// Returns the capabilities of the cluster, which determine the faults that recoup can inject.
    fn capabilities(&self) -> &[Capability];

    /// Deploys the canary pods (a namespace, a Deployment and a Service) and one prober per node, and waits
    /// until every node can reach the Service. Also removes what the probes of an earlier experiment wrote.
    ///
    /// If the cluster forbids `hostNetwork` pods, there are no probers and no requests to the canary pods.
    ///
    /// # Errors
    /// Fails as soon as a cause is permanent, with [`ClusterError::Blocked`] if the cause would affect any
    /// `workload`. Otherwise reports what is still missing after two minutes.
    async fn fixture(&self, workload: &WorkloadSpec) -> Result<Fixture, ClusterError>;

    /// Whether the cluster supports an observation. Call this after [`Self::fixture`].
    fn observes(&self, _observation: &Observation) -> bool {
        true
    }

    /// Resolves the targets of the user's `declared` streams, and waits for a first response on each.
    /// `streams` are the streams of the plan. A `reconcile` stream starts changing its field with this call.
    ///
    /// # Errors
    /// Returns [`ClusterError::Stream`] within a minute, with the last failure of a stream that does not
    /// work.
    async fn declare(&self, declared: &Streams, _streams: &[Stream]) -> Result<(), ClusterError> {
        let why = "declared streams need a real cluster".to_owned();
        declared.keys().next().map_or(Ok(()), |name| Err(ClusterError::Stream { name: name.clone(), why }))
    }

    /// Returns a handle to the user's application for one experiment, without sending a request. Returns
    /// `None` if the cluster cannot run applications.
    fn application(&self, _scope: Scope) -> Option<Arc<dyn Application>> {
        None
    }

    /// Returns a Pod manifest with recoup's image that the cluster admits. Call this after [`Self::fixture`].
    fn pod_template(&self) -> serde_json::Value {
        serde_json::Value::Null
    }

    /// Returns the workers on which no additional canary pod can be scheduled, each with the reason. Call
    /// this after [`Self::fixture`]. It can take ten seconds.
    async fn closed_workers(&self) -> Vec<(String, String)> {
        Vec::new()
    }

    /// Copies a local Docker image to the nodes that lack this build of it. Returns false if recoup cannot
    /// copy images to the nodes, which must then pull the image.
    async fn load_image(&self, _image: &str, _nodes: ImageNodes) -> Result<bool, ClusterError> {
        Ok(false)
    }

    /// Runs an operation through the vendor's driver, if the provider allows that driver.
    async fn operate(&self, action: &DriverAction) -> Result<ActionReport, ClusterError> {
        Drivers::default().operate(action).await
    }

    /// Creates the objects for a request load in a dedicated namespace, and opens the load's connections.
    async fn load(&self, wanted: &LoadSettings) -> Result<Arc<dyn LoadTarget>, ClusterError>;

    /// Sends `count` concurrent requests through the ingress controller, and waits for all responses. The
    /// canary pods delay each response by `takes`.
    ///
    /// # Errors
    /// Fails if the canary pods have no Ingress, or if their request counters cannot be read.
    async fn request_slowly(&self, _count: u32, _takes: Duration) -> Result<SlowRequests, Failure> {
        Err(Failure::new(FailureClass::Observer, "there is no ingress controller"))
    }

    /// Reads back through one API server what all API write streams wrote (see `Observation::ApiWrite`).
    async fn read_back_api(&self, through: &Endpoint) -> Result<ReadBack, Failure>;

    /// Reads back through one etcd member what all members' put streams wrote; the slot is the number itself.
    async fn read_back_etcd(&self, member: &str) -> Result<ReadBack, Failure>;

    /// Returns the settings that determine recovery times, as they were when recoup connected.
    fn configuration(&self) -> &Configuration;

    /// Reads the settings again, because a step may have changed flags since recoup connected.
    ///
    /// # Errors
    /// Fails if the nodes cannot be found. A setting that cannot be read is listed in the result's
    /// `warnings`.
    async fn configuration_now(&self) -> Result<Configuration, ClusterError>;

    /// Watches the write probes' objects through one API server, from the given revision or after an initial list,
    /// until the watch closes. Reports everything except [`WatchEvent::Closed`].
    ///
    /// # Errors
    /// Returns the reason why the watch stopped, unless the server closed it normally.
    async fn watch(
        &self,
        through: &Endpoint,
        after: Option<u64>,
        tell: WatchCallback<'_>,
    ) -> Result<(), Failure>;

    /// Reads the recent writes of leader-elected components from the audit logs of all API servers, in order
    /// of arrival. Excludes the writes for leader election itself.
    ///
    /// # Errors
    /// Fails if the logs cannot be read, or if the cluster lacks [`Capability::AuditLog`].
    async fn component_writes(&self, last: Duration) -> Result<Vec<AuditedWrite>, Failure>;

    /// Reads the CPU usage of the host that runs the nodes. The engine fills in `harness_ms`. Returns `None`
    /// unless the nodes and this process share one host.
    async fn processors(&self) -> Result<Option<Processors>, ClusterError>;

    /// Returns the nodes whose kubelet would apply a restart back-off, each with the reason. That is the case
    /// if a container of a static pod, kube-proxy or a canary pod exited within the last ten minutes, and the
    /// kubelet has not restarted since.
    async fn in_backoff(&self) -> Result<Vec<(String, String)>, Failure>;

    /// Lists the running containers of static pods, other kube-system pods and canary pods.
    async fn containers(&self) -> Result<Vec<ContainerState>, Failure>;

    /// Describes each of the [`Self::containers`] that its kubelet has begun to stop.
    async fn stopping_containers(&self) -> Vec<String> {
        Vec::new()
    }

    /// Deletes the objects of fixtures and loads from a cluster that recoup did not create. Does nothing on
    /// recoup's own clusters. Returns a message for each failed deletion.
    async fn remove_own_objects(&self) -> Vec<String>;

    /// Reads etcd's member list from the first member that responds.
    ///
    /// # Errors
    /// Returns the last member's failure if no member responds.
    async fn etcd_members(&self) -> Result<Vec<ListedMember>, Failure>;

    /// Describes all current problems of the cluster. The list is empty if the cluster is healthy. Problems
    /// are:
    ///
    /// - nodes or API servers that are not ready, and etcd members without a leader;
    /// - expired Leases, and missing standby instances or canary pods;
    /// - containers that are being stopped, and a kube-proxy that is still restarting with new settings.
    async fn health(&self) -> Vec<String>;
}
