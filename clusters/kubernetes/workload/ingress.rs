//! Exposes the echo pods through an ingress controller.

use std::{io, net::SocketAddr, sync::PoisonError, time::Duration};

use futures::future::join_all;
use k8s_openapi::api::{apps::v1::DaemonSet, networking::v1::Ingress};
use recoup_model::{
    cluster::{
        observation::{Conn, Failure, FailureClass},
        topology::NodeRole,
    },
    record::event::SlowRequests,
    suite::IngressMode,
    time::Span,
};
use recoup_node::{INGRESS_PORT, SlowCount};
use serde_json::{Value, json};
use tokio::{
    net::lookup_host,
    time::{Instant, timeout},
};

use super::{
    ingress_class::{CLASSES, IngressController},
    manifests::{self, PORT},
    names::{INGRESS, Manifest, NAMESPACE, WORKLOAD, apps},
};
use crate::{
    ClusterError,
    kubernetes::{
        client::{
            api::{REQUEST_TIMEOUT, Server},
            failure::observer,
            http::parse,
        },
        objects::{json::items, states::is_on_all_nodes, waiting::wait_for},
        state::KubernetesCluster,
    },
};

/// The host name in the Ingress of the echo pods. The name is never resolved, because requests go directly
/// to the controller's address.
pub const HOST: &str = "workload.recoup.local";
/// Helm charts set this label on both the IngressClass and the controller's Service.
const APPLICATION: &str = "app.kubernetes.io/name";
/// The HTTP port of ingress controllers.
const HTTP: u16 = 80;

/// The reason why requests do not reach the echo pods through their Ingress.
#[derive(Debug, thiserror::Error)]
enum IngressError {
    #[error("the Ingress has the host name {host}, which this host cannot resolve: {source}")]
    Resolve { host: String, source: io::Error },
    #[error("the pod of recoup's stand-in ingress controller is not ready")]
    StandInNotReady,
    #[error("the ingress controller has no address")]
    NoAddress,
    #[error("the request to {address} reached {pod}, which is not an echo pod")]
    WrongPod { address: SocketAddr, pod: String },
    #[error("the request to {address} failed: {source}")]
    Unreachable { address: SocketAddr, source: Failure },
    #[error(transparent)]
    Request(#[from] Failure),
}

/// An Ingress that routes requests for `host` to the Service `name`.
pub fn manifest(namespace: &str, name: &str, class: &str, host: &str) -> Manifest {
    let backend = json!({ "service": { "name": name, "port": { "number": PORT } } });
    let annotations = json!({
        // Some controllers have a default timeout of one minute.
        "nginx.ingress.kubernetes.io/proxy-read-timeout": "5",
        "haproxy.org/timeout-server": "5s",
        // By default, AWS's load balancer needs a node port.
        "alb.ingress.kubernetes.io/target-type": "ip",
    });
    let object = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": { "name": name, "annotations": annotations },
        "spec": {
            "ingressClassName": class,
            "rules": [{
                "host": host,
                "http": { "paths": [{ "path": "/", "pathType": "Prefix", "backend": backend }] },
            }],
        },
    });
    Manifest { path: path(namespace, name), object }
}

fn path(namespace: &str, name: &str) -> String {
    format!("/apis/networking.k8s.io/v1/namespaces/{namespace}/ingresses/{name}")
}

/// Resolves the host name of a load balancer on the local host. Loopback addresses are dropped: some
/// controllers publish `localhost`, which means a different host on each node.
async fn resolve(host: &str) -> Result<Vec<SocketAddr>, IngressError> {
    let found = timeout(REQUEST_TIMEOUT, lookup_host((host.to_owned(), HTTP))).await;
    let found = found
        .unwrap_or_else(|elapsed| Err(elapsed.into()))
        .map_err(|source| IngressError::Resolve { host: host.to_owned(), source })?;
    Ok(found.filter(|address| !address.ip().is_loopback()).collect())
}

impl KubernetesCluster {
    /// Creates an Ingress for the echo pods, and waits until requests reach them through the controller.
    /// Returns the controller's address, and a note for the report that identifies the controller.
    pub async fn place_ingress(
        &self,
        mode: IngressMode,
        deadline: Instant,
    ) -> Result<(SocketAddr, (String, String)), ClusterError> {
        let missing = || ClusterError::Missing {
            missing: "recoup found no ingress controller to use".to_owned(),
            remedy: "install an ingress controller, or select its IngressClass with --ingress-class"
                .to_owned(),
        };
        let controller = self.ingress.as_ref().ok_or_else(missing)?;
        let planes = self.fingerprint.with_role(NodeRole::ControlPlane);
        // Managed clusters have no Node objects for the control plane.
        let node = planes.last().or(self.fingerprint.nodes.last()).ok_or_else(missing)?;
        if let (IngressController::StandIn(proxy), Some(hosts), Some(image)) =
            (controller, &self.hosts, &self.image)
        {
            hosts.copy_image(&node.name, proxy).await?;
            let pod = manifests::ingress_controller(image, proxy, &node.name, mode);
            pod.apply(&self.api.lb, deadline).await?;
        }
        manifest(NAMESPACE, WORKLOAD, controller.class(), HOST).apply(&self.api.lb, deadline).await?;
        let address = wait_for("the echo pods to respond through their Ingress", deadline, || async {
            let mut last = IngressError::NoAddress;
            let addresses = match controller {
                IngressController::StandIn(_) => {
                    self.check_stand_in(SocketAddr::new(node.address, INGRESS_PORT)).await?
                }
                IngressController::Class(class) => self.find_addresses(class).await?,
            };
            for address in addresses {
                match self
                    .sender_pod
                    .identify_host(node.address, address, HOST, Conn::New, REQUEST_TIMEOUT)
                    .await
                {
                    Ok(identity) if identity.app == WORKLOAD => return Ok(address),
                    Ok(identity) => last = IngressError::WrongPod { address, pod: identity.pod },
                    Err(source) => last = IngressError::Unreachable { address, source },
                }
            }
            Err(last)
        });
        let address = address.await?;
        let who = match controller {
            IngressController::StandIn(proxy) => (
                "the cluster has no ingress controller".to_owned(),
                format!(
                    "Ingresses are served by recoup's stand-in, a minimal controller that uses the proxy \
                     in the image {proxy}"
                ),
            ),
            IngressController::Class(class) => (
                format!("recoup's Ingresses use the IngressClass {class}"),
                format!("requests go to the ingress controller at {address}"),
            ),
        };
        Ok((address, who))
    }

    /// See [`crate::LoadGenerator::request_slowly`].
    pub async fn send_slow_requests(&self, count: u32, takes: Duration) -> Result<SlowRequests, Failure> {
        let placed = self.placed().ok_or_else(|| observer("the echo pods are not deployed"))?;
        let controller = *placed.ingress.get().ok_or_else(|| observer("the echo pods have no Ingress"))?;
        let before = self.count_slow_requests().await?;
        let path = &format!("/slow/{}", takes.as_millis());
        // With retries, a request may take several times as long.
        let limit = takes * 3;
        let nodes = self.fingerprint.nodes.iter().cycle().take(count as usize);
        let responses = nodes.map(|node| async move {
            let sent = Instant::now();
            let response = self.sender_pod.fetch_host(node.address, controller, HOST, path, limit).await;
            let gave_up = response.is_err_and(|failure| failure.class == FailureClass::Unavailable);
            gave_up.then(|| sent.elapsed())
        });
        let times: Vec<Duration> = join_all(responses).await.into_iter().flatten().collect();
        let after = self.count_slow_requests().await?;
        Ok(SlowRequests {
            sent: count,
            given_up: u32::try_from(times.len()).unwrap_or(u32::MAX),
            longest: Span(times.into_iter().max().unwrap_or_default()),
            begun: after.begun.saturating_sub(before.begun),
            under_way: after.begun.saturating_sub(after.ended),
        })
    }

    /// Counts the slow requests that the echo pods have received.
    async fn count_slow_requests(&self) -> Result<SlowCount, Failure> {
        let from = self.fingerprint.nodes.first().ok_or_else(|| observer("there are no nodes"))?.address;
        // `DeployedWorkload` has only one pod of each node.
        let running = self.running.read().unwrap_or_else(PoisonError::into_inner).clone();
        let mut all = SlowCount { begun: 0, ended: 0 };
        for (_, pod) in running.into_values() {
            let response = self.sender_pod.fetch(from, pod, "/slow", REQUEST_TIMEOUT).await?;
            let count: SlowCount = parse(response.body.as_bytes())?;
            all = SlowCount { begun: all.begun + count.begun, ended: all.ended + count.ended };
        }
        Ok(all)
    }

    /// Returns the address of the stand-in controller if its pod is updated and ready.
    async fn check_stand_in(&self, address: SocketAddr) -> Result<Vec<SocketAddr>, IngressError> {
        let controller = self.api.lb.read::<DaemonSet>(apps("daemonsets", INGRESS), REQUEST_TIMEOUT).await?;
        let is_ready = is_on_all_nodes(&controller, 1);
        is_ready.then(|| vec![address]).ok_or(IngressError::StandInNotReady)
    }

    /// Returns the candidate addresses of the controller of `class`: the cluster IPs of the Services that
    /// have the same label as the IngressClass, and the addresses in the status of the Ingress.
    async fn find_addresses(&self, class: &str) -> Result<Vec<SocketAddr>, IngressError> {
        let lb = &self.api.lb;
        let services: Vec<Value> = http_services(lb, class).await?;
        let mut texts: Vec<String> = services
            .iter()
            .filter_map(|service| service["spec"]["clusterIP"].as_str())
            .map(str::to_owned)
            .collect();
        let ingress = lb.read::<Ingress>(path(NAMESPACE, WORKLOAD), REQUEST_TIMEOUT).await?;
        let points = ingress.status.and_then(|status| status.load_balancer?.ingress).unwrap_or_default();
        texts.extend(points.iter().filter_map(|point| point.ip.clone()));
        let addresses = texts.iter().filter_map(|text| Some(SocketAddr::new(text.parse().ok()?, HTTP)));
        let mut addresses: Vec<SocketAddr> = addresses.collect();
        for point in points {
            let (None, Some(host)) = (point.ip, point.hostname) else { continue };
            match resolve(&host).await {
                Ok(found) => addresses.extend(found),
                Err(why) if addresses.is_empty() => return Err(why),
                Err(_) => {}
            }
        }
        Ok(addresses)
    }
}

/// The HTTP Services that have the same application label as the IngressClass.
pub async fn http_services(server: &Server, class: &str) -> Result<Vec<Value>, Failure> {
    let class: Value = server.read(format!("{CLASSES}/{class}"), REQUEST_TIMEOUT).await?;
    let Some(application) = class["metadata"]["labels"][APPLICATION].as_str() else { return Ok(Vec::new()) };
    let path = format!("/api/v1/services?labelSelector={}%3D{application}", APPLICATION.replace('/', "%2F"));
    let mut services: Vec<Value> = server.list(path, REQUEST_TIMEOUT).await?;
    services.retain(|service| items(&service["spec"]["ports"]).any(|port| port["port"] == HTTP));
    Ok(services)
}

#[cfg(test)]
mod tests {
    use wiremock::{
        Mock, MockServer, ResponseTemplate,
        matchers::{method, path as at},
    };

    use super::*;
    use crate::kubernetes::example::cluster;

    async fn respond(api: &MockServer, path: &str, object: Value) {
        Mock::given(at(path)).respond_with(ResponseTemplate::new(200).set_body_json(object)).mount(api).await;
    }

    #[tokio::test]
    async fn a_controller_is_found_by_its_service_and_by_the_status_of_the_ingress() {
        let api = MockServer::start().await;
        let metadata = json!({ "name": "nginx", "labels": { (APPLICATION): "ingress-nginx" } });
        respond(&api, &format!("{CLASSES}/nginx"), json!({ "metadata": metadata })).await;
        let service = |ip: &str, port: i32| json!({ "metadata": {}, "spec": { "clusterIP": ip, "ports": [{ "port": port }] } });
        let services = [service("10.96.0.8", 443), service("10.96.0.9", 80), service("None", 80)];
        respond(&api, "/api/v1/services", json!({ "items": services })).await;
        let status =
            json!({ "loadBalancer": { "ingress": [{ "hostname": "localhost" }, { "ip": "172.18.0.5" }] } });
        respond(&api, &path(NAMESPACE, WORKLOAD), json!({ "metadata": {}, "status": status })).await;
        let cluster = cluster(&api.uri(), false);
        let expected = [[10, 96, 0, 9], [172, 18, 0, 5]].map(|ip| SocketAddr::from((ip, HTTP)));
        assert_eq!(cluster.find_addresses("nginx").await.unwrap(), expected);
    }

    #[tokio::test]
    async fn a_managed_cluster_that_shows_no_control_plane_gets_an_ingress() {
        let api = MockServer::start().await;
        let apply = Mock::given(method("PATCH")).and(at(path(NAMESPACE, WORKLOAD)));
        apply.respond_with(ResponseTemplate::new(200)).expect(1).mount(&api).await;
        let mut cluster = cluster(&api.uri(), false);
        cluster.ingress = Some(IngressController::Class("nginx".to_owned()));
        // No controller serves the Ingress.
        let placed = cluster.place_ingress(IngressMode::Reload, Instant::now()).await;
        assert!(matches!(placed, Err(ClusterError::TimedOut { .. })), "{placed:?}");
    }

    /// These names need no DNS query.
    #[tokio::test]
    async fn a_load_balancer_that_has_only_a_host_name_is_resolved() {
        let find = async |host: &str| {
            let api = MockServer::start().await;
            respond(&api, &format!("{CLASSES}/alb"), json!({ "metadata": {} })).await;
            let status = json!({ "loadBalancer": { "ingress": [{ "hostname": host }] } });
            respond(&api, &path(NAMESPACE, WORKLOAD), json!({ "metadata": {}, "status": status })).await;
            cluster(&api.uri(), false).find_addresses("alb").await
        };
        assert_eq!(find("192.0.2.7").await.unwrap(), [SocketAddr::from(([192, 0, 2, 7], HTTP))]);
        assert!(find("localhost").await.unwrap().is_empty());
        let why = find("no\0name").await.unwrap_err().to_string();
        assert!(why.contains("which this host cannot resolve"), "{why}");
    }
}
