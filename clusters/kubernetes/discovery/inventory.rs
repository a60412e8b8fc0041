//! Reads the nodes, workloads and PodDisruptionBudgets that the guards protect.

use std::collections::BTreeMap;

use k8s_openapi::api::{core::v1::Node, policy::v1::PodDisruptionBudget};
use kube::core::{Selector, SelectorExt as _};
use recoup_model::cluster::{
    inventory::Inventory,
    workloads::{DisruptionBudget, Workload},
};
use serde::{Deserialize, de::DeserializeOwned};

use super::{
    own_host::own_hosts,
    workloads::{ALL_PODS, Pod, group, is_own},
};
use crate::{
    ClusterError,
    error::while_doing,
    kubernetes::{
        client::{
            api::{REQUEST_TIMEOUT, Server},
            lists::retried,
        },
        objects::states::{name, ready_condition},
        state::KubernetesCluster,
    },
};

/// The fields of a Deployment, a StatefulSet or a DaemonSet that say how many pods it should have.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Controller {
    metadata: Metadata,
    spec: Spec,
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Metadata {
    name: String,
    namespace: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Spec {
    replicas: Option<usize>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    desired_number_scheduled: usize,
}

/// See [`crate::ClusterHealth::inventory`].
pub async fn read(cluster: &KubernetesCluster) -> Result<Inventory, ClusterError> {
    let lb: &Server = &cluster.api.lb;
    let (nodes, pods, budgets, deployments, stateful_sets, daemon_sets) = tokio::try_join!(
        list::<Node>(lb, "/api/v1/nodes"),
        list::<Pod>(lb, ALL_PODS),
        list::<PodDisruptionBudget>(lb, "/apis/policy/v1/poddisruptionbudgets"),
        list::<Controller>(lb, "/apis/apps/v1/deployments"),
        list::<Controller>(lb, "/apis/apps/v1/statefulsets"),
        list::<Controller>(lb, "/apis/apps/v1/daemonsets"),
    )?;
    let with_host = nodes.iter().filter(|node| !cluster.skipped_nodes.lacks_host(name(&node.metadata)));
    let is_ready = |node: &Node| ready_condition(node).is_some_and(|ready| ready.status == "True");
    let mut inventory = Inventory {
        nodes: with_host.map(|node| (name(&node.metadata).to_owned(), is_ready(node))).collect(),
        own_hosts: own_hosts(&cluster.fingerprint, &nodes, &pods),
        workloads: group(&pods),
        budgets: select_pods(&budgets, &pods),
    };
    for (kind, controllers) in
        [("Deployment", deployments), ("StatefulSet", stateful_sets), ("DaemonSet", daemon_sets)]
    {
        for Controller { metadata: Metadata { name, namespace }, spec, status } in controllers {
            if !is_own(&namespace) {
                let workload: &mut Workload =
                    inventory.workloads.entry(format!("{kind} {namespace}/{name}")).or_default();
                workload.desired = Some(spec.replicas.unwrap_or(status.desired_number_scheduled));
            }
        }
    }
    Ok(inventory)
}

/// A resource that the cluster does not serve has no objects.
async fn list<T: DeserializeOwned>(server: &Server, path: &str) -> Result<Vec<T>, ClusterError> {
    match retried(|| server.list(path, REQUEST_TIMEOUT)).await {
        Err(failure) if failure.status == Some(404) => Ok(Vec::new()),
        listed => {
            listed.map_err(while_doing(format!("list all {}", path.rsplit('/').next().unwrap_or(path))))
        }
    }
}

fn select_pods(budgets: &[PodDisruptionBudget], pods: &[Pod]) -> BTreeMap<String, DisruptionBudget> {
    let mut by_namespace: BTreeMap<&str, Vec<&Pod>> = BTreeMap::new();
    pods.iter().for_each(|pod| by_namespace.entry(pod.namespace()).or_default().push(pod));
    let select = |PodDisruptionBudget { metadata, spec, status }: &PodDisruptionBudget| {
        let namespace: &str = metadata.namespace.as_deref().filter(|namespace| !is_own(namespace))?;
        // Without a selector, a budget selects no pod. An empty selector selects all.
        let selector: Selector = spec.as_ref()?.selector.clone()?.try_into().ok()?;
        let selected =
            by_namespace.get(namespace).into_iter().flatten().filter(|pod| selector.matches(pod.labels()));
        let ready = selected.filter_map(|pod| pod.replica()).filter(|replica| replica.is_ready);
        let allowed: Option<i32> = status.as_ref().and_then(|status| status.disruptions_allowed.into());
        let budget = DisruptionBudget {
            allowed: allowed.and_then(|allowed| usize::try_from(allowed).ok()).unwrap_or_default(),
            nodes: ready.map(|replica| replica.node).collect(),
        };
        Some((format!("PodDisruptionBudget {namespace}/{}", name(metadata)), budget))
    };
    budgets.iter().filter_map(select).collect()
}
