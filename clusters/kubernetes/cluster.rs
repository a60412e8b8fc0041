//! A cluster: its description, and the clients for all requests to it.

use std::{
    collections::BTreeMap,
    mem,
    net::SocketAddr,
    sync::{Arc, OnceLock, PoisonError, RwLock},
    time::Duration,
};

use async_trait::async_trait;
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::Pod;
use recoup_model::{
    action::{ActionReport, Capability, NodeAction},
    cluster::{
        configuration::Configuration,
        membership::ListedMember,
        observation::{ContainerState, Endpoint, Failure, Observation, Observed, PodState},
        topology::{Fingerprint, Node, NodeRole},
    },
    faults::PodSelector,
    record::{event::SlowRequests, processors::Processors},
    suite::WorkloadSpec,
    time::Span,
};
use rustls::ClientConfig;
use serde_json::Value;
use tokio::sync::Mutex;

use super::{
    api::{API_PORT, Api, REQUEST_TIMEOUT},
    etcd::{Member, list_members},
    failure::observer,
    fixture::parse_address,
    host::Hosts,
    ingress::IngressController,
    load::ApiLoad,
    manifests::{Image, core, pods_in, workload_pods},
    metrics::Meters,
    node_prober::NodeProber,
    objects::{pod_state, running_containers},
    watch, writes,
};
use crate::{
    Attempt, AuditedWrite, Cluster, ClusterError, Fixture, LoadSettings, LoadTarget, Nodes, Observer,
    ReadBack, WatchCallback, driver,
};

/// The workload as the last fixture left it.
pub struct DeployedWorkload {
    /// By node: a pod of the workload that ran there, and its address.
    pub pods: BTreeMap<String, (String, SocketAddr)>,
    pub service: SocketAddr,
    /// The ingress controller's address, if the workload has an Ingress.
    pub ingress: OnceLock<SocketAddr>,
    /// The Service's port on every node, if it is requested there instead.
    pub node_port: Option<u16>,
}

/// A cluster whose API is reachable from this machine.
pub struct KubernetesCluster {
    /// None if only its API can be used.
    pub hosts: Option<Arc<dyn Hosts>>,
    /// recoup created the cluster. In other clusters, only recoup's own objects are ever deleted.
    pub own: bool,
    /// Found by trial.
    pub capabilities: Vec<Capability>,
    pub fingerprint: Fingerprint,
    pub configuration: Configuration,
    pub api: Arc<Api>,
    /// TLS as the cluster's administrator; none if that takes more than a client certificate.
    pub tls: Option<ClientConfig>,
    pub members: Vec<Member>,
    pub meters: Meters,
    pub prober: NodeProber,
    /// The workload's image; without it there is no workload.
    pub image: Option<Image>,
    /// None if nobody serves Ingresses.
    pub ingress: Option<IngressController>,
    /// The image is in all nodes.
    pub loaded: Mutex<bool>,
    pub placed: RwLock<Option<Arc<DeployedWorkload>>>,
    /// The workload's pods by name, each with its node and the address at which it was last ready.
    pub running: RwLock<BTreeMap<String, (String, SocketAddr)>>,
    /// What scheduling probes create, once a fixture is in place.
    pub schedule_pod: RwLock<Value>,
}

impl KubernetesCluster {
    pub fn node(&self, name: &str) -> Result<&Node, Failure> {
        let mut nodes = self.fingerprint.nodes.iter();
        nodes.find(|node| node.name == name).ok_or_else(|| observer(format!("there is no node {name}")))
    }

    pub fn member(&self, name: &str) -> Result<&Member, Failure> {
        let member = self.members.iter().find(|member| member.node == name);
        member.ok_or_else(|| observer(format!("{name} has no etcd member")))
    }

    /// The workload, once a fixture is in place.
    pub fn placed(&self) -> Option<Arc<DeployedWorkload>> {
        self.placed.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Records the addresses of the workload's pods. A pod that is no longer ready keeps its address, so that requests
    /// to it fail if it does not recover.
    pub fn note_pods(&self, pods: &[PodState]) {
        let mut running = self.running.write().unwrap_or_else(PoisonError::into_inner);
        let old = mem::take(&mut *running);
        for pod in pods.iter().filter(|pod| !pod.deleting) {
            let now = parse_address(pod.ip.as_deref()).ok().filter(|_| pod.ready);
            let address = now.or_else(|| old.get(&pod.name).map(|(_, address)| *address));
            if let (Some(node), Some(address)) = (&pod.node, address) {
                running.insert(pod.name.clone(), (node.clone(), address));
            }
        }
    }

    /// One of the workload's pods on a node; `number` rotates through them.
    pub fn pod_on(&self, node: &str, number: u64) -> Result<SocketAddr, Failure> {
        let running = self.running.read().unwrap_or_else(PoisonError::into_inner);
        let on_node = running.values().filter(|(on, _)| on == node).map(|(_, address)| *address);
        let all: Vec<SocketAddr> = on_node.collect();
        let pod = all.get(number as usize % all.len().max(1)).copied();
        pod.ok_or_else(|| observer(format!("no pod of the workload runs on {node}")))
    }

    /// The pod that scheduling probes create, with a name that they replace.
    pub fn schedule_pod(&self) -> Value {
        self.schedule_pod.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Whether pods can be kept off control planes.
    pub fn has_workers(&self) -> bool {
        self.fingerprint.with_role(NodeRole::Worker).next().is_some()
    }
}

#[async_trait]
impl Nodes for KubernetesCluster {
    async fn act(&self, node: &str, action: &NodeAction) -> Result<ActionReport, ClusterError> {
        if let Some(report) = driver::act(node, action).await {
            return report;
        }
        match &self.hosts {
            Some(hosts) => hosts.act(node, action).await,
            // Without access to the node, recoup cannot have left anything there.
            None if *action == NodeAction::Snapshot => Ok(ActionReport::default()),
            None => Err(ClusterError::Missing {
                missing: format!("access to the machine of {node}"),
                remedy: "run this experiment on a cluster whose nodes are reachable".to_owned(),
            }),
        }
    }
}

#[async_trait]
impl Observer for KubernetesCluster {
    fn fingerprint(&self) -> &Fingerprint {
        &self.fingerprint
    }

    async fn observe(&self, observation: &Observation, attempt: Attempt) -> Result<Observed, Failure> {
        self.attempt(observation, attempt).await
    }
}

#[async_trait]
impl Cluster for KubernetesCluster {
    fn capabilities(&self) -> &[Capability] {
        &self.capabilities
    }

    async fn fixture(&self, workload: &WorkloadSpec) -> Result<Fixture, ClusterError> {
        let fixture = self.place_workload(workload).await?;
        self.api.lb.requests.reconnect().await;
        Ok(fixture)
    }

    fn observes(&self, observation: &Observation) -> bool {
        match observation {
            Observation::ApiRead { via, .. } | Observation::ApiWrite { via, .. } => self.api.at(via).is_ok(),
            Observation::EtcdStatus { member } | Observation::EtcdPut { member } => {
                self.member(member).is_ok()
            }
            Observation::Lease { name } => self.configuration.elections.contains_key(name),
            // Only a fault on a node stops its renewals.
            Observation::NodeLease { .. } => !self.members.is_empty() || self.hosts.is_some(),
            Observation::Metrics { component, node } => self.meters.has(*component, node),
            Observation::Workload { .. }
            | Observation::Mesh { .. }
            | Observation::PodMesh { .. }
            | Observation::Health { .. } => self.placed().is_some(),
            Observation::Ingress { .. } => self.placed().is_some_and(|placed| placed.ingress.get().is_some()),
            Observation::Pods | Observation::Converge | Observation::Schedule => self.image.is_some(),
            Observation::Nodes => !self.fingerprint.nodes.is_empty(),
            Observation::Url { .. } | Observation::ApiWatch { .. } | Observation::ControlPlane => false,
        }
    }

    async fn pods(&self, of: Option<&PodSelector>, timeout: Duration) -> Result<Vec<PodState>, Failure> {
        let path = of.map_or_else(workload_pods, |of| {
            let labels = of.labels.iter().map(|(name, value)| format!("{name}%3D{value}"));
            let labels = labels.collect::<Vec<_>>().join("%2C").replace('/', "%2F");
            format!("{}?labelSelector={labels}", pods_in(&of.namespace))
        });
        Ok(self.api.lb.list::<Pod>(path, timeout).await?.iter().map(pod_state).collect())
    }

    async fn delete_pods(
        &self,
        of: Option<&PodSelector>,
        names: &[String],
        grace: Option<Span>,
        timeout: Duration,
    ) -> Result<(), Failure> {
        let pods = of.map_or_else(|| core("pods"), |of| pods_in(&of.namespace));
        // With 0, the objects are removed at once, while the pods still serve.
        let grace = grace.map_or(0, |grace| u32::try_from(grace.0.as_secs()).unwrap_or(u32::MAX).max(1));
        let deletions = names.iter().map(|name| self.api.lb.delete_pod(&pods, name, grace, timeout));
        try_join_all(deletions).await.map(drop)
    }

    async fn reuse_address(&self, pod: &PodState, limit: Duration) -> Result<(), ClusterError> {
        self.give_address(pod, limit).await
    }

    async fn load(&self, wanted: &LoadSettings) -> Result<Arc<dyn LoadTarget>, ClusterError> {
        let planes = self.fingerprint.with_role(NodeRole::ControlPlane);
        let addresses: Vec<_> = planes.map(|node| SocketAddr::new(node.address, API_PORT)).collect();
        let tls = self.tls.as_ref().ok_or_else(|| ClusterError::Missing {
            missing: "a client certificate for the API servers".to_owned(),
            remedy: "run this experiment on a kind cluster".to_owned(),
        })?;
        Ok(Arc::new(ApiLoad::prepare(self, &addresses, tls, wanted).await?))
    }

    async fn request_slowly(&self, count: u32, takes: Duration) -> Result<SlowRequests, Failure> {
        self.send_slow_requests(count, takes).await
    }

    async fn read_back_api(&self, through: &Endpoint) -> Result<ReadBack, Failure> {
        writes::read_back(self.api.at(through)?, REQUEST_TIMEOUT).await
    }

    async fn read_back_etcd(&self, member: &str) -> Result<ReadBack, Failure> {
        self.member(member)?.read_back(REQUEST_TIMEOUT).await
    }

    fn configuration(&self) -> &Configuration {
        &self.configuration
    }

    async fn configuration_now(&self) -> Result<Configuration, ClusterError> {
        match &self.hosts {
            Some(hosts) => hosts.configuration().await,
            None => Ok(self.configuration.clone()),
        }
    }

    async fn watch(
        &self,
        through: &Endpoint,
        after: Option<u64>,
        tell: WatchCallback<'_>,
    ) -> Result<(), Failure> {
        watch::watch(self.api.at(through)?, after, tell).await
    }

    async fn component_writes(&self, last: Duration) -> Result<Vec<AuditedWrite>, Failure> {
        match self.hosts.as_ref().filter(|_| self.capabilities.contains(&Capability::AuditLog)) {
            Some(hosts) => hosts.component_writes(last).await,
            None => Err(observer("the API servers keep no audit log that recoup can read")),
        }
    }

    async fn processors(&self) -> Result<Option<Processors>, ClusterError> {
        match &self.hosts {
            Some(hosts) => hosts.processors().await,
            None => Ok(None),
        }
    }

    async fn in_backoff(&self) -> Result<Vec<(String, String)>, Failure> {
        self.delayed_restarts().await
    }

    async fn containers(&self) -> Result<Vec<ContainerState>, Failure> {
        Ok(self.watched_pods().await?.iter().flat_map(running_containers).collect())
    }

    async fn remove_own_objects(&self) -> Vec<String> {
        if self.own { Vec::new() } else { self.delete_own_objects().await }
    }

    async fn etcd_members(&self) -> Result<Vec<ListedMember>, Failure> {
        list_members(&self.members).await
    }

    async fn health(&self) -> Vec<String> {
        self.find_problems().await
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use wiremock::{
        Mock, MockServer, ResponseTemplate,
        matchers::{path, query_param},
    };

    use super::*;
    use crate::kubernetes::{api::Server, example};

    #[tokio::test]
    async fn nodes_that_the_user_may_not_list_are_neither_a_problem_nor_observed() {
        // It answers everything with 404.
        let api = MockServer::start().await;
        let mut cluster = example::cluster(&api.uri(), false);
        cluster.configuration.elections.clear();
        assert_eq!((cluster.health().await.len(), cluster.observes(&Observation::Nodes)), (1, true));
        cluster.fingerprint.nodes.clear();
        assert_eq!((cluster.health().await.len(), cluster.observes(&Observation::Nodes)), (0, false));
    }

    #[tokio::test]
    async fn machines_that_the_provider_has_replaced_do_not_make_the_cluster_unhealthy() {
        let api = MockServer::start().await;
        let show = |nodes: Value| {
            let answer = ResponseTemplate::new(200).set_body_json(json!({ "items": nodes }));
            Mock::given(path("/api/v1/nodes")).respond_with(answer)
        };
        let mut cluster = example::cluster(&api.uri(), false);
        cluster.configuration.elections.clear();
        // It answers `/readyz` with 404.
        let server = Server { endpoint: Endpoint::Node("c-worker".into()), ..example::server(&api.uri()) };
        cluster.api = Arc::new(Api { lb: example::server(&api.uri()), servers: vec![server] });
        show(json!([])).mount(&api).await;
        assert_eq!(cluster.health().await, [""; 0]);
        api.reset().await;
        // Also the answer about c-worker: this server ignores the selector.
        show(json!([{ "metadata": { "name": "new" } }])).mount(&api).await;
        let problems = cluster.health().await.join("; ");
        let expected = "node new is not ready (Ready is Unknown); the API server on c-worker is not ready";
        assert!(problems.starts_with(expected), "{problems}");
    }

    #[tokio::test]
    async fn pods_have_at_least_a_second_to_end() {
        let api = MockServer::start().await;
        let deletion = Mock::given(query_param("gracePeriodSeconds", "1"));
        deletion.respond_with(ResponseTemplate::new(200)).expect(1).mount(&api).await;
        let cluster = example::cluster(&api.uri(), true);
        cluster.delete_pods(None, &["a".to_owned()], Some(Span::millis(500)), REQUEST_TIMEOUT).await.unwrap();
    }
}
