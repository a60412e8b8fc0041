//! Tests the functions of a cluster, such as DNS. None of the tests needs access to a node's host.
//!
//! Each function has a file with its [`Probe`]. To add a function, declare it in `recoup_model::cluster::function`, and
//! list its probe below.

mod add_ons;
mod aggregated_apis;
mod any_server;
mod api;
mod applications;
mod certificate_signing;
mod client_pods;
mod connections;
mod controllers;
mod dns;
mod extensions;
mod heartbeats;
mod in_cluster_api;
mod ingress;
mod load_balancers;
mod logs_and_exec;
mod namespace_deletion;
mod new_names;
mod new_pods;
mod node_ports;
mod open;
mod pod_feed;
mod pod_network;
mod prelude;
mod probe;
mod readiness_request;
mod rejoin;
mod requester;
mod scheduler;
mod service_routing;
mod services;
mod trial;
mod user_services;
mod volumes;
mod webhooks;
mod workloads;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock, PoisonError},
};

use recoup_model::cluster::{function::ClusterFunction, observation::Observation};

use self::{any_server::AnyServer, client_pods::ClientPods, prelude::*};
pub use self::{trial::Outcomes, workloads::FirstSeen};
use crate::Attempt;

/// Connects each function with the probe of the same name in a module.
macro_rules! probes {
    ($($module:ident::$function:ident),* $(,)?) => {
        /// The RBAC permissions that the test of a function needs.
        pub fn permissions(function: ClusterFunction) -> &'static [Permission] {
            match function {
                $(ClusterFunction::$function => $module::$function::permissions()),*
            }
        }

        async fn open_probe(opening: &mut Opening<'_>) -> Result<Box<dyn Probe>, Unopened> {
            Ok(match opening.function {
                $(ClusterFunction::$function => Box::new($module::$function::open(opening).await?)),*
            })
        }
    };
}

probes![
    api::Api,
    in_cluster_api::InClusterApi,
    controllers::Controllers,
    scheduler::Scheduler,
    heartbeats::Heartbeats,
    new_pods::NewPods,
    service_routing::ServiceRouting,
    dns::Dns,
    new_names::NewNames,
    applications::Applications,
    pod_network::PodNetwork,
    add_ons::AddOns,
    aggregated_apis::AggregatedApis,
    webhooks::Webhooks,
    certificate_signing::CertificateSigning,
    logs_and_exec::LogsAndExec,
    namespace_deletion::NamespaceDeletion,
    node_ports::NodePorts,
    volumes::Volumes,
    ingress::Ingress,
    workloads::Workloads,
    services::Services,
    load_balancers::LoadBalancers,
    connections::NewConnections,
    connections::KeepAlive,
    rejoin::Rejoin,
];

/// The probes of one experiment.
pub struct FunctionProbes {
    /// The functions that recoup can measure on this cluster.
    measurable: BTreeMap<ClusterFunction, Box<dyn Probe>>,
    /// The observations that did not work before the experiment.
    failing: OnceLock<BTreeSet<Observation>>,
    servers: Arc<AnyServer>,
    clients: Option<ClientPods>,
}

impl FunctionProbes {
    fn of(&self, function: ClusterFunction) -> Result<&dyn Probe, Failure> {
        self.measurable.get(&function).map(Box::as_ref).ok_or_else(not_open)
    }
}

fn not_open() -> Failure {
    observer("the function's probe is not open")
}

impl KubernetesCluster {
    fn function_probes(&self) -> Result<Arc<FunctionProbes>, Failure> {
        self.observer.functions.read().unwrap_or_else(PoisonError::into_inner).clone().ok_or_else(not_open)
    }

    /// Whether [`KubernetesCluster::open_function_probes`] found that the observation of a function works.
    pub fn measures(&self, observation: &Observation) -> bool {
        self.function_probes().is_ok_and(|probes| {
            observation.tested_function().is_some_and(|(function, _)| probes.of(function).is_ok())
                && probes.failing.get().is_none_or(|failing| !failing.contains(observation))
        })
    }

    /// The query with which the sender pod of `node` tests a function by itself.
    pub(super) fn function_query(&self, function: ClusterFunction, node: &str) -> Result<String, Failure> {
        self.function_probes()?.of(function)?.query(self, node)
    }

    /// Makes one attempt to use a function. See [`Tester::subject`].
    pub(super) async fn test_function(
        &self,
        function: ClusterFunction,
        subject: &str,
        attempt: Attempt,
    ) -> Result<Observed, Failure> {
        let probes: Arc<FunctionProbes> = self.function_probes()?;
        let (api, clients) = (probes.servers.attempt(attempt), probes.clients.as_ref());
        probes.of(function)?.attempt(&Tester { cluster: self, api, clients, subject, attempt }).await
    }

    /// Removes what the probes of the last experiment have left behind. Describes what may remain.
    pub async fn release_function_probes(&self) -> Vec<String> {
        let Ok(probes) = self.function_probes() else { return Vec::new() };
        let mut left: Vec<String> = Vec::new();
        for probe in probes.measurable.values() {
            left.extend(probe.release(&self.api.lb).await);
        }
        left
    }
}
