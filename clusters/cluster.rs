//! What an experiment sees of a cluster, whatever its provider.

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

/// The workload and probe helpers that an experiment finds in place.
#[derive(Clone, Debug, Default)]
pub struct Fixture {
    /// Problems found beforehand, each with the action taken (see `Event::Precondition`).
    pub preconditions: Vec<(String, String)>,
    /// Nodes whose route through the Service is left out of the probes.
    pub unrouted: Vec<String>,
}

/// Acknowledged writes as they are found afterwards: the highest number by stream and slot.
pub type ReadBack = BTreeMap<String, BTreeMap<u64, u64>>;

/// Receives the events of a watcher; must not block.
pub type WatchCallback<'a> = &'a (dyn Fn(WatchEvent) + Send + Sync);

/// A write of an instance of a lease-holding component; see [`recoup_model::record::event::ComponentWrite`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditedWrite {
    /// The component's Lease.
    pub lease: String,
    /// The node of the instance.
    pub node: String,
    /// How long ago the API server received it.
    pub ago: Duration,
    /// As in `patch`.
    pub verb: String,
    /// As in `pods/binding default/web-1`.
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
    /// The user whom its requests impersonate.
    pub user: Option<String>,
}

impl LoadSettings {
    /// One connection, and the usual number of tiny objects.
    pub fn small() -> LoadSettings {
        LoadSettings { connections: 1, size: 1, objects: 32, user: None }
    }

    /// The settings of a step.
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
    /// The number of its connection, from 0.
    pub connection: u32,
    /// Its kind.
    pub verb: LoadVerb,
    /// Its number in the load.
    pub number: u64,
}

/// Sends the requests of one load, whose objects exist and whose connections are open.
#[async_trait]
pub trait LoadTarget: Send + Sync {
    /// Sends one request and waits for its answer. Many may be under way at once, and any may be dropped.
    ///
    /// # Errors
    /// Why it was not answered successfully; the observer's failure if it was not sent.
    async fn send(&self, request: LoadRequest) -> Result<(), Failure>;

    /// The number of objects that loads have created and not deleted.
    async fn left(&self) -> Result<u64, Failure>;

    /// Creates Services in the load's namespace; none where that is not possible.
    fn services(&self) -> Option<&dyn ServiceTarget> {
        None
    }
}

/// Creates and deletes numbered Services.
#[async_trait]
pub trait ServiceTarget: Send + Sync {
    /// Creates Services, many at a time, each with this number of endpoints: a pod of the workload, or several
    /// addresses without pods.
    async fn create(&self, numbers: Range<u32>, endpoints: u32) -> Result<(), ClusterError>;

    /// Deletes Services, many at a time. Some may not exist.
    async fn remove(&self, _numbers: Range<u32>) -> Result<(), ClusterError> {
        Ok(())
    }

    /// Does the unmeasured preparation for [`ServiceTarget::time`] with these numbers.
    async fn prepare(&self, _numbers: Range<u32>) -> Result<(), ClusterError> {
        Ok(())
    }

    /// Creates another Service with a pod as its endpoint, and requests it from every node until it answers, for at
    /// most `limit`. Leaves out nodes that cannot reach the pod directly either.
    async fn time(&self, number: u32, limit: Duration) -> Result<BTreeMap<String, RouteTime>, ClusterError>;

    /// Repeats the requests to a Service that [`ServiceTarget::time`] has created, and returns the nodes that get no
    /// answer within `limit`.
    async fn unanswered(&self, _number: u32, _limit: Duration) -> Result<Vec<String>, ClusterError> {
        Ok(Vec::new())
    }

    /// How long after the first change older connections may still be closed because of that change.
    fn draining(&self) -> Duration {
        Duration::ZERO
    }
}

/// Answers questions about a cluster.
#[async_trait]
pub trait Observer: Send + Sync {
    /// Its versions, its machine, and the nodes that can be seen.
    fn fingerprint(&self) -> &Fingerprint;

    /// The watches of its objects. A simulated cluster has none.
    fn watches(&self) -> Option<&Watches> {
        None
    }

    /// One attempt at one observation.
    ///
    /// # Errors
    /// The failure of the observation; it has the class `Observer` if the cluster is not to blame.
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
    /// What can be done to its nodes.
    fn capabilities(&self) -> &[Capability];

    /// Puts the workload in place (namespace, Deployment, Service, one prober per node), waits until it serves through
    /// every node's routes, and removes what an earlier experiment wrote. If the cluster allows no pods in the nodes'
    /// network, there are no probers, and requests to the workload are not observed.
    ///
    /// # Errors
    /// The cause as soon as it is final ([`ClusterError::Blocked`] if no other workload would fare better), else what is
    /// still missing after two minutes.
    async fn fixture(&self, workload: &WorkloadSpec) -> Result<Fixture, ClusterError>;

    /// Whether an observation is possible on this cluster; asked once the fixture is in place.
    fn observes(&self, _observation: &Observation) -> bool {
        true
    }

    /// Finds what the declared streams name, and waits until each of them has had an answer. `streams` are the plan's.
    /// A `reconcile` stream changes its field from now on.
    ///
    /// # Errors
    /// [`ClusterError::Stream`] with the last failure of a stream that does not work, within a minute.
    async fn declare(&self, declared: &Streams, _streams: &[Stream]) -> Result<(), ClusterError> {
        let why = "only real clusters have it".to_owned();
        declared.keys().next().map_or(Ok(()), |name| Err(ClusterError::Stream { name: name.clone(), why }))
    }

    /// The user's application during one experiment; none on a cluster that cannot have one. Sends no request.
    fn application(&self, _scope: Scope) -> Option<Arc<dyn Application>> {
        None
    }

    /// The manifest of a pod with recoup's image that this cluster accepts, once the fixture is in place.
    fn pod_template(&self) -> serde_json::Value {
        serde_json::Value::Null
    }

    /// The workers that take no further pod of the workload, each with the reason; asked once the fixture is in place.
    /// It may take ten seconds.
    async fn closed_workers(&self) -> Vec<(String, String)> {
        Vec::new()
    }

    /// Copies an image from this machine into those of the nodes that do not have it as it is here. False if the nodes cannot be
    /// reached that way, and must pull it.
    async fn load_image(&self, _image: &str, _nodes: ImageNodes) -> Result<bool, ClusterError> {
        Ok(false)
    }

    /// Asks the driver of the cluster's vendor, if its provider allows that one.
    async fn operate(&self, action: &DriverAction) -> Result<ActionReport, ClusterError> {
        Drivers::default().operate(action).await
    }

    /// Creates what a request load needs in a namespace of its own, and opens its connections.
    async fn load(&self, wanted: &LoadSettings) -> Result<Arc<dyn LoadTarget>, ClusterError>;

    /// Sends requests through the ingress controller, all at once, which the workload answers only after `takes`. Waits
    /// until each of them has been answered.
    ///
    /// # Errors
    /// If the workload has no Ingress, or its pods cannot be asked how many requests they got.
    async fn request_slowly(&self, _count: u32, _takes: Duration) -> Result<SlowRequests, Failure> {
        Err(Failure::new(FailureClass::Observer, "there is no ingress controller"))
    }

    /// Reads back through one API server what all API write streams wrote (see `Observation::ApiWrite`).
    async fn read_back_api(&self, through: &Endpoint) -> Result<ReadBack, Failure>;

    /// Reads back through one etcd member what all members' put streams wrote; the slot is the number itself.
    async fn read_back_etcd(&self, member: &str) -> Result<ReadBack, Failure>;

    /// The settings that determine recovery times, read when the cluster was connected to.
    fn configuration(&self) -> &Configuration;

    /// The current settings: flags may have been changed since.
    ///
    /// # Errors
    /// If the nodes cannot be found. A setting that cannot be read is listed in the result's `warnings`.
    async fn configuration_now(&self) -> Result<Configuration, ClusterError>;

    /// Watches the write probes' objects through one API server, from the given revision or after an initial list,
    /// until the watch ends. Reports everything except [`WatchEvent::Closed`].
    ///
    /// # Errors
    /// Why the watch ended, unless the server closed it normally.
    async fn watch(
        &self,
        through: &Endpoint,
        after: Option<u64>,
        tell: WatchCallback<'_>,
    ) -> Result<(), Failure>;

    /// The writes of lease-holding components through any API server, except for leader election, in order of arrival.
    /// They are read from the API servers' audit logs on the nodes.
    ///
    /// # Errors
    /// If the logs cannot be read, or there are none ([`Capability::AuditLog`]).
    async fn component_writes(&self, last: Duration) -> Result<Vec<AuditedWrite>, Failure>;

    /// CPU usage of the machine that the nodes run on; the engine fills in `harness_ms`. None if there is no such
    /// machine, or this process runs on another.
    async fn processors(&self) -> Result<Option<Processors>, ClusterError>;

    /// Nodes whose kubelet would delay the next restart of a container, each with the reason: a container of a static
    /// pod, of kube-proxy or of the workload has ended within the last ten minutes and since the kubelet began.
    async fn in_backoff(&self) -> Result<Vec<(String, String)>, Failure>;

    /// The current containers of static pods, of kube-system's other pods and of the workload.
    async fn containers(&self) -> Result<Vec<ContainerState>, Failure>;

    /// Those of [`Cluster::containers`] that their kubelet has begun to stop, a sentence each.
    async fn stopping_containers(&self) -> Vec<String> {
        Vec::new()
    }

    /// Removes what fixtures and loads have put into a cluster that recoup did not create; does nothing on recoup's own
    /// clusters. Returns a message for each thing that could not be removed.
    async fn remove_own_objects(&self) -> Vec<String>;

    /// etcd's member list, from the first member that answers.
    ///
    /// # Errors
    /// The last member's failure, if none answers.
    async fn etcd_members(&self) -> Result<Vec<ListedMember>, Failure>;

    /// Everything that is wrong with the cluster now: nodes or API servers not ready, members without leader, leases
    /// not renewed within their duration, missing standbys or pods of the workload, containers that are being stopped,
    /// and a kube-proxy that is still being restarted with other settings. Empty if it is healthy.
    async fn health(&self) -> Vec<String>;
}
