//! The interface through which an experiment uses a cluster, independent of its provider.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use recoup_model::{
    action::{ActionReport, Capability},
    actions::DriverAction,
    cluster::{
        accepted_risks::AcceptedRisk,
        application::Scope,
        configuration::Configuration,
        discovery::Discovery,
        drain::DrainLog,
        function::ClusterFunction,
        inventory::Inventory,
        membership::ListedMember,
        observation::{ContainerState, Endpoint, Failure, Observation, Observed},
        quorum::Voters,
        risk::Inspection,
        topology::Fingerprint,
    },
    plan::ImageNodes,
    probes::Stream,
    record::{event::WatchEvent, processors::Processors},
    streams::Streams,
    suite::WorkloadSpec,
    time::Offset,
};

use crate::{
    ClusterError, LoadGenerator, Nodes, Objects,
    application::{Application, Component},
    driver::Drivers,
    kubernetes::Watches,
};

pub use k8s_openapi;
pub use kube;
pub(crate) use recoup_node::LOAD_NAMESPACE;
pub use recoup_node::collection::{CollectedAttempt, Cursor};

/// The attempts that a sender pod has made by itself.
pub type CollectedAttempts = recoup_node::collection::Collected<Result<Observed, Failure>>;

/// One attempt at an observation.
#[derive(Clone, Copy, Debug)]
pub struct Attempt {
    /// Counts the attempts of a stream from 0. Write probes write this number, and it selects the API server.
    pub number: u64,
    /// Time limit of the attempt.
    pub timeout: Duration,
}

/// The result of deploying the echo pods and sender pods before an experiment.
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

/// Performs the observations of probe streams on a cluster.
#[async_trait]
pub trait Observer: Send + Sync {
    /// Returns the cluster's versions, host details and visible nodes.
    fn fingerprint(&self) -> &Fingerprint;

    /// Returns the watches on the cluster's objects, or `None` for a simulated cluster.
    fn watches(&self) -> Option<&Watches> {
        None
    }

    /// Reads the CPU usage of the host that runs the nodes. The engine fills in `harness_ms`. Returns `None`
    /// unless the nodes and this process share one host.
    ///
    /// # Errors
    /// If the nodes' CPU usage cannot be read.
    async fn processors(&self) -> Result<Option<Processors>, ClusterError> {
        Ok(None)
    }

    /// Makes one attempt at one observation.
    ///
    /// # Errors
    /// Returns the failure of the attempt. Its class is `Observer` if the cause lies with recoup, not the
    /// cluster.
    async fn observe(&self, observation: &Observation, attempt: Attempt) -> Result<Observed, Failure>;

    /// The node whose sender pod must repeat this observation by itself, because recoup cannot reach the sender pod
    /// during an API outage.
    fn measuring_node(&self, _observation: &Observation) -> Option<String> {
        None
    }

    /// Makes the sender pod on a [measuring node](Self::measuring_node) repeat `streams`, and returns the attempts
    /// after `cursor`. Without streams, the sender pod stops.
    async fn collect(
        &self,
        _node: &str,
        _streams: &[Stream],
        _cursor: Cursor,
    ) -> Result<CollectedAttempts, Failure> {
        Err(recoup_transport::failure::observer("this cluster has no measuring nodes"))
    }
}

/// The arguments of [`Cluster::drain`].
pub struct DrainRequest<'a> {
    /// The node, which is already cordoned.
    pub node: &'a str,
    /// For how long the drain may make no progress.
    pub limit: Duration,
    /// The entries that consent to evictions.
    pub accepted: &'a [AcceptedRisk],
    /// The clock of the run.
    pub now: &'a (dyn Fn() -> Offset + Sync),
    /// Receives what the drain does, or waits for.
    pub progress: &'a (dyn Fn(String) + Sync),
}

/// What limits recoup's own pods on a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodSupport {
    /// Whether the pods run a binary that recoup delivers through the API.
    pub is_delivered: bool,
    /// The reason if recoup cannot deliver its binary.
    pub undeliverable: Option<String>,
    /// The reason if the node agent cannot run.
    pub without_agent: Option<String>,
}

/// A connected cluster. Each supertrait covers one capability.
///
/// For all these traits, methods may be called from many tasks at once, and do not retry. Unless documented
/// otherwise, a method returns within a few seconds, and fails if there is no response or the API server
/// rejects the request.
#[async_trait]
pub trait Cluster:
    Observer + Nodes + Objects + Fixtures + ClusterHealth + WriteHistory + LoadGenerator
{
    /// Returns the capabilities of the cluster, which determine the faults that recoup can inject.
    fn capabilities(&self) -> &[Capability];

    /// Whether recoup reaches its pods on the nodes only through the API server. Without node agents, this is
    /// known after [`Fixtures::fixture`].
    fn has_private_nodes(&self) -> bool {
        false
    }

    /// What limits recoup's own pods.
    fn pod_support(&self) -> PodSupport {
        PodSupport::default()
    }

    /// Whether the cluster supports an observation. Call this after [`Fixtures::fixture`].
    fn observes(&self, _observation: &Observation) -> bool {
        true
    }

    /// Returns the settings that determine recovery times, as they were when recoup connected.
    fn configuration(&self) -> &Configuration;

    /// Reads the settings again, because a step may have changed flags since recoup connected.
    ///
    /// # Errors
    /// Fails if the nodes cannot be found. A setting that cannot be read is listed in the result's
    /// `warnings`.
    async fn configuration_now(&self) -> Result<Configuration, ClusterError>;

    /// Returns a handle to the user's application for one experiment, without sending a request. Returns
    /// `None` if the cluster cannot run applications.
    fn application(&self, _scope: Scope) -> Option<Arc<dyn Application>> {
        None
    }

    /// Checks that a node which a driver has just powered off does not respond. This takes a second if so.
    ///
    /// # Errors
    /// Returns [`ClusterError::WrongHost`] if the node still works.
    async fn confirm_power_off(&self, _node: &str) -> Result<(), ClusterError> {
        Ok(())
    }

    /// Watches the heartbeats of a node that a driver has powered off, and returns when the node is powered on.
    ///
    /// # Errors
    /// Returns [`ClusterError::WrongHost`] as soon as the node sends a heartbeat.
    async fn watch_power_off(&self, _node: &str) -> Result<(), ClusterError> {
        Ok(())
    }

    /// How long a machine may take from power-on until it responds. `None` if the nodes respond at once.
    fn boot_timeout(&self) -> Option<Duration> {
        None
    }

    /// Whether a machine that was powered on responds again. To call this repeatedly is to wait for its boot.
    async fn has_booted(&self, _node: &str) -> bool {
        true
    }

    /// Evicts the pods of a node, and waits for their replacements. This may take many minutes.
    ///
    /// # Errors
    /// If recoup cannot follow the pods, or lacks the RBAC permissions. A drain that hangs is not an error.
    async fn drain(&self, _request: &DrainRequest<'_>) -> Result<DrainLog, ClusterError> {
        Ok(DrainLog::default())
    }

    /// Runs an operation through the vendor's driver, if the provider allows that driver.
    async fn operate(&self, action: &DriverAction) -> Result<ActionReport, ClusterError> {
        Drivers::default().operate(action).await
    }
}

/// Deploys and removes the pods, images and streams that an experiment needs.
///
/// [`Self::fixture`], [`Self::declare`] and [`Self::load_image`] may take longer than a few seconds.
#[async_trait]
pub trait Fixtures: Send + Sync {
    /// Deploys the echo pods (a namespace, a Deployment and a Service) and one sender pod per node, and waits
    /// until every node can reach the Service. Also removes what the probes of an earlier experiment wrote.
    ///
    /// If the cluster forbids `hostNetwork` pods, there are no sender pods and no requests to the echo pods.
    ///
    /// # Errors
    /// Fails as soon as a cause is permanent, with [`ClusterError::Blocked`] if the cause would affect any
    /// `workload`. Otherwise reports what is still missing after two minutes.
    async fn fixture(&self, workload: &WorkloadSpec) -> Result<Fixture, ClusterError>;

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

    /// Prepares the `streams` that test these functions, and finds the objects that provide them. The result also
    /// says what is absent, already broken or not measurable. Call this after [`Self::fixture`]. It can take a minute.
    /// Of too many Services, it prefers those with a pod on the `target` node.
    async fn open_functions(
        &self,
        _functions: &[ClusterFunction],
        _streams: &[Stream],
        _accepted: &[AcceptedRisk],
        _target: Option<&str>,
    ) -> Discovery {
        Discovery::default()
    }

    /// Returns a Pod manifest with recoup's image that the cluster admits. Call this after [`Self::fixture`].
    fn pod_template(&self) -> serde_json::Value {
        serde_json::Value::Null
    }

    /// Returns the workers on which no additional echo pod can be scheduled, each with the reason. Call
    /// this after [`Self::fixture`]. It can take ten seconds.
    async fn closed_workers(&self) -> Vec<(String, String)> {
        Vec::new()
    }

    /// Copies a local Docker image to the nodes that lack this build of it. Returns false if recoup cannot
    /// copy images to the nodes, which must then pull the image.
    async fn load_image(&self, _image: &str, _nodes: ImageNodes) -> Result<bool, ClusterError> {
        Ok(false)
    }

    /// Deletes the objects of fixtures and loads from a cluster that recoup did not create. Does nothing on
    /// recoup's own clusters. Returns a message for each failed deletion.
    async fn remove_own_objects(&self) -> Vec<String>;
}

/// Inspects the condition of a cluster's components, and of the host that runs them.
///
/// [`Self::health`] may take longer than a few seconds.
#[async_trait]
pub trait ClusterHealth: Send + Sync {
    /// Describes all current problems of the cluster. The list is empty if the cluster is healthy. Problems
    /// are:
    ///
    /// - nodes or API servers that are not ready, and etcd members without a leader;
    /// - expired Leases, and missing standby instances or echo pods;
    /// - containers that are being stopped, and a kube-proxy that is still restarting with new settings.
    async fn health(&self) -> Vec<String>;

    /// Lists the running containers of static pods, other kube-system pods and echo pods.
    async fn containers(&self) -> Result<Vec<ContainerState>, Failure>;

    /// Describes each of the [`Self::containers`] that its kubelet has begun to stop.
    async fn stopping_containers(&self) -> Vec<String> {
        Vec::new()
    }

    /// Searches the cluster's configuration for risks, and changes nothing. Returns `None` for a simulation.
    async fn inspect(&self) -> Option<Inspection> {
        None
    }

    /// Lists the components that should work but do not, each with its state, for example `is not running`.
    async fn down_components(&self) -> Vec<(Component, String)> {
        Vec::new()
    }

    /// Returns the nodes whose kubelet would apply a restart back-off, each with the reason. That is the case
    /// if a container of a static pod, kube-proxy or an echo pod exited within the last ten minutes, and the
    /// kubelet has not restarted since.
    async fn in_backoff(&self) -> Result<Vec<(String, String)>, Failure>;

    /// Finds etcd's voting members. If neither etcd nor one of its pods can be asked, only members on the nodes are found.
    async fn voters(&self) -> Voters {
        Voters::default()
    }

    /// Reads what the guards protect. This takes as long as listing all pods.
    ///
    /// # Errors
    /// If a list fails, because an incomplete inventory would protect too little.
    async fn inventory(&self) -> Result<Inventory, ClusterError> {
        Ok(Inventory::default())
    }

    /// The inventory that [`Self::inspect`] has read, or else a new one.
    ///
    /// # Errors
    /// See [`Self::inventory`].
    async fn inspected_inventory(&self) -> Result<Inventory, ClusterError> {
        self.inventory().await
    }

    /// Reads etcd's member list from the first member that responds.
    ///
    /// # Errors
    /// Returns the last member's failure if no member responds.
    async fn etcd_members(&self) -> Result<Vec<ListedMember>, Failure>;
}

/// Shows which writes a cluster stored, delivered to watches and logged, as evidence for the invariants.
///
/// [`Self::read_back_api`] and [`Self::read_back_etcd`] may take longer than a few seconds.
#[async_trait]
pub trait WriteHistory: Send + Sync {
    /// Reads back through one API server what all API write streams wrote (see `Observation::ApiWrite`).
    async fn read_back_api(&self, through: &Endpoint) -> Result<ReadBack, Failure>;

    /// Reads back through one etcd member what all members' put streams wrote; the slot is the number itself.
    async fn read_back_etcd(&self, member: &str) -> Result<ReadBack, Failure>;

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
}
