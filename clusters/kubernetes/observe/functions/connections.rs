//! Tests whether the user's Services and load balancers drop requests, on new and on keep-alive connections.
//!
//! The request is that of a pod's readiness, liveness or startup probe. Without one, recoup only connects, and only to
//! a port that is declared as HTTP.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
};

use k8s_openapi::api::core::v1::{HTTPGetAction, ServicePort};
use recoup_model::streams::Connection;

use super::{
    prelude::*,
    readiness_request::{ReadinessRequest, probed_port, readiness, tcp_ports},
    user_services::{Destination, Entry, Senders, open_all},
};

/// The number of keep-alive connections to one address. Each stays with one pod, so a single one may miss the evicted pod.
const CONNECTIONS: usize = 4;
/// The statuses with which a proxy says that it has not reached the application.
const GATEWAY_ERRORS: [u16; 2] = [502, 504];

pub type NewConnections = Connections<false>;
pub type KeepAlive = Connections<true>;

pub struct Connections<const KEEP_ALIVE: bool> {
    routes: BTreeMap<String, Route>,
    senders: Senders,
}

enum Route {
    /// This process sends the requests in turn. Those to a cluster IP go through a tunnel.
    Direct(Entry, Vec<ReadinessRequest>),
    /// The sender pod sends a request for this path. That is cheaper than a tunnel, and also works on private nodes.
    Relayed(SocketAddr, String),
}

/// Whether a server that speaks HTTP listens on the port, for which a bare connection is harmless.
fn is_http(port: &ServicePort) -> bool {
    [80, 443].contains(&port.port)
        || [&port.name, &port.app_protocol].into_iter().flatten().any(|name| name.starts_with("http"))
}

/// The port of the Service, and the request unless recoup only connects.
fn choose<'p>(
    &Destination { service, pod, .. }: &Destination<'p>,
) -> Option<(u16, Option<&'p HTTPGetAction>)> {
    probed_port(service, pod, readiness)
        .or_else(|| probed_port(service, pod, |container| container.liveness_probe.as_deref()))
        .or_else(|| probed_port(service, pod, |container| container.startup_probe.as_deref()))
        .or_else(|| Some((tcp_ports(service).find(|port| is_http(port))?.port.try_into().ok()?, None)))
}

/// The route if a sender pod can send the request by itself. It omits the headers of the probe.
fn relayed(host: &str, port: u16, http: Option<&HTTPGetAction>) -> Option<Route> {
    let path: &str =
        http.filter(|get| get.scheme.as_deref() != Some("HTTPS"))?.path.as_deref().unwrap_or_default();
    let is_plain: bool = path.chars().all(|letter| letter.is_ascii_alphanumeric() || "/-_.".contains(letter));
    let address = SocketAddr::new(host.parse().ok().filter(|_| is_plain)?, port);
    Some(Route::Relayed(address, format!("/{}", path.trim_start_matches('/'))))
}

impl<const KEEP_ALIVE: bool> Connections<KEEP_ALIVE> {
    /// Only `new-connections` says which Services get no requests.
    fn route(cluster: &KubernetesCluster, to: &Destination<'_>) -> Result<Option<Route>, &'static str> {
        let chosen: Option<(u16, Option<&HTTPGetAction>)> = choose(to);
        let is_from_node: bool = to.entry == Entry::ClusterIp;
        let (lacks_sender, is_private) = (
            is_from_node && cluster.placed().is_none(),
            is_from_node && cluster.sender_pod.client.is_proxied(),
        );
        if KEEP_ALIVE {
            let Some((port, http @ Some(_))) = chosen.filter(|_| !lacks_sender && !is_private) else {
                return Ok(None);
            };
            let requests =
                (0..CONNECTIONS).map(|_| ReadinessRequest::new(cluster, to, port, http, Connection::Kept));
            return Ok(requests
                .collect::<Option<Vec<_>>>()
                .map(|requests| Route::Direct(to.entry, requests)));
        }
        let (port, http) = chosen.ok_or("no port is declared as HTTP, or has an HTTP or TCP probe")?;
        let route: Result<Route, &str> = if lacks_sender {
            Err("it has no sender pods on the nodes")
        } else if is_from_node
            && (is_private || http.is_some_and(|get| get.http_headers.is_none()))
            && let Some(route) = relayed(to.host, port, http)
        {
            Ok(route)
        } else if is_private {
            Err("on private nodes, it needs a plain HTTP probe")
        } else {
            let request: Option<ReadinessRequest> =
                ReadinessRequest::new(cluster, to, port, http, Connection::New);
            request
                .map(|request| Route::Direct(to.entry, vec![request]))
                .ok_or("the request of the probe is invalid")
        };
        route.map(Some)
    }
}

impl Route {
    async fn send(&self, tester: &Tester<'_>, from: Option<IpAddr>) -> Result<Observed, Failure> {
        let Tester { cluster, attempt, .. } = tester;
        let response: Result<Observed, Failure> = match (self, from) {
            (Route::Direct(_, requests), _) => {
                requests[attempt.number as usize % requests.len()].send(tester, from).await
            }
            (Route::Relayed(address, path), Some(from)) => cluster
                .sender_pod
                .fetch(from, *address, path, attempt.timeout)
                .await
                .map(|_| Observed::Answered),
            (Route::Relayed(..), None) => Err(observer("a cluster IP needs a sender pod")),
        };
        response.or_else(|failure| match failure.status {
            Some(status) if GATEWAY_ERRORS.contains(&status) => {
                Err(Failure::answered(status, "from a proxy"))
            }
            Some(status @ 500..) => Ok(Observed::ServerError { status }),
            Some(_) => Ok(Observed::Answered),
            None => Err(failure),
        })
    }
}

#[async_trait]
impl<const KEEP_ALIVE: bool> Probe for Connections<KEEP_ALIVE> {
    fn permissions() -> &'static [Permission] {
        const { &[Permission::list("pods"), Permission::list("services")] }
    }

    async fn open(opening: &mut Opening<'_>) -> Result<Self, Unopened> {
        let cluster: &KubernetesCluster = opening.cluster;
        let mut routes: BTreeMap<String, Route> = BTreeMap::new();
        for entry in [Entry::ClusterIp, Entry::LoadBalancer] {
            match open_all(opening, entry, |to| Self::route(cluster, to)).await {
                Err(Unopened::Absent(_)) => {}
                opened => routes.extend(opened?),
            }
        }
        if routes.is_empty() {
            return Err(Unopened::Absent("Service to which recoup can send such requests"));
        }
        Ok(Connections { routes, senders: Senders::new(opening) })
    }

    async fn attempt(&self, tester: &Tester<'_>) -> Result<Observed, Failure> {
        match tester.select(&self.routes)? {
            route @ Route::Direct(Entry::LoadBalancer, _) => route.send(tester, None).await,
            route => self.senders.ask(tester.cluster, |sender| route.send(tester, Some(sender))).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_without_a_probe_gets_only_connections_and_only_if_it_speaks_http() {
        let get = json!({"httpGet": {"port": 8080}});
        for (port, container, expected) in [
            (json!({"port": 8080}), json!({"livenessProbe": get}), Some((8080, true))),
            (json!({"port": 443, "targetPort": 8443}), json!({"readinessProbe": get}), Some((443, false))),
            (json!({"port": 9000, "name": "http-api"}), json!({}), Some((9000, false))),
            (json!({"port": 3306, "name": "mysql"}), json!({"readinessProbe": get}), None),
            (json!({"port": 80, "protocol": "UDP"}), json!({}), None),
        ] {
            let service = serde_json::from_value(json!({"spec": {"ports": [port]}})).unwrap();
            let pod = serde_json::from_value(json!({"spec": {"containers": [container]}})).unwrap();
            let to = Destination { entry: Entry::ClusterIp, host: "", service: &service, pod: &pod };
            assert_eq!(choose(&to).map(|(port, http)| (port, http.is_some())), expected, "{port}");
        }
    }
}
