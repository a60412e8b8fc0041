//! Finds the user's Services and load balancers to which recoup sends requests.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use k8s_openapi::api::core::v1::Service;
use recoup_model::{
    cluster::{
        discovery::Backend,
        observation::FailureClass,
        topology::{Node, NodeRole},
        workloads::{Workload, WorkloadClass},
    },
    humanize,
};

use super::{prelude::*, probe::MAX_OBJECTS};
use crate::kubernetes::{
    discovery::{listing::list, pod::Pod, pod_index::PodIndex},
    objects::states::name,
};

/// How clients reach a Service.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Entry {
    /// Through its cluster IP, from a node.
    ClusterIp,
    /// Through the address of its load balancer, from this host.
    LoadBalancer,
}

impl Entry {
    fn kind(self) -> &'static str {
        match self {
            Entry::ClusterIp => "Service",
            Entry::LoadBalancer => "LoadBalancer",
        }
    }

    fn addresses(self, service: &Service, workload: &Workload) -> Vec<String> {
        if self == Entry::ClusterIp {
            // Other functions test the Services of add-ons.
            let address = service.spec.iter().filter_map(|spec| spec.cluster_ip.clone());
            return address.filter(|address| !workload.is_add_on && address != "None").collect();
        }
        let ingress =
            service.status.as_ref().and_then(|status| status.load_balancer.as_ref()?.ingress.as_ref());
        ingress
            .into_iter()
            .flatten()
            .filter_map(|entry| entry.ip.clone().or(entry.hostname.clone()))
            .collect()
    }
}

/// An address of a Service, with one of its ready pods.
pub(super) struct Destination<'a> {
    pub entry: Entry,
    pub host: &'a str,
    pub service: &'a Service,
    pub pod: &'a Pod,
}

/// Prepares a request for each Service that has this `entry`, and offers it as `KIND NAMESPACE/NAME`. `prepare` may
/// say why there is no request, or return `Ok(None)` if that needs no mention.
pub(super) async fn open_all<R: Send>(
    opening: &mut Opening<'_>,
    entry: Entry,
    prepare: impl Fn(&Destination<'_>) -> Result<Option<R>, &'static str> + Send,
) -> Result<BTreeMap<String, R>, Unopened> {
    let (cluster, listing) = (opening.cluster, Arc::clone(&opening.feed().await?.first));
    // Without the permission, the function `workloads` still follows the pods.
    let services: Vec<Service> =
        list(&cluster.api.lb, "/api/v1/services").await.map_err(|failure| match failure.status {
            Some(403) => Unopened::Unmeasurable(failure),
            _ => Unopened::Unread(failure),
        })?;
    let index = PodIndex::new(&listing.pods);
    let mut found: Vec<(bool, Backend, R)> = Vec::new();
    let mut skipped: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for service in &services {
        let namespace: &str = service.metadata.namespace.as_deref().unwrap_or_default();
        let pods: Vec<&Pod> = index.behind(service);
        let Some((workload, state)) =
            pods.first().and_then(|pod| listing.workloads.get_key_value(&pod.workload_name()))
        else {
            continue;
        };
        let offering: String = format!("{} {namespace}/{}", entry.kind(), name(&service.metadata));
        let prepared: Result<Option<R>, &str> = match &entry.addresses(service, state)[..] {
            [] => continue,
            [host] => prepare(&Destination { entry, host, service, pod: pods[0] }),
            _ => Err("it cannot tell how clients choose one of several addresses"),
        };
        let request: R = match prepared {
            Ok(Some(request)) => request,
            Ok(None) => continue,
            Err(why) => {
                skipped.entry(why.to_owned()).or_default().push(offering);
                continue;
            }
        };
        // The only pod of a role, such as that of a standby, need not have a successor.
        let is_one_role: bool = pods.len() == 1 && state.ready().count() > 1;
        let class: WorkloadClass = match state.class() {
            _ if is_one_role || cluster.observer.first_seen.is_degraded(workload, state) => {
                WorkloadClass::Single
            }
            _ if pods.len() > 1 => WorkloadClass::MeantToSurvive,
            WorkloadClass::PerNode => WorkloadClass::Single,
            class => class,
        };
        let policy: Option<&str> =
            service.spec.as_ref().and_then(|spec| spec.external_traffic_policy.as_deref());
        let is_external: bool = entry == Entry::LoadBalancer;
        let is_local: bool = is_external && policy == Some("Local");
        let publishes_unready: bool =
            service.spec.as_ref().is_some_and(|spec| spec.publish_not_ready_addresses == Some(true));
        let is_elsewhere: bool = pods.iter().all(|pod| Some(&*pod.spec.node_name) != opening.target);
        found.push((
            is_elsewhere,
            Backend { offering, workload: workload.clone(), class, is_external, is_local, publishes_unready },
            request,
        ));
    }
    if found.is_empty() && skipped.is_empty() {
        return Err(Unopened::Absent(entry.kind()));
    }
    found.sort_by_key(|(is_elsewhere, backend, _)| (*is_elsewhere, backend.class));
    for (_, backend, _) in found.split_off(MAX_OBJECTS.min(found.len())) {
        skipped
            .entry(format!("it sends requests to at most {MAX_OBJECTS}"))
            .or_default()
            .push(backend.offering);
    }
    for (why, names) in skipped {
        opening.skip(&humanize::some(names), &observer(format!("{why}, so it only follows the pods")));
    }
    let offer = |(_, backend, request): (bool, Backend, R)| {
        opening.offer(&backend.offering);
        let offering: String = backend.offering.clone();
        let backends: &mut Vec<Backend> = &mut opening.found.backends;
        backends.extend((!backends.contains(&backend)).then_some(backend));
        (offering, request)
    };
    Ok(found.into_iter().map(offer).collect())
}

/// The sender pods from which requests go to cluster IPs.
pub(super) struct Senders {
    /// The names of the nodes. Workers come first, and the experiment's target last.
    nodes: Vec<String>,
    /// Selects the sender. It advances when that sender pod does not respond.
    turn: AtomicUsize,
}

impl Senders {
    pub fn new(opening: &Opening<'_>) -> Senders {
        let mut nodes: Vec<&Node> = opening.cluster.fingerprint.nodes.iter().collect();
        nodes.sort_by_key(|node| (Some(&*node.name) == opening.target, node.role != NodeRole::Worker));
        Senders {
            nodes: nodes.into_iter().map(|node| node.name.clone()).collect(),
            turn: AtomicUsize::new(0),
        }
    }

    /// Calls `send` once with the current sender.
    pub async fn ask<F: Future<Output = Result<Observed, Failure>>>(
        &self,
        cluster: &KubernetesCluster,
        send: impl FnOnce(IpAddr) -> F,
    ) -> Result<Observed, Failure> {
        let turn: usize = self.turn.load(Relaxed);
        let index: usize =
            turn.checked_rem(self.nodes.len()).ok_or_else(|| observer("the API lists no nodes"))?;
        let result: Result<Observed, Failure> = send(cluster.sender_pod_of(&self.nodes[index])?).await;
        if result.as_ref().is_err_and(|failure| failure.class == FailureClass::Observer) {
            self.turn.fetch_max(turn + 1, Relaxed);
        }
        result
    }
}
