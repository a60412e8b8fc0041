//! Reads the Leases of control plane components, nodes and applications.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use recoup_model::cluster::{
    observation::{Failure, FailureClass, Observed},
    topology,
};

use crate::kubernetes::{client::api::Server, workload::names::lease_path};

/// Returns the `holderIdentity` and the `renewTime` of the Lease at `path`, in the API's format.
pub async fn read_holder(
    server: &Server,
    path: &str,
    timeout: Duration,
) -> Result<(String, String), Failure> {
    let spec = server.read::<Lease>(path, timeout).await?.spec.unwrap_or_default();
    let renewed = spec.renew_time.map(|time| time.0.strftime("%Y-%m-%dT%H:%M:%S%.6fZ").to_string());
    Ok((spec.holder_identity.unwrap_or_default(), renewed.unwrap_or_default()))
}

/// Reads the holder and the renewal time of a component's Lease.
pub async fn read_lease(
    server: &Server,
    nodes: &[topology::Node],
    name: &str,
    timeout: Duration,
) -> Result<Observed, Failure> {
    let (holder, renewed) = read_holder(server, &lease_path(name), timeout).await?;
    Ok(Observed::Lease { holder: name_node(&holder, nodes), renewed })
}

/// Replaces the host name in a holder identity with the name of its node. The host name may differ from the
/// node name in case and in the domain, for example on AWS.
fn name_node(holder: &str, nodes: &[topology::Node]) -> String {
    let (host, id) = holder.split_once('_').unwrap_or((holder, ""));
    let short = |name: &str| name.split('.').next().unwrap_or_default().to_lowercase();
    let mut same = nodes.iter().filter(|node| short(&node.name) == short(host));
    match (same.next(), same.next()) {
        (Some(node), None) => format!("{}_{id}", node.name),
        _ => holder.to_owned(),
    }
}

/// Returns the `resourceVersion` of a node's Lease, which equals the etcd revision of its last write.
pub async fn read_node_lease(server: &Server, node: &str, timeout: Duration) -> Result<u64, Failure> {
    let path = format!("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/{node}");
    let version = server.read::<Lease>(path, timeout).await?.metadata.resource_version.unwrap_or_default();
    version.parse().map_err(|_| Failure::new(FailureClass::Malformed, version))
}

#[cfg(test)]
mod tests {
    use recoup_model::cluster::topology::NodeRole;

    use super::*;

    /// Otherwise a Lease that moves away from a faulted node would fail the experiment.
    #[test]
    fn the_holder_of_a_lease_is_named_as_its_node() {
        let node = |name: &str| topology::Node {
            name: name.into(),
            role: NodeRole::ControlPlane,
            zone: None,
            address: [10, 0, 0, 1].into(),
        };
        let nodes = ["ip-10-0-0-1.ec2.internal", "cp2", "10.0.0.3", "10.0.0.4"].map(node);
        let named = ["ip-10-0-0-1_a", "CP2.example_b", "10.0.0.3_c", "elsewhere_d", ""];
        let named = named.map(|holder| name_node(holder, &nodes));
        assert_eq!(named, ["ip-10-0-0-1.ec2.internal_a", "cp2_b", "10.0.0.3_c", "elsewhere_d", ""]);
    }
}
