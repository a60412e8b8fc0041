//! Scrapes the metrics of the control plane components, on connections that the probes do not use.
//!
//! etcd is scraped on its client port with the `healthcheck-client` certificate, and the API server with the
//! administrator's certificate. kubeadm binds kube-controller-manager and kube-scheduler to the loopback
//! address. In clusters that recoup creates, they listen on all addresses and serve metrics without
//! authentication.

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use futures::future::join_all;
use http_body_util::BodyExt;
use hyper::Uri;
use recoup_model::{
    action::StaticPod,
    cluster::{
        observation::{Failure, FailureClass, Observed},
        topology::Node,
    },
};
use recoup_transport::exposition::Reader;
use rustls::ClientConfig;
use tokio::time::timeout;

use crate::{
    ClusterError,
    kubernetes::{
        client::{
            api::{API_PORT, parse_base},
            failure::{from_transport, observer, timed_out},
            http::{Call, Http1Client, successful},
            tls::trust_any_certificate,
        },
        etcd::Member,
    },
};

/// Components that may listen only on their node's loopback address, with their `--secure-port`. They generate
/// self-signed certificates at every start; no credentials are sent to them.
/// For the ports, see <https://kubernetes.io/docs/reference/networking/ports-and-protocols/>.
const LOCAL: [(StaticPod, u16); 2] =
    [(StaticPod::KubeControllerManager, 10257), (StaticPod::KubeScheduler, 10259)];
/// The timeout of the first scrape, which happens when recoup connects to the cluster.
const FIRST_SCRAPE_TIMEOUT: Duration = Duration::from_secs(3);

/// The metrics client for one instance of a component.
struct MetricsClient {
    client: Http1Client,
    base: Uri,
}

/// The metrics clients for all instances, keyed by component and node.
#[derive(Default)]
pub struct MetricsClients {
    meters: BTreeMap<(StaticPod, String), MetricsClient>,
    /// Whether kube-controller-manager and kube-scheduler are reachable from outside their nodes.
    pub open: bool,
}

impl MetricsClients {
    /// Creates the clients, and scrapes kube-controller-manager and kube-scheduler once to check that they
    /// are reachable.
    pub async fn connect(
        control_planes: &[&Node],
        members: &[Member],
        tls: &ClientConfig,
    ) -> Result<MetricsClients, ClusterError> {
        let mut meters = BTreeMap::new();
        for node in control_planes {
            let url = |port| format!("https://{}", SocketAddr::new(node.address, port));
            let mut found = vec![(StaticPod::KubeApiserver, tls.clone(), url(API_PORT))];
            let member = members.iter().find(|member| member.node == node.name);
            found.extend(member.map(|member| (StaticPod::Etcd, member.tls.clone(), member.url.clone())));
            for (component, port) in LOCAL {
                found.push((component, trust_any_certificate()?, url(port)));
            }
            for (component, tls, url) in found {
                let meter =
                    MetricsClient { client: Http1Client::persistent(tls, None), base: parse_base(&url)? };
                meters.insert((component, node.name.clone()), meter);
            }
        }
        let local = meters.iter().filter(|((component, _), _)| is_local(*component));
        let readings = local.map(|((component, _), meter)| meter.read(*component, FIRST_SCRAPE_TIMEOUT));
        let readings = join_all(readings).await;
        let open = readings.iter().all(Result::is_ok);
        tracing::debug!(open, ?readings, "metrics");
        Ok(MetricsClients { meters, open })
    }

    pub fn has(&self, component: StaticPod, node: &str) -> bool {
        self.meters.contains_key(&(component, node.to_owned()))
    }

    pub async fn read(&self, component: StaticPod, node: &str, limit: Duration) -> Result<Observed, Failure> {
        let process = component.process();
        let meter = self.meters.get(&(component, node.to_owned()));
        let meter = meter.ok_or_else(|| observer(format!("{node} has no {process}")))?;
        if !self.open && is_local(component) {
            return Err(observer(format!(
                "{process} serves its metrics only on its own node: delete the cluster, and create it again"
            )));
        }
        meter.read(component, limit).await
    }
}

fn is_local(component: StaticPod) -> bool {
    LOCAL.iter().any(|(local, _)| *local == component)
}

impl MetricsClient {
    async fn read(&self, component: StaticPod, limit: Duration) -> Result<Observed, Failure> {
        let exchange = async {
            let request = Call::get("/metrics").request(&self.base, "recoup")?;
            let mut body = successful(self.client.send(request).await?).await?;
            let mut reader = Reader::new(component);
            while let Some(frame) = body.frame().await {
                if let Some(piece) = frame.map_err(from_transport)?.data_ref() {
                    reader.feed(piece);
                }
            }
            Ok::<_, Failure>(reader.finish())
        };
        let values = timeout(limit, exchange).await.map_err(|_| timed_out(limit))??;
        if values.is_empty() {
            let message = "the response has none of the metrics that recoup reads";
            return Err(Failure::new(FailureClass::Malformed, message));
        }
        Ok(Observed::Metrics { values })
    }
}

#[cfg(test)]
mod tests {
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::path};

    use super::*;

    async fn read(base: &str) -> Result<Observed, FailureClass> {
        let client = Http1Client::persistent(trust_any_certificate().unwrap(), None);
        let meter = MetricsClient { client, base: parse_base(base).unwrap() };
        let reading = meter.read(StaticPod::KubeScheduler, Duration::from_secs(2)).await;
        reading.map_err(|failure| failure.class)
    }

    async fn respond(response: ResponseTemplate) -> Result<Observed, FailureClass> {
        let mock = MockServer::start().await;
        Mock::given(path("/metrics")).respond_with(response).mount(&mock).await;
        read(&mock.uri()).await
    }

    #[tokio::test]
    async fn the_selected_series_are_kept_and_failures_are_classified() {
        let filler = "# HELP other\nother{a=\"b\"} 1\n".repeat(20_000);
        let body = format!("{filler}scheduler_pending_pods{{queue=\"active\"}} 2\n{filler}");
        let values = BTreeMap::from([("pendingPods".to_owned(), 2_000_000)]);
        let read_values = respond(ResponseTemplate::new(200).set_body_string(body)).await;
        assert_eq!(read_values, Ok(Observed::Metrics { values }));
        assert_eq!(respond(ResponseTemplate::new(403)).await, Err(FailureClass::Rejected));
        assert_eq!(respond(ResponseTemplate::new(503)).await, Err(FailureClass::Unavailable));
        let other = ResponseTemplate::new(200).set_body_string("<html></html>");
        assert_eq!(respond(other).await, Err(FailureClass::Malformed));
        let nobody = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        assert_eq!(read(&format!("http://{nobody}")).await, Err(FailureClass::Refused));
    }
}
