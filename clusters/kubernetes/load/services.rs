//! Creates many Services in the namespace of a request load. If the echo pods have an Ingress, each Service
//! also has an Ingress.
//!
//! recoup writes the EndpointSlices itself, because the EndpointSlice controller is limited to 20 writes per
//! second (`--kube-api-qps`).

use std::{
    collections::BTreeMap,
    mem,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    ops::Range,
    time::Duration,
};

use async_trait::async_trait;
use futures::{
    StreamExt,
    future::{join_all, try_join_all},
    stream::FuturesUnordered,
};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Service;
use recoup_model::{
    cluster::{observation::Conn, topology::Node},
    record::event::RouteTime,
    time::Span,
};
use recoup_node::INGRESS_CLASS;
use serde_json::{Value, json};
use tokio::time::{Instant, interval, sleep};

use crate::{
    ClusterError, LOAD_SETUP_TIMEOUT, ServiceTarget,
    cluster::LOAD_NAMESPACE,
    error::while_doing,
    kubernetes::{
        client::api::{REQUEST_TIMEOUT, Server},
        objects::{states::parse_minor, waiting::wait_for},
        observe::sender_client::SenderClient,
        state::{KubernetesCluster, parse_address},
        workload::{
            ingress,
            manifests::{PORT, discovery},
            names::Manifest,
        },
    },
};

/// The number of Services that are created or deleted concurrently through each API server.
const AT_ONCE: usize = 8;
/// The timeout for creating or deleting an object. The API server keeps working on an abandoned request, so
/// an earlier retry would only add load. The value is the default of `--request-timeout`; see `NewConfig` in
/// <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/server/config.go>.
const CHANGE_LIMIT: Duration = Duration::from_secs(60);
/// The annotation with the time from which kube-proxy measures its network programming latency.
const TRIGGERED: &str = "endpoints.kubernetes.io/last-change-trigger-time";
/// The pause before each measured change, in which kube-proxy applies the previous change. By default,
/// kube-proxy syncs at most once per second; see `minSyncPeriod` in
/// <https://kubernetes.io/docs/reference/networking/virtual-ips/>.
const PAUSE: Duration = Duration::from_secs(2);
/// Replaces [`PAUSE`] if the cluster has its own ingress controller. ingress-nginx reloads at most every 3.3
/// s (`sync-rate-limit`).
const RELOAD_PAUSE: Duration = Duration::from_secs(3);
/// ingress-nginx closes the connections from before a reload 240 s later (`worker-shutdown-timeout`).
const DRAINING: Duration = Duration::from_secs(270);
/// The interval between requests to a new Service.
const PERIOD: Duration = Duration::from_millis(20);
/// The timeout of a request to a new Service. A request that is sent before the route exists never receives a
/// response.
const REQUEST_LIMIT: Duration = Duration::from_secs(1);

/// The host name of Service `number`, which only an ingress controller uses.
fn host_name(number: u32) -> String {
    format!("service-{number}.recoup.local")
}

/// Returns how many API servers to use for creating Services. Up to Kubernetes 1.33, all cluster IPs are
/// allocated in a single object (feature gate `DisableAllocatorDualWrite`), so concurrent servers conflict
/// and have to retry.
fn usable_servers(kubernetes: &str, servers: usize) -> usize {
    if parse_minor(kubernetes) <= 33 { 1 } else { servers.max(1) }
}

pub struct ApiServices {
    /// Clients for the API servers, with keep-alive connections that the probes do not use.
    servers: Vec<Server>,
    sender_pod: SenderClient,
    nodes: Vec<Node>,
    /// The addresses of the echo pods. Never empty.
    pods: Vec<SocketAddr>,
    /// The API version of EndpointSlices.
    discovery: &'static str,
    /// The IngressClass and the address of its controller, if the Services have Ingresses.
    ingress: Option<(String, SocketAddr)>,
}

impl ApiServices {
    /// Returns `None` if no echo pods are deployed.
    pub fn new(cluster: &KubernetesCluster) -> Option<ApiServices> {
        let placed = cluster.placed()?;
        let pods: Vec<SocketAddr> = placed.pods.values().map(|(_, pod)| *pod).collect();
        let count = usable_servers(&cluster.fingerprint.kubernetes, cluster.api.servers.len());
        let servers = (0..count as u64).map(|turn| {
            let server = cluster.api.in_turn(turn);
            Server {
                endpoint: server.endpoint.clone(),
                requests: server.requests.with_own_connections(),
                ..*server
            }
        });
        let class = cluster.ingress.as_ref().map(|controller| controller.class().to_owned());
        (!pods.is_empty()).then(|| ApiServices {
            servers: servers.collect(),
            sender_pod: cluster.sender_pod.clone(),
            nodes: cluster.fingerprint.nodes.clone(),
            pods,
            discovery: discovery(&cluster.fingerprint.kubernetes),
            ingress: class.zip(placed.ingress.get().copied()),
        })
    }

    /// Whether the cluster's own ingress controller is used. recoup's stand-in controller reloads immediately
    /// and keeps its connections open.
    fn has_own_controller(&self) -> bool {
        self.ingress.as_ref().is_some_and(|(class, _)| class != INGRESS_CLASS)
    }

    async fn pause(&self) {
        sleep(if self.has_own_controller() { RELOAD_PAUSE } else { PAUSE }).await;
    }

    fn pod(&self, number: u32) -> SocketAddr {
        self.pods[number as usize % self.pods.len()]
    }

    /// The EndpointSlice and the Service with the given `number`.
    fn manifests(&self, number: u32, endpoints: u32) -> [Manifest; 2] {
        let version = self.discovery;
        let pod = self.pod(number).ip();
        let name = format!("service-{number}");
        let ports = json!([{ "name": "http", "port": PORT, "protocol": "TCP" }]);
        let address = |index: u32| if endpoints == 1 { pod } else { unused(pod, number * endpoints + index) };
        let endpoints = (0..endpoints).map(address);
        let endpoints = endpoints.map(|ip| json!({ "addresses": [ip], "conditions": { "ready": true } }));
        let slice = json!({
            "apiVersion": version, "kind": "EndpointSlice",
            "metadata": {
                "name": name, "labels": { "kubernetes.io/service-name": name },
                "annotations": { (TRIGGERED): Timestamp::now().to_string() },
            },
            "addressType": if pod.is_ipv4() { "IPv4" } else { "IPv6" },
            "endpoints": endpoints.collect::<Vec<Value>>(),
            "ports": ports,
        });
        let service = json!({
            "apiVersion": "v1", "kind": "Service", "metadata": { "name": name },
            "spec": { "ports": ports },
        });
        let manifest = |group: &str, collection: &str, object| {
            let path = format!("/{group}/namespaces/{LOAD_NAMESPACE}/{collection}/{name}");
            Manifest { path, object }
        };
        [
            manifest(&format!("apis/{version}"), "endpointslices", slice),
            manifest("api/v1", "services", service),
        ]
    }

    /// The Ingress that routes `host` to Service `number`, or `None` if the Services have no Ingresses.
    fn ingress(&self, number: u32, host: &str) -> Option<Manifest> {
        let (class, _) = self.ingress.as_ref()?;
        Some(ingress::manifest(LOAD_NAMESPACE, &format!("service-{number}"), class, host))
    }

    /// Creates Services with the given number of `endpoints` each, or deletes the Services if `endpoints` is
    /// `None`.
    async fn change(&self, numbers: Range<u32>, endpoints: Option<u32>) -> Result<(), ClusterError> {
        let at_once = AT_ONCE * self.servers.len();
        let tasks = (0..at_once).map(|first| {
            let numbers = numbers.clone().skip(first).step_by(at_once);
            let server = &self.servers[first % self.servers.len()];
            async move {
                for number in numbers {
                    let deadline = Instant::now() + LOAD_SETUP_TIMEOUT;
                    let ingress = self.ingress(number, &host_name(number));
                    let manifests = self.manifests(number, endpoints.unwrap_or(1));
                    for manifest in manifests.into_iter().chain(ingress) {
                        if endpoints.is_some() {
                            manifest.apply_with_limit(server, CHANGE_LIMIT, deadline).await?;
                        } else {
                            let deleted = server.delete(manifest.path, CHANGE_LIMIT).await;
                            deleted.map_err(while_doing("delete Services"))?;
                        }
                    }
                }
                Ok(())
            }
        });
        try_join_all(tasks).await.map(drop)
    }

    /// Returns the address for requests to Service `number`: the ingress controller, or else the cluster IP.
    async fn address(&self, number: u32, deadline: Instant) -> Result<SocketAddr, ClusterError> {
        if let Some((_, controller)) = self.ingress {
            return Ok(controller);
        }
        let [_, Manifest { path, .. }] = self.manifests(number, 1);
        let read = || self.servers[0].read::<Service>(&path, REQUEST_TIMEOUT);
        let read = wait_for(format!("{path} to be read"), deadline, read).await?;
        parse_address(read.spec.and_then(|spec| spec.cluster_ip).as_deref())
    }

    /// Measures on every node how long it takes until a Service responds. The last change to the Service was
    /// made between `sent` and `changed`.
    async fn time_routes(
        &self,
        number: u32,
        address: SocketAddr,
        (sent, changed): (Instant, Instant),
        limit: Duration,
    ) -> BTreeMap<String, RouteTime> {
        let host = &host_name(number);
        let timed = self.nodes.iter().map(|node| async move {
            let time = match self.await_response(node, address, host, changed, limit).await {
                Some(low) => RouteTime { low: Span(low), high: Some(Span(sent.elapsed())) },
                // If the pod is not reachable directly either, the failure says nothing about the route.
                None => {
                    self.sender_pod.identify(node.address, self.pod(number), REQUEST_LIMIT).await.ok()?;
                    RouteTime { low: Span(limit), high: None }
                }
            };
            Some((node.name.clone(), time))
        });
        join_all(timed).await.into_iter().flatten().collect()
    }

    /// Polls a new Service from `node` until the Service responds. Returns the time from `created` to the
    /// last request before the successful request, or `None` if no request succeeded within `limit`.
    async fn await_response(
        &self,
        node: &Node,
        address: SocketAddr,
        host: &str,
        created: Instant,
        limit: Duration,
    ) -> Option<Duration> {
        let mut ticks = interval(PERIOD);
        let mut requests = FuturesUnordered::new();
        let mut last = Duration::ZERO;
        loop {
            tokio::select! {
                _ = ticks.tick(), if created.elapsed() < limit => {
                    let before = mem::replace(&mut last, created.elapsed());
                    let request = self.sender_pod.identify_host(node.address, address, host, Conn::New, REQUEST_LIMIT);
                    requests.push(async move { request.await.is_ok().then_some(before) });
                }
                Some(answered) = requests.next() => if answered.is_some() { return answered },
                else => return None,
            }
        }
    }
}

/// Returns an address in the pod's IP family that no host uses, because it is reserved for benchmarks (RFC
/// 2544 and RFC 5180).
fn unused(pod: IpAddr, number: u32) -> IpAddr {
    match pod {
        IpAddr::V4(_) => Ipv4Addr::from_bits(0xC612_0000 + number % 0x2_0000).into(),
        IpAddr::V6(_) => Ipv6Addr::from_bits((0x2001_0002_u128 << 96) + u128::from(number)).into(),
    }
}

#[async_trait]
impl ServiceTarget for ApiServices {
    async fn create(&self, numbers: Range<u32>, endpoints: u32) -> Result<(), ClusterError> {
        self.change(numbers, Some(endpoints)).await
    }

    async fn remove(&self, numbers: Range<u32>) -> Result<(), ClusterError> {
        self.change(numbers, None).await
    }

    async fn prepare(&self, numbers: Range<u32>) -> Result<(), ClusterError> {
        let server = &self.servers[0];
        let deadline = Instant::now() + LOAD_SETUP_TIMEOUT;
        for number in numbers {
            let [slice, service] = self.manifests(number, 1);
            slice.apply(server, deadline).await?;
            // With an Ingress, the measured change is an update of its host, so the objects must exist first.
            if let Some(old) = self.ingress(number, &format!("old-{}", host_name(number))) {
                service.apply(server, deadline).await?;
                old.apply(server, deadline).await?;
            }
        }
        // These objects make an ingress controller reload twice. `time` waits for the second reload.
        self.pause().await;
        Ok(())
    }

    async fn time(&self, number: u32, limit: Duration) -> Result<BTreeMap<String, RouteTime>, ClusterError> {
        let server = &self.servers[0];
        let deadline = Instant::now() + LOAD_SETUP_TIMEOUT;
        let [_, service] = self.manifests(number, 1);
        let measured = self.ingress(number, &host_name(number)).unwrap_or(service);
        self.pause().await;
        let sent = Instant::now();
        measured.apply(server, deadline).await?;
        let created = Instant::now();
        let address = self.address(number, deadline).await?;
        Ok(self.time_routes(number, address, (sent, created), limit).await)
    }

    async fn unanswered(&self, number: u32, limit: Duration) -> Result<Vec<String>, ClusterError> {
        let address = self.address(number, Instant::now() + LOAD_SETUP_TIMEOUT).await?;
        let now = Instant::now();
        let routes = self.time_routes(number, address, (now, now), limit).await;
        Ok(routes.into_iter().filter(|(_, time)| time.high.is_none()).map(|(node, _)| node).collect())
    }

    fn draining(&self) -> Duration {
        if self.has_own_controller() { DRAINING } else { Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::any};

    use super::*;
    use crate::kubernetes::example::server;

    fn services(servers: Vec<Server>, class: Option<&str>) -> ApiServices {
        let address = SocketAddr::from(([10, 244, 0, 1], PORT));
        ApiServices {
            servers,
            sender_pod: SenderClient::new().unwrap(),
            nodes: Vec::new(),
            pods: vec![address],
            discovery: "discovery.k8s.io/v1",
            ingress: class.map(|class| (class.to_owned(), address)),
        }
    }

    #[tokio::test]
    async fn services_are_created_and_deleted_through_all_servers() {
        let apis = [MockServer::start().await, MockServer::start().await];
        for api in &apis {
            Mock::given(any()).respond_with(ResponseTemplate::new(200)).mount(api).await;
        }
        let services = services(apis.iter().map(|api| server(&api.uri())).collect(), None);
        services.create(0..40, 1).await.unwrap();
        services.remove(0..40).await.unwrap();
        for api in &apis {
            let requests = api.received_requests().await.unwrap();
            let count = |method: &str| requests.iter().filter(|one| one.method == method).count();
            // An EndpointSlice and a Service each.
            assert_eq!(["PATCH", "DELETE"].map(count), [40, 40]);
        }
    }

    #[test]
    fn api_servers_of_1_33_do_not_compete_for_the_addresses_of_services() {
        assert_eq!(["v1.20.2", "v1.33.4", "v1.34.0"].map(|version| usable_servers(version, 3)), [1, 1, 3]);
    }

    #[tokio::test]
    async fn only_the_clusters_own_ingress_controller_may_close_old_connections_later() {
        let draining = |class| services(Vec::new(), class).draining();
        assert_eq!([None, Some(INGRESS_CLASS)].map(draining), [Duration::ZERO; 2]);
        assert!(draining(Some("nginx")) > Duration::from_secs(240));
    }
}
