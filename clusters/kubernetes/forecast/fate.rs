//! Follows a workload through the loss of some nodes: whether a pod remains, is evicted, and is replaced.

use std::time::Duration;

use k8s_openapi::api::core::v1::{
    NodeSelector, PersistentVolumeSpec, ResourceQuota, Service, ServiceSpec, Taint,
};
use recoup_model::{
    cluster::{forecast::Fate, workloads::Owner},
    time::Span,
};

use super::{
    advice::against_one_place,
    nodes::{Node, amounts, toleration},
    scheduler::{World, place},
    topology,
};
use crate::kubernetes::{
    discovery::pod::{Pod, Resources},
    objects::states::name,
};

/// From the end of a toleration until a small pod with a local image is ready.
const START: Duration = Duration::from_secs(5);
/// Pods that move together delay each other, in the controllers and on their new nodes.
const PER_POD: Duration = Duration::from_millis(500);
/// The node controller taints one node in this time, with the default `--node-eviction-rate`.
const PER_NODE: Duration = Duration::from_secs(10);
const GRANT: &str = "Grant `list` on PersistentVolumes, ResourceQuotas and Services";

/// What a loss does to a workload.
#[derive(Clone)]
pub(super) struct Outcome {
    pub fate: Fate,
    pub cause: String,
    pub fix: &'static str,
}

impl Outcome {
    pub fn unknown(cause: impl Into<String>, fix: &'static str) -> Outcome {
        Outcome { fate: Fate::Unknown, cause: cause.into(), fix }
    }

    pub fn until_return(cause: impl Into<String>, fix: &'static str) -> Outcome {
        Outcome { fate: Fate::UntilReturn, cause: cause.into(), fix }
    }

    pub fn not_ready() -> Outcome {
        Outcome::unknown("none of its pods is ready now", "Repair the workload, or scale it to zero")
    }

    pub fn local_volume() -> Outcome {
        Outcome::until_return(
            "its volume exists only there",
            "Replicate the data to a pod elsewhere, or use storage that other nodes can attach",
        )
    }
}

/// The loss of a node or a zone.
#[derive(Default)]
pub(super) struct Loss<'w> {
    node: Option<&'w str>,
    zone: Option<&'w str>,
    nodes: u32,
    planes: usize,
    /// The number of pods that get a replacement.
    pub replacements: usize,
    /// The sum of the requests of those pods.
    pub requests: Resources,
}

impl<'w> Loss<'w> {
    pub fn of_node(node: &Node<'w>) -> Loss<'w> {
        Loss { node: Some(node.name), ..Loss::default() }.with(node)
    }

    pub fn of_zone(world: &World<'w>, zone: &'w str) -> Loss<'w> {
        world
            .nodes
            .iter()
            .filter(|node| node.zone == Some(zone))
            .fold(Loss { zone: Some(zone), ..Loss::default() }, Loss::with)
    }

    fn with(mut self, node: &Node<'_>) -> Loss<'w> {
        (self.nodes, self.planes) = (self.nodes + 1, self.planes + usize::from(node.is_plane));
        let is_replaced =
            |pod: &&&Pod| matches!(pod.workload(), (Owner::Controller, kind, _) if kind != "StatefulSet");
        for pod in node.pods.iter().filter(is_replaced) {
            self.replacements += 1;
            self.requests.add(&pod.requests());
        }
        self
    }

    pub fn has(&self, node: &Node<'_>) -> bool {
        self.node == Some(node.name) || self.zone.is_some() && self.zone == node.zone
    }

    /// The outcome for a workload with this many `replicas`, of which some are `ready` and at least one of those is lost.
    pub fn outcome<'p>(&self, world: &World<'p>, replicas: usize, ready: &[&'p Pod]) -> Outcome {
        let is_lost = |pod: &&Pod| world.node_of(pod).is_some_and(|node| self.has(node));
        let remaining: usize = ready.iter().filter(|pod| !is_lost(pod)).count();
        let pod: &Pod = ready[0];
        if remaining == 0 {
            let outcomes = ready
                .iter()
                .map(|pod| self.replace(world, pod, ready.len()).unwrap_or_else(|blocked| blocked));
            return outcomes.min_by_key(|outcome| outcome.fate).unwrap_or_else(Outcome::not_ready);
        }
        if self.stops_control_plane(world) {
            let cause: &str =
                "the control plane stops too, so Services keep sending requests to the lost pods";
            return Outcome::unknown(cause, SPREAD_PLANES);
        }
        // The pods of a ReplicaSet are interchangeable, whereas others may be the members of a quorum.
        if !is_replica_set(pod) && replicas >= 3 && remaining * 2 <= replicas {
            let cause: String = format!(
                "only {remaining} of its {replicas} pods would be ready, so it stops if it needs a majority"
            );
            return Outcome::unknown(
                cause,
                "If it does, spread its pods over three nodes or zones with required anti-affinity",
            );
        }
        if world.others.services.is_none() {
            return Outcome::unknown("recoup cannot list the Services", GRANT);
        }
        let services = || world.services.get(&pod.workload_name()).into_iter().flatten();
        let title = |service: &Service| format!("Service {}/{}", pod.namespace(), name(&service.metadata));
        if let Some((service, _)) = services().find(|(_, selected)| selected.iter().all(is_lost)) {
            let cause: String = format!(
                "{} selects only pods there, so the application must fail over by itself",
                title(service)
            );
            return Outcome::unknown(cause, "Test that with the experiment failover/worker");
        }
        // A headless Service sets this so that the members find each other.
        let keeps_lost_pods = |spec: &ServiceSpec| {
            spec.publish_not_ready_addresses == Some(true) && spec.cluster_ip.as_deref() != Some("None")
        };
        if let Some((service, _)) = services().find(|(service, selected)| {
            service.spec.as_ref().is_some_and(keeps_lost_pods) && selected.iter().any(is_lost)
        }) {
            let cause: String = format!(
                "{} has publishNotReadyAddresses, so the lost pods keep getting requests",
                title(service)
            );
            return Outcome {
                fate: Fate::PartlyDown,
                cause,
                fix: "Give clients a Service without that setting",
            };
        }
        Outcome { fate: Fate::Survives, cause: String::new(), fix: "" }
    }

    fn stops_control_plane(&self, world: &World<'_>) -> bool {
        self.planes > 0 && self.planes * 2 >= world.planes
    }

    /// The outcome if `pod` is replaced, or else why it is not. All `count` ready pods of its workload are lost.
    fn replace<'p>(&self, world: &World<'p>, pod: &'p Pod, count: usize) -> Result<Outcome, Outcome> {
        let (owner, kind, _) = pod.workload();
        let volumes: Result<Vec<&NodeSelector>, Outcome> = self.movable_volumes(world, pod);
        if self.stops_control_plane(world) {
            return Err(Outcome::until_return(
                "the control plane stops too, so nothing replaces its pod",
                SPREAD_PLANES,
            ));
        }
        let taint = Taint {
            key: "node.kubernetes.io/unreachable".to_owned(),
            effect: "NoExecute".to_owned(),
            ..Taint::default()
        };
        let Some(tolerated) =
            toleration(pod, &taint).map_or(Some(0), |toleration| toleration.toleration_seconds)
        else {
            return Err(Outcome::until_return(
                "it tolerates an unreachable node without a time limit",
                "Set tolerationSeconds for node.kubernetes.io/unreachable",
            ));
        };
        if owner == Owner::Nobody {
            return Err(Outcome {
                fate: Fate::NotReplaced,
                cause: "no controller recreates the pod".to_owned(),
                fix: "Run it as a Deployment or a StatefulSet",
            });
        }
        if kind == "StatefulSet" {
            let stays = Outcome::until_return(
                "a StatefulSet replaces a pod only once someone confirms that its node is gone",
                FENCE,
            );
            return Err(volumes.err().filter(|outcome| outcome.fate == Fate::UntilReturn).unwrap_or(stays));
        }
        if !is_replica_set(pod) {
            return Err(Outcome::unknown(
                format!("its {kind} operator decides whether and where to replace the pod"),
                TEST,
            ));
        }
        let volumes: Vec<&NodeSelector> = volumes?;
        check_predictable(pod)?;
        place(world, self, pod, volumes)?;
        check_quotas(world, pod)?;
        if pod.spec.volumes.iter().any(|volume| volume.host_path.is_some()) {
            return Err(Outcome::unknown(
                "it would move, but other nodes may lack the files of its hostPath volume",
                TEST,
            ));
        }
        let probes = pod
            .spec
            .containers
            .iter()
            .flat_map(|container| [&container.startup_probe, &container.readiness_probe])
            .flatten();
        let delay: i32 = probes.filter_map(|probe| probe.initial_delay_seconds).max().unwrap_or(0);
        let waits = Duration::from_secs(u64::try_from(tolerated.saturating_add(delay.into())).unwrap_or(0));
        let others: u32 = u32::try_from(self.replacements.saturating_sub(1)).unwrap_or(u32::MAX);
        let crowding: Duration = PER_NODE * (self.nodes - 1) + PER_POD * (others / self.nodes);
        let placement: String = if count == 1 {
            "it has one ready replica".to_owned()
        } else {
            format!("its {count} ready replicas all run there")
        };
        Ok(Outcome {
            fate: Fate::Moves(Span(waits.saturating_add(world.node_grace + START + crowding))),
            cause: format!("{placement}, and moves after its toleration of {tolerated} s"),
            fix: against_one_place(count, pod.elects_leader()),
        })
    }

    /// The node affinities of the pod's volumes, unless a volume cannot leave the lost nodes.
    fn movable_volumes<'p>(&self, world: &World<'p>, pod: &Pod) -> Result<Vec<&'p NodeSelector>, Outcome> {
        let mut selectors: Vec<&NodeSelector> = Vec::new();
        for pvc in pod.pvcs() {
            let volumes = world
                .others
                .volumes
                .as_ref()
                .ok_or_else(|| Outcome::unknown("recoup cannot list the PersistentVolumes", GRANT))?;
            let volume: Option<&PersistentVolumeSpec> =
                volumes.get(&(pod.namespace().to_owned(), pvc.clone()));
            let volume: &PersistentVolumeSpec =
                volume.ok_or_else(|| Outcome::unknown("one of its PVCs has no bound volume", TEST))?;
            let selector: Option<&NodeSelector> =
                volume.node_affinity.as_ref().and_then(|affinity| affinity.required.as_ref());
            if selector.is_some_and(|selector| {
                world.nodes.iter().all(|node| self.has(node) || !node.matches(selector))
            }) {
                return Err(Outcome::local_volume());
            }
            if selector.is_none() && volume.host_path.is_some() {
                return Err(Outcome::unknown(
                    "its volume is a directory of the node, so the pod would move without its data",
                    TEST,
                ));
            }
            let modes: &[String] = volume.access_modes.as_deref().unwrap_or_default();
            let is_attached: bool = volume
                .csi
                .as_ref()
                .zip(world.node_of(pod))
                .is_some_and(|(csi, node)| node.has_attached(&csi.volume_handle));
            if modes == ["ReadWriteOncePod"] || is_attached && modes == ["ReadWriteOnce"] {
                return Err(Outcome::until_return(
                    "the lost pod keeps its volume until someone confirms that the node is gone",
                    FENCE,
                ));
            }
            selectors.extend(selector);
        }
        Ok(selectors)
    }
}

const FENCE: &str = "Automate the taint node.kubernetes.io/out-of-service for nodes that are off, or check whether it supports a replica elsewhere";
const SPREAD_PLANES: &str = "Run three control plane nodes, in different zones if there are any";
const TEST: &str = "Test it with the experiment failover/eviction";

fn is_replica_set(pod: &Pod) -> bool {
    ["Deployment", "ReplicaSet", "ReplicationController"].contains(&pod.workload().1)
}

/// Fails if the pod's placement depends on rules that the forecast does not model.
fn check_predictable(pod: &Pod) -> Result<(), Outcome> {
    let mut selectors = topology::affinity(pod)
        .iter()
        .chain(topology::anti_affinity(pod))
        .filter_map(|term| term.namespace_selector.as_ref());
    let cause: &str = if pod.spec.scheduler_name.as_deref().is_some_and(|name| name != "default-scheduler") {
        "another scheduler places it"
    } else if !pod.spec.resource_claims.is_empty() {
        "it has ResourceClaims for devices"
    } else if selectors
        .any(|selector| selector.match_labels.is_some() || selector.match_expressions.is_some())
    {
        "its affinity selects namespaces by their labels"
    } else {
        return Ok(());
    };
    Err(Outcome::unknown(cause, TEST))
}

/// Fails if a quota has no room for a second pod. The lost pod counts until the quota controller recalculates the usage
/// after its grace period, and for `count/pods` as long as it exists.
fn check_quotas(world: &World<'_>, pod: &Pod) -> Result<(), Outcome> {
    const FIX: &str = "Raise the quota by the pods of one node";
    let quotas = world
        .others
        .quotas
        .as_ref()
        .ok_or_else(|| Outcome::unknown("recoup cannot list the ResourceQuotas", GRANT))?;
    for ResourceQuota { metadata, spec, status } in quotas.get(pod.namespace()).into_iter().flatten() {
        let Some(status) = status else { continue };
        let (hard, used, requests, limits) =
            (amounts(status.hard.as_ref()), amounts(status.used.as_ref()), pod.requests(), pod.limits());
        let is_scoped: bool =
            spec.as_ref().is_some_and(|spec| spec.scopes.is_some() || spec.scope_selector.is_some());
        let needed = |key: &str| match key.strip_prefix("limits.") {
            Some(resource) => limits.get(resource),
            None => requests.get(key.trim_start_matches("requests.").trim_start_matches("count/")),
        };
        let full =
            hard.0.iter().filter(|(key, limit)| needed(key) > 0 && used.get(key) + needed(key) > *limit);
        if let Some((key, _)) = full.max_by_key(|(key, _)| key == "count/pods") {
            let cause: String = format!(
                "ResourceQuota {}/{} has no {key} left for a replacement while the lost pod counts",
                pod.namespace(),
                name(metadata)
            );
            return Err(if key == "count/pods" && !is_scoped {
                Outcome::until_return(cause, FIX)
            } else {
                Outcome::unknown(cause, FIX)
            });
        }
    }
    Ok(())
}
