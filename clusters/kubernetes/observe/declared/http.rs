//! HTTP requests to a Service, to pods or to a URL. The sender pod on a node only tunnels the connection, so
//! secrets and TLS are handled in this process.

use std::{
    collections::BTreeMap,
    env, fs,
    io::Read as _,
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use async_trait::async_trait;
use http_body_util::{BodyExt as _, Full};
use hyper::{
    HeaderMap, Request, Response,
    body::{Bytes, Incoming},
    header::{ACCEPT, AUTHORIZATION, HOST, HeaderName, HeaderValue, LOCATION, USER_AGENT},
};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use k8s_openapi::ByteString;
use recoup_model::{
    cluster::observation::{Failure, FailureClass, Observed},
    limits,
    streams::{self, Connection, Expect, Grpc, Http, Secret, Statuses, StreamType as _, Tls},
};
use reqwest::Url;
use rustls::{
    ClientConfig,
    pki_types::{CertificateDer, ServerName, pem::PemObject as _},
};
use tokio::time::{Instant, timeout_at};

use super::{
    grpc,
    route::{Network, Route},
    stream::DeclaredStream,
};
use crate::{
    Attempt,
    kubernetes::{
        client::{
            application::{AppConnection, connect},
            failure::{from_status, from_transport, timed_out, unusable},
            http::{AGENT, authority},
            tls::{trust, trust_any_certificate, trust_system_roots},
        },
        observe::sender_client::SenderClient,
    },
};

/// The maximum number of bytes of a response body that recoup inspects.
const BODY: usize = 1 << 20;

/// The requests of an `http` or `grpc` stream.
pub struct HttpStream {
    settings: Http,
    route: Route,
    /// The value of the `Host` header, which may include a port. With `None`, the pod's address is used.
    host: Option<String>,
    path: String,
    headers: HeaderMap,
    tls: Option<Arc<ClientConfig>>,
    proxy: Option<Intercept>,
    /// The request body, if the stream sends gRPC health checks.
    health_check: Option<Bytes>,
    /// Whether a redirect to HTTPS on the same host counts as a failure.
    rejects_https_redirect: bool,
    /// The idle keep-alive connections, keyed by the sender pod's address. `None` is the local host.
    keep_alive: Mutex<BTreeMap<Option<IpAddr>, AppConnection>>,
}

/// See [`super::check_local_inputs`].
pub(super) fn check_local_inputs(settings: &Http) -> Result<(), Failure> {
    headers(settings)?;
    settings.tls.iter().filter(|tls| tls.ca.is_some()).try_for_each(|tls| trusted(tls).map(drop))
}

/// Builds the request headers. Values from environment variables are marked as sensitive.
fn headers(settings: &Http) -> Result<HeaderMap, Failure> {
    let usual = [(USER_AGENT, AGENT), (ACCEPT, "*/*")];
    let mut headers: HeaderMap =
        usual.map(|(name, value)| (name, HeaderValue::from_static(value))).into_iter().collect();
    for (name, value) in &settings.headers {
        let value = match value {
            streams::HeaderValue::Text(text) => HeaderValue::from_str(text).map_err(unusable)?,
            streams::HeaderValue::Secret(Secret { env: variable, prefix }) => {
                let lacks = |what| {
                    unusable(format!(
                        "the header {name} needs the environment variable {variable}, which {what}"
                    ))
                };
                let secret = env::var(variable).ok().filter(|secret| !secret.trim().is_empty());
                secret.iter().for_each(|secret| recoup_model::secrets::register(secret));
                let secret = secret.ok_or_else(|| lacks("is not set or is empty: export it"))?;
                sensitive(&format!("{prefix}{}", secret.trim())).ok_or_else(|| lacks("must be one line"))?
            }
        };
        headers.insert(HeaderName::try_from(name).map_err(unusable)?, value);
    }
    Ok(headers)
}

fn sensitive(text: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(text).ok()?;
    value.set_sensitive(true);
    Some(value)
}

/// The `Authorization` header for the user and password of a URL.
fn basic_authorization(url: &Url) -> Option<HeaderValue> {
    let user = format!("{}:{}", url.username(), url.password().unwrap_or_default());
    let mut parts = user.split('%');
    let mut bytes = parts.next().filter(|_| user != ":")?.as_bytes().to_vec();
    for part in parts {
        match part.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
            Some(byte) => bytes.extend([byte].into_iter().chain(part[2..].bytes())),
            None => bytes.extend("%".bytes().chain(part.bytes())),
        }
    }
    sensitive(&format!("Basic {}", serde_json::to_value(ByteString(bytes)).ok()?.as_str()?))
}

fn trusted(tls: &Tls) -> Result<ClientConfig, Failure> {
    let Some(path) = &tls.ca else {
        return if tls.insecure { trust_any_certificate() } else { trust_system_roots() }.map_err(unusable);
    };
    let mut pem = Vec::new();
    let read = fs::File::open(path).and_then(|file| file.take(limits::FILE_BYTES).read_to_end(&mut pem));
    read.map_err(|error| unusable(format!("tls.ca: {path}: {error}")))?;
    let authorities = CertificateDer::pem_slice_iter(&pem).collect::<Result<Vec<_>, _>>().ok();
    let tls = authorities.filter(|all| !all.is_empty()).and_then(|all| trust(all).ok());
    tls.ok_or_else(|| unusable(format!("tls.ca: {path} must contain certificates in PEM format")))
}

impl HttpStream {
    pub(super) async fn open(
        settings: &Http,
        may_be_missing: bool,
        network: Network<'_>,
    ) -> Result<HttpStream, Failure> {
        let to = settings.destination();
        if settings.url.is_some() {
            let stream = HttpStream::of_url(settings, network.sender_pods.clone())?;
            return Ok(HttpStream {
                route: stream.route.with_name_server(&to, network.api).await?,
                ..stream
            });
        }
        let host = to.service.as_ref().map(|service| format!("{}.{}.svc", service.name, service.namespace));
        let path = settings.path.clone().unwrap_or_else(|| "/".to_owned());
        HttpStream::new(settings, Route::open(&to, may_be_missing, network).await?, host, path)
    }

    pub(super) async fn of_grpc(
        settings: &Grpc,
        may_be_missing: bool,
        network: Network<'_>,
    ) -> Result<HttpStream, Failure> {
        let mut stream = HttpStream::open(&settings.request(), may_be_missing, network).await?;
        match &mut stream.tls {
            Some(tls) => Arc::make_mut(tls).alpn_protocols = vec![b"h2".to_vec()],
            // A proxy does not forward HTTP/2.
            None => stream.proxy = None,
        }
        Ok(HttpStream { health_check: Some(grpc::request(&settings.name)), ..stream })
    }

    /// Creates a stream for `settings.url`. Requests from the local host honour the proxy environment
    /// variables.
    ///
    /// # Errors
    /// If the URL, a header or the CA certificates are invalid.
    pub fn of_url(settings: &Http, sender_pods: SenderClient) -> Result<HttpStream, Failure> {
        let url = Url::parse(settings.url.as_deref().unwrap_or_default());
        let url = url.map_err(|error| unusable(format!("invalid URL: {error}")))?;
        let name = url.host_str().unwrap_or_default();
        let port = url.port_or_known_default().unwrap_or_default();
        let host = url.port().map_or_else(|| name.to_owned(), |port| format!("{name}:{port}"));
        let path =
            url.query().map_or_else(|| url.path().to_owned(), |query| format!("{}?{query}", url.path()));
        let server = format!("{}://{host}", url.scheme()).parse().map_err(unusable)?;
        let tls = settings.tls.clone().or_else(|| (url.scheme() == "https").then(Tls::default));
        let route = Route::fixed(name.trim_matches(['[', ']']), port, sender_pods);
        let mut stream = HttpStream::new(&Http { tls, ..settings.clone() }, route, Some(host), path)?;
        stream.headers.extend(basic_authorization(&url).map(|value| (AUTHORIZATION, value)));
        stream.proxy = Matcher::from_env().intercept(&server).filter(|_| !settings.is_from_workers());
        if stream
            .proxy
            .as_ref()
            .is_some_and(|proxy| !matches!(proxy.uri().scheme_str(), Some("http" | "https")))
        {
            return Err(unusable(
                "the proxy URL in the environment must start with http:// or https://: change the URL, or \
                 set NO_PROXY",
            ));
        }
        Ok(stream)
    }

    /// Creates the stream for `--url`. A redirect counts as a success, because many applications redirect to
    /// a login page. A redirect to HTTPS does not count, because a load balancer sends it even while the
    /// application is down.
    pub(crate) fn of_option(url: &str, sender_pods: SenderClient) -> Result<HttpStream, Failure> {
        let expect = Expect { status: Some(Statuses::Any((200..400).collect())), body: None };
        let stream =
            HttpStream::of_url(&Http { url: Some(url.to_owned()), expect, ..Http::default() }, sender_pods)?;
        Ok(HttpStream { rejects_https_redirect: stream.tls.is_none(), ..stream })
    }

    fn new(settings: &Http, route: Route, host: Option<String>, path: String) -> Result<HttpStream, Failure> {
        let mut tls = settings.tls.as_ref().map(trusted).transpose()?;
        if let Some(tls) = &mut tls {
            let http2 = (settings.connection == Connection::New).then(|| b"h2".to_vec());
            tls.alpn_protocols = http2.into_iter().chain([b"http/1.1".to_vec()]).collect();
        }
        Ok(HttpStream {
            settings: settings.clone(),
            route,
            host,
            path,
            headers: headers(settings)?,
            tls: tls.map(Arc::new),
            proxy: None,
            health_check: None,
            rejects_https_redirect: false,
            keep_alive: Mutex::default(),
        })
    }

    fn keep_alive(&self) -> MutexGuard<'_, BTreeMap<Option<IpAddr>, AppConnection>> {
        self.keep_alive.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Builds the request, and returns it with the TLS server name.
    fn request(&self, (address, port): &(String, u16)) -> Result<(Request<Full<Bytes>>, String), Failure> {
        let mut headers = self.headers.clone();
        let own = self.host.clone().unwrap_or_else(|| authority(address, port));
        let host = headers.remove(HOST).and_then(|host| host.to_str().ok().map(str::to_owned));
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let head = Request::builder().method(self.settings.method.as_deref().unwrap_or("GET")).uri(format!(
            "{scheme}://{}{}",
            host.as_ref().unwrap_or(&own),
            self.path
        ));
        let body = Full::new(
            self.health_check
                .clone()
                .unwrap_or_else(|| self.settings.body.clone().unwrap_or_default().into()),
        );
        let mut request =
            head.body(body).map_err(|error| unusable(format!("invalid host or path: {error}")))?;
        *request.headers_mut() = headers;
        let usual = match (self.route.fixed_host(), &self.host) {
            (None, Some(service)) => service,
            _ => address,
        };
        let name = self.settings.tls.as_ref().and_then(|tls| tls.server_name.as_ref()).unwrap_or(usual);
        Ok((request, name.clone()))
    }

    /// Reads the complete response, and compares it with the stream's `expect` settings.
    async fn check(&self, response: Response<Incoming>) -> Result<(), Failure> {
        let (mut head, mut rest) = response.into_parts();
        let mut body = Vec::new();
        while let Some(frame) = rest.frame().await {
            let frame = frame.map_err(from_transport)?;
            head.headers.extend(frame.trailers_ref().cloned().unwrap_or_default());
            let piece = frame.into_data().unwrap_or_default();
            body.extend(&piece[..piece.len().min(BODY - body.len())]);
        }
        let location = head.headers.get(LOCATION).and_then(|to| Url::parse(to.to_str().ok()?).ok());
        let is_same =
            |to: &Url| to.host_str().map(|to| to.trim_matches(['[', ']'])) == self.route.fixed_host();
        if self.rejects_https_redirect
            && head.status.is_redirection()
            && location.is_some_and(|to| to.scheme() == "https" && is_same(&to))
        {
            return Err(unusable("the server only redirects to HTTPS: use the https:// URL"));
        }
        let status = head.status.as_u16();
        let expect = &self.settings.expect;
        // The server may echo a secret in any encoding, so the body is not quoted if the request contains a
        // secret.
        let has_secret = self.headers.values().any(HeaderValue::is_sensitive);
        if self.health_check.is_some() && status < 400 {
            return grpc::check(head.headers, &body, !has_secret);
        }
        if !expect
            .status
            .as_ref()
            .map_or(head.status.is_success(), |requested| requested.all().contains(&status))
        {
            let is_quoted = !has_secret && status >= 400 && !body.is_empty();
            let reason = head.status.canonical_reason().unwrap_or_default();
            let failure = from_status(status, if is_quoted { &body } else { reason.as_bytes() });
            return Err(if status < 400 {
                Failure {
                    status: Some(status),
                    ..unusable(format!("{}, which is not in expect.status", failure.message))
                }
            } else {
                failure
            });
        }
        match expect.body.as_ref().filter(|requested| !String::from_utf8_lossy(&body).contains(*requested)) {
            Some(requested) => {
                let message = format!("{status}, but the body does not contain {requested:?}");
                Err(Failure { status: Some(status), ..Failure::new(FailureClass::Rejected, message) })
            }
            None => Ok(()),
        }
    }
}

#[async_trait]
impl DeclaredStream for HttpStream {
    async fn attempt(&self, sender_pod: Option<IpAddr>, attempt: Attempt) -> Result<Observed, Failure> {
        let deadline = Instant::now() + attempt.timeout;
        let address = self.route.pick(attempt.number)?;
        let is_http2 = self.health_check.is_some();
        let (request, name) = self.request(&address)?;
        let name = |tls| {
            Ok::<_, Failure>((
                tls,
                ServerName::try_from(name)
                    .map_err(|_| unusable("tls.serverName is not a valid host name"))?,
            ))
        };
        let tls = self.tls.clone().map(name).transpose()?;
        let mut keep_alive = self.keep_alive().remove(&sender_pod);
        if let Some(connection) = &mut keep_alive
            && timeout_at(deadline, connection.is_usable()).await != Ok(true)
        {
            keep_alive = None;
        }
        let tunnel = match sender_pod.filter(|_| keep_alive.is_none()) {
            Some(sender_pod) => Some(self.route.tunnel(sender_pod, &address, deadline).await?),
            None => None,
        };
        let exchange = async {
            let mut connection = match (keep_alive, tunnel) {
                (Some(keep_alive), _) => keep_alive,
                (_, Some(tunnel)) => AppConnection::open(tunnel, tls, is_http2).await?,
                _ => {
                    let stream = connect(&address.0, address.1, self.proxy.as_ref(), tls.is_some()).await?;
                    AppConnection::open(stream, tls, is_http2).await?
                }
            };
            let response =
                connection.send(request, self.proxy.as_ref().filter(|_| self.tls.is_none())).await?;
            let checked = self.check(response).await;
            if self.settings.connection == Connection::Kept {
                self.keep_alive().insert(sender_pod, connection);
            }
            checked
        };
        let response =
            timeout_at(deadline, exchange).await.unwrap_or_else(|_| Err(timed_out(attempt.timeout)));
        self.route.conclude(sender_pod, response).await
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::{Value, json};
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
    };
    use wiremock::{
        Mock, MockServer, ResponseTemplate,
        matchers::{body_string, header, method, path, query_param},
    };

    use super::*;

    const ATTEMPT: Attempt = Attempt { number: 0, timeout: Duration::from_secs(10) };

    fn stream(settings: Value) -> HttpStream {
        HttpStream::of_url(&serde_json::from_value(settings).unwrap(), SenderClient::new().unwrap()).unwrap()
    }

    #[tokio::test]
    async fn the_request_is_as_declared_and_its_response_is_compared() {
        let server = MockServer::start().await;
        let mock =
            Mock::given(method("POST")).and(path("/a")).and(query_param("b", "c")).and(body_string("d"));
        let mock = mock.and(header("host", "shop")).and(header("authorization", "Basic bWU6cEB3"));
        mock.respond_with(ResponseTemplate::new(201).set_body_string("all is well")).mount(&server).await;
        let url = format!("http://me:p%40w@{}/a?b=c", server.address());
        for (expect, failure) in [
            (json!({}), None),
            (json!({ "status": [200, 201], "body": "well" }), None),
            (json!({ "status": 200 }), Some("201 Created, which is not in expect.status")),
            (json!({ "body": "ill" }), Some("201, but the body does not contain \"ill\"")),
        ] {
            let settings = json!({ "url": url, "method": "POST", "body": "d", "headers": { "Host": "shop" }, "expect": expect });
            let response = stream(settings).attempt(None, ATTEMPT).await;
            assert_eq!(response.err().map(|failure| failure.message).as_deref(), failure);
        }
    }

    #[tokio::test]
    async fn a_kept_connection_is_used_again_and_a_broken_request_is_not_repeated() {
        for (connection, expected) in [("new", [true, true, true]), ("kept", [true, false, true])] {
            // The server responds to the first request on each connection, and closes the connection at the
            // second request.
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let url = format!("http://{}", listener.local_addr().unwrap());
            tokio::spawn(async move {
                while let Ok((mut client, _)) = listener.accept().await {
                    client.read_buf(&mut Vec::with_capacity(1024)).await.unwrap();
                    client.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.unwrap();
                    client.read_buf(&mut Vec::with_capacity(1024)).await.ok();
                }
            });
            let stream = stream(json!({ "url": url, "connection": connection }));
            for has_response in expected {
                assert_eq!(stream.attempt(None, ATTEMPT).await.is_ok(), has_response, "{connection}");
            }
        }
    }

    #[tokio::test]
    async fn a_sender_pod_that_is_gone_is_no_outage() {
        let stream = stream(json!({ "url": "http://127.0.0.1:1", "from": "workers" }));
        let failure = stream.attempt(Some([127, 0, 3, 1].into()), ATTEMPT).await.unwrap_err();
        assert_eq!(failure.class, FailureClass::Observer, "{failure}");
    }
}
