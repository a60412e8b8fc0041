//! Connections to a user's application: directly or through a proxy, with or without TLS. Nothing is sent twice.

use std::sync::{Arc, LazyLock};

use http_body_util::Full;
use hyper::{
    Request, Response, Uri,
    body::{Bytes, Incoming},
    client::conn::{http1, http2},
    header::{HOST, HeaderValue, PROXY_AUTHORIZATION},
};
use hyper_rustls::HttpsConnector;
use hyper_util::{
    client::{
        legacy::connect::{HttpConnector, proxy::Tunnel},
        proxy::matcher::Intercept,
    },
    rt::{TokioExecutor, TokioIo},
};
use recoup_model::cluster::observation::Failure;
use rustls::{ClientConfig, pki_types::ServerName};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    task::JoinSet,
};
use tokio_rustls::TlsConnector;
use tower::ServiceExt as _;

use super::{
    failure::{from_chain, from_transport, observer},
    http::authority,
    tls::{trust, trust_system_roots},
};
use crate::ClusterError;

type SharedTls = LazyLock<Result<Arc<ClientConfig>, ClusterError>>;

/// The TLS configuration for a proxy whose URL starts with `https://`.
static PROXY_TLS: SharedTls = LazyLock::new(|| trust_system_roots().map(Arc::new));
/// A placeholder for all other connections, so that they work on a host without CA certificates.
static NO_TLS: SharedTls = LazyLock::new(|| trust(Vec::new()).map(Arc::new));

/// Connects from the local host. Set `secure` if a TLS handshake follows, so that a proxy opens a `CONNECT`
/// tunnel.
pub async fn connect(
    host: &str,
    port: u16,
    proxy: Option<&Intercept>,
    secure: bool,
) -> Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<>, Failure> {
    let mut connector = HttpConnector::new();
    connector.set_nodelay(true);
    connector.enforce_http(false);
    let is_tls = proxy.is_some_and(|proxy| proxy.uri().scheme_str() == Some("https"));
    let tls = if is_tls { &PROXY_TLS } else { &NO_TLS };
    let connector = HttpsConnector::from((connector, Arc::clone(tls.as_ref().map_err(observer)?)));
    let server: Uri = format!("http://{}", authority(host, port)).parse().map_err(observer)?;
    let connected = match proxy {
        Some(proxy) if secure => {
            let mut tunnel = Tunnel::new(proxy.uri().clone(), connector);
            if let Some(header) = proxy.basic_auth() {
                tunnel = tunnel.with_auth(header.clone());
            }
            tunnel.oneshot(server).await.map_err(from_transport)?
        }
        _ => connector
            .oneshot(proxy.map_or(server, |proxy| proxy.uri().clone()))
            .await
            .map_err(|error| from_chain(&*error))?,
    };
    Ok(TokioIo::new(connected))
}

enum Sender {
    Http1(http1::SendRequest<Full<Bytes>>),
    Http2(http2::SendRequest<Full<Bytes>>),
}

/// An open connection, which closes when it is dropped.
pub struct AppConnection {
    sender: Sender,
    _task: JoinSet<Result<(), hyper::Error>>,
}

impl AppConnection {
    /// Starts an HTTP connection on `stream`. With `tls`, a TLS handshake for the given server name comes
    /// first, and may negotiate HTTP/2. Set `is_http2` if the server is known to speak HTTP/2.
    pub async fn open(
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
        is_http2: bool,
    ) -> Result<AppConnection, Failure> {
        let Some((tls, name)) = tls else {
            return AppConnection::begin(stream, is_http2).await.map_err(from_transport);
        };
        let stream = TlsConnector::from(tls).connect(name, stream).await.map_err(from_transport)?;
        let is_http2 = is_http2 || stream.get_ref().1.alpn_protocol() == Some(b"h2");
        AppConnection::begin(stream, is_http2).await.map_err(from_transport)
    }

    async fn begin(
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        is_http2: bool,
    ) -> hyper::Result<AppConnection> {
        let stream = TokioIo::new(stream);
        let mut task = JoinSet::new();
        let sender = if is_http2 {
            let (sender, connection) = http2::handshake(TokioExecutor::new(), stream).await?;
            task.spawn(connection);
            Sender::Http2(sender)
        } else {
            let (sender, connection) = http1::handshake(stream).await?;
            task.spawn(connection);
            Sender::Http1(sender)
        };
        Ok(AppConnection { sender, _task: task })
    }

    /// Waits until the connection can take another request. Returns false if the connection is closed.
    pub async fn is_usable(&mut self) -> bool {
        match &mut self.sender {
            Sender::Http1(sender) => sender.ready().await.is_ok(),
            Sender::Http2(sender) => sender.ready().await.is_ok(),
        }
    }

    /// Sends a request that has an absolute URL, and waits for the response headers. Pass `proxy` if the peer
    /// of the connection is a forward proxy.
    pub async fn send(
        &mut self,
        mut request: Request<Full<Bytes>>,
        proxy: Option<&Intercept>,
    ) -> Result<Response<Incoming>, Failure> {
        let sender = match &mut self.sender {
            Sender::Http2(sender) => return sender.send_request(request).await.map_err(from_transport),
            Sender::Http1(sender) => sender,
        };
        let url = request.uri().clone();
        let host =
            HeaderValue::from_str(url.authority().map_or("", |host| host.as_str())).map_err(observer)?;
        request.headers_mut().insert(HOST, host);
        match proxy {
            Some(proxy) => {
                request.headers_mut().extend(proxy.basic_auth().map(|one| (PROXY_AUTHORIZATION, one.clone())))
            }
            None => *request.uri_mut() = url.path_and_query().cloned().map(Uri::from).unwrap_or_default(),
        }
        sender.send_request(request).await.map_err(from_transport)
    }
}

#[cfg(test)]
mod tests {
    use hyper_util::client::proxy::matcher::Matcher;
    use tokio::{io::AsyncReadExt as _, net::TcpListener};

    use super::*;

    #[tokio::test]
    async fn a_proxy_is_spoken_to_as_its_scheme_says() {
        // The first byte of `CONNECT`, and that of a TLS handshake.
        for (scheme, first) in [("http", b'C'), ("https", 0x16)] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let proxy = Matcher::builder().all(format!("{scheme}://{}", listener.local_addr().unwrap()));
            let proxy = proxy.build_lossy().intercept(&Uri::from_static("https://shop.example"));
            let received = async { listener.accept().await.unwrap().0.read_u8().await.unwrap() };
            let (_, received) = tokio::join!(connect("shop.example", 443, proxy.as_ref(), true), received);
            assert_eq!(received, first, "{scheme}");
        }
    }
}
