//! Repeats the readiness probe of a Service's pods through the Service. recoup sends nothing else to an application,
//! because even a bare connection is not safe for every server.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use k8s_openapi::{
    api::core::v1::{HTTPGetAction, Service},
    apimachinery::pkg::util::intstr::IntOrString,
};
use recoup_model::{
    cluster::{
        discovery::Backend,
        workloads::{Workload, WorkloadClass},
    },
    humanize,
    streams::{Expect, HeaderValue, Http, Origin, Statuses, Tls},
};
use tokio::{net::TcpStream, time::timeout};

use super::{prelude::*, probe::MAX_OBJECTS};
use crate::kubernetes::{
    client::{
        failure::{from_transport, timed_out},
        http::authority,
    },
    discovery::{listing::list, pod::Pod, pod_index::PodIndex},
    objects::states::name,
    observe::declared::{DeclaredStream as _, HttpStream},
};

/// The number of Services that a message names.
const NAMED: usize = 3;

/// The request to one address of a Service.
pub(super) enum ReadinessRequest {
    Http(Box<HttpStream>),
    Tcp(String, u16),
}

/// Prepares a request for each Service that has `addresses`, and offers it as `KIND NAMESPACE/NAME`.
pub(super) async fn open_all(
    opening: &mut Opening<'_>,
    kind: &'static str,
    origin: Origin,
    addresses: fn(&Service, &Workload) -> Vec<String>,
) -> Result<BTreeMap<String, ReadinessRequest>, Unopened> {
    let (cluster, listing) = (opening.cluster, Arc::clone(&opening.feed().await?.first));
    // Without the permission, the function `workloads` still follows the pods.
    let services: Vec<Service> =
        list(&cluster.api.lb, "/api/v1/services").await.map_err(|failure| match failure.status {
            Some(403) => Unopened::Unmeasurable(failure),
            _ => Unopened::Unread(failure),
        })?;
    let index = PodIndex::new(&listing.pods);
    let mut found: Vec<(Backend, Option<ReadinessRequest>)> = Vec::new();
    let [mut ambiguous, mut unprobed, mut surplus]: [Vec<String>; 3] = Default::default();
    for service in &services {
        let namespace: &str = service.metadata.namespace.as_deref().unwrap_or_default();
        let pods: Vec<&Pod> = index.behind(service);
        let Some((workload, state)) =
            pods.first().and_then(|pod| listing.workloads.get_key_value(&pod.workload_name()))
        else {
            continue;
        };
        let offering: String = format!("{kind} {namespace}/{}", name(&service.metadata));
        let host: String = match &addresses(service, state)[..] {
            [] => continue,
            [only] => only.clone(),
            _ => {
                ambiguous.push(offering);
                continue;
            }
        };
        // The only pod of a role, such as that of a standby, need not have a successor.
        let is_one_role: bool = pods.len() == 1 && state.ready().count() > 1;
        let class: WorkloadClass = match state.class() {
            _ if is_one_role || cluster.observer.first_seen.is_degraded(workload, state) => {
                WorkloadClass::Single
            }
            _ if pods.len() > 1 => WorkloadClass::MeantToSurvive,
            WorkloadClass::PerNode => WorkloadClass::Single,
            class => class,
        };
        let request = probed_port(service, pods[0])
            .and_then(|(port, http)| ReadinessRequest::new(cluster, &host, port, http, origin));
        found.push((Backend { offering, workload: workload.clone(), class }, request));
    }
    if found.is_empty() && ambiguous.is_empty() {
        return Err(Unopened::Absent(kind));
    }
    found.sort_by_key(|(backend, _)| backend.class);
    let mut requests: BTreeMap<String, ReadinessRequest> = BTreeMap::new();
    for (backend, request) in found {
        match request {
            None => unprobed.push(backend.offering),
            Some(_) if requests.len() == MAX_OBJECTS => surplus.push(backend.offering),
            Some(request) => {
                opening.offer(&backend.offering);
                requests.insert(backend.offering.clone(), request);
                opening.found.backends.push(backend);
            }
        }
    }
    let limit: String = format!("it sends requests to at most {MAX_OBJECTS}");
    for (mut names, why) in [
        (ambiguous, "it cannot tell how clients choose one of several addresses"),
        (unprobed, "no port has an HTTP or TCP readiness probe"),
        (surplus, &*limit),
    ] {
        let more: Option<String> =
            (names.len() > NAMED).then(|| format!("{} more", names.drain(NAMED..).count()));
        if !names.is_empty() {
            opening.skip(
                &humanize::list(names.into_iter().chain(more)),
                &observer(format!("{why}, so it only follows the pods")),
            );
        }
    }
    Ok(requests)
}

/// The first port of a Service that leads to the port of a readiness probe, with the probe's request unless it only connects.
fn probed_port<'p>(service: &Service, pod: &'p Pod) -> Option<(u16, Option<&'p HTTPGetAction>)> {
    let mut ports = service
        .spec
        .as_ref()?
        .ports
        .iter()
        .flatten()
        .filter(|port| port.protocol.as_deref().is_none_or(|protocol| protocol == "TCP"));
    ports.find_map(|port| {
        let target: i32 = pod.port(port.target_port.as_ref().unwrap_or(&IntOrString::Int(port.port)))?;
        let mut probes =
            pod.spec.containers.iter().filter_map(|container| container.readiness_probe.as_ref());
        let probe = probes.find(|probe| {
            let of_http = probe.http_get.as_ref().map(|get| (&get.host, &get.port));
            let probed = of_http.or(probe.tcp_socket.as_ref().map(|socket| (&socket.host, &socket.port)));
            probed.is_some_and(|(host, port)| host.is_none() && pod.port(port) == Some(target))
        })?;
        Some((u16::try_from(port.port).ok()?, probe.http_get.as_ref()))
    })
}

impl ReadinessRequest {
    fn new(
        cluster: &KubernetesCluster,
        host: &str,
        port: u16,
        http: Option<&HTTPGetAction>,
        origin: Origin,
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
            from: Some(origin),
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
                probed_port(&service, &pod).map(|(port, http)| (port, http.is_some())),
                expected,
                "{probe}"
            );
        }
    }
}
