//! Reaches the echo pods through a node port.

use std::net::SocketAddr;

use recoup_model::suite::Routing;
use tokio::time::Instant;

use super::{
    client_pods::{NODE_PORT, START_LIMIT, fetch_query},
    prelude::*,
};
use crate::kubernetes::workload::manifests;

pub struct NodePorts(u16);

#[async_trait]
impl Probe for NodePorts {
    fn permissions() -> &'static [Permission] {
        &[]
    }

    async fn open(Opening { cluster, .. }: &mut Opening<'_>) -> Result<Self, Unopened> {
        let mut service = manifests::service(NODE_PORT, Routing::Even);
        service.object["spec"]["type"] = json!("NodePort");
        service.apply(&cluster.api.lb, Instant::now() + START_LIMIT).await.map_err(observer)?;
        let ports = cluster.read_service(NODE_PORT).await.map_err(observer)?.ports.unwrap_or_default();
        let port: Option<u16> = ports.iter().find_map(|port| u16::try_from(port.node_port?).ok());
        Ok(Self(port.ok_or_else(|| observer("the Service got no node port"))?))
    }

    async fn attempt(&self, tester: &Tester<'_>) -> Result<Observed, Failure> {
        tester.ask_sender_pod(self).await
    }

    /// The request of a pod passes the same chains of the packet filter as one from outside of the node.
    fn query(&self, cluster: &KubernetesCluster, node: &str) -> Result<String, Failure> {
        Ok(fetch_query(SocketAddr::new(cluster.sender_pod_of(node)?, self.0)))
    }
}
