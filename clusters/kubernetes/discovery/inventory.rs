//! Reads the nodes, workloads and PodDisruptionBudgets that the guards protect.

use k8s_openapi::api::core::v1::Node;
use recoup_model::cluster::inventory::Inventory;

use super::{
    listing::{Listing, list},
    own_host::own_hosts,
};
use crate::{
    ClusterError,
    error::while_doing,
    kubernetes::{
        client::api::Server,
        objects::states::{name, ready_condition},
        state::KubernetesCluster,
    },
};

/// See [`crate::ClusterHealth::inventory`].
pub async fn read(cluster: &KubernetesCluster) -> Result<Inventory, ClusterError> {
    let lb: &Server = &cluster.api.lb;
    let (nodes, listing) = tokio::join!(list::<Node>(lb, "/api/v1/nodes"), Listing::read(lb));
    of(
        cluster,
        &nodes.map_err(while_doing("list all nodes"))?,
        &listing.map_err(while_doing("list all pods"))?,
    )
}

/// The inventory of lists that were already read.
pub fn of(cluster: &KubernetesCluster, nodes: &[Node], listing: &Listing) -> Result<Inventory, ClusterError> {
    listing
        .incomplete
        .clone()
        .map_or(Ok(()), Err)
        .map_err(while_doing("list all workloads and PodDisruptionBudgets"))?;
    let with_host = nodes.iter().filter(|node| !cluster.skipped_nodes.lacks_host(name(&node.metadata)));
    let is_ready = |node: &Node| ready_condition(node).is_some_and(|ready| ready.status == "True");
    Ok(Inventory {
        nodes: with_host.map(|node| (name(&node.metadata).to_owned(), is_ready(node))).collect(),
        cordoned: nodes
            .iter()
            .filter(|node| node.spec.as_ref().is_some_and(|spec| spec.unschedulable == Some(true)))
            .map(|node| name(&node.metadata).to_owned())
            .collect(),
        own_hosts: own_hosts(&cluster.fingerprint, nodes, &listing.pods),
        workloads: listing.workloads.clone(),
        budgets: listing.budgets.clone(),
    })
}
