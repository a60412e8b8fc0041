//! HTTP requests, their responses, and a client for HTTP/1.1.

use std::{fmt::Display, net::SocketAddr, time::Duration};

use futures::future::BoxFuture;
use http_body_util::{BodyExt, Full};
use hyper::{
    Method, Request, Response, Uri,
    body::{Bytes, Incoming},
    header::{ACCEPT, CONTENT_TYPE, USER_AGENT},
};
use hyper_rustls::HttpsConnector;
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::{TokioExecutor, TokioTimer},
};
use recoup_model::cluster::observation::{Failure, FailureClass};
use rustls::ClientConfig;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;

use super::failure::{from_status, from_transport, observer, timed_out};

/// The `User-Agent` of probes.
pub const AGENT: &str = "recoup";
/// Plain JSON.
pub const JSON: &str = "application/json";
/// JSON merge patch.
pub const MERGE: &str = "application/merge-patch+json";
/// Server-side apply. The body may be JSON, which is valid YAML.
pub const APPLY: &str = "application/apply-patch+yaml";
/// Requests only an object's metadata, without spec and status.
pub const METADATA_ONLY: &str =
    "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json";
/// Like [`METADATA_ONLY`], for a list.
pub const METADATA_LIST: &str =
    "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json";

/// An HTTP request, without a server address or a timeout.
#[derive(Clone, Debug)]
pub struct Call {
    /// The HTTP method.
    pub method: Method,
    /// Path and query.
    pub path: String,
    /// The `Accept` header.
    pub accept: &'static str,
    /// The body's media type and content.
    pub body: Option<(&'static str, Bytes)>,
    /// The user to impersonate.
    pub user: Option<String>,
    /// Further headers.
    pub headers: &'static [(&'static str, &'static str)],
}

impl Call {
    /// A GET request.
    pub fn get(path: impl Into<String>) -> Call {
        Call { method: Method::GET, path: path.into(), accept: JSON, body: None, user: None, headers: &[] }
    }

    /// A DELETE request whose response contains only metadata.
    pub fn delete(path: impl Into<String>) -> Call {
        Call { method: Method::DELETE, accept: METADATA_ONLY, ..Call::get(path) }
    }

    /// A POST request with a JSON body.
    pub fn post(path: impl Into<String>, body: &Value) -> Call {
        Call { method: Method::POST, body: Some((JSON, body.to_string().into())), ..Call::get(path) }
    }

    /// A PATCH request with a body of this media type.
    pub fn patch(path: impl Into<String>, content: &'static str, body: impl Into<Bytes>) -> Call {
        Call { method: Method::PATCH, body: Some((content, body.into())), ..Call::get(path) }
    }

    /// Sets the `Accept` header.
    pub fn accept(self, accept: &'static str) -> Call {
        Call { accept, ..self }
    }

    /// Builds the request for the server at `base`. `agent` is the `User-Agent`.
    pub fn request(self, base: &Uri, agent: &str) -> Result<Request<Full<Bytes>>, Failure> {
        let mut uri = base.clone().into_parts();
        uri.path_and_query = Some(self.path.parse().map_err(observer)?);
        let uri = Uri::from_parts(uri).map_err(observer)?;
        let mut head = Request::builder()
            .method(self.method)
            .uri(uri)
            .header(ACCEPT, self.accept)
            .header(USER_AGENT, agent);
        if let Some(user) = self.user {
            head = head.header("Impersonate-User", user);
        }
        head = self.headers.iter().fold(head, |head, (name, value)| head.header(*name, *value));
        let mut body = Bytes::new();
        if let Some((content, bytes)) = self.body {
            head = head.header(CONTENT_TYPE, content);
            body = bytes;
        }
        head.body(Full::new(body)).map_err(observer)
    }
}

/// Returns the URL's host and port. An IPv6 address is returned without brackets.
pub fn host_and_port(url: &Uri) -> (&str, u16) {
    let usual = if url.scheme_str() == Some("http") { 80 } else { 443 };
    (url.host().unwrap_or_default().trim_matches(['[', ']']), url.port_u16().unwrap_or(usual))
}

/// Formats a host and a port for a URL, for example `[::1]:443`.
pub fn authority(host: &str, port: impl Display) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Returns the streaming body of a 2xx response.
///
/// # Errors
/// For any other status. The failure contains the text of the response.
pub async fn successful(response: Response<Incoming>) -> Result<Incoming, Failure> {
    let status = response.status();
    if status.is_success() {
        return Ok(response.into_body());
    }
    Err(from_status(status.as_u16(), &read(response.into_body()).await?))
}

/// Reads a body to its end.
pub fn read(body: Incoming) -> BoxFuture<'static, Result<Bytes, Failure>> {
    Box::pin(async move { Ok(body.collect().await.map_err(from_transport)?.to_bytes()) })
}

/// Reads a JSON body.
pub fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Failure> {
    // kube also parses text. With `from_slice`, the parser of each Kubernetes type would be compiled twice.
    let text: &str = str::from_utf8(body).map_err(|error| Failure::new(FailureClass::Malformed, error))?;
    serde_json::from_str(text).map_err(|error| Failure::new(FailureClass::Malformed, error))
}

/// A client that never sends a request twice. Cheap to clone.
#[derive(Clone)]
pub struct Http1Client(Client<HttpsConnector<HttpConnector>, Full<Bytes>>);

impl Http1Client {
    /// Creates a client with keep-alive connections, each of which serves one request at a time.
    /// `connect_limit` is the connect timeout.
    pub fn persistent(tls: ClientConfig, connect_limit: Option<Duration>) -> Http1Client {
        Http1Client::new(tls, connect_limit, usize::MAX)
    }

    /// Opens a connection for every request.
    pub fn per_request(mut tls: ClientConfig) -> Http1Client {
        tls.alpn_protocols = vec![b"http/1.1".to_vec()];
        Http1Client::new(tls, None, 0)
    }

    fn new(tls: ClientConfig, connect_limit: Option<Duration>, idle: usize) -> Http1Client {
        let mut http = HttpConnector::new();
        http.set_nodelay(true);
        http.set_connect_timeout(connect_limit);
        http.enforce_http(false);
        let client = Client::builder(TokioExecutor::new())
            // By default, a request that waits on a connection which the server closes is sent again on
            // another one.
            .retry_canceled_requests(false)
            .pool_max_idle_per_host(idle)
            // Shorter than the idle timeout of recoup's sender pods, so that the client always closes first.
            .pool_idle_timeout(Duration::from_secs(60))
            .pool_timer(TokioTimer::new())
            .build(HttpsConnector::from((http, tls)));
        Http1Client(client)
    }

    /// Sends a request once and waits for the response headers, whatever the status.
    pub fn send(&self, request: Request<Full<Bytes>>) -> BoxFuture<'_, Result<Response<Incoming>, Failure>> {
        Box::pin(async move { self.0.request(request).await.map_err(from_transport) })
    }

    /// Sends a GET request without TLS, and returns the body of a successful response. Times out after
    /// `limit`.
    pub fn get<'a>(
        &'a self,
        server: SocketAddr,
        path: &'a str,
        limit: Duration,
    ) -> BoxFuture<'a, Result<Bytes, Failure>> {
        Box::pin(async move {
            let base = format!("http://{server}").parse().map_err(observer)?;
            let request = Call::get(path).request(&base, AGENT)?;
            let exchange = async { read(successful(self.send(request).await?).await?).await };
            timeout(limit, exchange).await.map_err(|_| timed_out(limit))?
        })
    }
}
