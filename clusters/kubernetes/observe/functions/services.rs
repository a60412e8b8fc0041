//! Sends requests from a node to the cluster IP of each of the user's Services.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
};

use k8s_openapi::api::core::v1::Service;
use recoup_model::{
    cluster::{observation::FailureClass, topology::NodeRole, workloads::Workload},
    streams::Origin,
};

use super::{
    prelude::*,
    readiness_request::{ReadinessRequest, open_all},
};

pub struct Services {
    requests: BTreeMap<String, ReadinessRequest>,
    /// The addresses of the nodes, with the workers first.
    senders: Vec<IpAddr>,
    /// Selects the sender. It advances when that sender pod does not respond.
    turn: AtomicUsize,
}

#[async_trait]
impl Probe for Services {
    fn permissions() -> &'static [Permission] {
        const { &[Permission::list("pods"), Permission::list("services")] }
    }

    async fn open(opening: &mut Opening<'_>) -> Result<Self, Unopened> {
        let cluster: &KubernetesCluster = opening.cluster;
        if cluster.sender_pod.client.is_proxied() {
            return Err(observer("the nodes are private, so recoup only follows the pods").into());
        }
        let nodes = [NodeRole::Worker, NodeRole::ControlPlane]
            .into_iter()
            .flat_map(|role| cluster.fingerprint.with_role(role));
        let senders: Vec<IpAddr> = nodes.map(|node| node.address).collect();
        Ok(Services {
            requests: open_all(opening, "Service", Origin::Workers, cluster_ip).await?,
            senders,
            turn: AtomicUsize::new(0),
        })
    }

    async fn attempt(&self, tester: &Tester<'_>) -> Result<Observed, Failure> {
        let turn: usize = self.turn.load(Relaxed);
        let sender: Option<&IpAddr> = turn.checked_rem(self.senders.len()).map(|index| &self.senders[index]);
        let sender: IpAddr = *sender.ok_or_else(|| observer("the API lists no nodes"))?;
        let result: Result<Observed, Failure> =
            tester.select(&self.requests)?.send(tester, Some(sender)).await;
        if result.as_ref().is_err_and(|failure| failure.class == FailureClass::Observer) {
            self.turn.fetch_max(turn + 1, Relaxed);
        }
        result
    }
}

/// Other functions test the Services of add-ons.
fn cluster_ip(service: &Service, workload: &Workload) -> Vec<String> {
    let address = service.spec.iter().filter_map(|spec| spec.cluster_ip.clone());
    address.filter(|address| !workload.is_add_on && address != "None").collect()
}
