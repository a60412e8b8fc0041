//! An API client that is configured by a kubeconfig. It sends requests on keep-alive or new connections.

use std::sync::{Arc, Mutex, PoisonError};

use async_trait::async_trait;
use http_body_util::Full;
use hyper::{
    Request, Response, StatusCode, Uri,
    body::{Bytes, Incoming},
    header::AUTHORIZATION,
};
use hyper_rustls::{FixedServerNameResolver, HttpsConnectorBuilder, MaybeHttpsStream};
use hyper_util::{
    client::legacy::{
        Client,
        connect::{
            Connection, HttpConnector,
            proxy::{SocksV5, Tunnel},
        },
    },
    rt::{TokioExecutor, TokioTimer},
};
use kube::{Config, client::ConfigExt};
use recoup_model::{
    cluster::observation::{Conn, Failure},
    time::Span,
};
use recoup_node::to_hex;
use ring::digest::{SHA256, digest};
use rustls::{ClientConfig, client::Resumption};
use tower::{
    ServiceBuilder, ServiceExt,
    util::{BoxCloneSyncService, MapResponse},
};

use super::{
    credentials::{AnyError, Credentials, PLUGIN_LIMIT},
    identity::tls_of,
    kubeconfig::{Target, failed, unusable},
};
use crate::{
    ClusterError,
    kubernetes::client::{
        api::Requests,
        failure::{from_chain, observer},
        h2_connection::{PING_AFTER, PING_TIMEOUT},
        http::{AGENT, Call},
    },
};

type Service = BoxCloneSyncService<Request<Full<Bytes>>, Response<Incoming>, AnyError>;

/// The certificates that the servers behind one address presented, in the order of first appearance.
#[derive(Clone, Default)]
struct Certificates(Arc<Mutex<Vec<String>>>);

impl Certificates {
    /// Records the certificate of a new connection as a prefix of its SHA-256 hash.
    fn add<T>(&self, stream: &MaybeHttpsStream<T>) {
        let MaybeHttpsStream::Https(tls) = stream else { return };
        let (_, session) = tls.inner().get_ref();
        let Some(certificate) = session.peer_certificates().and_then(<[_]>::first) else { return };
        let hash = to_hex(&digest(&SHA256, certificate).as_ref()[..4]);
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !seen.contains(&hash) {
            seen.push(hash);
        }
    }
}

/// A client for one server address, with the user's credentials.
#[derive(Clone)]
pub(super) struct ApiClient {
    base: Uri,
    credentials: Credentials,
    tls: ClientConfig,
    certificates: Certificates,
    keep_alive: Service,
    new: Service,
    separate: Service,
}

impl ApiClient {
    /// Builds a client on a separate thread, because that may run the credential plugin: a hanging plugin must block
    /// neither the runtime nor the exit of this process.
    pub async fn for_target(target: &Target) -> Result<ApiClient, ClusterError> {
        let (done, made) = tokio::sync::oneshot::channel();
        let copy = target.clone();
        let runtime = tokio::runtime::Handle::current();
        std::thread::spawn(move || {
            let _entered = runtime.enter();
            drop(done.send(ApiClient::new(&copy)));
        });
        match tokio::time::timeout(PLUGIN_LIMIT, made).await {
            Ok(Ok(made)) => made.map_err(|error| failed(&target.place, error)),
            Ok(Err(_)) => Err(failed(&target.place, "the client's thread panicked")),
            Err(_) => Err(unusable(format!(
                "the credential plugin `{}` did not finish within {}; run it manually to see what it \
                 is waiting for",
                target.plugin.as_deref().unwrap_or_default(),
                Span(PLUGIN_LIMIT)
            ))),
        }
    }

    /// Builds a client, which connects on its first request. May block on the user's credential plugin.
    fn new(target: &Target) -> Result<ApiClient, AnyError> {
        let credentials = Credentials::new(&target.config)?;
        let mut config = target.config.clone();
        // kube would run the credential plugin again for a client certificate, but a token plugin returns none.
        if credentials.has_header() {
            config.auth_info.exec = None;
        }
        ApiClient::open(target, tls_of(&config)?, credentials)
    }

    /// Returns a client with the same credentials for the address of a single API server. Runs no credential
    /// plugin.
    pub fn with_address(&self, target: &Target, url: Uri) -> Result<ApiClient, AnyError> {
        let mut target = target.clone();
        target.config.cluster_url = url;
        // Every API server's certificate is valid for this name, regardless of the server's address.
        target.config.tls_server_name = Some("kubernetes.default.svc".to_owned());
        let mut tls = self.tls.clone();
        // TLS sessions are cached by that name, and no server resumes another server's sessions.
        tls.resumption = Resumption::default();
        ApiClient::open(&target, tls, self.credentials.clone())
    }

    fn open(target: &Target, tls: ClientConfig, credentials: Credentials) -> Result<ApiClient, AnyError> {
        let config = &target.config;
        let mut connector = HttpConnector::new();
        connector.enforce_http(false);
        connector.set_nodelay(true);
        let certificates = Certificates::default();
        let seen = &certificates;
        let [keep_alive, new, separate] = match &target.proxy {
            None => services(config, &tls, &connector, seen)?,
            Some(proxy) if proxy.uri().scheme_str() == Some("socks5") => {
                let mut through = SocksV5::new(proxy.uri().clone(), connector);
                if let Some((user, password)) = proxy.raw_auth() {
                    through = through.with_auth(user.to_owned(), password.to_owned());
                }
                services(config, &tls, &through, seen)?
            }
            Some(proxy) => {
                let mut through = Tunnel::new(proxy.uri().clone(), connector);
                if let Some(header) = proxy.basic_auth() {
                    through = through.with_auth(header.clone());
                }
                services(config, &tls, &through, seen)?
            }
        };
        Ok(ApiClient {
            base: config.cluster_url.clone(),
            credentials,
            tls,
            certificates,
            keep_alive,
            new,
            separate,
        })
    }
}

#[async_trait]
impl Requests for ApiClient {
    async fn send_once(&self, conn: Conn, mut call: Call) -> Result<Response<Incoming>, Failure> {
        call.path.insert_str(0, self.base.path().trim_end_matches('/'));
        let mut request = call.request(&self.base, AGENT)?;
        if let Some(header) = self.credentials.header().await? {
            request.headers_mut().insert(AUTHORIZATION, header);
        }
        let service = if conn == Conn::New { self.new.clone() } else { self.keep_alive.clone() };
        let response = service.oneshot(request).await.map_err(|error| from_chain(&*error))?;
        // Expired credentials count as a failure of recoup, because the server itself works.
        match response.status() {
            StatusCode::UNAUTHORIZED => {
                Err(observer("401 Unauthorized: the API server rejected the credentials"))
            }
            _ => Ok(response),
        }
    }

    fn newest_certificate(&self) -> Option<String> {
        self.certificates.0.lock().unwrap_or_else(PoisonError::into_inner).last().cloned()
    }

    fn with_own_connections(&self) -> Arc<dyn Requests> {
        Arc::new(ApiClient { keep_alive: self.separate.clone(), ..self.clone() })
    }
}

/// Three request services: on persistent connections (HTTP/2 if the server supports it), on a new HTTP/1.1 connection
/// per request, and on a second set of persistent connections.
fn services<C>(
    config: &Config,
    tls: &ClientConfig,
    connector: &C,
    seen: &Certificates,
) -> Result<[Service; 3], AnyError>
where
    C: tower::Service<Uri> + Clone + Send + Sync + 'static,
    C::Response: Connection + hyper::rt::Read + hyper::rt::Write + Send + Unpin + 'static,
    C::Future: Send + 'static,
    C::Error: Into<AnyError>,
{
    let headers = config.extra_headers_layer()?;
    let service = |keep_alive: bool| -> Result<Service, AnyError> {
        let mut builder = HttpsConnectorBuilder::new().with_tls_config(tls.clone()).https_or_http();
        if let Some(name) = &config.tls_server_name {
            builder =
                builder.with_server_name_resolver(FixedServerNameResolver::new(name.clone().try_into()?));
        }
        let connector = if keep_alive {
            builder.enable_all_versions().wrap_connector(connector.clone())
        } else {
            builder.enable_http1().wrap_connector(connector.clone())
        };
        let seen = seen.clone();
        let connector = MapResponse::new(connector, move |stream: MaybeHttpsStream<C::Response>| {
            seen.add(&stream);
            stream
        });
        let client = Client::builder(TokioExecutor::new())
            .timer(TokioTimer::new())
            .pool_timer(TokioTimer::new())
            .pool_max_idle_per_host(if keep_alive { usize::MAX } else { 0 })
            .http2_keep_alive_interval(PING_AFTER)
            .http2_keep_alive_timeout(PING_TIMEOUT)
            .retry_canceled_requests(false)
            .build::<_, Full<Bytes>>(connector);
        let service = ServiceBuilder::new().layer(&headers).map_err(AnyError::from).service(client);
        Ok(BoxCloneSyncService::new(service))
    };
    Ok([service(true)?, service(false)?, service(true)?])
}
