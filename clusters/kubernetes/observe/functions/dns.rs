//! Resolves the name of an existing Service on a node.

use super::{
    prelude::*,
    requester::{ClusterDns, Requester},
};
use crate::kubernetes::observe::addresses::name_server;

/// Client pods have their own DNS settings, so only sender pods need the server.
pub struct Dns(pub Option<ClusterDns>);

#[async_trait]
impl Probe for Dns {
    fn permissions() -> &'static [Permission] {
        const {
            &[
                Permission::new(SYSTEM, "services", &["list"]),
                Permission::new(SYSTEM, "configmaps", &["get"]).named("coredns"),
            ]
        }
    }

    async fn open(opening: &mut Opening<'_>) -> Result<Self, Unopened> {
        if opening.clients.is_some() {
            return Ok(Self(None));
        }
        let lb: &Server = &opening.cluster.api.lb;
        opening
            .await_first_success(Self(Some(ClusterDns {
                server: name_server(lb).await?,
                domain: domain(lb).await,
            })))
            .await
    }

    async fn attempt(&self, tester: &Tester<'_>) -> Result<Observed, Failure> {
        Requester::new(tester)?
            .look_up("kubernetes.default", self.0.as_ref(), tester.attempt.timeout)
            .await?;
        Ok(Observed::Answered)
    }

    fn query(&self, _: &KubernetesCluster, _: &str) -> Result<String, Failure> {
        Ok(match &self.0 {
            Some(ClusterDns { server, domain }) => {
                format!("/dns?addr={server}&name=kubernetes.default.svc.{domain}")
            }
            None => "/client?check=dns".to_owned(),
        })
    }
}

/// The domain in CoreDNS's configuration, or else the default.
async fn domain(lb: &Server) -> String {
    let read = lb.read::<Value>("/api/v1/namespaces/kube-system/configmaps/coredns", REQUEST_TIMEOUT);
    let config = read.await.unwrap_or_default();
    let mut plugins =
        text(&config["data"]["Corefile"]).lines().filter_map(|line| line.trim().strip_prefix("kubernetes "));
    let domain = plugins.find_map(|zones| {
        zones.split_whitespace().next().filter(|zone| zone.starts_with(char::is_alphanumeric))
    });
    domain.unwrap_or("cluster.local").to_owned()
}
