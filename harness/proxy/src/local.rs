//! The proxy for processes on this host. It listens on the loopback interface, and accepts only requests with
//! the bearer token from its kubeconfig.

use std::{
    io::{self, Write as _},
    net::Ipv4Addr,
    path::Path,
    sync::Arc,
    time::Duration,
};

use http_body_util::BodyExt as _;
use hyper::{
    Request, Response, Uri, Version,
    body::{Bytes, Incoming},
    header::{AUTHORIZATION, HOST},
};
use recoup_model::{cluster::client::Client, record::request::Instance};
use recoup_node::hash_token;
use rustls::server::WebPkiClientVerifier;
use serde_json::json;
use socket2::{SockRef, Socket};
use tempfile::NamedTempFile;
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinSet,
};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::{BoxError, Peer, Proxy, ProxyError, Token, boxed, identity, peer::Link, upstream::Upstream};

/// A proxy endpoint on this host. Rules refer to its client as `local`. Dropping it closes its connections.
pub struct LocalProxy {
    url: String,
    certificate: Vec<u8>,
    token: Token,
    /// The kubeconfig and its CA certificate. Only their owner can read the files.
    files: [NamedTempFile; 2],
    killed: CancellationToken,
    _serving: JoinSet<()>,
}

impl LocalProxy {
    /// Starts the proxy on the current runtime. `namespace` is the kubeconfig's default namespace.
    ///
    /// `send` receives each authenticated request, without credentials and with only a path as its URL. It
    /// must add the cluster's credentials and forward the request.
    ///
    /// # Errors
    /// If the proxy cannot listen on a port or write its files.
    pub fn start<F, B, E>(
        proxy: &Proxy,
        namespace: &str,
        send: impl Fn(Request<Bytes>) -> F + Send + Sync + 'static,
    ) -> Result<LocalProxy, ProxyError>
    where
        F: Future<Output = Result<Response<B>, E>> + Send + 'static,
        B: hyper::body::Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
        E: Into<BoxError>,
    {
        let send = Arc::new(send);
        let upstream: Upstream = Arc::new(move |request| {
            let send = Arc::clone(&send);
            Box::pin(async move {
                // Buffer the body. An API server accepts at most 3 MiB anyway.
                let (head, body) = request.into_parts();
                let body = body.collect().await?.to_bytes();
                let response = send(Request::from_parts(head, body)).await.map_err(Into::<BoxError>::into)?;
                Ok(response.map(boxed))
            })
        });
        LocalProxy::listen(proxy.clone(), namespace, upstream)
    }

    fn listen(proxy: Proxy, namespace: &str, upstream: Upstream) -> Result<LocalProxy, ProxyError> {
        let key = identity::generate_key()?;
        let own = rcgen::CertificateParams::new([Ipv4Addr::LOCALHOST.to_string()])
            .and_then(|params| params.self_signed(&key))
            .map_err(ProxyError::certificate)?;
        let acceptor = identity::acceptor(own.der().clone(), &key, WebPkiClientVerifier::no_client_auth())?;
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let url = format!("https://{}", listener.local_addr()?);
        let token = Token::random();
        let certificate = private_file(&own.pem())?;
        let kubeconfig = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "recoup", "cluster": {"server": url, "certificate-authority": certificate.path()}}],
            "users": [{"name": "recoup", "user": {"token": token.0}}],
            "contexts": [{"name": "recoup", "context": {"cluster": "recoup", "user": "recoup", "namespace": namespace}}],
            "current-context": "recoup",
        });
        let files = [private_file(&kubeconfig.to_string())?, certificate];
        let killed = CancellationToken::new();
        let process = proxy.state().number() as u32;
        let bearer = hash_token(&format!("Bearer {}", token.0));
        let endpoint = LocalEndpoint { proxy, acceptor, upstream, bearer, process, killed: killed.clone() };
        let mut serving = JoinSet::new();
        serving.spawn(endpoint.accept(TcpListener::from_std(listener)?));
        Ok(LocalProxy { url, certificate: own.der().to_vec(), token, files, killed, _serving: serving })
    }

    /// Waits until a rule requires the client to be killed. The restarted client needs a new `LocalProxy`.
    pub async fn killed(&self) {
        self.killed.cancelled().await;
    }

    /// The proxy's URL.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// The proxy's serving certificate, in DER format.
    pub fn certificate(&self) -> &[u8] {
        &self.certificate
    }

    /// The bearer token that the proxy requires.
    pub fn token(&self) -> &str {
        &self.token.0
    }

    /// The path of a kubeconfig with the proxy's URL, certificate and token.
    pub fn kubeconfig(&self) -> &Path {
        self.files[0].path()
    }
}

fn private_file(text: &str) -> io::Result<NamedTempFile> {
    let mut file = NamedTempFile::with_prefix("recoup-proxy-")?;
    file.write_all(text.as_bytes())?;
    Ok(file)
}

#[derive(Clone)]
struct LocalEndpoint {
    proxy: Proxy,
    acceptor: TlsAcceptor,
    upstream: Upstream,
    /// The hash of the expected `Authorization` header. Comparing hashes leaks no timing information about
    /// the token.
    bearer: String,
    /// A number that distinguishes this client process from the process after a restart.
    process: u32,
    killed: CancellationToken,
}

impl LocalEndpoint {
    async fn accept(self, listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok((client, _)) => drop(connections.spawn(self.clone().serve(client))),
                    // Out of file descriptors, until other connections close.
                    Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
                },
                Some(_) = connections.join_next() => {}
            }
        }
    }

    async fn serve(self, client: TcpStream) -> io::Result<()> {
        client.set_nodelay(true)?;
        let link = LocalLink { socket: SockRef::from(&client).try_clone()?, endpoint: self.clone() };
        let instance = Instance { name: Client::LOCAL.to_string(), ..Instance::default() };
        let peer = Peer { instance, clients: vec![Client::LOCAL] };
        let client = self.acceptor.accept(client).await?;
        self.proxy.serve(client, peer, Box::new(link), self.upstream, CancellationToken::new()).await;
        Ok(())
    }
}

struct LocalLink {
    #[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "only Linux has filters on sockets"))]
    socket: Socket,
    endpoint: LocalEndpoint,
}

impl Link for LocalLink {
    /// Drops incoming packets with a socket filter. Where that is unavailable, the proxy still sends no data,
    /// but the kernel acknowledges the client's packets.
    fn blackhole(&self) {
        // `BPF_RET` with 0 drops every packet.
        #[cfg(target_os = "linux")]
        let _ = self.socket.attach_filter(&[socket2::SockFilter::new(0x06, 0, 0, 0)]);
    }

    fn container(&self) -> u32 {
        self.endpoint.process
    }

    fn kill(&self) {
        self.endpoint.killed.cancel();
    }

    fn admit(&self, request: &mut Request<Incoming>) -> bool {
        let given = request.headers_mut().remove(AUTHORIZATION);
        request.headers_mut().remove(HOST);
        *request.uri_mut() = request.uri().path_and_query().cloned().map(Uri::from).unwrap_or_default();
        *request.version_mut() = Version::HTTP_11;
        given.is_some_and(|given| given.to_str().is_ok_and(|given| hash_token(given) == self.endpoint.bearer))
    }
}
