//! Reassigns the IP address of a deleted pod to a pod of another Service.
//!
//! The host-local IPAM plugin assigns a node's addresses round-robin, so kind reuses an address after about
//! 250 pods. See `GetIter` in
//! <https://github.com/containernetworking/plugins/blob/main/plugins/ipam/host-local/backend/allocator/allocator.go>.
//!
//! The plugin stores the last assigned address in a file. recoup writes the predecessor of the desired
//! address to that file, so that a single new pod is enough.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};

use k8s_openapi::api::core::v1::Pod;
use recoup_model::cluster::observation::{Failure, PodState};
use tokio::time::Instant;

use super::{
    manifests::{self, PORT},
    names::{OTHER, core, workload_pods},
};
use crate::{
    ClusterError,
    error::while_doing,
    kubernetes::{
        client::api::REQUEST_TIMEOUT,
        objects::{
            states::{deleting, idle, name, pod_state},
            waiting::{Waiting, wait_for},
        },
        state::KubernetesCluster,
    },
};

/// The reason why the IP address cannot be reassigned or checked yet.
#[derive(Debug, thiserror::Error)]
enum Pending {
    #[error("the old pod is still running")]
    Termination,
    #[error("the replacement pod has no IP address yet")]
    Replacement,
    #[error("the pod has no IP address yet")]
    Address,
    #[error(transparent)]
    Request(#[from] Failure),
}

/// Returns a shell script that makes the plugin assign the address after `last` to the next pod.
fn continue_after(last: IpAddr) -> String {
    format!(
        "found=1
        for file in /run/cni-ipam-state/*/last_reserved_ip.0 /var/lib/cni/networks/*/last_reserved_ip.0; do
            [ ! -e \"$file\" ] || {{ printf %s {last} > \"$file\" && found=0; }}
        done
        exit $found"
    )
}

fn before(ip: IpAddr) -> IpAddr {
    match ip {
        IpAddr::V4(ip) => Ipv4Addr::from_bits(ip.to_bits().wrapping_sub(1)).into(),
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits().wrapping_sub(1)).into(),
    }
}

impl KubernetesCluster {
    /// Starts a pod of another Service with the IP address of the deleted `pod`, and waits until the new pod
    /// responds.
    pub async fn reassign_address(&self, pod: &PodState, limit: Duration) -> Result<(), ClusterError> {
        let deadline = Instant::now() + limit;
        let lb = &self.api.lb;
        let ip = pod.ip.as_ref().and_then(|ip| ip.parse::<IpAddr>().ok());
        let (Some(ip), Some(node), Some(hosts)) = (ip, &pod.node, &self.hosts) else {
            return Err(ClusterError::Missing {
                missing: format!(
                    "the pod {} has no IP address, or recoup has no access to its node",
                    pod.name
                ),
                remedy: "run this experiment on a cluster whose nodes are reachable".to_owned(),
            });
        };
        // Wait for the replacement pod first, so that it does not take the address.
        wait_for(format!("{} to be replaced", pod.name), deadline, || async {
            let pods = lb.list::<Pod>(workload_pods(), REQUEST_TIMEOUT).await?;
            if pods.iter().any(|one| name(&one.metadata) == pod.name && !idle(one)) {
                return Err(Pending::Termination);
            }
            let mut others = pods.iter().filter(|one| !deleting(&one.metadata));
            let placed = others.all(|one| pod_state(one).ip.is_some());
            if placed { Ok(()) } else { Err(Pending::Replacement) }
        })
        .await?;
        let [service, other] = manifests::other_service(self.schedule_pod(), node);
        service.apply(lb, deadline).await?;
        let waiting = Waiting::new(format!("{ip} to be assigned to another pod"), deadline);
        loop {
            hosts.shell(node, &continue_after(before(ip))).await?;
            other.apply(lb, deadline).await?;
            let got = wait_for("the IP address of another Service's pod", deadline, || async {
                let read = lb.read::<Pod>(&other.path, REQUEST_TIMEOUT).await?;
                pod_state(&read).ip.ok_or(Pending::Address)
            });
            let got = got.await?;
            if got.parse::<IpAddr>() == Ok(ip) {
                break;
            }
            // The address was not free yet.
            let removed = lb.delete_pod(&core("pods"), OTHER, 0, REQUEST_TIMEOUT).await;
            let last = removed
                .map_or_else(|failure| failure.to_string(), |()| format!("the new pod was assigned {got}"));
            waiting.pause(last).await?;
        }
        let from = self.node(node).map_err(while_doing("find the pod's node"))?.address;
        let address = SocketAddr::new(ip, PORT);
        let responds = || self.sender_pod.identify(from, address, REQUEST_TIMEOUT);
        wait_for(format!("the new pod at {ip} to respond"), deadline, responds).await.map(drop)
    }
}
