//! Reaches an API server through the Service `kubernetes`.

use recoup_model::streams::{Expect, Http, Statuses, Tls};

use super::prelude::*;
use crate::kubernetes::{
    client::http::authority,
    observe::declared::{DeclaredStream as _, HttpStream},
};

/// The address of the Service and a client for it, unless client pods send the requests.
pub struct InClusterApi(Option<(String, HttpStream)>);

#[async_trait]
impl Probe for InClusterApi {
    fn permissions() -> &'static [Permission] {
        const { &[Permission::new(Some("default"), "services", &["get"]).named("kubernetes")] }
    }

    async fn open(opening: &mut Opening<'_>) -> Result<Self, Unopened> {
        if opening.clients.is_some() {
            return Ok(Self(None));
        }
        opening.await_first_success(Self(Some(from_host_network(opening.cluster).await?))).await
    }

    async fn attempt(&self, tester: &Tester<'_>) -> Result<Observed, Failure> {
        let Tester { cluster, subject, attempt, .. } = tester;
        match self.0.as_ref().filter(|_| !cluster.sender_pod.client.is_proxied()) {
            Some((_, stream)) => stream.attempt(Some(cluster.sender_pod_of(subject)?), *attempt).await,
            None => tester.ask_sender_pod(self).await,
        }
    }

    fn query(&self, _: &KubernetesCluster, _: &str) -> Result<String, Failure> {
        Ok(self
            .0
            .as_ref()
            .map_or_else(|| "/client?check=api".to_owned(), |(address, _)| format!("/tls?addr={address}")))
    }
}

/// Requests for `/readyz` at the cluster IP of the Service `kubernetes`. They carry no credentials, so the
/// certificate need not be verified, and a server that rejects anonymous requests counts as working.
async fn from_host_network(cluster: &KubernetesCluster) -> Result<(String, HttpStream), Failure> {
    let service: Value =
        cluster.api.lb.read("/api/v1/namespaces/default/services/kubernetes", REQUEST_TIMEOUT).await?;
    let address = authority(text(&service["spec"]["clusterIP"]), &service["spec"]["ports"][0]["port"]);
    let settings = Http {
        url: Some(format!("https://{address}/readyz")),
        tls: Some(Tls { insecure: true, ..Tls::default() }),
        expect: Expect { status: Some(Statuses::Any(vec![200, 401, 403])), body: None },
        ..Http::default()
    };
    Ok((address, HttpStream::of_url(&settings, cluster.sender_pod.clone())?))
}
