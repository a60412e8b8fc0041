//! Accessors for the fields of Kubernetes objects that recoup uses.

use std::{collections::BTreeSet, net::IpAddr};

use jiff::Timestamp;
use k8s_openapi::{
    api::{
        apps::v1::{DaemonSet, Deployment},
        core::v1::{ContainerStatus, Node, NodeCondition, Pod},
    },
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use recoup_model::{
    action::Capability,
    cluster::{
        observation::{ContainerState, NodeState, PodState},
        topology::NodeRole,
    },
};
use serde::de::DeserializeOwned;
use serde_json::Value;

pub const ZONE: &str = "topology.kubernetes.io/zone";

/// Parses the minor version, for example 33 from `v1.33.1`. Returns 0 if the version is invalid.
pub fn parse_minor(version: &str) -> u32 {
    let minor = version.split('.').nth(1).unwrap_or_default();
    minor.trim_end_matches(|c: char| !c.is_ascii_digit()).parse().unwrap_or_default()
}

/// Converts an untyped object, or returns `None` if it does not match `T`. Unlike `serde_json::from_value`, this reuses
/// the parser for responses, which is large for a type such as `Pod`.
pub fn typed<T: DeserializeOwned>(object: &Value) -> Option<T> {
    serde_json::from_str(&object.to_string()).ok()
}

pub fn name(metadata: &ObjectMeta) -> &str {
    metadata.name.as_deref().unwrap_or_default()
}

pub fn label<'a>(metadata: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    metadata.labels.as_ref()?.get(key).map(String::as_str)
}

pub fn deleting(metadata: &ObjectMeta) -> bool {
    metadata.deletion_timestamp.is_some()
}

pub fn node_of(pod: &Pod) -> Option<&str> {
    pod.spec.as_ref()?.node_name.as_deref()
}

pub fn containers(pod: &Pod) -> &[ContainerStatus] {
    pod.status.as_ref().and_then(|status| status.container_statuses.as_deref()).unwrap_or_default()
}

/// Whether the pod is in a terminal phase, `Succeeded` or `Failed`.
pub fn has_ended(pod: &Pod) -> bool {
    matches!(pod.status.as_ref().and_then(|status| status.phase.as_deref()), Some("Succeeded" | "Failed"))
}

fn is_running(container: &ContainerStatus) -> bool {
    container.state.as_ref().is_some_and(|state| state.running.is_some())
}

pub fn started_at(container: &ContainerStatus) -> Option<Timestamp> {
    Some(container.state.as_ref()?.running.as_ref()?.started_at.as_ref()?.0)
}

/// The scheduler's message, if the pod is unschedulable.
pub fn unschedulable(pod: &Pod) -> Option<&str> {
    let mut conditions = pod.status.as_ref()?.conditions.iter().flatten();
    conditions.find(|one| one.type_ == "PodScheduled" && one.status == "False")?.message.as_deref()
}

pub fn running_containers(pod: &Pod) -> impl Iterator<Item = ContainerState> {
    containers(pod).iter().filter(|one| is_running(one)).map(move |container| ContainerState {
        node: node_of(pod).unwrap_or_default().to_owned(),
        pod: name(&pod.metadata).to_owned(),
        name: container.name.clone(),
        id: container.container_id.clone().unwrap_or_default(),
    })
}

/// Whether the kubelet reports all of the pod's containers as running. After a kubelet restart this is known sooner
/// than readiness, which waits for the next startup probe.
pub fn runs(pod: &Pod) -> bool {
    !containers(pod).is_empty() && containers(pod).iter().all(is_running)
}

/// Whether the kubelet reports none of the pod's containers as running. (Kubernetes 1.20 reports the containers of a
/// stopped pod as `terminated`, or as `waiting` once their sandbox is gone.)
pub fn idle(pod: &Pod) -> bool {
    !containers(pod).is_empty() && !containers(pod).iter().any(is_running)
}

pub fn role(node: &Node) -> NodeRole {
    let has = |role: &str| label(&node.metadata, &format!("node-role.kubernetes.io/{role}")).is_some();
    if has("control-plane") || has("master") { NodeRole::ControlPlane } else { NodeRole::Worker }
}

pub fn ready_condition(node: &Node) -> Option<&NodeCondition> {
    node.status.as_ref()?.conditions.iter().flatten().find(|condition| condition.type_ == "Ready")
}

pub fn node_state(node: &Node) -> NodeState {
    let taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
    let mut taints: Vec<String> = taints.map(|taint| format!("{}:{}", taint.key, taint.effect)).collect();
    taints.sort();
    let ready = ready_condition(node).map_or("Unknown", |condition| condition.status.as_str()).to_owned();
    let info = node.status.as_ref().and_then(|status| status.node_info.as_ref());
    let version = info.map(|info| info.kubelet_version.clone()).unwrap_or_default();
    let address: Option<IpAddr> = internal_addresses(node).first().copied();
    NodeState { name: name(&node.metadata).to_owned(), ready, taints, version, address }
}

/// The `InternalIP` addresses of a node.
pub fn internal_addresses(node: &Node) -> Vec<IpAddr> {
    let addresses = node.status.as_ref().and_then(|status| status.addresses.as_ref()).into_iter().flatten();
    let internal = addresses.filter(|address| address.type_ == "InternalIP");
    internal.filter_map(|address| address.address.parse().ok()).collect()
}

/// Removes the capabilities to drop and delay packets if any node has an IPv6 address, and returns the
/// reason. On such nodes, a network fault would affect only some of the packets.
pub fn restrict_dual_stack(capabilities: &mut Vec<Capability>, nodes: &[Node]) -> Option<String> {
    if !nodes.iter().flat_map(internal_addresses).any(|address| address.is_ipv6()) {
        return None;
    }
    capabilities.retain(|one| !matches!(one, Capability::PacketFilter | Capability::SlowNetwork));
    let reason = "the nodes also have IPv6 addresses, for which recoup cannot drop or delay packets, so experiments \
         with these network faults are skipped";
    Some(reason.to_owned())
}

/// The keys of the taints that keep pods off all `nodes`. Taints that Kubernetes itself sets are omitted.
pub fn common_taints(nodes: &[NodeState]) -> Vec<String> {
    let is_set_by_users = |key: &str| {
        !["node.kubernetes.io/", "node-role.kubernetes.io/"].iter().any(|begin| key.starts_with(begin))
    };
    let keys = |node: &NodeState| -> BTreeSet<String> {
        let taints = node.taints.iter().filter_map(|taint| taint.rsplit_once(':'));
        let taints = taints.filter(|(key, effect)| *effect != "PreferNoSchedule" && is_set_by_users(key));
        taints.map(|(key, _)| key.to_owned()).collect()
    };
    let common = nodes.iter().map(keys).reduce(|common, keys| &common & &keys);
    common.unwrap_or_default().into_iter().collect()
}

pub fn pod_state(pod: &Pod) -> PodState {
    let status = pod.status.as_ref();
    let mut conditions = status.iter().flat_map(|status| status.conditions.iter().flatten());
    let restarts = containers(pod).iter().map(|container| container.restart_count);
    PodState {
        name: name(&pod.metadata).to_owned(),
        node: node_of(pod).map(str::to_owned),
        ip: status.and_then(|status| status.pod_ip.clone()).filter(|ip| !ip.is_empty()),
        ready: conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True"),
        deleting: deleting(&pod.metadata),
        restarts: u32::try_from(restarts.sum::<i32>()).unwrap_or_default(),
    }
}

/// Whether a rollout is complete: the controller has observed generation `at_least`, and the Deployment has
/// exactly `replicas` pods, all updated and available.
pub fn is_settled(deployment: &Deployment, at_least: i64, replicas: u32) -> bool {
    let generation = deployment.metadata.generation.unwrap_or_default();
    let status = deployment.status.clone().unwrap_or_default();
    let counts = [status.replicas, status.updated_replicas, status.ready_replicas, status.available_replicas];
    generation >= at_least
        && status.observed_generation.unwrap_or_default() >= generation
        && counts.iter().all(|count| u32::try_from(count.unwrap_or_default()) == Ok(replicas))
}

/// Whether the DaemonSet has an updated and ready pod on exactly `nodes` nodes.
pub fn is_on_all_nodes(sender_pods: &DaemonSet, nodes: usize) -> bool {
    let status = sender_pods.status.clone().unwrap_or_default();
    let updated = status.updated_number_scheduled.unwrap_or_default();
    status.observed_generation.unwrap_or_default() >= sender_pods.metadata.generation.unwrap_or_default()
        && [status.desired_number_scheduled, updated, status.number_ready]
            .iter()
            .all(|count| usize::try_from(*count) == Ok(nodes))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn the_minor_version_is_parsed() {
        assert_eq!(["v1.20.2", "v1.33.1", "v1.36+", "strange"].map(parse_minor), [20, 33, 36, 0]);
    }

    #[test]
    fn a_node_has_its_ready_condition_and_taints() {
        let node: Node = from_value(json!({
            "metadata": { "name": "n", "uid": "x" },
            "spec": { "taints": [{ "key": "b", "effect": "NoExecute" }, { "key": "a", "effect": "NoSchedule" }] },
            "status": { "addresses": [{ "type": "Hostname", "address": "n" }, { "type": "InternalIP", "address": "10.0.0.1" }], "conditions": [{ "type": "DiskPressure", "status": "False" }, { "type": "Ready", "status": "Unknown" }] },
        }))
        .unwrap();
        let taints = vec!["a:NoSchedule".to_owned(), "b:NoExecute".to_owned()];
        let version = String::new();
        assert_eq!(
            node_state(&node),
            NodeState {
                name: "n".into(),
                ready: "Unknown".into(),
                taints,
                version,
                address: Some([10, 0, 0, 1].into())
            }
        );
    }

    #[test]
    fn only_taints_that_all_nodes_have_and_users_set_are_common() {
        let node = |taints: &[&str]| NodeState {
            name: String::new(),
            ready: String::new(),
            taints: taints.iter().map(|taint| (*taint).to_owned()).collect(),
            version: String::new(),
            address: None,
        };
        let set_by_kubernetes = "node.kubernetes.io/unschedulable:NoSchedule";
        let one = node(&["dedicated:NoSchedule", "gpu:NoExecute", "old:PreferNoSchedule", set_by_kubernetes]);
        let other = node(&["dedicated:NoExecute", "old:PreferNoSchedule", set_by_kubernetes]);
        assert_eq!(common_taints(&[one.clone(), other]), ["dedicated"]);
        assert!(common_taints(&[one, node(&[])]).is_empty());
    }

    #[test]
    fn a_pod_is_idle_when_none_of_its_containers_runs() {
        let pod = |states: &[&str]| -> Pod {
            let states: Vec<Value> =
                states.iter().map(|state| json!({ "state": { (*state): {} } })).collect();
            from_value(json!({ "metadata": { "name": "p" }, "status": { "containerStatuses": states } }))
                .unwrap()
        };
        assert!(idle(&pod(&["terminated", "waiting"])));
        assert!(!idle(&pod(&["terminated", "running"])) && !runs(&pod(&["terminated", "running"])));
        assert!(!idle(&pod(&[])), "the pod has no container statuses yet");
        let new = pod_state(&pod(&[]));
        assert_eq!((new.node, new.ip, new.ready, new.deleting, new.restarts), (None, None, false, false, 0));
    }

    #[test]
    fn a_deployment_is_settled_only_when_its_controller_has_seen_the_change() {
        let deployment = |generation: i64, status: Value| -> Deployment {
            from_value(json!({ "metadata": { "name": "d", "generation": generation }, "status": status }))
                .unwrap()
        };
        let one = json!({ "observedGeneration": 2, "replicas": 1, "updatedReplicas": 1, "readyReplicas": 1, "availableReplicas": 1 });
        assert!(is_settled(&deployment(2, one.clone()), 2, 1));
        assert!(!is_settled(&deployment(3, one.clone()), 3, 1), "the controller has not seen generation 3");
        assert!(!is_settled(&deployment(2, one.clone()), 3, 1), "a stale read from another API server");
        assert!(!is_settled(&deployment(2, one), 2, 0));
        let zero = json!({ "observedGeneration": 4 });
        assert!(is_settled(&deployment(4, zero), 4, 0), "zero counts are omitted");
    }
}
