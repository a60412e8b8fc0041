//! Executes one attempt of a stream. Requests are not retried, unless the attempt itself waits for a result,
//! such as a scheduled pod.

use recoup_model::cluster::observation::{Failure, Observation, Observed};

use super::leases::{read_lease, read_node_lease};
use crate::{
    Attempt,
    kubernetes::{etcd::observed, state::KubernetesCluster},
};

impl KubernetesCluster {
    /// See [`crate::Observer::observe`].
    pub async fn attempt(&self, observation: &Observation, attempt: Attempt) -> Result<Observed, Failure> {
        let Attempt { number, timeout } = attempt;
        match observation {
            Observation::ApiRead { via, conn, from } => self.read(via, *conn, *from, timeout).await,
            Observation::ApiWrite { via, conn } => self.write(via, *conn, attempt).await,
            Observation::ApiReadBack { via } => self.read_last_write(via, timeout).await,
            Observation::EtcdHash { member, revision } => {
                self.member(member)?.hash(*revision, timeout).await.map(Observed::Hashed)
            }
            Observation::ApiWatch { via } => self.write_and_watch(via, attempt).await,
            Observation::EtcdStatus { member } => {
                self.member(member)?.status(timeout).await.map(|status| observed(&status))
            }
            Observation::EtcdPut { member } => {
                let revision = self.member(member)?.put(number, timeout).await?;
                Ok(Observed::Acknowledged { number, revision })
            }
            Observation::Lease { name } => {
                read_lease(self.reader(number), &self.fingerprint.nodes, name, timeout).await
            }
            Observation::NodeLease { node } => {
                self.node(node)?;
                let revision = match self.members.get(number as usize % self.members.len().max(1)) {
                    Some(member) => member.node_lease(node, timeout).await?,
                    None => read_node_lease(self.api.in_turn(number), node, timeout).await?,
                };
                Ok(Observed::Renewed { revision })
            }
            Observation::Nodes => self.node_states(attempt).await,
            Observation::Pods => self.pod_states(attempt).await,
            Observation::ControlPlane => self.control_plane_containers(timeout).await,
            Observation::Function { function, node } => {
                let result =
                    Box::pin(self.test_function(*function, node.as_deref().unwrap_or_default(), attempt))
                        .await;
                self.observer.outcomes.note(observation, &result);
                result
            }
            Observation::Offering { function, object } => {
                Box::pin(self.test_function(*function, object, attempt)).await
            }
            Observation::Converge => self.converge(attempt).await,
            Observation::Schedule => self.schedule(attempt).await,
            Observation::Workload { .. }
            | Observation::Ingress { .. }
            | Observation::Mesh { .. }
            | Observation::Health { .. } => self.ask_sender_pod(observation, timeout).await,
            Observation::PodMesh { from, to } => self.request_pod(from, to, attempt).await,
            Observation::Metrics { component, node } => self.meters.read(*component, node, timeout).await,
            Observation::Url { .. } => {
                self.observer.declared.get(&observation.stream())?.attempt(None, attempt).await
            }
            Observation::Declared { name, from, .. } => {
                let sender_pod = from.as_ref().map(|node| self.sender_pod_of(node)).transpose()?;
                self.observer.declared.get(name)?.attempt(sender_pod, attempt).await
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::path};

    use super::*;
    use crate::kubernetes::{example::cluster, observe::wait::READ_TIMEOUT};

    #[tokio::test]
    async fn a_node_lease_is_read_from_the_api_if_etcd_is_out_of_reach() {
        let api = MockServer::start().await;
        let response =
            ResponseTemplate::new(200).set_body_json(json!({ "metadata": { "resourceVersion": "42" } }));
        let lease = path("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/c-worker");
        Mock::given(lease).respond_with(response).mount(&api).await;
        let lease = Observation::NodeLease { node: "c-worker".into() };
        let attempt = Attempt { number: 3, timeout: READ_TIMEOUT };
        let response = cluster(&api.uri(), false).attempt(&lease, attempt).await;
        assert_eq!(response.unwrap(), Observed::Renewed { revision: 42 });
    }
}
