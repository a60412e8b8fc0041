//! Serves one connection of a client.

use std::{pin::pin, sync::Arc};

use hyper::{Request, Response, body::Incoming, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto::Builder,
};
use recoup_model::{cluster::request::ApiRequest, faults::Sender};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;

use crate::{
    Body, BoxError, Proxy, boxed, exchange,
    peer::{Connection, Link, Peer},
    responses,
    upstream::Upstream,
};

/// The maximum number of concurrent HTTP/2 streams. If it exceeded the API server's limit, a watch would wait
/// in the proxy until another watch closed. See the default of `MaxConcurrentStreams` in
/// <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/server/secure_serving.go>.
const STREAMS: u32 = 100;

/// Removes a connection from the proxy's list of open connections when dropped.
struct ConnectionGuard<'a>(&'a Proxy, u64);

impl Drop for ConnectionGuard<'_> {
    fn drop(&mut self) {
        self.0.state().connections.remove(&self.1);
    }
}

impl Proxy {
    /// Serves a connection until it closes. Accepts no new requests once `closing` is cancelled.
    pub(crate) async fn serve(
        &self,
        client: TlsStream<TcpStream>,
        peer: Peer,
        link: Box<dyn Link>,
        upstream: Upstream,
        closing: CancellationToken,
    ) {
        let id = self.state().number();
        let connection = Arc::new(Connection { id, peer, link, dead: CancellationToken::new() });
        self.state().connections.insert(id, Arc::clone(&connection));
        let _listed = ConnectionGuard(self, id);
        let proxy = self.clone();
        let served = Arc::clone(&connection);
        let service = service_fn(move |request| {
            admit(proxy.clone(), Arc::clone(&served), Arc::clone(&upstream), request)
        });
        let mut builder = Builder::new(TokioExecutor::new());
        builder.http2().max_concurrent_streams(STREAMS);
        let mut serving = pin!(builder.serve_connection_with_upgrades(TokioIo::new(client), service));
        let mut is_closing = false;
        loop {
            tokio::select! {
                biased;
                () = connection.dead.cancelled() => break,
                // Ignore errors, which come from the client or from a rule.
                _ = serving.as_mut() => return,
                () = closing.cancelled(), if !is_closing => {
                    is_closing = true;
                    serving.as_mut().graceful_shutdown();
                }
            }
        }
        self.hold_dead(&connection).await;
    }

    /// Neither serves nor closes a dead connection until the experiment is over.
    pub(crate) async fn hold_dead(&self, connection: &Connection) {
        let released = self.state().released.clone();
        released.cancelled().await;
        // The connection may be idle in the client's pool, and would make a request of the next experiment
        // hang.
        connection.link.close();
    }
}

async fn admit(
    proxy: Proxy,
    connection: Arc<Connection>,
    upstream: Upstream,
    mut request: Request<Incoming>,
) -> Result<Response<Body>, BoxError> {
    if !connection.link.admit(&mut request) {
        return Ok(responses::error_response(401, Sender::ApiServer, &ApiRequest::default()));
    }
    exchange::respond(proxy, connection, upstream, request.map(boxed)).await
}
