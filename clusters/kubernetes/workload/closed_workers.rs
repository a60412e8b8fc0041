//! Finds the workers on which no further echo pod can be scheduled, by creating a test pod for each worker.
//! This covers every reason, such as taints, a full node, a quota, or a node selector that an admission
//! plugin adds.

use std::collections::BTreeSet;

use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use recoup_model::cluster::{
    observation::{Conn, NodeState},
    topology::NodeRole,
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::names::core;
use crate::{
    Poll,
    kubernetes::{
        client::{
            api::{REQUEST_TIMEOUT, Server},
            failure::is_final,
            http::{Call, parse},
        },
        objects::states::{name, node_of, node_state, unschedulable},
        state::KubernetesCluster,
    },
};

/// The maximum number of workers that receive a test pod. The remaining workers count as schedulable unless
/// they are cordoned.
const MAX_TEST_PODS: usize = 10;
/// The timeout for a test pod, in polling intervals. Kubernetes removes the taints of a recovered node within
/// 5 s.
const TIMEOUT_PERIODS: u32 = 40;

impl KubernetesCluster {
    /// See [`crate::Fixtures::closed_workers`].
    pub async fn find_closed_workers(&self) -> Vec<(String, String)> {
        let nodes = self.list_nodes().await.unwrap_or_default();
        let cordoned = nodes.iter().map(node_state).filter(NodeState::is_cordoned);
        let cordoned: BTreeSet<String> = cordoned.map(|node| node.name).collect();
        let workers = self.fingerprint.with_role(NodeRole::Worker).map(|node| &node.name);
        let (cordoned, others): (Vec<&String>, Vec<&String>) =
            workers.partition(|name| cordoned.contains(*name));
        let checks = others.into_iter().take(MAX_TEST_PODS).map(|node| async move {
            Some((node.clone(), try_pod(&self.api.lb, &pod_for(self.schedule_pod(), node)).await?))
        });
        let cordoned = cordoned.into_iter().map(|node| (node.clone(), "the node is cordoned".to_owned()));
        cordoned.chain(join_all(checks).await.into_iter().flatten()).collect()
    }
}

/// Pins `pod` to `node` with a node affinity, and lets the API server generate the pod's name.
fn pod_for(mut pod: Value, node: &str) -> Value {
    pod["metadata"]["name"] = Value::Null;
    pod["metadata"]["generateName"] = json!("trial-");
    let only = json!([{ "key": "metadata.name", "operator": "In", "values": [node] }]);
    pod["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] =
        json!({ "nodeSelectorTerms": [{ "matchFields": only }] });
    pod
}

/// Creates `pod`, waits for the scheduler, and deletes the pod. Returns why the pod cannot be scheduled, or
/// `None` if it was scheduled or the cluster reports no reason.
async fn try_pod(lb: &Server, pod: &Value) -> Option<String> {
    let poll = Poll::new(lb.period, lb.period * TIMEOUT_PERIODS);
    // A quota may have room for one test pod at a time.
    let create = || lb.call(Conn::Reused, Call::post(core("pods"), pod), REQUEST_TIMEOUT);
    let created = match poll.retry(create, |_| false).await {
        Ok(response) => parse::<Pod>(&response).ok()?,
        Err(failure) => return is_final(&failure).then_some(failure.message),
    };
    let name = name(&created.metadata);
    let why = loop {
        sleep(lb.period / 2).await;
        match lb.read::<Pod>(format!("{}/{name}", core("pods")), REQUEST_TIMEOUT).await {
            Ok(pod) if node_of(&pod).is_some() => break None,
            pod if poll.elapsed() >= lb.period * TIMEOUT_PERIODS => {
                break pod.ok().and_then(|pod| unschedulable(&pod).map(about_the_node));
            }
            _ => {}
        }
    };
    // If the deletion fails, the next fixture removes the pod.
    lb.delete_pod(&core("pods"), name, 0, REQUEST_TIMEOUT).await.ok();
    why
}

/// Shortens the scheduler's message by removing the parts about other nodes and about preemption.
fn about_the_node(message: &str) -> String {
    let counts = message.split_once(": ").map_or(message, |(_, counts)| counts);
    let counts = counts.split(". ").next().unwrap_or(counts).trim_end_matches('.');
    let own: Vec<&str> = counts.split(", ").filter(|count| !count.contains("[NodeAffinity]")).collect();
    format!("the scheduler reported: {}", if own.is_empty() { counts.to_owned() } else { own.join(", ") })
}

#[cfg(test)]
mod tests {
    use wiremock::{
        Mock, MockServer, ResponseTemplate,
        matchers::{method, path},
    };

    use super::*;
    use crate::{Fixtures, kubernetes::example};

    /// The unschedulable workers of a cluster whose only node has `taints`, and whose test pod reaches the
    /// state `pod`.
    async fn closed(taints: Value, pod: Value) -> (Vec<String>, usize) {
        let api = MockServer::start().await;
        let response = |body: Value| ResponseTemplate::new(200).set_body_json(body);
        let node = json!({ "metadata": { "name": "c-worker" }, "spec": { "taints": taints } });
        Mock::given(path("/api/v1/nodes"))
            .respond_with(response(json!({ "items": [node] })))
            .mount(&api)
            .await;
        Mock::given(method("POST"))
            .respond_with(response(json!({ "metadata": { "name": "t" } })))
            .mount(&api)
            .await;
        Mock::given(path(format!("{}/t", core("pods")))).respond_with(response(pod)).mount(&api).await;
        let closed = example::cluster(&api.uri(), true).closed_workers().await;
        let requests = api.received_requests().await.unwrap();
        let deletions = requests.iter().filter(|request| request.method == "DELETE").count();
        (closed.into_iter().map(|(node, why)| format!("{node}: {why}")).collect(), deletions)
    }

    #[tokio::test]
    async fn a_worker_is_closed_whatever_keeps_pods_off_it() {
        let cordon = json!([{ "key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule" }]);
        assert_eq!(closed(cordon, json!({})).await, (vec!["c-worker: the node is cordoned".to_owned()], 0));
        let message = "0/5 nodes are available: 1 Too many pods, 4 node(s) didn't satisfy plugin(s) [NodeAffinity]. \
                       preemption: 0/5 nodes are available: 1 No preemption victims found.";
        let full = json!({ "status": { "conditions": [{ "type": "PodScheduled", "status": "False", "message": message }] } });
        let expected = vec!["c-worker: the scheduler reported: 1 Too many pods".to_owned()];
        assert_eq!(closed(json!([]), full).await, (expected, 1));
        let scheduled = json!({ "spec": { "nodeName": "c-worker", "containers": [] } });
        assert_eq!(closed(json!([]), scheduled).await, (Vec::new(), 1));
        assert_eq!(closed(json!([]), json!({})).await.0, [""; 0], "a silent scheduler proves nothing");
    }
}
