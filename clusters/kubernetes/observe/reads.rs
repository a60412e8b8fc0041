//! Reads of one small object.

use std::time::Duration;

use recoup_model::cluster::observation::{Conn, Endpoint, Failure, Freshness, Observed};

use crate::kubernetes::{
    client::http::Call,
    state::KubernetesCluster,
    workload::names::{PROBE, core},
};

/// A ConfigMap that Kubernetes puts into every namespace (since 1.20): reading it needs no preparation.
const ROOT_CA_CONFIG_MAP: &str = "kube-root-ca.crt";

/// Builds the read request. `recoup observe` reads in the user's namespace `guest_of`, and experiments read
/// in recoup's namespace.
pub fn read_call(guest_of: Option<&str>, from: Freshness) -> Call {
    let query = if from == Freshness::Cache { "?resourceVersion=0" } else { "" };
    Call::get(match guest_of {
        Some(namespace) => format!("/api/v1/namespaces/{namespace}/configmaps/{ROOT_CA_CONFIG_MAP}{query}"),
        None => format!("{}/{PROBE}{query}", core("configmaps")),
    })
}

impl KubernetesCluster {
    /// Reads the ConfigMap once. `recoup observe` also records the server certificate of a new connection,
    /// which reveals that an API server was replaced.
    pub(super) async fn read(
        &self,
        via: &Endpoint,
        conn: Conn,
        from: Freshness,
        limit: Duration,
    ) -> Result<Observed, Failure> {
        let server = self.api.at(via)?;
        let guest_of = self.observer.guest_of.as_deref();
        server.call(conn, read_call(guest_of, from), limit).await?;
        let certificate =
            server.requests.newest_certificate().filter(|_| conn == Conn::New && guest_of.is_some());
        Ok(certificate.map_or(Observed::Answered, |certificate| Observed::Identified { certificate }))
    }
}
