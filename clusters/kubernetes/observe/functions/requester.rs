//! Sends a request or a DNS lookup from a node.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use super::{client_pods::fetch_query, prelude::*};

/// The cluster's DNS Service.
pub struct ClusterDns {
    pub server: SocketAddr,
    /// The cluster's domain, usually `cluster.local`.
    pub domain: String,
}

/// The timeout of a request from a node. It is short, because a request to a Service without a route hangs.
pub(super) const REQUEST_LIMIT: Duration = Duration::from_millis(700);
/// How long after a Service's creation a node first uses it.
pub(super) const FIRST_USE: Duration = Duration::from_millis(500);

/// The pod that sends a node's requests: its client pod, or its sender pod on the host network.
#[derive(Clone, Copy)]
pub(super) struct Requester<'c> {
    cluster: &'c KubernetesCluster,
    sender_pod: IpAddr,
    is_client_pod: bool,
}

impl<'c> Requester<'c> {
    pub fn new(Tester { cluster, subject, clients, .. }: &Tester<'c>) -> Result<Requester<'c>, Failure> {
        Ok(Requester {
            cluster,
            sender_pod: cluster.sender_pod_of(subject)?,
            is_client_pod: clients.is_some(),
        })
    }

    /// Resolves the name of `service`, which is `NAME.NAMESPACE`. Only the sender pod needs `dns`.
    pub async fn look_up(
        self,
        service: &str,
        dns: Option<&ClusterDns>,
        limit: Duration,
    ) -> Result<(), Failure> {
        let client = &self.cluster.sender_pod;
        if self.is_client_pod {
            let found =
                client.ask(self.sender_pod, &format!("/client?check=dns&name={service}"), limit).await;
            return found
                .map(drop)
                .map_err(|failure| Failure { message: failure.text().to_owned(), ..failure });
        }
        let ClusterDns { server, domain } = dns.ok_or_else(|| observer("the DNS server is unknown"))?;
        client.look_up(self.sender_pod, *server, &format!("{service}.svc.{domain}"), limit).await.map(drop)
    }

    pub async fn fetch(self, address: SocketAddr) -> Result<(), Failure> {
        let client = &self.cluster.sender_pod;
        match self.is_client_pod {
            true => client.ask(self.sender_pod, &fetch_query(address), REQUEST_LIMIT).await.map(drop),
            false => client.identify(self.sender_pod, address, REQUEST_LIMIT).await.map(drop),
        }
    }
}
