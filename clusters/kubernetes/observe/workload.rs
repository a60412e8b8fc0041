//! Requests that the probers on the nodes send to the canary pods, to each other, and to health endpoints.

use std::{net::SocketAddr, time::Duration};

use recoup_model::{
    cluster::{
        observation::{Conn, Failure, FailureClass, HealthPort, IngressConn, Observed, Route},
        topology::next_worker,
    },
    time::Span,
};
use recoup_node::{FetchResult, PROBER_PORT};

use super::node_prober::Identity;
use crate::{
    Attempt,
    kubernetes::{
        client::failure::observer,
        state::{DeployedWorkload, KubernetesCluster},
        workload::{ingress::HOST, manifests::WORKLOAD},
    },
};

fn connected(fetched: FetchResult) -> Result<Observed, Failure> {
    Ok(Observed::Connected { after: Span(Duration::from_micros(fetched.connected)) })
}

/// Checks that the response came from a canary pod. If a pod name is given, the response must come from that
/// pod.
fn served(identity: Identity, target: SocketAddr, requested: Option<&String>) -> Result<Observed, Failure> {
    if identity.app == WORKLOAD && requested.is_none_or(|pod| *pod == identity.pod) {
        return Ok(Observed::Served { pod: identity.pod });
    }
    let requested = requested.map_or(WORKLOAD, String::as_str);
    let message = format!(
        "the request to {target} was for {requested}, but {} ({}) responded",
        identity.pod, identity.app
    );
    Err(Failure::new(FailureClass::Misrouted, message))
}

impl KubernetesCluster {
    pub(super) async fn request_workload(
        &self,
        from: &str,
        to: Route,
        timeout: Duration,
    ) -> Result<Observed, Failure> {
        let placed = self.placed().ok_or_else(|| observer("the canary pods are not deployed"))?;
        let prober = self.prober_of(from)?;
        let (target, requested) = match (to, placed.pods.get(from)) {
            (Route::Service, _) => (self.service_address(&placed, from)?, None),
            (Route::Pod, Some((pod, address))) => (*address, Some(pod)),
            (Route::Pod, None) => return Err(observer(format!("no canary pod ran on {from}"))),
        };
        served(self.prober.identify(prober, target, timeout).await?, target, requested)
    }

    /// The address at which the node `from` reaches the Service of the canary pods.
    fn service_address(&self, placed: &DeployedWorkload, from: &str) -> Result<SocketAddr, Failure> {
        let Some(port) = placed.node_port else { return Ok(placed.service) };
        let next = next_worker(&self.fingerprint.nodes, from);
        let next = next.ok_or_else(|| observer(format!("{from} is not a worker")))?;
        Ok(SocketAddr::new(next.address, port))
    }

    pub(super) async fn request_ingress(
        &self,
        from: &str,
        conn: IngressConn,
        timeout: Duration,
    ) -> Result<Observed, Failure> {
        let placed = self.placed();
        let address = placed.as_ref().and_then(|placed| placed.ingress.get());
        let address = *address.ok_or_else(|| observer("the canary pods have no Ingress"))?;
        let from = self.node(from)?.address;
        let conn = match conn {
            IngressConn::New => Conn::New,
            IngressConn::KeepAlive => Conn::Reused,
            IngressConn::WebSocket => {
                self.prober.ping_host(from, address, HOST, timeout).await?;
                return Ok(Observed::Answered);
            }
        };
        served(self.prober.identify_host(from, address, HOST, conn, timeout).await?, address, None)
    }

    pub(super) async fn request_node(
        &self,
        from: &str,
        to: &str,
        timeout: Duration,
    ) -> Result<Observed, Failure> {
        let target = SocketAddr::new(self.node(to)?.address, PROBER_PORT);
        connected(self.prober.fetch(self.node(from)?.address, target, "/", timeout).await?)
    }

    pub(super) async fn request_pod(
        &self,
        from: &str,
        to: &str,
        attempt: Attempt,
    ) -> Result<Observed, Failure> {
        let pod = self.pod_on(from, attempt.number)?;
        let target = self.pod_on(to, attempt.number)?;
        connected(self.prober.fetch_from_pod(self.node(from)?.address, pod, target, attempt.timeout).await?)
    }

    pub(super) async fn request_health(
        &self,
        node: &str,
        component: HealthPort,
        timeout: Duration,
    ) -> Result<Observed, Failure> {
        let target = SocketAddr::from(([127, 0, 0, 1], component.port()));
        self.prober
            .fetch(self.node(node)?.address, target, "/healthz", timeout)
            .await
            .map(|_| Observed::Answered)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::workload::manifests::SCHEDULE;

    #[test]
    fn a_response_of_a_pod_of_another_service_is_a_failure() {
        let identity = |app: &str| Identity { pod: "x".into(), app: app.into() };
        let target = SocketAddr::from(([127, 0, 0, 1], 80));
        assert!(served(identity(WORKLOAD), target, None).is_ok());
        let misrouted = served(identity(SCHEDULE), target, None).unwrap_err();
        assert_eq!(misrouted.class, FailureClass::Misrouted);
    }
}
