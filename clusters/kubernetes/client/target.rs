//! Probes HTTP servers with the same clients that probe API servers. Against servers with known outages, this shows how
//! accurately the clients measure.

use std::{net::SocketAddr, time::Duration};

use async_trait::async_trait;
use recoup_model::cluster::observation::{Conn, Endpoint, Failure, Observed};
use rustls::pki_types::CertificateDer;

use super::{api::Server, http::Call, retry_after::measured, tls::trust};
use crate::{ClusterError, LoadRequest, LoadTarget, kubernetes::load::requests::LoadConnections};

/// An HTTP or HTTPS server that is probed like an API server: new connections use HTTP/1.1, and the
/// keep-alive connection uses HTTP/2.
pub struct HttpTarget(Server);

impl HttpTarget {
    /// Creates a client for `base`, a URL without a path. `authority` is the CA certificate (DER) of an HTTPS
    /// server.
    ///
    /// # Errors
    /// If the certificate cannot be used.
    pub fn new(name: &str, base: &str, authority: Option<&[u8]>) -> Result<HttpTarget, ClusterError> {
        let authority = authority.map(|der| CertificateDer::from(der.to_vec()));
        let tls = trust(authority.into_iter().collect())?;
        Ok(HttpTarget(Server::new(Endpoint::Node(name.to_owned()), base, &tls)?))
    }

    /// Sends one GET request, and expects a 2xx response within `timeout`.
    ///
    /// # Errors
    /// If the request fails. Failures are classified like those of a read from an API server.
    pub async fn observe(&self, conn: Conn, path: &str, timeout: Duration) -> Result<Observed, Failure> {
        measured(self.0.call(conn, Call::get(path), timeout)).await.map(|_| Observed::Answered)
    }
}

/// A load of GETs on an HTTPS server, over the same kind of connections as a load on API servers.
pub struct HttpLoad(LoadConnections);

impl HttpLoad {
    /// Opens the given number of connections to the server. `authority` is its CA certificate (DER).
    ///
    /// # Errors
    /// If the server does not respond, or the certificate is invalid.
    pub async fn open(
        address: SocketAddr,
        authority: &[u8],
        connections: u32,
    ) -> Result<HttpLoad, ClusterError> {
        let tls = trust(vec![CertificateDer::from(authority.to_vec())])?;
        LoadConnections::open(&[address], &tls, connections).await.map(HttpLoad)
    }
}

#[async_trait]
impl LoadTarget for HttpLoad {
    async fn send(&self, request: LoadRequest) -> Result<(), Failure> {
        self.0.get(request.connection).exchange_and_discard(Call::get("/")).await
    }

    /// This load creates no objects.
    async fn left(&self) -> Result<u64, Failure> {
        Ok(0)
    }
}
