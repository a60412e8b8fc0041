//! recoup's own workload on an observed cluster: whether it can be reached from every node, and how soon pods start.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, PoisonError, RwLock},
};

use k8s_openapi::api::core::v1::Pod;
use recoup_model::cluster::observation::{Failure, NodeState, Observation, Observed};

use crate::{
    Attempt, ClusterLock,
    kubernetes::{
        client::{
            api::{REQUEST_TIMEOUT, Server},
            failure::observer,
        },
        objects::states::pod_state,
        observe::attempt::served,
        state::KubernetesCluster,
        workload::manifests::{PROBER, core},
    },
};

/// The workload in place. No other process runs experiments on the cluster meanwhile.
pub(super) struct OwnWorkload {
    pub(super) cluster: KubernetesCluster,
    /// Nodes whose route to the Service did not work at the start.
    pub(super) unrouted: Vec<String>,
    /// See [`find_substitutes`].
    substitutes: Arc<RwLock<BTreeMap<String, IpAddr>>>,
    _lock: Arc<dyn ClusterLock>,
}

impl OwnWorkload {
    pub(super) fn new(cluster: KubernetesCluster, lock: Arc<dyn ClusterLock>) -> OwnWorkload {
        OwnWorkload { cluster, unrouted: Vec::new(), substitutes: Arc::default(), _lock: lock }
    }

    /// Finds substitutes for nodes that have left, in the background because the latency of the node list is measured.
    /// A node that is merely not ready stays: users want to know whether it still reaches the workload.
    pub(super) fn follow(&self, nodes: &[NodeState]) {
        let routed = |name: &String| !self.unrouted.contains(name);
        let names = |is: fn(&NodeState) -> bool| -> Vec<String> {
            nodes.iter().filter(|node| is(node)).map(|node| node.name.clone()).filter(routed).collect()
        };
        let staying = names(|node| node.ready == "True" || !node.is_cordoned());
        // A node that has just joined has no routes to Services yet.
        let able = names(|node| node.ready == "True");
        let first = self.cluster.fingerprint.nodes.iter().map(|node| node.name.clone());
        let first: Vec<String> = first.filter(routed).collect();
        let (api, substitutes) = (Arc::clone(&self.cluster.api), Arc::clone(&self.substitutes));
        tokio::spawn(async move {
            if let Ok(found) = find_substitutes(&api.lb, &first, &staying, &able).await {
                *substitutes.write().unwrap_or_else(PoisonError::into_inner) = found;
            }
        });
    }

    pub(super) async fn observe(
        &self,
        observation: &Observation,
        attempt: Attempt,
    ) -> Result<Observed, Failure> {
        let Observation::Workload { from, .. } = observation else {
            return self.cluster.attempt(observation, attempt).await;
        };
        let service = self.cluster.placed().ok_or_else(|| observer("the workload is not deployed"))?.service;
        let substitute = self.substitutes.read().unwrap_or_else(PoisonError::into_inner).get(from).copied();
        let prober = substitute.map_or_else(|| self.cluster.node(from).map(|node| node.address), Ok)?;
        served(self.cluster.prober.identify(prober, service, attempt.timeout).await?, service, None)
    }
}

/// For each of the `first` nodes that is not in `staying`, the address of a substitute that sends its requests.
/// Substitutes come from `able`, new nodes first, and each replaces one node.
async fn find_substitutes(
    lb: &Server,
    first: &[String],
    staying: &[String],
    able: &[String],
) -> Result<BTreeMap<String, IpAddr>, Failure> {
    let left: Vec<&String> = first.iter().filter(|node| !staying.contains(node)).collect();
    if left.is_empty() {
        return Ok(BTreeMap::new());
    }
    let path = format!("{}?labelSelector=app%3D{PROBER}&resourceVersion=0", core("pods"));
    let pods = lb.list::<Pod>(path, REQUEST_TIMEOUT).await?;
    let ready = pods.iter().map(pod_state).filter(|pod| pod.serves());
    let ready = ready.filter_map(|pod| Some((pod.node?, pod.ip?.parse::<IpAddr>().ok()?)));
    let (old, new): (BTreeMap<_, _>, BTreeMap<_, _>) =
        ready.filter(|(node, _)| able.contains(node)).partition(|(node, _)| first.contains(node));
    let others: Vec<IpAddr> = new.into_values().chain(old.into_values()).collect();
    Ok(left.into_iter().cloned().zip(others.into_iter().cycle()).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::path};

    use super::*;
    use crate::kubernetes::example::server;

    #[tokio::test]
    async fn the_workload_is_requested_from_new_nodes_once_old_ones_have_left() {
        let address = |number: u8| IpAddr::from([10, 0, 0, number]);
        let pod = |node: &str, number: u8, ready: &str| {
            json!({
                "metadata": { "name": format!("prober-{node}") },
                "spec": { "nodeName": node, "containers": [] },
                "status": { "podIP": address(number), "conditions": [{ "type": "Ready", "status": ready }] },
            })
        };
        let pods = [pod("a", 1, "True"), pod("b", 2, "True"), pod("x", 8, "True"), pod("y", 9, "False")];
        let api = MockServer::start().await;
        let answer = ResponseTemplate::new(200).set_body_json(json!({ "items": pods }));
        Mock::given(path(core("pods"))).respond_with(answer).mount(&api).await;
        let (lb, first) = (server(&api.uri()), ["a", "b", "c"].map(str::to_owned));
        let from = async |staying: &[&str]| {
            let staying: Vec<String> = staying.iter().map(ToString::to_string).collect();
            let found = find_substitutes(&lb, &first, &staying, &staying).await.unwrap();
            ["a", "b", "c"].map(|name| found.get(name).copied())
        };
        let [b, x] = [2, 8].map(|number| Some(address(number)));
        assert_eq!(from(&["a", "b", "c", "x"]).await, [None; 3], "all are still there");
        assert_eq!(from(&["a", "b", "x", "y"]).await, [None, None, x], "c has left");
        assert_eq!(from(&["b", "x", "y"]).await, [x, None, b], "a has left too, and y has no prober yet");
        assert_eq!(from(&["x"]).await, [x, x, x]);
        assert_eq!(from(&[]).await, [None; 3], "nobody else could send them");
        let staying = ["a", "b", "x"].map(str::to_owned);
        let found = find_substitutes(&lb, &first, &staying, &staying[..2]).await.unwrap();
        assert_eq!(found.get("c").copied(), Some(address(1)), "x has joined, and is not ready yet");
    }
}
