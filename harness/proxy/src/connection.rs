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
    Body, BoxError, Proxy, answers, boxed, exchange,
    peer::{Connection, Link, Peer},
    upstream::Upstream,
};

/// What an API server allows at least. With more, a watch would wait in the proxy until another one ends.
const STREAMS: u32 = 100;

/// Keeps a connection among the open ones of its proxy.
struct Listed<'a>(&'a Proxy, u64);

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        self.0.state().connections.remove(&self.1);
    }
}

impl Proxy {
    /// Serves a connection until it ends. Once `closing` is cancelled, it takes no new requests.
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
        let _listed = Listed(self, id);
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
                // An error is the client's own, or a rule's.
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
        // It may be idle in its client's pool, and would hang a request of the next experiment.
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
        return Ok(answers::refusal(401, Sender::ApiServer, &ApiRequest::default()));
    }
    exchange::answer(proxy, connection, upstream, request.map(boxed)).await
}
