//! The traits through which the engine uses a [`KubernetesCluster`].

use std::{net::SocketAddr, sync::Arc, time::Duration};

use async_trait::async_trait;
use recoup_model::{
    action::{ActionReport, Capability, NodeAction},
    actions::{ApiAction, ApiReport, DriverAction},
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
        topology::{Fingerprint, NodeRole},
    },
    plan::ImageNodes,
    probes::Stream,
    record::{event::SlowRequests, processors::Processors},
    streams::Streams,
    suite::WorkloadSpec,
};

use super::{
    application::LiveApplication,
    client::{
        api::{API_PORT, REQUEST_TIMEOUT},
        failure::observer,
        retry_after::measured,
    },
    etcd::list_members,
    load::requests::ApiLoad,
    objects::{
        api::{ObjectApi, rejection},
        states::running_containers,
    },
    observe::{watch, writes},
    state::KubernetesCluster,
    watches::Watches,
};
use crate::{
    Attempt, AuditedWrite, Cluster, ClusterError, ClusterHealth, Fixture, Fixtures, LoadGenerator,
    LoadSettings, LoadTarget, Nodes, Objects, Observer, ReadBack, WatchCallback, WriteHistory,
    application::{Application, Component},
    cluster::DrainRequest,
    cluster::{CollectedAttempts, Cursor, PodSupport},
};

#[async_trait]
impl Nodes for KubernetesCluster {
    async fn act(&self, node: &str, action: &NodeAction) -> Result<ActionReport, ClusterError> {
        if let Some(power) = &self.power
            && let Some(report) = power.act(node, action).await
        {
            return report;
        }
        match &self.hosts {
            Some(hosts) => hosts.act(node, action).await,
            // Without access to the node, recoup cannot have left anything there.
            None if *action == NodeAction::Snapshot => Ok(ActionReport::default()),
            None => Err(ClusterError::Missing {
                missing: format!("recoup has no access to the host of node {node}"),
                remedy: "run this experiment on a cluster whose nodes are reachable".to_owned(),
            }),
        }
    }
}

#[async_trait]
impl Objects for KubernetesCluster {
    async fn request(&self, action: &ApiAction) -> Result<ApiReport, Failure> {
        let objects = self.objects.get_or_init(|| ObjectApi::new(&self.api.lb));
        match action {
            ApiAction::ReuseAddress { pod, within } => {
                self.reassign_address(pod, within.0).await.map_err(|error| rejection(408, error))?;
                Ok(ApiReport::of_change(true))
            }
            ApiAction::Note(_) => {
                // Mark the nodes, because `recoup heal` skips clusters whose nodes have no trace of recoup.
                self.noted.get_or_init(|| self.note_objects()).await;
                objects.request(action).await
            }
            _ => objects.request(action).await,
        }
    }

    fn activity(&self) -> Option<String> {
        self.objects.get()?.activity()
    }
}

#[async_trait]
impl Observer for KubernetesCluster {
    fn fingerprint(&self) -> &Fingerprint {
        &self.fingerprint
    }

    async fn processors(&self) -> Result<Option<Processors>, ClusterError> {
        if self.fingerprint.is_existing_on_this_host() {
            return Ok(crate::proc_stat::total());
        }
        match &self.hosts {
            Some(hosts) => hosts.processors().await,
            None => Ok(None),
        }
    }

    fn watches(&self) -> Option<&Watches> {
        Some(self.object_watches())
    }

    async fn observe(&self, observation: &Observation, attempt: Attempt) -> Result<Observed, Failure> {
        measured(self.attempt(observation, attempt)).await
    }

    fn measuring_node(&self, observation: &Observation) -> Option<String> {
        self.find_measuring_node(observation)
    }

    async fn collect(
        &self,
        node: &str,
        streams: &[Stream],
        cursor: Cursor,
    ) -> Result<CollectedAttempts, Failure> {
        measured(self.collect_attempts(node, streams, cursor)).await
    }
}

#[async_trait]
impl Cluster for KubernetesCluster {
    fn capabilities(&self) -> &[Capability] {
        &self.capabilities
    }

    fn has_private_nodes(&self) -> bool {
        self.sender_pod.client.is_proxied() || self.hosts.as_ref().is_some_and(|hosts| hosts.needs_api())
    }

    fn pod_support(&self) -> PodSupport {
        self.pod_support.clone()
    }

    fn observes(&self, observation: &Observation) -> bool {
        match observation {
            Observation::ApiRead { via, .. } | Observation::ApiWrite { via, .. } => self.api.at(via).is_ok(),
            Observation::ApiReadBack { via } => self.api.at(via).is_ok() && self.observer.guest_of.is_none(),
            Observation::EtcdHash { member, .. }
            | Observation::EtcdStatus { member }
            | Observation::EtcdPut { member } => self.member(member).is_ok(),
            Observation::Lease { name } => self.configuration.elections.contains_key(name),
            // Only a fault on a node stops the renewals of its Lease.
            Observation::NodeLease { .. } => !self.members.is_empty() || self.hosts.is_some(),
            Observation::Metrics { component, node } => self.meters.has(*component, node),
            // These streams need a tunnel to the sender pod.
            Observation::Declared { from: Some(_), .. } if self.sender_pod.client.is_proxied() => false,
            Observation::Workload { .. }
            | Observation::Mesh { .. }
            | Observation::PodMesh { .. }
            | Observation::Declared { from: Some(_), .. }
            | Observation::Health { .. } => self.placed().is_some(),
            Observation::Declared { from: None, .. } => true,
            Observation::Function { .. } | Observation::Offering { .. } => self.measures(observation),
            Observation::Ingress { .. } => self.placed().is_some_and(|placed| placed.ingress.get().is_some()),
            Observation::Pods | Observation::Converge | Observation::Schedule => self.image.is_some(),
            Observation::Nodes => !self.fingerprint.nodes.is_empty(),
            Observation::Url { .. } | Observation::ApiWatch { .. } | Observation::ControlPlane => {
                self.observer.guest_of.is_some()
            }
        }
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

    fn application(&self, scope: Scope) -> Option<Arc<dyn Application>> {
        // Only kind nodes are known to store their logs at the expected paths, with UTC timestamps.
        let hosts = self.hosts.clone().filter(|_| self.fingerprint.provider.shares_host());
        let nodes = self.fingerprint.nodes.iter().map(|node| node.name.clone()).collect();
        Some(Arc::new(
            LiveApplication::new(ObjectApi::new(&self.api.lb), scope, hosts, nodes)
                .with_watches(self.object_watches()),
        ))
    }

    async fn drain(&self, request: &DrainRequest<'_>) -> Result<DrainLog, ClusterError> {
        let shares_host: bool =
            self.fingerprint.provider.shares_host() || self.fingerprint.is_existing_on_this_host();
        Box::pin(super::drain::run(&self.api.lb, request, shares_host))
            .await
            .map_err(crate::error::while_doing("drain the node"))
    }

    async fn confirm_power_off(&self, node: &str) -> Result<(), ClusterError> {
        self.await_silence(node).await
    }

    async fn watch_power_off(&self, node: &str) -> Result<(), ClusterError> {
        self.watch_heartbeats(node).await
    }

    fn boot_timeout(&self) -> Option<std::time::Duration> {
        self.power.as_ref().map(super::power::DriverPower::boot_timeout)
    }

    async fn has_booted(&self, node: &str) -> bool {
        self.shows_life(node).await
    }

    async fn operate(&self, action: &DriverAction) -> Result<ActionReport, ClusterError> {
        self.drivers.operate(action).await
    }
}

#[async_trait]
impl Fixtures for KubernetesCluster {
    async fn fixture(&self, workload: &WorkloadSpec) -> Result<Fixture, ClusterError> {
        let fixture = self.place_workload(workload).await?;
        self.api.lb.requests.reconnect().await;
        Ok(fixture)
    }

    async fn declare(&self, declared: &Streams, streams: &[Stream]) -> Result<(), ClusterError> {
        self.open_streams(declared, streams).await
    }

    async fn open_functions(
        &self,
        functions: &[ClusterFunction],
        streams: &[Stream],
        accepted: &[AcceptedRisk],
        target: Option<&str>,
    ) -> Discovery {
        Box::pin(self.open_function_probes(functions, streams, accepted, target)).await
    }

    fn pod_template(&self) -> serde_json::Value {
        self.schedule_pod()
    }

    async fn closed_workers(&self) -> Vec<(String, String)> {
        self.find_closed_workers().await
    }

    async fn load_image(&self, image: &str, requested: ImageNodes) -> Result<bool, ClusterError> {
        let Some(hosts) = &self.hosts else { return Ok(false) };
        let mut nodes = Vec::from_iter(self.fingerprint.nodes.iter().map(|node| &*node.name));
        if requested == ImageNodes::Untainted {
            // If the nodes cannot be listed, copy the image to all of them.
            for state in
                self.list_nodes().await.unwrap_or_default().iter().map(super::objects::states::node_state)
            {
                if state
                    .taints
                    .iter()
                    .any(|taint| taint == "node-role.kubernetes.io/control-plane:NoSchedule")
                {
                    nodes.retain(|name| *name != state.name);
                }
            }
        }
        hosts.load_local_image(&nodes, image).await
    }

    async fn remove_own_objects(&self) -> Vec<String> {
        if self.own { Vec::new() } else { self.delete_own_objects().await }
    }
}

#[async_trait]
impl ClusterHealth for KubernetesCluster {
    async fn health(&self) -> Vec<String> {
        // Do not wait for `Retry-After`: the results of the other checks would go stale, and could then be
        // judged at a deadline.
        measured(self.find_problems()).await
    }

    async fn containers(&self) -> Result<Vec<ContainerState>, Failure> {
        Ok(self.watched_pods().await?.iter().flat_map(running_containers).collect())
    }

    async fn stopping_containers(&self) -> Vec<String> {
        self.find_stopping().await
    }

    async fn inspect(&self) -> Option<Inspection> {
        Some(super::inspection::inspect(self).await)
    }

    async fn down_components(&self) -> Vec<(Component, String)> {
        self.find_down_components().await
    }

    async fn in_backoff(&self) -> Result<Vec<(String, String)>, Failure> {
        self.delayed_restarts().await
    }

    async fn inventory(&self) -> Result<Inventory, ClusterError> {
        super::discovery::inventory::read(self).await
    }

    async fn inspected_inventory(&self) -> Result<Inventory, ClusterError> {
        let inspected: Option<Inventory> = self.observer.inspected.lock().await.take();
        match inspected {
            Some(inventory) => Ok(inventory),
            None => self.inventory().await,
        }
    }

    async fn voters(&self) -> Voters {
        self.find_voters().await
    }

    async fn etcd_members(&self) -> Result<Vec<ListedMember>, Failure> {
        list_members(&self.members).await
    }
}

#[async_trait]
impl WriteHistory for KubernetesCluster {
    async fn read_back_api(&self, through: &Endpoint) -> Result<ReadBack, Failure> {
        writes::read_back(self.api.at(through)?, REQUEST_TIMEOUT).await
    }

    async fn read_back_etcd(&self, member: &str) -> Result<ReadBack, Failure> {
        self.member(member)?.read_back(REQUEST_TIMEOUT).await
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
            None => Err(observer("the API servers have no audit log that recoup can read")),
        }
    }
}

#[async_trait]
impl LoadGenerator for KubernetesCluster {
    async fn load(&self, requested: &LoadSettings) -> Result<Arc<dyn LoadTarget>, ClusterError> {
        let planes = self.fingerprint.with_role(NodeRole::ControlPlane);
        let addresses: Vec<_> = planes.map(|node| SocketAddr::new(node.address, API_PORT)).collect();
        let tls = self.tls.as_ref().ok_or_else(|| ClusterError::Missing {
            missing: "a request load needs a client certificate for the API servers".to_owned(),
            remedy: "run this experiment on a kind cluster".to_owned(),
        })?;
        Ok(Arc::new(ApiLoad::prepare(self, &addresses, tls, requested).await?))
    }

    async fn request_slowly(&self, count: u32, takes: Duration) -> Result<SlowRequests, Failure> {
        self.send_slow_requests(count, takes).await
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::path};

    use super::*;
    use crate::kubernetes::{
        client::api::{Api, Server},
        example,
    };

    #[tokio::test]
    async fn nodes_that_the_user_may_not_list_are_neither_a_problem_nor_observed() {
        // The mock responds to every request with 404.
        let api = MockServer::start().await;
        let mut cluster = example::cluster(&api.uri(), false);
        cluster.configuration.elections.clear();
        assert_eq!((cluster.health().await.len(), cluster.observes(&Observation::Nodes)), (1, true));
        cluster.fingerprint.nodes.clear();
        assert_eq!((cluster.health().await.len(), cluster.observes(&Observation::Nodes)), (0, false));
    }

    #[tokio::test]
    async fn machines_that_the_vendor_has_replaced_do_not_make_the_cluster_unhealthy() {
        let api = MockServer::start().await;
        let show = |nodes: Value| {
            let response = ResponseTemplate::new(200).set_body_json(json!({ "items": nodes }));
            Mock::given(path("/api/v1/nodes")).respond_with(response)
        };
        let mut cluster = example::cluster(&api.uri(), false);
        cluster.configuration.elections.clear();
        // The mock responds to `/readyz` with 404.
        let server = Server { endpoint: Endpoint::Node("c-worker".into()), ..example::server(&api.uri()) };
        cluster.api = Arc::new(Api { lb: example::server(&api.uri()), servers: vec![server], host: None });
        show(json!([])).mount(&api).await;
        assert_eq!(cluster.health().await, [""; 0]);
        api.reset().await;
        // This is also the response to the query for c-worker, because the mock ignores selectors.
        show(json!([{ "metadata": { "name": "new" } }])).mount(&api).await;
        let problems = cluster.health().await.join("; ");
        let expected = "node new is not ready (Ready is Unknown); the API server on c-worker is not ready";
        assert!(problems.starts_with(expected), "{problems}");
    }
}
