//! The connection of the watches of one namespace, and its health check.
//!
//! An API server that has lost etcd keeps its watches open and sends nothing. Only a consistent read on the same connection
//! shows that a silent watch is still up to date.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use recoup_model::cluster::observation::{Failure, FailureClass};
use serde_json::Value;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use crate::kubernetes::{
    client::{api::Server, retry_after::measured},
    objects::api::lock,
};

const CHECK_PERIOD: Duration = Duration::from_secs(1);
/// The timeout of a health check. It is generous, because replacing a connection requires listing every
/// resource again.
pub(super) const CHECK_TIMEOUT: Duration = Duration::from_secs(6);
/// Selects no object, so the request is cheap in a cluster of any size.
pub(super) const NO_OBJECT: &str = "fieldSelector=metadata.name%3Drecoup-none";

/// A connection that has passed its health check.
pub(super) struct Connection {
    pub server: Server,
    /// When the last successful health check was sent.
    pub confirmed: Mutex<Instant>,
}

/// The current connection, or the reason why there is none. It is `None` before the first attempt.
pub(super) type ConnectionState = Option<Result<Arc<Connection>, Failure>>;

/// Keeps a healthy connection in `state` for as long as a watch uses it. A new connection may reach another API server.
pub(super) async fn maintain(
    server: Server,
    namespace: Option<String>,
    state: watch::Sender<ConnectionState>,
) {
    let path = match namespace {
        Some(namespace) => format!("/api/v1/namespaces/{namespace}/pods?{NO_OBJECT}"),
        None => format!("/api/v1/nodes?{NO_OBJECT}"),
    };
    let reconnecting = async {
        loop {
            let server = Server { requests: server.requests.with_own_connections(), ..server.clone() };
            let connection = Arc::new(Connection { server, confirmed: Mutex::new(Instant::now()) });
            state.send_replace(Some(Err(check_until_failure(&connection, &path, &state).await)));
            sleep(CHECK_PERIOD / 2).await;
        }
    };
    tokio::select! {
        () = reconnecting => {}
        () = state.closed() => {}
    }
}

async fn check_until_failure(
    connection: &Arc<Connection>,
    path: &str,
    state: &watch::Sender<ConnectionState>,
) -> Failure {
    let mut highest: u64 = 0;
    loop {
        let sent = Instant::now();
        let revision: u64 = match measured(connection.server.read::<Value>(path, CHECK_TIMEOUT)).await {
            Ok(list) => list["metadata"]["resourceVersion"]
                .as_str()
                .and_then(|text| text.parse().ok())
                .unwrap_or(highest),
            // A rejection is not a connection problem: the user may still have permission to watch other
            // resources.
            Err(failure) if failure.class == FailureClass::Rejected => highest,
            // New lists would only add to the load.
            Err(failure)
                if failure.class == FailureClass::Throttled
                    && lock(&connection.confirmed).elapsed() < CHECK_TIMEOUT =>
            {
                sleep(CHECK_PERIOD).await;
                continue;
            }
            Err(failure) => return failure,
        };
        // A watch from a future revision receives no events and no error:
        // <https://etcd.io/docs/v3.6/op-guide/recovery/>
        if revision < highest {
            return Failure::new(
                FailureClass::Unavailable,
                "the resourceVersion decreased, which indicates that etcd was restored",
            );
        }
        highest = revision;
        *lock(&connection.confirmed) = sent;
        if !matches!(*state.borrow(), Some(Ok(_))) {
            state.send_replace(Some(Ok(Arc::clone(connection))));
        }
        sleep(CHECK_PERIOD).await;
    }
}
