//! Detects that a machine has booted. A sign of life counts only if it has changed, because a firewall or another host
//! may respond in the machine's place.

use std::{
    collections::BTreeMap,
    io::ErrorKind,
    net::SocketAddr,
    sync::{MutexGuard, PoisonError},
    time::Duration,
};

use k8s_openapi::{api::coordination::v1::Lease, apimachinery::pkg::apis::meta::v1::MicroTime};
use tokio::{net::TcpStream, time::timeout};

use super::DriverPower;
use crate::kubernetes::state::KubernetesCluster;

const LIMIT: Duration = Duration::from_secs(1);

/// What recoup has seen of a machine before its boot.
#[derive(Default)]
pub(super) struct Signs {
    /// Whether its address did not respond.
    was_silent: bool,
    heartbeat: Option<MicroTime>,
}

impl DriverPower {
    pub(super) fn while_off(&self) -> MutexGuard<'_, BTreeMap<String, Signs>> {
        self.while_off.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl KubernetesCluster {
    /// See [`crate::Cluster::has_booted`]. The kernel responds first. If this host cannot reach the machine, the first
    /// heartbeat counts, or the API server of a controller.
    pub async fn shows_life(&self, node: &str) -> bool {
        let Some(power) = &self.power else { return true };
        if self.kernel_responds(power, node).await {
            return true;
        }
        if let Some(server) = power.api_server_of(node) {
            // Without sender pods, recoup has nothing to wait for.
            return self.placed().is_none() || self.listens(server).await == Some(true);
        }
        let Some(renewed) = self.last_heartbeat(node).await else { return false };
        let mut all = power.while_off();
        *all.entry(node.to_owned()).or_default().heartbeat.get_or_insert_with(|| renewed.clone()) != renewed
    }

    /// Whether the machine accepts or rejects a connection, after an earlier call has found it silent.
    pub(super) async fn kernel_responds(&self, power: &DriverPower, node: &str) -> bool {
        let own = || self.sender_pod.client.direct_address(self.node(node).ok()?.address);
        let Some(address): Option<SocketAddr> = power.api_server_of(node).or_else(own) else { return false };
        let responds: bool = timeout(LIMIT, TcpStream::connect(address)).await.is_ok_and(|connected| {
            connected.err().is_none_or(|error| error.kind() == ErrorKind::ConnectionRefused)
        });
        let mut all = power.while_off();
        let signs: &mut Signs = all.entry(node.to_owned()).or_default();
        signs.was_silent |= !responds;
        responds && signs.was_silent
    }

    /// When a node last renewed its Lease. `None` if that cannot be read.
    pub(super) async fn last_heartbeat(&self, node: &str) -> Option<MicroTime> {
        let path: String = format!("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/{node}");
        self.api.lb.read::<Lease>(&path, LIMIT * 2).await.ok()?.spec?.renew_time
    }
}
