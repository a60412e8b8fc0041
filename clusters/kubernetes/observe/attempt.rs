//! One attempt at one observation: no retries, except if an observation is a wait by its nature.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use k8s_openapi::api::{apps::v1::Deployment, core::v1::Pod};
use recoup_model::{
    cluster::{
        observation::{
            Conn, Failure, FailureClass, Freshness, IngressConn, Observation, Observed, PodState, Route,
        },
        topology::next_worker,
    },
    time::Span,
};
use recoup_node::{Fetched, PROBER_PORT};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    leases::{read_lease, read_node_lease},
    node_prober::Identity,
    wait::{TRY_LIMIT, Wait},
    writes,
};
use crate::{
    Attempt,
    kubernetes::{
        client::{
            api::Api,
            failure::observer,
            http::{Call, MERGE},
        },
        etcd::observed,
        objects::states::{is_settled, node_of, node_state, pod_state},
        state::{DeployedWorkload, KubernetesCluster},
        workload::{
            ingress::HOST,
            manifests::{CONVERGE, PROBE, SCHEDULE, WORKLOAD, apps, core, workload_pods},
        },
    },
};

fn connected(fetched: Fetched) -> Result<Observed, Failure> {
    Ok(Observed::Connected { after: Span(Duration::from_micros(fetched.connected)) })
}

/// Checks that the response is from a pod of the workload, or from the `wanted` pod.
pub fn served(identity: Identity, target: SocketAddr, wanted: Option<&String>) -> Result<Observed, Failure> {
    if identity.app == WORKLOAD && wanted.is_none_or(|pod| *pod == identity.pod) {
        return Ok(Observed::Served { pod: identity.pod });
    }
    let wanted = wanted.map_or(WORKLOAD, String::as_str);
    let message = format!(
        "the request to {target} was for {wanted}, but {} ({}) responded",
        identity.pod, identity.app
    );
    Err(Failure::new(FailureClass::Misrouted, message))
}

impl KubernetesCluster {
    /// See [`crate::Observer::observe`].
    pub async fn attempt(&self, observation: &Observation, attempt: Attempt) -> Result<Observed, Failure> {
        let Attempt { number, timeout } = attempt;
        match observation {
            Observation::ApiRead { via, conn, from } => {
                let query = if *from == Freshness::Cache { "?resourceVersion=0" } else { "" };
                let call = Call::get(format!("{}/{PROBE}{query}", core("configmaps")));
                self.api.at(via)?.call(*conn, call, timeout).await.map(|_| Observed::Answered)
            }
            Observation::ApiWrite { via, .. } => writes::write(self.api.at(via)?, number, timeout).await,
            Observation::EtcdStatus { member } => {
                self.member(member)?.status(timeout).await.map(|status| observed(&status))
            }
            Observation::EtcdPut { member } => {
                let revision = self.member(member)?.put(number, timeout).await?;
                Ok(Observed::Acknowledged { number, revision })
            }
            Observation::Lease { name } => {
                read_lease(self.api.in_turn(number), &self.fingerprint.nodes, name, timeout).await
            }
            Observation::Nodes => {
                let nodes = self.list_nodes(self.api.in_turn(number), timeout).await?;
                Ok(Observed::Nodes(nodes.iter().map(node_state).collect()))
            }
            Observation::Pods => {
                let pods = self.api.in_turn(number).list::<Pod>(workload_pods(), timeout).await?;
                let pods: Vec<PodState> = pods.iter().map(pod_state).collect();
                self.note_pods(&pods);
                Ok(Observed::Pods(pods))
            }
            Observation::Declared { name, from, .. } => {
                let prober =
                    from.as_ref().map(|node| self.node(node).map(|node| node.address)).transpose()?;
                self.observer.declared.get(name)?.attempt(prober, attempt).await
            }
            Observation::Converge => self.converge(attempt).await,
            Observation::Schedule => self.schedule(attempt).await,
            Observation::Url { .. } | Observation::ApiWatch { .. } | Observation::ControlPlane => {
                Err(observer(format!("{} is not a probe of an experiment", observation.stream())))
            }
            Observation::NodeLease { node } => {
                self.node(node)?;
                let revision = match self.members.get(number as usize % self.members.len().max(1)) {
                    Some(member) => member.node_lease(node, timeout).await?,
                    None => read_node_lease(self.api.in_turn(number), node, timeout).await?,
                };
                Ok(Observed::Renewed { revision })
            }
            Observation::Workload { from, to } => self.workload(from, *to, timeout).await,
            Observation::Ingress { from, conn } => {
                let placed = self.placed();
                let address = placed.as_ref().and_then(|placed| placed.ingress.get());
                let address = *address.ok_or_else(|| observer("the workload has no Ingress"))?;
                let from = self.node(from)?.address;
                let conn = match conn {
                    IngressConn::New => Conn::New,
                    IngressConn::KeepAlive => Conn::Reused,
                    IngressConn::WebSocket => {
                        self.prober.ping_host(from, address, HOST, timeout).await?;
                        return Ok(Observed::Answered);
                    }
                };
                served(self.prober.identify_host(from, address, HOST, conn, timeout).await?, address, None)
            }
            Observation::Metrics { component, node } => self.meters.read(*component, node, timeout).await,
            Observation::Mesh { from, to } => {
                let target = SocketAddr::new(self.node(to)?.address, PROBER_PORT);
                connected(self.prober.fetch(self.node(from)?.address, target, "/", timeout).await?)
            }
            Observation::PodMesh { from, to } => {
                let (pod, target) = (self.pod_on(from, number)?, self.pod_on(to, number)?);
                let prober = self.node(from)?.address;
                connected(self.prober.fetch_from_pod(prober, pod, target, timeout).await?)
            }
            Observation::Health { node, component } => {
                let target = SocketAddr::from(([127, 0, 0, 1], component.port()));
                self.prober.fetch(self.node(node)?.address, target, "/healthz", timeout).await?;
                Ok(Observed::Answered)
            }
        }
    }

    async fn workload(&self, from: &str, to: Route, timeout: Duration) -> Result<Observed, Failure> {
        let placed = self.placed().ok_or_else(|| observer("the workload is not deployed"))?;
        let node = self.node(from)?;
        let (target, wanted) = match (to, placed.pods.get(from)) {
            (Route::Service, _) => (self.service_address(&placed, from)?, None),
            (Route::Pod, Some((pod, address))) => (*address, Some(pod)),
            (Route::Pod, None) => return Err(observer(format!("no pod of the workload ran on {from}"))),
        };
        served(self.prober.identify(node.address, target, timeout).await?, target, wanted)
    }

    /// Where a node requests the workload's Service.
    fn service_address(&self, placed: &DeployedWorkload, from: &str) -> Result<SocketAddr, Failure> {
        let Some(port) = placed.node_port else { return Ok(placed.service) };
        let next = next_worker(&self.fingerprint.nodes, from);
        let next = next.ok_or_else(|| observer(format!("{from} is not a worker")))?;
        Ok(SocketAddr::new(next.address, port))
    }

    /// Scales a Deployment up in even attempts and down in odd ones, and waits until its status agrees.
    async fn converge(&self, attempt: Attempt) -> Result<Observed, Failure> {
        let wait = Wait::new(&self.api, attempt);
        let replicas = u32::from(attempt.number.is_multiple_of(2));
        let path = apps("deployments", CONVERGE);
        let body = json!({ "spec": { "replicas": replicas } }).to_string();
        let changed: Option<Deployment> = wait.change(Call::patch(&path, MERGE, body), None).await?;
        let generation = changed.and_then(|deployment| deployment.metadata.generation).unwrap_or_default();
        let settled = |deployment: &Deployment| {
            is_settled(deployment, generation, replicas).then_some(()).ok_or_else(not_yet)
        };
        wait.until(&path, settled).await?;
        Ok(Observed::Answered)
    }

    /// Creates a pod, waits for its node, and has it deleted in the background.
    async fn schedule(&self, attempt: Attempt) -> Result<Observed, Failure> {
        let wait = Wait::new(&self.api, attempt);
        let name = format!("{SCHEDULE}-{}", attempt.number);
        let mut pod = self.schedule_pod();
        pod["metadata"]["name"] = json!(name);
        let path = format!("{}/{name}", core("pods"));
        let scheduled = async {
            // A conflict means that an earlier attempt succeeded and its response was lost.
            wait.change::<Value>(Call::post(core("pods"), &pod), Some(409)).await?;
            wait.until(&path, |pod: &Pod| node_of(pod).map(str::to_owned).ok_or_else(not_yet)).await
        };
        let scheduled = scheduled.await;
        tokio::spawn(remove_pod(Arc::clone(&self.api), name));
        scheduled.map(|node| Observed::Scheduled { node })
    }
}

fn not_yet() -> String {
    "not yet".to_owned()
}

/// Tries a few times; the next fixture removes any leftover pod.
async fn remove_pod(api: Arc<Api>, name: String) {
    for turn in 0..5 {
        if api.in_turn(turn).delete_pod(&core("pods"), &name, 0, TRY_LIMIT).await.is_ok() {
            return;
        }
        sleep(TRY_LIMIT).await;
    }
}

#[cfg(test)]
mod tests {
    use recoup_model::cluster::topology::NodeRole;
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::path};

    use super::*;
    use crate::kubernetes::example::cluster;

    #[tokio::test]
    async fn a_node_lease_is_read_from_the_api_if_etcd_is_out_of_reach() {
        let api = MockServer::start().await;
        let answer =
            ResponseTemplate::new(200).set_body_json(json!({ "metadata": { "resourceVersion": "42" } }));
        let lease = path("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/c-worker");
        Mock::given(lease).respond_with(answer).mount(&api).await;
        let lease = Observation::NodeLease { node: "c-worker".into() };
        let attempt = Attempt { number: 3, timeout: TRY_LIMIT };
        let answer = cluster(&api.uri(), false).attempt(&lease, attempt).await;
        assert_eq!(answer.unwrap(), Observed::Renewed { revision: 42 });
    }

    #[test]
    fn an_answer_of_a_pod_of_another_service_is_a_failure() {
        let identity = |app: &str| Identity { pod: "x".into(), app: app.into() };
        let target = SocketAddr::from(([127, 0, 0, 1], 80));
        assert!(served(identity(WORKLOAD), target, None).is_ok());
        let misrouted = served(identity(SCHEDULE), target, None).unwrap_err();
        assert_eq!(misrouted.class, FailureClass::Misrouted);
    }
}
