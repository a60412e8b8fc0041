//! Requests that the sender pods on the nodes send to the echo pods, to each other, and to health endpoints.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use recoup_model::{
    cluster::{
        observation::{Failure, FailureClass, IngressConn, Observation, Observed, Route},
        topology::next_worker,
    },
    time::Span,
};
use recoup_node::{FetchResult, SENDER_PORT};

use super::sender_client::Identity;
use crate::{
    Attempt,
    kubernetes::{
        client::{failure::observer, http::parse},
        state::{DeployedWorkload, KubernetesCluster},
        workload::{ingress::HOST, names::WORKLOAD},
    },
};

fn connected(fetched: FetchResult) -> Result<Observed, Failure> {
    Ok(Observed::Connected { after: Span(Duration::from_micros(fetched.connected)) })
}

/// Checks that the response came from an echo pod. If a pod name is given, the response must come from that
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

/// A request that a sender pod sends, and the meaning of its response.
pub(super) struct SenderRequest {
    /// The address of the sender pod.
    pub from: IpAddr,
    /// The path and query for the sender pod, without the timeout and the token.
    pub query: String,
    pub expected: ExpectedResponse,
}

/// What the response to a [`SenderRequest`] must show.
pub(super) enum ExpectedResponse {
    Any,
    /// The time to connect is recorded.
    Connection,
    /// An echo pod at this address: any pod, or the one with this name.
    EchoPod(SocketAddr, Option<String>),
}

impl SenderRequest {
    /// Interprets a successful response.
    pub fn interpret(&self, fetched: FetchResult) -> Result<Observed, Failure> {
        match &self.expected {
            ExpectedResponse::Any => Ok(Observed::Answered),
            ExpectedResponse::Connection => connected(fetched),
            ExpectedResponse::EchoPod(target, pod) => {
                served(parse(fetched.body.as_bytes())?, *target, pod.as_ref())
            }
        }
    }
}

impl KubernetesCluster {
    /// Makes one attempt of an observation that has a [`Self::sender_pod_request`].
    pub(super) async fn ask_sender_pod(
        &self,
        observation: &Observation,
        timeout: Duration,
    ) -> Result<Observed, Failure> {
        let request = self.sender_pod_request(observation)?;
        request.interpret(self.sender_pod.ask(request.from, &request.query, timeout).await?)
    }

    /// The request of an observation whose attempts are all the same single request of a sender pod.
    pub(super) fn sender_pod_request(&self, observation: &Observation) -> Result<SenderRequest, Failure> {
        let placed = || self.placed().ok_or_else(|| observer("the echo pods are not deployed"));
        let (node, query, expected) = match observation {
            Observation::Workload { from, to } => {
                let placed = placed()?;
                let (target, pod) = match (to, placed.pods.get(from)) {
                    (Route::Service, _) => (self.service_address(&placed, from)?, None),
                    (Route::Pod, Some((pod, address))) => (*address, Some(pod.clone())),
                    (Route::Pod, None) => return Err(observer(format!("no echo pod ran on {from}"))),
                };
                (from, format!("/fetch?addr={target}&path=/"), ExpectedResponse::EchoPod(target, pod))
            }
            Observation::Ingress { from, conn } => {
                let target =
                    *placed()?.ingress.get().ok_or_else(|| observer("the echo pods have no Ingress"))?;
                let (option, expected) = match conn {
                    IngressConn::New => ("", ExpectedResponse::EchoPod(target, None)),
                    IngressConn::KeepAlive => ("&kept=http", ExpectedResponse::EchoPod(target, None)),
                    IngressConn::WebSocket => ("&kept=websocket", ExpectedResponse::Any),
                };
                (from, format!("/fetch?addr={target}&path=/&host={HOST}{option}"), expected)
            }
            Observation::Mesh { from, to } => {
                let target = SocketAddr::new(self.node(to)?.address, SENDER_PORT);
                (from, format!("/fetch?addr={target}&path=/"), ExpectedResponse::Connection)
            }
            Observation::Health { node, component } => (
                node,
                format!("/fetch?addr=127.0.0.1:{}&path=/healthz", component.port()),
                ExpectedResponse::Any,
            ),
            Observation::Function { function, node: Some(node) } => {
                (node, self.function_query(*function, node)?, ExpectedResponse::Any)
            }
            _ => return Err(observer("a sender pod cannot make this observation by itself")),
        };
        Ok(SenderRequest { from: self.sender_pod_of(node)?, query, expected })
    }

    /// The address at which the node `from` reaches the Service of the echo pods.
    fn service_address(&self, placed: &DeployedWorkload, from: &str) -> Result<SocketAddr, Failure> {
        let Some(port) = placed.node_port else { return Ok(placed.service) };
        let next = next_worker(&self.fingerprint.nodes, from);
        let next = next.ok_or_else(|| observer(format!("{from} is not a worker")))?;
        Ok(SocketAddr::new(next.address, port))
    }

    pub(super) async fn request_pod(
        &self,
        from: &str,
        to: &str,
        attempt: Attempt,
    ) -> Result<Observed, Failure> {
        let pod = self.pod_on(from, attempt.number)?;
        let target = self.pod_on(to, attempt.number)?;
        connected(
            self.sender_pod.fetch_from_pod(self.node(from)?.address, pod, target, attempt.timeout).await?,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::workload::names::SCHEDULE;

    #[test]
    fn a_response_of_a_pod_of_another_service_is_a_failure() {
        let identity = |app: &str| Identity { pod: "x".into(), app: app.into() };
        let target = SocketAddr::from(([127, 0, 0, 1], 80));
        assert!(served(identity(WORKLOAD), target, None).is_ok());
        let misrouted = served(identity(SCHEDULE), target, None).unwrap_err();
        assert_eq!(misrouted.class, FailureClass::Misrouted);
    }
}
