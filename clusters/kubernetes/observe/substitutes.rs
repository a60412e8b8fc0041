//! When a node leaves an observed cluster, the sender pod on another node takes over its requests.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, PoisonError, RwLock},
};

use k8s_openapi::api::core::v1::Pod;
use recoup_model::cluster::observation::{Failure, NodeState};

use crate::kubernetes::{
    client::api::{Api, REQUEST_TIMEOUT, Server},
    objects::states::pod_state,
    workload::names::{SENDER_POD, core},
};

/// The sender pods that stand in for those of nodes that have left.
pub struct Substitutes {
    /// The nodes that had a sender pod at the start.
    first: Vec<String>,
    /// Nodes whose route to the Service did not work at the start.
    unrouted: Vec<String>,
    /// See [`find_substitutes`].
    found: Arc<RwLock<BTreeMap<String, IpAddr>>>,
}

impl Substitutes {
    pub fn new(first: Vec<String>, unrouted: Vec<String>) -> Substitutes {
        Substitutes { first, unrouted, found: Arc::default() }
    }

    /// The address of the sender pod that substitutes for `node`, or `None` if the node has no substitute.
    pub fn of(&self, node: &str) -> Option<IpAddr> {
        self.found.read().unwrap_or_else(PoisonError::into_inner).get(node).copied()
    }

    /// Finds substitutes for nodes that have left, in the background because the latency of the node list is measured.
    /// A node that is merely not ready is not replaced, because users want to know whether it still reaches
    /// the echo pods.
    pub(super) fn follow(&self, api: &Arc<Api>, nodes: &[NodeState]) {
        let routed = |name: &String| !self.unrouted.contains(name);
        let names = |is: fn(&NodeState) -> bool| -> Vec<String> {
            nodes.iter().filter(|node| is(node)).map(|node| node.name.clone()).filter(routed).collect()
        };
        let staying = names(|node| node.ready == "True" || !node.is_cordoned());
        // A node that has just joined has no routes to Services yet.
        let able = names(|node| node.ready == "True");
        let first: Vec<String> = self.first.iter().filter(|name| routed(name)).cloned().collect();
        let api = Arc::clone(api);
        let substitutes = Arc::clone(&self.found);
        tokio::spawn(async move {
            if let Ok(found) = find_substitutes(&api.lb, &first, &staying, &able).await {
                *substitutes.write().unwrap_or_else(PoisonError::into_inner) = found;
            }
        });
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
    let path = format!("{}?labelSelector=app%3D{SENDER_POD}&resourceVersion=0", core("pods"));
    let pods = lb.list_at_once::<Pod>(path, REQUEST_TIMEOUT).await?;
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
        let response = ResponseTemplate::new(200).set_body_json(json!({ "items": pods }));
        Mock::given(path(core("pods"))).respond_with(response).mount(&api).await;
        let lb = server(&api.uri());
        let first = ["a", "b", "c"].map(str::to_owned);
        let from = async |staying: &[&str]| {
            let staying: Vec<String> = staying.iter().map(ToString::to_string).collect();
            let found = find_substitutes(&lb, &first, &staying, &staying).await.unwrap();
            ["a", "b", "c"].map(|name| found.get(name).copied())
        };
        let [b, x] = [2, 8].map(|number| Some(address(number)));
        assert_eq!(from(&["a", "b", "c", "x"]).await, [None; 3], "all are still there");
        assert_eq!(from(&["a", "b", "x", "y"]).await, [None, None, x], "c has left");
        assert_eq!(from(&["b", "x", "y"]).await, [x, None, b], "a has left too, and y has no sender pod yet");
        assert_eq!(from(&["x"]).await, [x, x, x]);
        assert_eq!(from(&[]).await, [None; 3], "no node can substitute");
        let staying = ["a", "b", "x"].map(str::to_owned);
        let found = find_substitutes(&lb, &first, &staying, &staying[..2]).await.unwrap();
        assert_eq!(found.get("c").copied(), Some(address(1)), "x has joined, and is not ready yet");
    }
}
