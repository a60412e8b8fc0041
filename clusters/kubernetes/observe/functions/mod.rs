//! Tests the functions of a cluster, such as DNS. None of the tests needs access to a node's host.

mod any_server;
mod new_objects;
mod nodes;
mod open;

use std::{
    net::SocketAddr,
    sync::{Arc, PoisonError},
};

use recoup_model::cluster::{
    function::ClusterFunction,
    observation::{Conn, Endpoint, Failure, Freshness, Observed},
};

use self::{any_server::AnyServer, nodes::NodeChecks};
use super::declared::{DeclaredStream, HttpStream};
use crate::{
    Attempt,
    kubernetes::{client::failure::observer, state::KubernetesCluster},
};

/// The clients and addresses with which one experiment tests functions.
pub struct FunctionProbes {
    /// The functions that recoup can measure on this cluster.
    measurable: Vec<ClusterFunction>,
    api: Arc<AnyServer>,
    dns: Option<ClusterDns>,
    /// The address of the Service `kubernetes`, and a client for it.
    in_cluster_api: Option<(String, HttpStream)>,
    nodes: NodeChecks,
}

/// The cluster's DNS Service.
struct ClusterDns {
    server: SocketAddr,
    /// The cluster's domain, usually `cluster.local`.
    domain: String,
}

impl KubernetesCluster {
    fn function_probes(&self) -> Option<Arc<FunctionProbes>> {
        self.observer.functions.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Whether [`KubernetesCluster::open_function_probes`] found that recoup can measure the function.
    pub fn measures(&self, function: ClusterFunction) -> bool {
        self.function_probes().is_some_and(|probes| probes.measurable.contains(&function))
    }

    /// The query with which a sender pod tests a function by itself.
    pub(super) fn function_query(&self, function: ClusterFunction) -> Result<String, Failure> {
        self.function_probes().ok_or_else(|| observer("the functions' probes are not open"))?.query(function)
    }

    /// Makes one attempt to use a function. `node` is empty if the function does not depend on a node.
    pub(super) async fn test_function(
        &self,
        function: ClusterFunction,
        node: &str,
        attempt: Attempt,
    ) -> Result<Observed, Failure> {
        let probes = self.function_probes().ok_or_else(|| observer("the functions' probes are not open"))?;
        probes.test(self, function, node, attempt).await.map(|()| Observed::Answered)
    }
}

impl FunctionProbes {
    fn query(&self, function: ClusterFunction) -> Result<String, Failure> {
        match (function, &self.dns, &self.in_cluster_api) {
            (ClusterFunction::Dns, Some(ClusterDns { server, domain }), _) => {
                Ok(format!("/dns?addr={server}&name=kubernetes.default.svc.{domain}"))
            }
            (ClusterFunction::InClusterApi, _, Some((address, _))) => Ok(format!("/tls?addr={address}")),
            _ => Err(observer(format!("a sender pod cannot test {function} by itself"))),
        }
    }

    async fn test(
        &self,
        cluster: &KubernetesCluster,
        function: ClusterFunction,
        node: &str,
        attempt: Attempt,
    ) -> Result<(), Failure> {
        let dns = || self.dns.as_ref().ok_or_else(|| observer("the cluster's DNS Service is unknown"));
        let api = &self.api.attempt(attempt);
        match function {
            ClusterFunction::Api => cluster
                .read(&Endpoint::Lb, Conn::New, Freshness::Linearizable, attempt.timeout)
                .await
                .map(drop),
            ClusterFunction::InClusterApi if cluster.sender_pod.client.is_proxied() => cluster
                .sender_pod
                .ask(cluster.sender_pod_of(node)?, &self.query(function)?, attempt.timeout)
                .await
                .map(drop),
            ClusterFunction::InClusterApi => {
                let (_, stream) = self
                    .in_cluster_api
                    .as_ref()
                    .ok_or_else(|| observer("the Service kubernetes is unknown"))?;
                stream.attempt(Some(cluster.sender_pod_of(node)?), attempt).await.map(drop)
            }
            ClusterFunction::Dns => {
                let name = format!("kubernetes.default.svc.{}", dns()?.domain);
                cluster
                    .sender_pod
                    .look_up(cluster.sender_pod_of(node)?, dns()?.server, &name, attempt.timeout)
                    .await
                    .map(drop)
            }
            ClusterFunction::Controllers => new_objects::change_deployment(api).await,
            ClusterFunction::Scheduler => new_objects::schedule_pod(cluster, api).await,
            ClusterFunction::NewPods => new_objects::start_pod(cluster, api, node).await,
            ClusterFunction::ServiceRouting => new_objects::route_service(cluster, api, node).await,
            ClusterFunction::NewNames => new_objects::resolve_service(cluster, api, node, dns()?).await,
            ClusterFunction::Heartbeats => self.nodes.check_heartbeat(api, node).await,
            ClusterFunction::Rejoin => self.nodes.check_share(cluster, api, cluster.node(node)?).await,
            ClusterFunction::Applications => Err(observer("the probe `workload` tests this function")),
        }
    }
}
