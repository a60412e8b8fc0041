//! Requests from a node's own network, sent by the sender pod that runs there (`recoup-node sender_pod`).
//!
//! `docker exec` would be too slow for these requests.

use std::{
    net::{IpAddr, SocketAddr},
    sync::{Arc, LazyLock},
    time::{Duration, Instant},
};

use recoup_model::{
    cluster::observation::{Conn, Failure, FailureClass},
    time::Span,
};
use recoup_node::{
    FetchResult, SENDER_PORT,
    collection::{CollectRequest, Collected},
    hash_token, to_hex,
};
use serde::Deserialize;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};

use crate::{
    ClusterError,
    kubernetes::{
        client::{
            failure::{from_status, from_transport, observer, timed_out},
            http::parse,
            node_pods::NodePods,
        },
        workload::names::SENDER_POD,
    },
};

/// How long after an attempt's timeout recoup still accepts the sender pod's response. This must stay below the
/// 250 ms that the engine allows.
///
/// The sender pod gives up after 90 % of the timeout, but on a busy host its report can arrive more than 50 ms
/// late. Without this allowance, most of a real outage would count as observer failures.
const LATE: Duration = Duration::from_millis(200);
/// If the round trip to the sender pod takes this long, and longer than the request itself, the sample is an observer
/// failure: the node was starved outside of the route and the pod. A failed request counts however late it is reported.
const MAX_OVERHEAD: Duration = Duration::from_millis(500);

/// The sender pods' token on clusters that recoup did not create. Each process generates a new token.
static TOKEN: LazyLock<String> = LazyLock::new(new_secret);

/// 256 random bits in hexadecimal digits.
pub fn new_secret() -> String {
    to_hex(&rand::random::<[u8; 32]>())
}

/// The response of an echo pod.
#[derive(Debug, PartialEq, Eq, Deserialize)]
pub struct Identity {
    pub pod: String,
    /// The name of the Deployment that the pod belongs to.
    pub app: String,
}

/// A client for the sender pods on all nodes.
#[derive(Clone)]
pub struct SenderClient {
    pub(crate) client: NodePods,
    /// The token without which sender pods and echo pods do not relay requests.
    token: Arc<str>,
}

impl SenderClient {
    /// Creates a client that uses keep-alive connections to the sender pods.
    pub fn new() -> Result<SenderClient, ClusterError> {
        let client = NodePods::new(SENDER_POD, SENDER_PORT)?;
        Ok(SenderClient { client, token: TOKEN.as_str().into() })
    }

    /// Like [`SenderClient::new`], but the token is a hash of the administrator's kubeconfig, which does not
    /// reveal the key. The token is the same in every run, so the pods of a reused cluster need not be
    /// replaced.
    pub(crate) fn of_administrator(kubeconfig: &str) -> Result<SenderClient, ClusterError> {
        let token = crate::agent::hash(format!("prober\n{kubeconfig}").as_bytes()).into();
        Ok(SenderClient { token, ..SenderClient::new()? })
    }

    /// The value that sender pods and echo pods need in the environment variable [`recoup_node::TOKEN_HASH`] to
    /// accept this client's requests.
    pub fn token_hash(&self) -> String {
        hash_token(&self.token)
    }

    /// The value of [`recoup_node::TOKEN_HASH`] for client pods.
    pub(crate) fn client_token_hash(&self) -> String {
        hash_token(&recoup_node::client_token(&self.token))
    }

    /// Appends the token and the sender pod's timeout to the query of a request.
    pub(super) fn with_limit(&self, query: &str, limit: Duration) -> String {
        format!("{query}&timeoutMs={}&token={}", (limit * 9 / 10).as_millis(), self.token)
    }

    /// Sends GET `path` to `target` from the node at `from`, and expects a 2xx response.
    ///
    /// # Errors
    /// If the request fails. If the sender pod itself does not respond, the error is an observer failure.
    pub async fn fetch(
        &self,
        from: IpAddr,
        target: SocketAddr,
        path: &str,
        limit: Duration,
    ) -> Result<FetchResult, Failure> {
        self.fetch_host(from, target, &target.to_string(), path, limit).await
    }

    /// Like [`SenderClient::fetch`], with a `Host` header, by which an ingress controller at `target` selects
    /// the Service.
    pub async fn fetch_host(
        &self,
        from: IpAddr,
        target: SocketAddr,
        host: &str,
        path: &str,
        limit: Duration,
    ) -> Result<FetchResult, Failure> {
        self.ask(from, &format!("/fetch?addr={target}&path={path}&host={host}"), limit).await
    }

    pub(super) async fn ask(
        &self,
        from: IpAddr,
        query: &str,
        limit: Duration,
    ) -> Result<FetchResult, Failure> {
        let request = self.with_limit(query, limit);
        let asked = Instant::now();
        let response = self.client.get(from, &request, limit + LATE).await;
        // The delay of the API server says nothing about the node.
        let asked = if self.client.is_proxied() { Instant::now() } else { asked };
        read_report(from, response.and_then(|body| parse(&body)), asked)
    }

    /// Starts or continues a measurement that the sender pod makes by itself, and returns the new attempts.
    pub(super) async fn collect(&self, from: IpAddr, request: &CollectRequest) -> Result<Collected, Failure> {
        let request = to_hex(&serde_json::to_vec(request).map_err(observer)?);
        let path = format!("/collect?request={request}&token={}", self.token);
        self.client
            .get(from, &path, Duration::from_secs(1))
            .await
            .and_then(|body| parse(&body))
            .map_err(by_sender_pod(from))
    }

    /// Looks up a name at a DNS server, from the node at `from`.
    ///
    /// # Errors
    /// See [`SenderClient::fetch`]. A name that does not resolve fails with the status 404.
    pub async fn look_up(
        &self,
        from: IpAddr,
        server: SocketAddr,
        name: &str,
        limit: Duration,
    ) -> Result<IpAddr, Failure> {
        let found = self.ask(from, &format!("/dns?addr={server}&name={name}"), limit).await;
        let found =
            found.map_err(|failure| Failure { message: format!("DNS: {}", failure.text()), ..failure });
        found?.body.parse().map_err(observer)
    }

    /// Opens a TCP connection to `target` from the node at `from`.
    ///
    /// # Errors
    /// See [`SenderClient::fetch`].
    pub async fn tunnel(
        &self,
        from: IpAddr,
        target: SocketAddr,
        limit: Duration,
    ) -> Result<TcpStream, Failure> {
        let request =
            format!("GET {} HTTP/1.1\r\n\r\n", self.with_limit(&format!("/tunnel?addr={target}"), limit));
        let asked = Instant::now();
        let opening = async {
            let mut stream = TcpStream::connect((from, SENDER_PORT)).await?;
            stream.set_nodelay(true)?;
            stream.write_all(request.as_bytes()).await?;
            // The sender pod's response is one flat JSON object. Any bytes after it come from the target, and
            // must stay unread.
            let mut response = Vec::new();
            let mut piece = [0; 512];
            while !response.ends_with(b"}")
                && response.len() < 4096
                && let count @ 1.. = stream.peek(&mut piece).await?
            {
                let count = piece[..count].iter().position(|byte| *byte == b'}').map_or(count, |at| at + 1);
                stream.read_exact(&mut piece[..count]).await?;
                response.extend(&piece[..count]);
            }
            Ok::<_, std::io::Error>((stream, String::from_utf8_lossy(&response).into_owned()))
        };
        let opened = timeout(limit + LATE, opening).await.map_err(|_| timed_out(limit));
        let (stream, response) =
            opened.and_then(|opened| opened.map_err(from_transport)).map_err(by_sender_pod(from))?;
        let (head, body) = response.split_once("\r\n\r\n").unwrap_or_default();
        let report = match head.split(' ').nth(1) {
            Some("200") => parse(body.as_bytes()),
            Some("404") => Err(observer(
                "this sender pod does not support tunnels: use the image of this version of recoup",
            )),
            _ => Err(observer(format!("could not open a tunnel: {body}"))),
        };
        read_report(from, report, asked).map(|_| stream)
    }

    /// Checks that the sender pod itself responds promptly.
    ///
    /// # Errors
    /// Returns an observer failure if the sender pod does not respond.
    pub async fn check_alive(&self, from: IpAddr) -> Result<(), Failure> {
        self.client.get(from, "/", LATE).await.map(drop).map_err(by_sender_pod(from))
    }

    /// Sends GET `/` to `target` from the echo pod at `pod`, which runs on the node at `from`.
    ///
    /// # Errors
    /// If the request fails. If the sending pod or the node's sender pod does not respond, the error is an
    /// observer failure.
    pub async fn fetch_from_pod(
        &self,
        from: IpAddr,
        pod: SocketAddr,
        target: SocketAddr,
        limit: Duration,
    ) -> Result<FetchResult, Failure> {
        let path = format!("/fetch/{target}/{}", (limit * 8 / 10).as_millis());
        let asked = Instant::now();
        let response = self.fetch(from, pod, &path, limit).await;
        let response = response.map_err(|failure| observer(format!("pod {pod}: {}", failure.message)))?;
        judge(parse(response.body.as_bytes())?, asked.elapsed())
    }

    /// Returns which echo pod responds at `target`, which is the address of a pod or a Service.
    pub async fn identify(
        &self,
        from: IpAddr,
        target: SocketAddr,
        limit: Duration,
    ) -> Result<Identity, Failure> {
        self.identify_host(from, target, &target.to_string(), Conn::New, limit).await
    }

    /// Like [`SenderClient::identify`], with a `Host` header. `conn` selects a new connection or the sender pod's
    /// keep-alive connection.
    pub async fn identify_host(
        &self,
        from: IpAddr,
        target: SocketAddr,
        host: &str,
        conn: Conn,
        limit: Duration,
    ) -> Result<Identity, Failure> {
        let keep_alive = if conn == Conn::Reused { "&kept=http" } else { "" };
        let query = format!("/fetch?addr={target}&path=/&host={host}{keep_alive}");
        parse(self.ask(from, &query, limit).await?.body.as_bytes())
    }
}

/// For `map_err`: turns a failure into an observer failure of the sender pod at `from`.
fn by_sender_pod(from: IpAddr) -> impl Fn(Failure) -> Failure {
    move |failure| observer(format!("sender pod on {from}: {}", failure.message))
}

/// Classifies a sender pod's report. A missing report is an observer failure.
fn read_report(
    from: IpAddr,
    report: Result<FetchResult, Failure>,
    asked: Instant,
) -> Result<FetchResult, Failure> {
    judge(report.map_err(by_sender_pod(from))?, asked.elapsed()).map_err(|failure| match failure.class {
        FailureClass::Observer => by_sender_pod(from)(failure),
        _ => failure,
    })
}

/// Classifies the result of a request; `took` includes the round trip to the sender pod.
pub(super) fn judge(fetched: FetchResult, took: Duration) -> Result<FetchResult, Failure> {
    if !fetched.ok {
        let class = match fetched.class.as_str() {
            "refused" => FailureClass::Refused,
            "reset" => FailureClass::Reset,
            "timeout" => FailureClass::Timeout,
            "malformed" => FailureClass::Malformed,
            _ => FailureClass::Observer,
        };
        return Err(Failure::new(class, fetched.message));
    }
    if !(200..300).contains(&fetched.status) {
        return Err(from_status(fetched.status, fetched.body.as_bytes()));
    }
    let own = Duration::from_micros(fetched.micros);
    let overhead = took.saturating_sub(own);
    if overhead > MAX_OVERHEAD.max(own) {
        return Err(observer(format!("the sender pod delayed the response by {}", Span(overhead))));
    }
    Ok(fetched)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(fetched: FetchResult, took: u64) -> Result<String, FailureClass> {
        let judged = judge(fetched, Duration::from_millis(took));
        judged.map(|fetched| fetched.body).map_err(|failure| failure.class)
    }

    fn respond(status: u16, micros: u64) -> FetchResult {
        FetchResult { ok: true, status, body: "b".into(), micros, ..FetchResult::default() }
    }

    fn failure(class: &str) -> FetchResult {
        FetchResult { class: class.into(), message: "m".into(), micros: 900, ..FetchResult::default() }
    }

    #[test]
    fn failures_that_the_sender_pod_reports_count_against_the_cluster() {
        assert_eq!(judged(respond(200, 1), 2), Ok("b".into()));
        assert_eq!(judged(respond(503, 1), 2), Err(FailureClass::Unavailable));
        assert_eq!(judged(respond(404, 1), 2), Err(FailureClass::Rejected));
        assert_eq!(judged(failure("refused"), 2), Err(FailureClass::Refused));
        assert_eq!(judged(failure("timeout"), 2), Err(FailureClass::Timeout));
        for local in ["local", "news"] {
            assert_eq!(judged(failure(local), 2), Err(FailureClass::Observer));
        }
    }

    #[test]
    fn a_slow_round_trip_to_the_sender_pod_does_not_count_against_the_cluster() {
        assert_eq!(judged(respond(200, 1_500_000), 1600), Ok("b".into()));
        assert_eq!(judged(respond(200, 900_000), 1600), Ok("b".into()));
        assert_eq!(judged(respond(200, 2_000), 1600), Err(FailureClass::Observer));
        assert_eq!(judged(failure("refused"), 1600), Err(FailureClass::Refused), "however late");
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn an_unreachable_sender_pod_is_not_a_failure_of_the_cluster() {
        // The first socket refuses connections, and the second never responds.
        for (host, listens) in [(77, false), (78, true)] {
            let from: [u8; 4] = [127, 0, 0, host];
            let socket = tokio::net::TcpSocket::new_v4().unwrap();
            socket.bind(SocketAddr::from((from, SENDER_PORT))).unwrap();
            let _listener = if listens { Some(socket.listen(1).unwrap()) } else { None };
            let target = SocketAddr::from(([127, 0, 0, 1], 80));
            let limit = Duration::from_millis(200);
            let failure =
                SenderClient::new().unwrap().fetch(from.into(), target, "/", limit).await.unwrap_err();
            assert_eq!(failure.class, FailureClass::Observer, "{failure}");
        }
    }
}
