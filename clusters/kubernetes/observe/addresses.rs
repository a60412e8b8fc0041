//! Resolves the addresses of the user's Services and pods. While the API is down, the last known addresses
//! stay in use.

use std::{
    net::{IpAddr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use k8s_openapi::api::{
    core::v1::{Pod, Service},
    discovery::v1::{EndpointConditions, EndpointSlice},
};
use kube::{api::ListParams, core::Request};
use recoup_model::{
    cluster::{
        objects::PodSelector,
        observation::{Failure, FailureClass},
        topology::Node,
    },
    streams::{Namespaced, Port},
};

use super::last_known::{LastKnown, REFRESH_TIMEOUT};
use crate::kubernetes::{
    client::{
        api::{Api, REQUEST_TIMEOUT, Server},
        failure::{observer, unusable},
    },
    objects::{api::ObjectApi, states::pod_state},
    workload::names::pods_in,
};

/// The cluster IP of a Service, unless it is headless.
fn cluster_ip(service: &Service) -> Option<IpAddr> {
    service.spec.as_ref()?.cluster_ip.as_ref()?.parse().ok()
}

/// The address of the cluster's DNS Service.
pub async fn name_server(server: &Server) -> Result<SocketAddr, Failure> {
    let path = "/api/v1/namespaces/kube-system/services?labelSelector=k8s-app%3Dkube-dns";
    let found = server.list::<Service>(path, REQUEST_TIMEOUT).await?.iter().find_map(cluster_ip);
    let found =
        found.ok_or_else(|| unusable("kube-system has no Service with the label k8s-app=kube-dns"))?;
    Ok(SocketAddr::new(found, 53))
}

/// Reads through one API server, and switches to the next server after a failed request.
pub struct Reader {
    api: Arc<Api>,
    turn: AtomicU64,
}

impl Reader {
    pub fn new(api: &Arc<Api>) -> Reader {
        Reader { api: Arc::clone(api), turn: AtomicU64::new(0) }
    }

    pub async fn read<T: serde::de::DeserializeOwned>(
        &self,
        path: &str,
        limit: Duration,
    ) -> Result<T, Failure> {
        self.ask(|server| server.read(path, limit)).await
    }

    /// Calls `send` once with the current API server.
    pub async fn ask<'a, T, F: Future<Output = Result<T, Failure>>>(
        &'a self,
        send: impl FnOnce(&'a Server) -> F,
    ) -> Result<T, Failure> {
        let turn = self.turn.load(Relaxed);
        let response = send(self.api.in_turn(turn)).await;
        response.inspect_err(|_| _ = self.turn.fetch_max(turn + 1, Relaxed))
    }
}

/// Lists the pods that match a selector.
pub struct PodList {
    reader: Reader,
    path: String,
}

impl PodList {
    /// Resolves the selector, which may require reading a Deployment, and checks that the pods can be listed.
    pub async fn open(of: &PodSelector, api: &Arc<Api>) -> Result<PodList, Failure> {
        let labels = ObjectApi::new(&api.lb).label_selector(of, REQUEST_TIMEOUT).await?;
        let request = Request::new(pods_in(&of.namespace)).list(&ListParams::default().labels(&labels));
        let path = request.map_err(observer)?.uri().to_string();
        let pods = PodList { reader: Reader::new(api), path };
        api.lb.list::<Pod>(&pods.path, REQUEST_TIMEOUT).await.map(|_| pods)
    }

    pub async fn all(&self, limit: Duration) -> Result<Vec<Pod>, Failure> {
        Ok(self.reader.read::<k8s_openapi::List<Pod>>(&self.path, limit).await?.items)
    }

    /// Lists the pods that are ready and not being deleted.
    pub async fn ready(&self, limit: Duration) -> Result<Vec<Pod>, Failure> {
        let mut pods = self.all(limit).await?;
        pods.retain(|pod| pod_state(pod).serves());
        Ok(pods)
    }
}

enum Source {
    /// A Service. If `outside` is `None`, requests use the cluster IP. Otherwise they use the load balancer,
    /// or the node port on the nodes in `outside`.
    Service {
        reader: Reader,
        service: Namespaced,
        outside: Option<Vec<Node>>,
    },
    Pods(PodList),
}

/// The result of an address lookup.
#[derive(Clone, Default)]
struct Resolved {
    addresses: Vec<(String, u16)>,
    /// Whether the addresses depend on which pods are ready.
    follows_pods: bool,
}

/// The hosts and ports of a Service or of ready pods.
pub struct Addresses {
    source: Arc<Source>,
    port: Option<Port>,
    known: LastKnown<Resolved>,
}

impl Addresses {
    /// Resolves the cluster IP of a Service. With `outside`, resolves its load balancer instead, or its node
    /// port on these nodes if it has no load balancer.
    pub async fn of_service(
        service: &Namespaced,
        port: Option<Port>,
        outside: Option<Vec<Node>>,
        may_be_missing: bool,
        api: &Arc<Api>,
    ) -> Result<Addresses, Failure> {
        let source = Source::Service { reader: Reader::new(api), service: service.clone(), outside };
        Addresses::open(source, port, may_be_missing).await
    }

    pub async fn of_pods(of: &PodSelector, port: Option<Port>, api: &Arc<Api>) -> Result<Addresses, Failure> {
        Addresses::open(Source::Pods(PodList::open(of, api).await?), port, false).await
    }

    async fn open(source: Source, port: Option<Port>, may_be_missing: bool) -> Result<Addresses, Failure> {
        let source = Arc::new(source);
        let first = match lookup(Arc::clone(&source), port.clone(), REQUEST_TIMEOUT).await {
            Err(failure) if may_be_missing && failure.status == Some(404) => Resolved::default(),
            found => found?,
        };
        Ok(Addresses { source, port, known: LastKnown::new(first) })
    }

    /// Selects the address for attempt `number`, round-robin.
    pub fn pick(&self, number: u64) -> Result<(String, u16), Failure> {
        let Resolved { addresses, follows_pods } = self.known.get();
        // The address of a Service changes only if the Service is recreated.
        let period = Duration::from_millis(if follows_pods || addresses.is_empty() { 200 } else { 1000 });
        self.known.refresh(period, || lookup(Arc::clone(&self.source), self.port.clone(), REFRESH_TIMEOUT));
        let picked = addresses.get(number as usize % addresses.len().max(1)).cloned();
        let why = if follows_pods { "no pod is ready" } else { "the Service does not exist" };
        picked.ok_or_else(|| Failure::new(FailureClass::Unavailable, why))
    }
}

async fn lookup(source: Arc<Source>, port: Option<Port>, limit: Duration) -> Result<Resolved, Failure> {
    let (reader, Namespaced { namespace, name }, outside) = match &*source {
        Source::Service { reader, service, outside } => (reader, service, outside),
        Source::Pods(pods) => {
            let addresses = pods
                .ready(limit)
                .await?
                .iter()
                .map(|pod| of_pod(pod, port.as_ref()))
                .collect::<Result<_, _>>()?;
            return Ok(Resolved { addresses, follows_pods: true });
        }
    };
    let service: Service =
        reader.read(&format!("/api/v1/namespaces/{namespace}/services/{name}"), limit).await?;
    let (host, port) = of_service(&service, port.as_ref(), outside.is_some())?;
    let nodes = outside.as_deref().unwrap_or_default();
    let policy = service.spec.and_then(|spec| spec.external_traffic_policy);
    if host.is_some() || policy.as_deref() != Some("Local") {
        let host = host.or_else(|| Some(nodes.first()?.address.to_string()));
        let host = host.ok_or_else(|| {
            unusable("recoup found no nodes for the Service's node port: use the Service's address instead")
        })?;
        return Ok(Resolved { addresses: vec![(host, port)], follows_pods: false });
    }
    let path = format!(
        "/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices?labelSelector=kubernetes.io/service-name%3D{name}"
    );
    let slices: k8s_openapi::List<EndpointSlice> = reader.read(&path, limit).await?;
    let serving = nodes_that_serve(&slices.items);
    let known = nodes.iter().filter(|node| serving.contains(&&node.name));
    let addresses: Vec<_> = known.map(|node| (node.address.to_string(), port)).collect();
    if addresses.is_empty() && !serving.is_empty() {
        return Err(unusable("the Service's pods run on nodes whose addresses recoup does not know"));
    }
    Ok(Resolved { addresses, follows_pods: true })
}

/// The nodes whose node port responds with `externalTrafficPolicy: Local`. These are the nodes with a ready
/// pod or, if no pod is ready, with a terminating pod that still serves. Other nodes drop the packets; see
/// `ExternalTrafficPolicy` in <https://github.com/kubernetes/api/blob/v0.35.0/core/v1/types.go>.
fn nodes_that_serve(slices: &[EndpointSlice]) -> Vec<&String> {
    let with = |holds: fn(&EndpointConditions) -> bool| -> Vec<&String> {
        let all = slices.iter().flat_map(|slice| &slice.endpoints);
        all.filter(|one| one.conditions.as_ref().is_none_or(holds))
            .filter_map(|one| one.node_name.as_ref())
            .collect()
    };
    let ready = with(|one| one.ready != Some(false));
    if ready.is_empty() { with(|one| one.serving == Some(true)) } else { ready }
}

/// Returns the index of the requested port in `ports`. If no port is requested, `ports` must have exactly one
/// entry.
fn choose(ports: &[(Option<&str>, i32)], requested: Option<&Port>) -> Result<usize, Failure> {
    let found = ports.iter().position(|(name, number)| match requested {
        None => ports.len() == 1,
        Some(Port::Number(requested)) => i32::from(*requested) == *number,
        Some(Port::Name(requested)) => *name == Some(requested),
    });
    found.ok_or_else(|| {
        let describe = |(name, number): &(Option<&str>, i32)| {
            name.map_or(number.to_string(), |name| format!("{number} ({name})"))
        };
        let all: Vec<String> = ports.iter().map(describe).collect();
        unusable(match all.is_empty() {
            true => "the target declares no ports: set `port` to a number".to_owned(),
            false => format!("`port` must be one of the target's ports: {}", all.join(", ")),
        })
    })
}

/// Returns the host and the port of a Service. The host is `None` for a node port.
fn of_service(
    service: &Service,
    port: Option<&Port>,
    is_outside: bool,
) -> Result<(Option<String>, u16), Failure> {
    let ip = cluster_ip(service).ok_or_else(|| {
        unusable("the Service has no cluster IP: use `pods`, or its DNS name with `from: workers`")
    })?;
    let ports = service.spec.iter().flat_map(|spec| spec.ports.iter().flatten());
    let ports: Vec<_> =
        ports.filter(|port| port.protocol.as_deref().is_none_or(|one| one == "TCP")).collect();
    let named: Vec<_> = ports.iter().map(|port| (port.name.as_deref(), port.port)).collect();
    let port = ports[choose(&named, port)?];
    let balancers =
        service.status.as_ref().and_then(|status| status.load_balancer.as_ref()?.ingress.as_ref());
    let balancer =
        balancers.into_iter().flatten().find_map(|one| one.ip.clone().or_else(|| one.hostname.clone()));
    let (host, port) = match (is_outside, balancer, port.node_port) {
        (false, ..) => (Some(ip.to_string()), port.port),
        (_, Some(balancer), _) => (Some(balancer), port.port),
        (_, _, Some(port)) => (None, port),
        _ => {
            return Err(unusable(
                "the Service has neither a load balancer nor a node port: set `from: workers`",
            ));
        }
    };
    Ok((host, u16::try_from(port).map_err(unusable)?))
}

fn of_pod(pod: &Pod, port: Option<&Port>) -> Result<(String, u16), Failure> {
    let ip = pod_state(pod).ip.ok_or_else(|| observer("a ready pod has no IP address"))?;
    // A container may listen on a port that it does not declare.
    if let Some(Port::Number(number)) = port {
        return Ok((ip, *number));
    }
    let ports = pod.spec.iter().flat_map(|spec| &spec.containers).flat_map(|one| one.ports.iter().flatten());
    let named: Vec<_> = ports.map(|port| (port.name.as_deref(), port.container_port)).collect();
    Ok((ip, u16::try_from(named[choose(&named, port)?].1).map_err(unusable)?))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::path_regex};

    use super::*;
    use crate::kubernetes::example::cluster;

    #[tokio::test]
    async fn a_node_port_with_a_local_policy_is_requested_only_where_a_pod_is_ready() {
        let api = MockServer::start().await;
        let spec = json!({ "clusterIP": "10.0.0.1", "externalTrafficPolicy": "Local", "ports": [{ "port": 80, "nodePort": 30080 }] });
        let endpoints = [("n2", true), ("n3", false), ("n4", true)].map(
            |(node, ready)| json!({ "nodeName": node, "conditions": { "ready": ready, "serving": true } }),
        );
        let slices = json!({ "items": [{ "endpoints": endpoints }, { "endpoints": null }] });
        for (end, body) in [("web$", json!({ "spec": spec })), ("endpointslices$", slices)] {
            Mock::given(path_regex(end))
                .respond_with(ResponseTemplate::new(200).set_body_json(body))
                .mount(&api)
                .await;
        }
        let cluster = cluster(&api.uri(), true);
        let node = |n| Node {
            name: format!("n{n}"),
            address: [127, 0, 0, n].into(),
            ..cluster.fingerprint.nodes[0].clone()
        };
        let web = "shop/web".to_owned().try_into().unwrap();
        let nodes = (1..=4).map(node).collect();
        let found = Addresses::of_service(&web, None, Some(nodes), false, &cluster.api).await.unwrap();
        assert_eq!([0, 1, 2].map(|n| found.pick(n).unwrap().0), ["127.0.0.2", "127.0.0.4", "127.0.0.2"]);
    }

    #[test]
    fn a_service_is_requested_at_the_address_that_the_sender_can_reach() {
        let ports =
            json!([{ "name": "web", "port": 80, "nodePort": 30080 }, { "name": "admin", "port": 81 }]);
        let mut service = json!({ "spec": { "clusterIP": "10.0.0.1", "ports": ports } });
        let find = |service: &serde_json::Value, port: Option<Port>, outside: bool| {
            let found = of_service(&serde_json::from_value(service.clone()).unwrap(), port.as_ref(), outside);
            found.map_or_else(
                |failure| failure.message,
                |(host, port)| format!("{}:{port}", host.as_deref().unwrap_or("node")),
            )
        };
        let web = || Some(Port::Number(80));
        let admin = || Some(Port::Name("admin".into()));
        assert_eq!(find(&service, admin(), false), "10.0.0.1:81");
        assert_eq!(find(&service, web(), true), "node:30080");
        assert!(find(&service, admin(), true).contains("from: workers"));
        assert!(find(&service, None, false).ends_with("80 (web), 81 (admin)"));
        service["status"] = json!({ "loadBalancer": { "ingress": [{ "hostname": "lb" }] } });
        assert_eq!(find(&service, web(), true), "lb:80");
    }
}
