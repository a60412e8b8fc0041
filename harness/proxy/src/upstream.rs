//! The proxy's connections to API servers. Each client connection has its own upstream connection, with the
//! same HTTP version.

use std::{
    error::Error as _,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::future::BoxFuture;
use hyper::{
    Request, Response,
    client::conn::{http1, http2},
    header::UPGRADE,
};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::{net::TcpStream, sync::Mutex};
use tokio_rustls::client::TlsStream;
use tokio_util::sync::CancellationToken;

use crate::{Body, BoxError, boxed};

/// Sends a request to the API.
pub(crate) type Upstream =
    Arc<dyn Fn(Request<Body>) -> BoxFuture<'static, Result<Response<Body>, BoxError>> + Send + Sync>;

/// The proxy acknowledges the client's HTTP/2 pings itself, so it pings the server on the client's behalf,
/// with client-go's defaults. See `readIdleTimeoutSeconds` and `pingTimeoutSeconds` in
/// <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/util/net/http.go>.
const PING_PERIOD: Duration = Duration::from_secs(30);
const PING_LIMIT: Duration = Duration::from_secs(15);

/// Starts an HTTP client on the connection. Cancels `closing` when the server stops accepting requests.
pub(crate) async fn open(
    server: TlsStream<TcpStream>,
    closing: CancellationToken,
) -> Result<Upstream, BoxError> {
    match server.get_ref().1.alpn_protocol() {
        Some(b"h2") => open_http2(TokioIo::new(server), closing).await,
        _ => open_http1(TokioIo::new(server), closing).await,
    }
}

type Io = TokioIo<TlsStream<TcpStream>>;

async fn open_http1(server: Io, closing: CancellationToken) -> Result<Upstream, BoxError> {
    let (sender, connection) = http1::handshake::<_, Body>(server).await?;
    let sender = Arc::new(Mutex::new(sender));
    let is_upgrading = Arc::new(AtomicBool::new(false));
    let was_upgrading = Arc::clone(&is_upgrading);
    tokio::spawn(async move {
        // Pending requests receive the connection's error. After an upgrade, the connection stays open
        // without HTTP.
        if connection.with_upgrades().await.is_err() || !was_upgrading.load(Ordering::SeqCst) {
            closing.cancel();
        }
    });
    Ok(Arc::new(move |request| {
        is_upgrading.store(request.headers().contains_key(UPGRADE), Ordering::SeqCst);
        let sender = Arc::clone(&sender);
        Box::pin(async move {
            let mut sender = sender.lock().await;
            sender.ready().await?;
            Ok(sender.send_request(request).await?.map(boxed))
        })
    }))
}

async fn open_http2(server: Io, closing: CancellationToken) -> Result<Upstream, BoxError> {
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder.timer(TokioTimer::new()).keep_alive_interval(PING_PERIOD).keep_alive_timeout(PING_LIMIT);
    let (sender, connection) = builder.handshake::<_, Body>(server).await?;
    let closed = closing.clone();
    tokio::spawn(async move {
        // Pending requests receive the connection's error.
        let _ = connection.await;
        closed.cancel();
    });
    Ok(Arc::new(move |request| {
        let sending = sender.clone().try_send_request(request);
        let closing = closing.clone();
        Box::pin(async move {
            let mut failure = match sending.await {
                Ok(response) => return Ok(response.map(boxed)),
                Err(failure) => failure,
            };
            let is_unsent = failure.take_message().is_some();
            let error = failure.into_error();
            let cause = error.source().and_then(|source| source.downcast_ref::<h2::Error>());
            if !is_unsent && !cause.is_some_and(|cause| cause.is_go_away() && cause.is_remote()) {
                return Err(error.into());
            }
            // The server did not process the request, so the client may retry it on a new connection.
            closing.cancel();
            Err(h2::Error::from(h2::Reason::REFUSED_STREAM).into())
        })
    }))
}
