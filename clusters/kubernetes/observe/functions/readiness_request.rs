//! Repeats the readiness probe of a Service's pods through the Service. recoup sends nothing else to an application,
//! because even a bare connection is not safe for every server.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
};

use k8s_openapi::{
    api::core::v1::{HTTPGetAction, Probe as PodProbe, Service, ServicePort},
    apimachinery::pkg::util::intstr::IntOrString,
};
use recoup_model::streams::{Connection, Expect, HeaderValue, Http, Origin, Statuses, Tls};
use tokio::{net::TcpStream, time::timeout};

use super::{
    prelude::*,
    user_services::{Destination, Entry, open_all},
};
use crate::kubernetes::{
    client::{
        failure::{from_transport, timed_out},
        http::authority,
    },
    discovery::pod::{Container, Pod},
    observe::declared::{DeclaredStream as _, HttpStream},
};

/// The request to one address of a Service.
pub(super) enum ReadinessRequest {
    Http(Box<HttpStream>),
    Tcp(String, u16),
}

/// The TCP ports of a Service.
pub(super) fn tcp_ports(service: &Service) -> impl Iterator<Item = &ServicePort> {
    let ports = service.spec.iter().flat_map(|spec| spec.ports.iter().flatten());
    ports.filter(|port| port.protocol.as_deref().is_none_or(|protocol| protocol == "TCP"))
}

/// The first port of a Service that leads to the port of a container's `probe`, with the probe's request unless it only
/// connects.
pub(super) fn probed_port<'p>(
    service: &Service,
    pod: &'p Pod,
    probe: fn(&Container) -> Option<&PodProbe>,
) -> Option<(u16, Option<&'p HTTPGetAction>)> {
    tcp_ports(service).find_map(|port| {
        let target: i32 = pod.port(port.target_port.as_ref().unwrap_or(&IntOrString::Int(port.port)))?;
        let probe = pod.spec.containers.iter().filter_map(probe).find(|probe| {
            let of_http = probe.http_get.as_ref().map(|get| (&get.host, &get.port));
            let probed = of_http.or(probe.tcp_socket.as_ref().map(|socket| (&socket.host, &socket.port)));
            probed.is_some_and(|(host, port)| host.is_none() && pod.port(port) == Some(target))
        })?;
        Some((u16::try_from(port.port).ok()?, probe.http_get.as_ref()))
    })
}

pub(super) fn readiness(container: &Container) -> Option<&PodProbe> {
    container.readiness_probe.as_deref()
}

impl ReadinessRequest {
    /// The request for each Service with this entry, by its offering.
    pub async fn open_all(
        opening: &mut Opening<'_>,
        entry: Entry,
    ) -> Result<BTreeMap<String, Self>, Unopened> {
        let cluster: &KubernetesCluster = opening.cluster;
        let prepare = |to: &Destination<'_>| {
            let request = probed_port(to.service, to.pod, readiness)
                .and_then(|(port, http)| Self::new(cluster, to, port, http, Connection::New));
            request.map(Some).ok_or("no port has an HTTP or TCP readiness probe")
        };
        open_all(opening, entry, prepare).await
    }

    /// `None` if the probe's path or headers are invalid.
    pub fn new(
        cluster: &KubernetesCluster,
        &Destination { entry, host, .. }: &Destination<'_>,
        port: u16,
        http: Option<&HTTPGetAction>,
        connection: Connection,
    ) -> Option<ReadinessRequest> {
        let Some(get) = http else { return Some(ReadinessRequest::Tcp(host.to_owned(), port)) };
        let is_tls: bool = get.scheme.as_deref() == Some("HTTPS");
        let path: &str = get.path.as_deref().unwrap_or_default().trim_start_matches('/');
        let headers = get.http_headers.iter().flatten();
        // As for the kubelet, any certificate and any redirect will do.
        let settings = Http {
            url: Some(format!(
                "{}://{}/{path}",
                if is_tls { "https" } else { "http" },
                authority(host, port)
            )),
            headers: headers
                .map(|header| (header.name.clone(), HeaderValue::Text(header.value.clone())))
                .collect(),
            from: Some(if entry == Entry::ClusterIp { Origin::Workers } else { Origin::Here }),
            connection,
            tls: is_tls.then(|| Tls { insecure: true, ..Tls::default() }),
            expect: Expect { status: Some(Statuses::Any((200..400).collect())), body: None },
            ..Http::default()
        };
        Some(ReadinessRequest::Http(Box::new(
            HttpStream::of_url(&settings, cluster.sender_pod.clone()).ok()?,
        )))
    }

    /// Sends the request from the sender pod at `from`, or else from this host.
    pub async fn send(
        &self,
        Tester { cluster, attempt, .. }: &Tester<'_>,
        from: Option<IpAddr>,
    ) -> Result<Observed, Failure> {
        let connected: Result<TcpStream, Failure> = match (self, from) {
            (ReadinessRequest::Http(stream), _) => {
                // The body of a response may contain the application's data.
                return stream.attempt(from, *attempt).await.map_err(|failure| {
                    failure.status.map_or(failure, |status| Failure::answered(status, "from the application"))
                });
            }
            (ReadinessRequest::Tcp(host, port), Some(from)) => {
                cluster
                    .sender_pod
                    .tunnel(from, SocketAddr::new(host.parse().map_err(observer)?, *port), attempt.timeout)
                    .await
            }
            (ReadinessRequest::Tcp(host, port), None) => {
                let connecting = timeout(attempt.timeout, TcpStream::connect((&**host, *port)));
                connecting.await.map_err(|_| timed_out(attempt.timeout))?.map_err(from_transport)
            }
        };
        connected.map(|_| Observed::Answered)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_port_of_an_http_or_tcp_readiness_probe_gets_requests() {
        let ports = json!([{"port": 3306}, {"port": 53, "targetPort": 8080, "protocol": "UDP"}, {"port": 80, "targetPort": "web"}]);
        let service: Service = serde_json::from_value(json!({"spec": {"ports": ports}})).unwrap();
        for (probe, expected) in [
            (json!({"httpGet": {"port": 8080}}), Some((80, true))),
            (json!({"tcpSocket": {"port": "web"}}), Some((80, false))),
            (json!({"httpGet": {"port": 9090}}), None),
            (json!({"httpGet": {"port": 8080, "host": "elsewhere"}}), None),
            (json!({"exec": {"command": ["ping"]}}), None),
        ] {
            let container =
                json!({"ports": [{"name": "web", "containerPort": 8080}], "readinessProbe": probe});
            let pod: Pod = serde_json::from_value(json!({"spec": {"containers": [container]}})).unwrap();
            assert_eq!(
                probed_port(&service, &pod, readiness).map(|(port, http)| (port, http.is_some())),
                expected,
                "{probe}"
            );
        }
    }
}
