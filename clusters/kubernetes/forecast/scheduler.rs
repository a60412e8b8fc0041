//! Decides whether the scheduler would find a node for the replacement of a lost pod.

use std::{
    collections::{BTreeSet, HashMap},
    time::Duration,
};

use k8s_openapi::api::core::v1::{Node as ApiNode, NodeSelector, Service};
use kube::core::Selector;
use recoup_model::humanize;

use super::{
    OtherObjects,
    fate::{Loss, Outcome},
    nodes::Node,
    topology::{self, Domains},
};
use crate::kubernetes::discovery::{
    pod::{Pod, Resources},
    pod_index::{PodIndex, parse},
};

/// The objects of a cluster, indexed for the forecast.
pub(super) struct World<'w> {
    pub nodes: Vec<Node<'w>>,
    by_name: HashMap<&'w str, usize>,
    pub planes: usize,
    pub index: PodIndex<'w>,
    pub namespaces: BTreeSet<&'w str>,
    /// The terms of required anti-affinity, by the namespace that they apply to, each with its pod and its topology key.
    pub anti_affinities: HashMap<&'w str, Vec<(&'w Pod, &'w str, Selector)>>,
    /// The Services of each workload, with the ready pods that they select.
    pub services: HashMap<String, Vec<(&'w Service, Vec<&'w Pod>)>>,
    pub others: &'w OtherObjects,
    pub node_grace: Duration,
}

impl<'w> World<'w> {
    pub fn new(
        pods: &'w [Pod],
        nodes: &'w [ApiNode],
        others: &'w OtherObjects,
        node_grace: Duration,
    ) -> World<'w> {
        let nodes: Vec<Node<'w>> = nodes.iter().map(Node::new).collect();
        let mut world = World {
            by_name: nodes.iter().enumerate().map(|(index, node)| (node.name, index)).collect(),
            planes: nodes.iter().filter(|node| node.is_plane).count(),
            nodes,
            index: PodIndex::new(pods),
            namespaces: pods.iter().map(Pod::namespace).collect(),
            anti_affinities: HashMap::new(),
            services: HashMap::new(),
            others,
            node_grace,
        };
        for pod in pods.iter().filter(|pod| !pod.has_terminated()) {
            let Some(&index) = world.by_name.get(&*pod.spec.node_name) else { continue };
            world.nodes[index].requested.add(&pod.requests());
            world.nodes[index].pods.push(pod);
            for term in topology::anti_affinity(pod) {
                for namespace in topology::namespaces(&world.namespaces, pod, term) {
                    let entry = parse(term.label_selector.as_ref())
                        .map(|selector| (pod, &*term.topology_key, selector));
                    world.anti_affinities.entry(namespace).or_default().extend(entry);
                }
            }
        }
        for service in others.services.iter().flatten() {
            let selected: Vec<&Pod> = world.index.behind(service);
            if let Some(first) = selected.first() {
                world.services.entry(first.workload_name()).or_default().push((service, selected));
            }
        }
        world
    }

    pub fn node_of(&self, pod: &Pod) -> Option<&Node<'w>> {
        self.by_name.get(&*pod.spec.node_name).map(|index| &self.nodes[*index])
    }
}

/// A reason why a node does not take a pod. A node with a later reason comes closer to taking it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Mismatch {
    Closed,
    Volume,
    Selector,
    Taint,
    AntiAffinity,
    Spread,
    HostPort,
    Room,
    Affinity,
    Image,
}

/// The replacement of a lost pod.
struct Replacement<'w> {
    pod: &'w Pod,
    requests: Resources,
    volumes: Vec<&'w NodeSelector>,
    required: Vec<Domains<'w>>,
    forbidden: Vec<Domains<'w>>,
    crowded: Vec<Domains<'w>>,
}

impl Replacement<'_> {
    fn mismatch(&self, node: &Node<'_>) -> Option<Mismatch> {
        let pod: &Pod = self.pod;
        let is_taken = |port: i32, protocol: &str| {
            node.pods
                .iter()
                .flat_map(|other| other.ports())
                .any(|other| other.host_port == port && other.protocol == protocol)
        };
        Some(match () {
            () if !node.is_open => Mismatch::Closed,
            () if !self.volumes.iter().all(|selector| node.matches(selector)) => Mismatch::Volume,
            () if !node.is_selected_by(pod) => Mismatch::Selector,
            () if !node.is_tolerated_by(pod) => Mismatch::Taint,
            () if self.forbidden.iter().any(|domains| domains.contains(node)) => Mismatch::AntiAffinity,
            () if !self.crowded.iter().all(|domains| domains.excludes(node)) => Mismatch::Spread,
            () if pod.ports().any(|port| port.host_port != 0 && is_taken(port.host_port, &port.protocol)) => {
                Mismatch::HostPort
            }
            () if self.lacking(node).is_some() => Mismatch::Room,
            () if !self.required.iter().all(|domains| domains.contains(node)) => Mismatch::Affinity,
            () if pod
                .spec
                .containers
                .iter()
                .any(|own| own.image_pull_policy == "Never" && !node.lists_image(&own.image)) =>
            {
                Mismatch::Image
            }
            () => return None,
        })
    }

    /// The first request for which a node has no room.
    fn lacking(&self, node: &Node<'_>) -> Option<&(String, u64)> {
        self.requests.0.iter().find(|(resource, amount)| node.free(resource) < *amount)
    }

    /// Whether the pod would fit on a node without the pods of a lower priority.
    fn may_preempt(&self, node: &Node<'_>) -> bool {
        let mut freed = Resources::default();
        node.pods
            .iter()
            .filter(|other| other.spec.priority < self.pod.spec.priority)
            .for_each(|other| freed.add(&other.requests()));
        self.pod.spec.preemption_policy.as_deref() != Some("Never")
            && self
                .requests
                .0
                .iter()
                .all(|(resource, amount)| node.free(resource) + freed.get(resource) >= *amount)
    }

    /// The share of the other replacements that fit on a node beside this one.
    fn spare_share(&self, node: &Node<'_>, all: &Resources) -> f64 {
        let shares =
            self.requests.0.iter().filter(|(resource, amount)| *amount > 0 && all.get(resource) > *amount);
        let shares = shares.map(|(resource, amount)| {
            (node.free(resource) - amount) as f64 / (all.get(resource) - amount) as f64
        });
        shares.fold(1.0, f64::min)
    }
}

/// Looks for a node for the replacement of `pod`, whose `volumes` allow only some nodes.
///
/// # Errors
/// The outcome if there is no such node, or if that is uncertain.
pub(super) fn place<'w>(
    world: &World<'w>,
    loss: &Loss<'_>,
    pod: &'w Pod,
    volumes: Vec<&'w NodeSelector>,
) -> Result<(), Outcome> {
    let new = Replacement {
        pod,
        requests: pod.requests(),
        volumes,
        required: topology::required(world, pod),
        forbidden: topology::forbidden(world, pod),
        crowded: topology::crowded(world, loss, pod),
    };
    let mut closest: Option<(Mismatch, &Node<'_>)> = None;
    let (mut fitting, mut spare, mut may_preempt) = (0, 0.0, false);
    for node in world.nodes.iter().filter(|node| !loss.has(node)) {
        match new.mismatch(node) {
            Some(mismatch) => {
                may_preempt = may_preempt
                    || mismatch == Mismatch::Room && pod.spec.priority > 0 && new.may_preempt(node);
                closest = closest.filter(|(known, _)| *known >= mismatch).or(Some((mismatch, node)));
            }
            None => {
                (fitting, spare) = (fitting + 1, spare + new.spare_share(node, &loss.requests));
                // The other replacements cannot take all the room.
                if spare >= 1.0 || fitting >= loss.replacements {
                    return Ok(());
                }
            }
        }
    }
    if fitting > 0 {
        return Err(Outcome::unknown(
            "it fits on another node, but not together with all other pods that move",
            ADD_ROOM,
        ));
    }
    let (cause, fix): (String, &str) = match closest {
        _ if may_preempt => {
            return Err(Outcome::unknown("it fits only if the scheduler preempts other pods", ADD_ROOM));
        }
        Some((Mismatch::Image, _)) => {
            return Err(Outcome::unknown(
                "its image is never pulled, and no suitable node lists it",
                "Load the image on further nodes, or allow pulls",
            ));
        }
        Some((Mismatch::Affinity, _)) => {
            return Err(Outcome::unknown(
                "its pod affinity requires pods that run on no other suitable node",
                "Run those pods on further nodes, or make the affinity preferred",
            ));
        }
        Some((Mismatch::Room, node)) => {
            (format!("no other node has {}", describe(new.lacking(node))), ADD_ROOM)
        }
        Some((Mismatch::HostPort, _)) => (
            "its host port is in use on all other suitable nodes".to_owned(),
            "Add a node, or use a Service instead of the host port",
        ),
        Some((Mismatch::Spread, _)) => (
            "its topologySpreadConstraints allow no other node".to_owned(),
            "Set nodeTaintsPolicy: Honor, or whenUnsatisfiable: ScheduleAnyway",
        ),
        Some((Mismatch::AntiAffinity, _)) => (
            "pod anti-affinity excludes all other suitable nodes".to_owned(),
            "Add a node, or make the anti-affinity preferred",
        ),
        Some((Mismatch::Taint, _)) => (
            "all other suitable nodes have a taint that it does not tolerate".to_owned(),
            "Add a node that it can use, or a toleration",
        ),
        Some((Mismatch::Selector, _)) => (
            "its nodeSelector or node affinity matches no other node".to_owned(),
            "Label a second node, or relax the selector",
        ),
        Some((Mismatch::Volume, _)) => return Err(Outcome::local_volume()),
        Some((Mismatch::Closed, _)) | None => {
            ("no other node is ready and schedulable".to_owned(), "Add a node")
        }
    };
    Err(Outcome::until_return(cause, fix))
}

const ADD_ROOM: &str = "Add capacity for the loss of a node, or lower the requests";

/// A request that does not fit, for example `12 GiB of memory free`.
fn describe(request: Option<&(String, u64)>) -> String {
    match request.map(|(resource, amount)| (&**resource, *amount)) {
        None | Some(("pods", _)) => "room for another pod".to_owned(),
        Some((resource @ ("memory" | "ephemeral-storage"), amount)) => {
            format!("{} of {resource} free", humanize::bytes(amount / 1000))
        }
        Some((resource, amount)) => format!("{} {resource} free", amount as f64 / 1000.0),
    }
}
