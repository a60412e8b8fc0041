//! A single keep-alive HTTP/2 connection, which uses hyper directly instead of a connection pool.
//!
//! A pool sends a request again, on another connection, when the server closes the one on which the request
//! was waiting. Such a retry would hide the very failure that a probe looks for. Here an attempt is one
//! request on one connection, and it fails with that connection. The exception is in [`super::resend`].

use std::{sync::Arc, time::Duration};

use futures::future::BoxFuture;
use http_body_util::{BodyExt, Full};
use hyper::{
    Response, Uri,
    body::{Bytes, Incoming},
    client::conn::http2::{Builder, SendRequest},
};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use recoup_model::cluster::observation::{Failure, FailureClass};
use rustls::{ClientConfig, pki_types::ServerName};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    sync::Mutex,
    time::timeout,
};
use tokio_rustls::TlsConnector;

use super::{
    failure::{from_transport, timed_out},
    http::{Call, host_and_port, successful},
    resend::{had_no_effect, resend_if_unprocessed},
};

/// client-go pings a keep-alive connection that was silent for this long (`HTTP2_READ_IDLE_TIMEOUT_SECONDS`).
/// See `readIdleTimeoutSeconds` in
/// <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/util/net/http.go>.
pub const PING_AFTER: Duration = Duration::from_secs(30);
/// client-go closes a connection if a ping is not acknowledged within this time
/// (`HTTP2_PING_TIMEOUT_SECONDS`). See `pingTimeoutSeconds` in
/// <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/util/net/http.go>.
pub const PING_TIMEOUT: Duration = Duration::from_secs(15);
/// client-go's `TLSHandshakeTimeout`:
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/transport/cache.go>.
const CONNECT_LIMIT: Duration = Duration::from_secs(10);

/// A connection that opens on its first request, and reopens after it breaks.
pub struct H2Connection {
    /// The server's scheme and authority.
    base: Uri,
    tls: TlsConnector,
    agent: &'static str,
    open: Mutex<Option<SendRequest<Full<Bytes>>>>,
}

impl H2Connection {
    /// Creates an unopened connection to the server at `base`. The scheme `http` disables TLS. `agent` is the
    /// `User-Agent`.
    pub fn new(base: Uri, tls: &ClientConfig, agent: &'static str) -> H2Connection {
        let mut tls = tls.clone();
        tls.alpn_protocols = vec![b"h2".to_vec()];
        H2Connection { base, tls: TlsConnector::from(Arc::new(tls)), agent, open: Mutex::default() }
    }

    /// Opens the connection, so that the first request does not wait for it.
    pub fn connect(&self) -> BoxFuture<'_, Result<(), Failure>> {
        Box::pin(async move { self.sender().await.map(drop) })
    }

    /// Lets in-flight requests finish on the open connection. The next request opens a new one.
    pub async fn disconnect(&self) {
        *self.open.lock().await = None;
    }

    /// A handle to the open connection. The first request that finds it broken opens it again; the others
    /// wait.
    async fn sender(&self) -> Result<SendRequest<Full<Bytes>>, Failure> {
        let mut open = self.open.lock().await;
        if let Some(sender) = open.as_ref().filter(|sender| !sender.is_closed()) {
            return Ok(sender.clone());
        }
        let opened = timeout(CONNECT_LIMIT, self.dial()).await.map_err(|_| timed_out(CONNECT_LIMIT))??;
        *open = Some(opened.clone());
        Ok(opened)
    }

    async fn dial(&self) -> Result<SendRequest<Full<Bytes>>, Failure> {
        let secure = self.base.scheme_str() == Some("https");
        let (host, port) = host_and_port(&self.base);
        let stream = TcpStream::connect((host, port)).await.map_err(from_transport)?;
        stream.set_nodelay(true).map_err(from_transport)?;
        if !secure {
            return handshake(stream).await;
        }
        let name = ServerName::try_from(host.to_owned())
            .map_err(|error| Failure::new(FailureClass::Observer, error))?;
        handshake(self.tls.connect(name, stream).await.map_err(from_transport)?).await
    }

    /// Sends a request once and waits for the response headers, whatever the status.
    ///
    /// # Errors
    /// If no response arrives. A connection that breaks in the meantime counts as a reset.
    pub fn send(&self, call: Call) -> BoxFuture<'_, Result<Response<Incoming>, Failure>> {
        Box::pin(async move {
            let request = call.request(&self.base, self.agent)?;
            let response = self.sender().await?.send_request(request).await.map_err(from_transport);
            // The server is closing this connection.
            if response.as_ref().is_err_and(had_no_effect) {
                self.disconnect().await;
            }
            response
        })
    }

    /// Sends a request with [`resend_if_unprocessed`], and reads and discards the body of a successful response.
    pub fn exchange_and_discard(&self, call: Call) -> BoxFuture<'_, Result<(), Failure>> {
        Box::pin(async move {
            let mut body = successful(resend_if_unprocessed(|| self.send(call.clone())).await?).await?;
            while let Some(frame) = body.frame().await {
                frame.map_err(from_transport)?;
            }
            Ok(())
        })
    }
}

async fn handshake(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
) -> Result<SendRequest<Full<Bytes>>, Failure> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_AFTER)
        .keep_alive_timeout(PING_TIMEOUT)
        .keep_alive_while_idle(true);
    let (sender, connection) = builder.handshake(TokioIo::new(stream)).await.map_err(from_transport)?;
    // The connection closes when its last handle is dropped. Pending requests receive the connection's error.
    tokio::spawn(async move { drop(connection.await) });
    Ok(sender)
}
