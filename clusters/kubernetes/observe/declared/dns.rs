//! Looks up a name in the cluster's DNS, from a node.

use std::net::{IpAddr, SocketAddr};

use async_trait::async_trait;
use recoup_model::{
    cluster::observation::{Failure, Observed},
    streams::Dns,
};

use super::{route::Network, stream::DeclaredStream};
use crate::{
    Attempt,
    kubernetes::{
        client::failure::observer,
        observe::{addresses::name_server, sender_client::SenderClient},
    },
};

pub(super) struct DnsStream {
    sender_pods: SenderClient,
    server: SocketAddr,
    name: String,
}

impl DnsStream {
    pub async fn open(settings: &Dns, network: Network<'_>) -> Result<DnsStream, Failure> {
        let server = name_server(&network.api.lb).await?;
        Ok(DnsStream { sender_pods: network.sender_pods.clone(), server, name: settings.0.clone() })
    }
}

#[async_trait]
impl DeclaredStream for DnsStream {
    async fn attempt(&self, sender_pod: Option<IpAddr>, attempt: Attempt) -> Result<Observed, Failure> {
        let from = sender_pod.ok_or_else(|| observer("the cluster's DNS can only be queried from a node"))?;
        self.sender_pods
            .look_up(from, self.server, &self.name, attempt.timeout)
            .await
            .map(|_| Observed::Answered)
    }
}
