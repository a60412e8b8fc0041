//! Finds containers that the kubelet is stopping, for example after a failed liveness probe. The API shows
//! such a container as running until its grace period is over, so its restart would be attributed to the next
//! fault.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Event, Pod};

use crate::kubernetes::{
    client::api::REQUEST_TIMEOUT,
    objects::states::{containers, name, node_of, started_at},
    state::KubernetesCluster,
    workload::names::NAMESPACE,
};

/// The default grace period of 30 s, plus time for the kubelet to report the new container. If a container
/// still runs after this time, the kubelet did not stop it, for example because the container runtime was
/// down.
const STOPPED_WITHIN: SignedDuration = SignedDuration::from_secs(60);

impl KubernetesCluster {
    /// See [`crate::ClusterHealth::stopping_containers`].
    pub async fn find_stopping(&self) -> Vec<String> {
        let mut events = Vec::new();
        for namespace in ["kube-system", NAMESPACE] {
            let path = format!("/api/v1/namespaces/{namespace}/events?fieldSelector=reason%3DKilling");
            events.extend(self.api.lb.list::<Event>(path, REQUEST_TIMEOUT).await.unwrap_or_default());
        }
        let now = Timestamp::now();
        events
            .retain(|event| happened(event).is_some_and(|at| now.duration_since(at).abs() < STOPPED_WITHIN));
        if events.is_empty() {
            return Vec::new();
        }
        let pods = self.watched_pods().await.unwrap_or_default();
        pods.iter().flat_map(|pod| stopping(pod, &events)).collect()
    }
}

fn happened(event: &Event) -> Option<Timestamp> {
    event.last_timestamp.as_ref().map(|at| at.0)
}

/// Describes the running containers of `pod` that had a `Killing` event since they started. Events are
/// matched by name, because the events of a static pod do not have the UID of its mirror pod.
fn stopping(pod: &Pod, killings: &[Event]) -> Vec<String> {
    let found = containers(pod).iter().filter_map(|container| {
        let started = started_at(container)?;
        let field = format!("spec.containers{{{}}}", container.name);
        let killing = killings.iter().find(|event| {
            let object = &event.involved_object;
            (&object.name, object.field_path.as_ref()) == (&pod.metadata.name, Some(&field))
                && happened(event) > Some(started)
        })?;
        Some(format!(
            "the container {} of {} on {} is being stopped ({})",
            container.name,
            name(&pod.metadata),
            node_of(pod).unwrap_or_default(),
            killing.message.as_deref().unwrap_or_default()
        ))
    });
    found.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::path};

    use super::*;
    use crate::{ClusterHealth, kubernetes::example};

    /// The health problems of a cluster whose API server started `started` seconds ago, and had a `Killing`
    /// event `killed` seconds ago.
    async fn health(started: i64, killed: i64) -> Vec<String> {
        let ago =
            |seconds| (Timestamp::now() - SignedDuration::from_secs(seconds)).strftime("%FT%TZ").to_string();
        let container = json!({ "name": "api", "state": { "running": { "startedAt": ago(started) } } });
        let pod = json!({
            "metadata": { "name": "api-cp1" }, "spec": { "nodeName": "cp1", "containers": [] },
            "status": { "containerStatuses": [container] },
        });
        let event = json!({
            "metadata": {}, "involvedObject": { "name": "api-cp1", "fieldPath": "spec.containers{api}" },
            "lastTimestamp": ago(killed), "message": "failed liveness probe",
        });
        let api = MockServer::start().await;
        for (list, item) in
            [("kube-system/pods", pod), ("kube-system/events", event), ("recoup/pods", json!({}))]
        {
            let response = ResponseTemplate::new(200).set_body_json(json!({ "items": [item] }));
            Mock::given(path(format!("/api/v1/namespaces/{list}"))).respond_with(response).mount(&api).await;
        }
        let mut cluster = example::cluster(&api.uri(), true);
        cluster.configuration.elections.clear();
        cluster.fingerprint.nodes.clear();
        cluster.health().await
    }

    #[tokio::test]
    async fn a_cluster_is_not_healthy_while_a_container_is_being_stopped() {
        let expected = "the container api of api-cp1 on cp1 is being stopped (failed liveness probe)";
        assert_eq!(health(500, 10).await, [expected]);
        assert_eq!(health(5, 10).await, [""; 0], "the container was replaced");
        assert_eq!(health(500, 100).await, [""; 0], "the kubelet did not stop the container");
    }
}
