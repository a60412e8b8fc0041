//! Warnings about a cluster that recoup did not create, shown before experiments disturb its users.

use std::collections::BTreeSet;

use k8s_openapi::kube_aggregator::pkg::apis::apiregistration::v1::APIService;
use recoup_model::cluster::observation::Failure;
use serde::Deserialize;

use crate::{
    cluster::LOAD_NAMESPACE,
    kubernetes::{
        client::api::REQUEST_TIMEOUT, objects::states::name, state::KubernetesCluster,
        workload::names::NAMESPACE,
    },
};

/// Namespaces that belong to Kubernetes, kind or recoup.
const OWN_NAMESPACES: [&str; 6] =
    ["kube-system", "kube-public", "kube-node-lease", "local-path-storage", NAMESPACE, LOAD_NAMESPACE];
/// The maximum number of namespaces that a warning lists.
const NAMED: usize = 8;
/// A cluster with at least this many nodes is probably not a test cluster.
const MANY_NODES: usize = 10;

/// The only part of a pod that is deserialized, because a cluster may have 100,000 pods.
#[derive(Deserialize)]
struct PartialPod {
    metadata: PartialMetadata,
}

#[derive(Deserialize)]
struct PartialMetadata {
    namespace: Option<String>,
}

impl KubernetesCluster {
    /// Returns warnings about the pods that experiments would disrupt, and about signs of a production
    /// cluster.
    pub async fn warnings(&self) -> Vec<String> {
        let pods = self.api.lb.list_metadata::<PartialPod>("/api/v1/pods", REQUEST_TIMEOUT).await;
        let namespaces = pods.map(|pods| pods.into_iter().filter_map(|pod| pod.metadata.namespace).collect());
        let mut warnings = describe(&self.fingerprint.cluster, self.fingerprint.nodes.len(), namespaces);
        let apis = self.api.lb.list("/apis/apiregistration.k8s.io/v1/apiservices", REQUEST_TIMEOUT).await;
        warnings.extend(apis.unwrap_or_default().iter().filter_map(describe_unavailable));
        warnings
    }
}

/// Warns about an unavailable aggregated API, which leaves every deleted namespace in `Terminating`.
fn describe_unavailable(api: &APIService) -> Option<String> {
    let mut conditions = api.status.as_ref()?.conditions.iter().flatten();
    let why = conditions.find(|one| one.type_ == "Available" && one.status == "False")?.message.as_ref()?;
    Some(format!(
        "WARNING: the APIService {} is unavailable ({why}), so deleted namespaces stay in Terminating; \
         recoup removes the finalizer from its own namespaces",
        name(&api.metadata)
    ))
}

/// Formats the warnings about a cluster. `namespaces` are the namespaces that contain pods.
fn describe(cluster: &str, nodes: usize, namespaces: Result<BTreeSet<String>, Failure>) -> Vec<String> {
    let others = namespaces.map(|mut namespaces| {
        namespaces.retain(|name| !OWN_NAMESPACES.contains(&&**name));
        namespaces
    });
    let pods = match others {
        Ok(others) if others.is_empty() => {
            format!("{cluster} has no pods outside the system namespaces and recoup's namespaces")
        }
        Ok(others) => {
            let more = others.len().saturating_sub(NAMED);
            let names: Vec<String> = others.into_iter().take(NAMED).collect();
            let more = if more > 0 { format!(" and {more} more") } else { String::new() };
            let names = names.join(", ");
            format!("WARNING: experiments on {cluster} disrupt the pods in the namespaces {names}{more}")
        }
        Err(failure) => format!(
            "WARNING: recoup could not list the pods on {cluster}, so experiments may disrupt unknown \
             workloads ({failure})"
        ),
    };
    let many = (nodes >= MANY_NODES).then(|| {
        format!(
            "WARNING: {cluster} has {nodes} nodes, which is large for a test cluster; make sure that you \
             selected the right cluster"
        )
    });
    std::iter::once(pods).chain(many).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_nodes_and_namespaces_of_others_each_get_a_warning() {
        let said = |nodes, namespaces: &[&str]| {
            describe("c", nodes, Ok(namespaces.iter().map(|name| (*name).to_owned()).collect()))
        };
        assert_eq!(
            said(9, &["kube-system", "recoup"]),
            ["c has no pods outside the system namespaces and recoup's namespaces"]
        );
        let [pods, nodes] = &said(10, &["kube-system", "shop", "team"])[..] else { panic!("two warnings") };
        assert!(pods.starts_with("WARNING") && pods.ends_with("in the namespaces shop, team"), "{pods}");
        assert!(nodes.starts_with("WARNING") && nodes.contains("10 nodes"), "{nodes}");
    }

    #[test]
    fn an_aggregated_api_that_is_down_is_named_with_its_reason() {
        let said = |status: &str| {
            let available =
                serde_json::json!({ "type": "Available", "status": status, "message": "no endpoints" });
            let api = serde_json::json!({ "metadata": { "name": "v1.x" }, "status": { "conditions": [available] } });
            describe_unavailable(&serde_json::from_value(api).unwrap())
        };
        assert!(said("False").unwrap().contains("the APIService v1.x is unavailable (no endpoints)"));
        assert_eq!(said("True"), None);
    }
}
