//! Reaches the echo pods through the cluster's ingress controller.

use std::net::SocketAddr;

use recoup_model::suite::IngressMode;
use tokio::time::Instant;

use super::{prelude::*, probe::FIRST_SUCCESS};
use crate::kubernetes::workload::{ingress::HOST, ingress_class::IngressController};

pub struct Ingress(SocketAddr);

#[async_trait]
impl Probe for Ingress {
    fn permissions() -> &'static [Permission] {
        const {
            &[
                Permission::new(OWN, "ingresses.networking.k8s.io", MANAGE),
                // These find the address of the controller.
                Permission::new(None, "ingressclasses.networking.k8s.io", &["get"]),
                Permission::list("services"),
            ]
        }
    }

    async fn open(Opening { cluster, .. }: &mut Opening<'_>) -> Result<Self, Unopened> {
        let Some(IngressController::Class(_)) = cluster.ingress else {
            return Err(Unopened::Absent("IngressClass that recoup may use"));
        };
        // The mode applies only to recoup's stand-in.
        let (address, _) = cluster
            .place_ingress(IngressMode::Reload, Instant::now() + FIRST_SUCCESS)
            .await
            .map_err(observer)?;
        if cluster.fingerprint.nodes.iter().any(|node| node.address == address.ip()) {
            return Err(observer("the controller has only the addresses of nodes, and recoup cannot tell how clients choose one").into());
        }
        Ok(Self(address))
    }

    async fn attempt(&self, tester: &Tester<'_>) -> Result<Observed, Failure> {
        tester.ask_sender_pod(self).await
    }

    fn query(&self, _: &KubernetesCluster, _: &str) -> Result<String, Failure> {
        Ok(format!("/fetch?addr={}&path=/&host={HOST}", self.0))
    }
}
