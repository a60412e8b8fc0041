//! Looks up a name in the cluster's DNS, from a node.

use std::net::{IpAddr, SocketAddr};

use async_trait::async_trait;
use recoup_model::{
    cluster::observation::{Failure, Observed},
    streams::Dns,
};

use super::DeclaredStream;
use crate::{
    Attempt,
    kubernetes::{
        client::failure::observer,
        observe::{addresses::name_server, node_prober::NodeProber},
        state::KubernetesCluster,
    },
};

pub(super) struct Lookups {
    probers: NodeProber,
    server: SocketAddr,
    name: String,
}

impl Lookups {
    pub async fn open(settings: &Dns, cluster: &KubernetesCluster) -> Result<Lookups, Failure> {
        let server = name_server(&cluster.api.lb).await?;
        Ok(Lookups { probers: cluster.prober.clone(), server, name: settings.0.clone() })
    }
}

#[async_trait]
impl DeclaredStream for Lookups {
    async fn attempt(&self, prober: Option<IpAddr>, attempt: Attempt) -> Result<Observed, Failure> {
        let from = prober.ok_or_else(|| observer("only nodes can ask the cluster's DNS"))?;
        self.probers.look_up(from, self.server, &self.name, attempt.timeout).await.map(|_| Observed::Answered)
    }
}
