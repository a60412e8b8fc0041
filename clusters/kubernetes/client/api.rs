//! Clients for the load balancer and for each individual API server. Every client can send a request on a
//! keep-alive connection or on a new connection.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use hyper::{
    Method, Response, Uri,
    body::{Bytes, Incoming},
};
use recoup_model::cluster::observation::{Conn, Endpoint, Failure};
use rustls::ClientConfig;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::{
    failure::{observer, timed_out},
    h2_connection::H2Connection,
    http::{AGENT, Call, Http1Client, parse, read, successful},
    outage,
    resend::resend_if_unprocessed,
    retry_after::{RetryBudget, retry_delay},
};
use crate::{ClusterError, kubernetes::objects::waiting::PERIOD};

/// The port on which API servers listen in a kubeadm cluster.
pub use recoup_model::cluster::ports::API_PORT;
/// The timeout of requests that are not measured.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The total time that an unmeasured request may wait because of `Retry-After` headers. API Priority and
/// Fairness sends values of up to 32 s; see `maxRetryAfter` in
/// <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/util/flowcontrol/dropped_requests_tracker.go>.
const MAX_RETRY_WAIT: Duration = Duration::from_secs(40);
/// Time limit of the first request on a new keep-alive connection.
const RECONNECT_LIMIT: Duration = Duration::from_secs(2);
/// The number of keep-alive connections to the load balancer. The load balancer forwards each connection to a
/// different API server, so the loss of any of three servers breaks one connection.
const LB_CONNECTIONS: usize = 3;

/// Sends requests to one server. The server never processes a request twice, and no retry hides a failure.
#[async_trait]
pub trait Requests: Send + Sync {
    /// Sends a request on a keep-alive or new connection, and waits for the response headers. An HTTP error
    /// status is not an `Err`.
    async fn send_once(&self, conn: Conn, call: Call) -> Result<Response<Incoming>, Failure>;

    /// Like [`send_once`](Self::send_once), but resends the request once if a keep-alive connection closes
    /// before the server has processed the request.
    async fn send(&self, conn: Conn, call: Call) -> Result<Response<Incoming>, Failure> {
        match conn {
            Conn::New => self.send_once(conn, call).await,
            Conn::Reused => resend_if_unprocessed(|| self.send_once(conn, call.clone())).await,
        }
    }

    /// Reopens the keep-alive connections. The default implementation does nothing.
    async fn reconnect(&self) {}

    /// The most recent new certificate that a server at this address presented, or `None` if this client does
    /// not record certificates.
    fn newest_certificate(&self) -> Option<String> {
        None
    }

    /// A client of the same server with separate connections.
    fn with_own_connections(&self) -> Arc<dyn Requests>;
}

/// A client that authenticates with a client certificate, for example to a kind cluster.
struct CertificateClient {
    base: Uri,
    tls: ClientConfig,
    /// The keep-alive connections. Each connection is opened by its first request.
    keep_alive: Vec<H2Connection>,
    new: Http1Client,
}

impl CertificateClient {
    fn new(base: Uri, tls: &ClientConfig, count: usize) -> CertificateClient {
        let keep_alive = (0..count).map(|_| H2Connection::new(base.clone(), tls, AGENT)).collect();
        CertificateClient { base, tls: tls.clone(), keep_alive, new: Http1Client::per_request(tls.clone()) }
    }

    /// Selects the keep-alive connection for a request. If there are several connections, quorum reads,
    /// cached reads and writes each use their own.
    fn keep_alive(&self, call: &Call) -> &H2Connection {
        let index = match call.method {
            Method::GET if call.path.ends_with("resourceVersion=0") => 1,
            Method::PATCH => 2,
            _ => 0,
        };
        &self.keep_alive[index % self.keep_alive.len()]
    }
}

#[async_trait]
impl Requests for CertificateClient {
    async fn send_once(&self, conn: Conn, call: Call) -> Result<Response<Incoming>, Failure> {
        match conn {
            Conn::New => self.new.send(call.request(&self.base, AGENT)?).await,
            Conn::Reused => self.keep_alive(&call).send(call).await,
        }
    }

    /// Reconnects sequentially: after the loss of an API server all connections may go to the other servers, and a
    /// round-robin balancer spreads three consecutive connections over three servers.
    async fn reconnect(&self) {
        for connection in &self.keep_alive {
            let response = async {
                connection.disconnect().await;
                // The result is ignored: the probes find out whether the server responds.
                connection.exchange_and_discard(Call::get("/readyz")).await
            };
            let response = timeout(RECONNECT_LIMIT, response).await;
            tracing::debug!(base = %self.base, ok = matches!(response, Ok(Ok(_))), "a keep-alive connection was opened");
        }
    }

    fn with_own_connections(&self) -> Arc<dyn Requests> {
        Arc::new(CertificateClient::new(self.base.clone(), &self.tls, 1))
    }
}

/// One API server or the load balancer.
#[derive(Clone)]
pub struct Server {
    pub endpoint: Endpoint,
    pub requests: Arc<dyn Requests>,
    /// The interval at which recoup polls this server while it waits for a condition.
    pub period: Duration,
}

impl Server {
    /// Creates a client for the server at `base`, a URL without a path. `tls` contains the client
    /// certificate.
    pub fn new(endpoint: Endpoint, base: &str, tls: &ClientConfig) -> Result<Server, ClusterError> {
        let count = if endpoint == Endpoint::Lb { LB_CONNECTIONS } else { 1 };
        let requests = Arc::new(CertificateClient::new(parse_base(base)?, tls, count));
        Ok(Server { endpoint, requests, period: PERIOD })
    }

    /// Sends a request with the timeout `limit`, and returns the body of a successful response.
    ///
    /// If the server sends `Retry-After`, the request is retried with a fresh timeout. A
    /// [`measured`](super::retry_after::measured) request is never retried. See also [`outage`].
    pub async fn call(&self, conn: Conn, call: Call, limit: Duration) -> Result<Bytes, Failure> {
        let mut retry_budget = RetryBudget::new(MAX_RETRY_WAIT);
        loop {
            let mut delay = None;
            let exchange = async {
                let response = self.requests.send(conn, call.clone()).await?;
                delay = retry_delay(&call.method, &response);
                read(successful(response).await?).await
            };
            let body = timeout(limit, exchange).await.unwrap_or_else(|_| Err(timed_out(limit)));
            if let Err(failure) = &body
                && self.endpoint == Endpoint::Lb
                && outage::wait(&call.method, failure).await
            {
                continue;
            }
            if !retry_budget.wait(delay).await {
                return body;
            }
        }
    }

    /// Reads an object on a keep-alive connection.
    pub async fn read<T: DeserializeOwned>(
        &self,
        path: impl Into<String>,
        limit: Duration,
    ) -> Result<T, Failure> {
        parse(&self.call(Conn::Reused, Call::get(path), limit).await?)
    }

    /// Deletes an object. Succeeds if the object does not exist.
    pub async fn delete(&self, path: impl Into<String>, limit: Duration) -> Result<(), Failure> {
        match self.call(Conn::Reused, Call::delete(path), limit).await {
            Err(failure) if failure.status != Some(404) => Err(failure),
            _ => Ok(()),
        }
    }

    /// Deletes the pod `name` from the collection at the path `pods`. `grace` is the grace period in seconds.
    pub async fn delete_pod(
        &self,
        pods: &str,
        name: &str,
        grace: u32,
        limit: Duration,
    ) -> Result<(), Failure> {
        self.delete(format!("{pods}/{name}?gracePeriodSeconds={grace}"), limit).await
    }
}

/// The load balancer and each API server.
pub struct Api {
    /// The load balancer, or the only API server.
    pub lb: Server,
    pub servers: Vec<Server>,
    /// The host name or the IP address of `lb`, if it comes from the user's kubeconfig.
    pub host: Option<String>,
}

impl Api {
    pub fn all(&self) -> impl Iterator<Item = &Server> {
        std::iter::once(&self.lb).chain(&self.servers)
    }

    pub fn at(&self, endpoint: &Endpoint) -> Result<&Server, Failure> {
        let server = self.all().find(|server| server.endpoint == *endpoint);
        server.ok_or_else(|| observer(format!("{endpoint} has no API server")))
    }

    /// Selects an API server round-robin by `turn`. Falls back to the load balancer if no individual servers
    /// are known.
    pub fn in_turn(&self, turn: u64) -> &Server {
        self.servers.get(turn as usize % self.servers.len().max(1)).unwrap_or(&self.lb)
    }
}

/// Parses a base URL, which has no path.
pub fn parse_base(text: &str) -> Result<Uri, ClusterError> {
    text.parse().map_err(|error: hyper::http::uri::InvalidUri| ClusterError::Kubernetes {
        doing: format!("create a client for {text}"),
        source: error.into(),
    })
}

#[cfg(test)]
mod tests {
    use std::{
        io::{Read, Write},
        net::{SocketAddr, TcpListener},
        thread,
    };

    use recoup_model::cluster::observation::FailureClass;

    use super::*;
    use crate::kubernetes::example::server;

    /// Starts a listener that passes every connection to `each`.
    fn listener(each: impl Fn(std::net::TcpStream) + Send + 'static) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        thread::spawn(move || listener.incoming().flatten().for_each(each));
        address
    }

    async fn class(base: &str, conn: Conn) -> FailureClass {
        server(base).call(conn, Call::get("/"), Duration::from_millis(500)).await.unwrap_err().class
    }

    #[tokio::test]
    async fn both_kinds_of_connection_classify_failures() {
        let nobody = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let closes = listener(|mut stream| drop(stream.read(&mut [0; 1024])));
        let hangs =
            listener(|stream| thread::sleep(Duration::from_secs(5 + u64::from(stream.nodelay().is_err()))));
        let babbles = listener(|mut stream| {
            drop(stream.read(&mut [0; 1024]));
            drop(stream.write_all(b"SSH-2.0-OpenSSH\r\n\r\n"));
        });
        for conn in [Conn::New, Conn::Reused] {
            assert_eq!(class(&format!("http://{nobody}"), conn).await, FailureClass::Refused);
            assert_eq!(class(&format!("http://{closes}"), conn).await, FailureClass::Reset);
            assert_eq!(class(&format!("http://{hangs}"), conn).await, FailureClass::Timeout);
            assert_eq!(class(&format!("https://{babbles}"), conn).await, FailureClass::Tls);
        }
        assert_eq!(class(&format!("http://{babbles}"), Conn::New).await, FailureClass::Malformed);
    }

    #[tokio::test]
    async fn the_servers_are_asked_in_turn() {
        let node = |name: &str| Server { endpoint: Endpoint::Node(name.into()), ..server("http://x") };
        let api = Api { lb: server("http://lb"), servers: vec![node("a"), node("b")], host: None };
        let asked = (0..3).map(|turn| api.in_turn(turn).endpoint.to_string());
        assert_eq!(asked.collect::<Vec<_>>(), ["a", "b", "a"]);
        let alone = Api { lb: server("http://lb"), servers: Vec::new(), host: None };
        assert_eq!(alone.in_turn(7).endpoint, Endpoint::Lb);
        assert_eq!(api.at(&Endpoint::Node("c".into())).map(drop).unwrap_err().class, FailureClass::Observer);
    }
}
