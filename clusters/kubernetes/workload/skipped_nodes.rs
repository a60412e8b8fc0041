//! Finds the nodes on which recoup's pods cannot run. Experiments report these nodes and skip them.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Node;
use recoup_model::cluster::topology::NodeRole;
use serde_json::{Value, json};

use super::architecture;
use crate::{
    agent,
    kubernetes::objects::states::{label, name, ready_condition, role},
};

/// The labels of nodes that cannot run the Linux pods of a DaemonSet, as key, value and reason.
const LABELS: [(&str, &str, &str); 3] = [
    ("kubernetes.io/os", "windows", "it runs Windows"),
    ("eks.amazonaws.com/compute-type", "fargate", "it is a Fargate node"),
    ("type", "virtual-kubelet", "it is a virtual node"),
];
/// A node whose kubelet has not reported for this long is skipped. No injected fault and no reboot takes this
/// long.
const SILENT: SignedDuration = SignedDuration::from_mins(15);

/// The skipped nodes, each with the reason.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SkippedNodes(Vec<(String, Reason)>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Reason {
    /// One of [`LABELS`].
    Label(&'static str),
    Architecture(String),
    NoHost,
    Silent,
}

impl SkippedNodes {
    /// Finds the nodes to skip among `nodes`. `has_host` returns false if the provider knows that no host
    /// exists for a Node object.
    pub fn find(nodes: &[Node], has_host: impl Fn(&Node) -> bool, now: Timestamp) -> SkippedNodes {
        let unusable = |node: &Node| {
            by_label(node)
                .map(Reason::Label)
                .or_else(|| (!has_host(node)).then_some(Reason::NoHost))
                .or_else(|| without_kubelet(node, now))
        };
        // If no node has recoup's architecture, the user may have built the image on another host, so no node
        // is skipped for its architecture.
        let any_fits = nodes
            .iter()
            .any(|node| architecture::of(node) == Some(agent::architecture()) && unusable(node).is_none());
        let reason = |node: &Node| {
            let other = architecture::foreign(node).filter(|_| any_fits);
            unusable(node).or_else(|| other.map(|other| Reason::Architecture(other.to_owned())))
        };
        SkippedNodes(
            nodes.iter().filter_map(|node| Some((name(&node.metadata).to_owned(), reason(node)?))).collect(),
        )
    }

    /// Whether `node` is skipped.
    pub fn has(&self, node: &str) -> bool {
        self.0.iter().any(|(name, _)| name == node)
    }

    /// Whether `node` is skipped only because its kubelet has stopped reporting. The node's host may still be
    /// running.
    pub fn is_silent(&self, node: &str) -> bool {
        self.0.iter().any(|(name, reason)| name == node && *reason == Reason::Silent)
    }

    /// Whether `node` is a Node object that no host stands behind.
    pub fn lacks_host(&self, node: &str) -> bool {
        self.0.iter().any(|(name, reason)| name == node && *reason == Reason::NoHost)
    }

    /// Removes the skipped nodes from `nodes`. Nodes that joined later are also removed if they have the same
    /// labels.
    pub fn remove_from(&self, nodes: &mut Vec<Node>) {
        let names: BTreeSet<&str> = self.0.iter().map(|(name, _)| name.as_str()).collect();
        let architectures = self.architectures();
        nodes.retain(|node| {
            let is_foreign = architecture::of(node).is_some_and(|found| architectures.contains(found));
            !names.contains(name(&node.metadata)) && by_label(node).is_none() && !is_foreign
        });
    }

    /// Whether a node of the history is skipped, by its name or its labels.
    pub fn excludes(&self, node: &recoup_model::history::ObjectState) -> bool {
        self.has(&node.name) || self.labels().any(|(key, value)| node.labels.has(key, value))
    }

    /// The path that lists the nodes, with a selector that excludes the nodes that are skipped by label.
    /// These may be nearly all nodes of a large cluster. [`remove_from`](Self::remove_from) removes the other
    /// skipped nodes.
    pub fn list_path(&self) -> String {
        if self.0.is_empty() {
            return "/api/v1/nodes".to_owned();
        }
        let unequal = self.labels().map(|(key, value)| format!("{}!%3D{value}", key.replace('/', "%2F")));
        format!("/api/v1/nodes?labelSelector={}", unequal.collect::<Vec<_>>().join(","))
    }

    /// The keys and values of the labels that cause a node to be skipped.
    fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        let architectures = self.architectures().into_iter().map(|other| (architecture::LABEL, other));
        LABELS.into_iter().map(|(key, value, _)| (key, value)).chain(architectures)
    }

    /// Whether a node is skipped because of the entry of [`LABELS`] with this key.
    fn has_label(&self, key: &str) -> bool {
        LABELS.into_iter().any(|(known, _, why)| {
            known == key && self.0.iter().any(|(_, reason)| *reason == Reason::Label(why))
        })
    }

    /// The architectures whose nodes are skipped.
    fn architectures(&self) -> BTreeSet<&str> {
        let found = self.0.iter().filter_map(|(_, reason)| match reason {
            Reason::Architecture(other) => Some(other.as_str()),
            Reason::Label(_) | Reason::NoHost | Reason::Silent => None,
        });
        found.collect()
    }

    /// Returns one message for each reason why nodes are skipped.
    pub fn describe(&self) -> Vec<String> {
        let mut reasons: Vec<&Reason> = Vec::new();
        for (_, reason) in &self.0 {
            if !reasons.contains(&reason) {
                reasons.push(reason);
            }
        }
        let describe = |reason: &Reason| {
            let names = self.0.iter().filter(|(_, other)| other == reason).map(|(name, _)| name.as_str());
            let names: Vec<&str> = names.collect();
            let why = match reason {
                Reason::Label(why) => (*why).to_owned(),
                Reason::Architecture(other) => {
                    format!("recoup's image does not support its architecture, {other}")
                }
                Reason::NoHost => "its Node object has no host".to_owned(),
                Reason::Silent => format!("its kubelet has not reported for more than {SILENT:#}"),
            };
            let more = if names.len() > 1 {
                format!(" (also applies to {} more)", names.len() - 1)
            } else {
                String::new()
            };
            format!("node {} is skipped, because {why}{more}", names[0])
        };
        reasons.into_iter().map(describe).collect()
    }

    /// Adds a node affinity that keeps a pod, or the pods of a Deployment or DaemonSet, off the skipped
    /// nodes. Other objects are not modified.
    pub fn keep_off(&self, object: &mut Value) {
        let path = if object["kind"] == "Pod" { "/spec" } else { "/spec/template/spec" };
        let Some(spec) = object.pointer_mut(path).filter(|_| !self.0.is_empty()) else { return };
        let required =
            &mut spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
        let mut term = required["nodeSelectorTerms"][0].clone();
        let not = |key: &str, value: &str| json!({ "key": key, "operator": "NotIn", "values": [value] });
        let mut labels = term["matchExpressions"].as_array().cloned().unwrap_or_default();
        // GKE Autopilot rejects an affinity on the labels of other vendors.
        let needed =
            self.labels().filter(|(key, _)| key.starts_with("kubernetes.io/") || self.has_label(key));
        labels.extend(needed.map(|(key, value)| not(key, value)));
        term["matchExpressions"] = labels.into();
        let named = self.0.iter().filter(|(_, reason)| matches!(reason, Reason::NoHost | Reason::Silent));
        // A field selector takes one value.
        term["matchFields"] = named.map(|(name, _)| not("metadata.name", name)).collect();
        required["nodeSelectorTerms"] = json!([term]);
    }
}

fn by_label(node: &Node) -> Option<&'static str> {
    let found = LABELS.iter().find(|(key, value, _)| label(&node.metadata, key) == Some(value));
    found.map(|(.., why)| *why)
}

/// Detects a node without a working kubelet. A kubelet reports its version when it registers, so a Node
/// without a version has no host. An unresponsive control plane node is never skipped, because it makes the
/// cluster unhealthy.
fn without_kubelet(node: &Node, now: Timestamp) -> Option<Reason> {
    let status = node.status.as_ref()?;
    if status.node_info.as_ref().is_some_and(|info| info.kubelet_version.is_empty()) {
        return Some(Reason::NoHost);
    }
    let ready = ready_condition(node)?;
    let is_silent =
        ready.status == "Unknown" && now.duration_since(ready.last_transition_time.as_ref()?.0) > SILENT;
    (is_silent && role(node) == NodeRole::Worker).then_some(Reason::Silent)
}

#[cfg(test)]
mod tests {
    use serde_json::from_value;

    use super::*;

    fn node(name: &str, labels: Value, version: &str, ready: &str, since: &str) -> Node {
        let ready = json!({ "type": "Ready", "status": ready, "lastTransitionTime": format!("2026-01-01T{since}:00Z") });
        let status = json!({ "nodeInfo": { "kubeletVersion": version }, "conditions": [ready] });
        from_value(json!({ "metadata": { "name": name, "labels": labels }, "status": status })).unwrap()
    }

    fn labelled(name: &str, key: &str, value: &str) -> Node {
        node(name, json!({ key: value }), "v1.34.3", "True", "01:00")
    }

    fn find(nodes: &[Node]) -> SkippedNodes {
        SkippedNodes::find(
            nodes,
            |node| name(&node.metadata) != "removed",
            "2026-01-01T12:00:00Z".parse().unwrap(),
        )
    }

    #[test]
    fn nodes_that_cannot_run_recoups_pods_are_named_with_the_reason() {
        let plane = json!({ "node-role.kubernetes.io/control-plane": "" });
        let nodes = [
            labelled("x86", "kubernetes.io/arch", "amd64"),
            labelled("arm", "kubernetes.io/arch", "arm64"),
            labelled("z", "kubernetes.io/arch", "s390x"),
            labelled("win", "kubernetes.io/os", "windows"),
            labelled("f1", "eks.amazonaws.com/compute-type", "fargate"),
            labelled("f2", "eks.amazonaws.com/compute-type", "fargate"),
            node("ghost", json!({}), "", "Unknown", "11:59"),
            labelled("removed", "a", "b"),
            node("dead", json!({}), "v1.34.3", "Unknown", "11:00"),
            node("restarting", json!({}), "v1.34.3", "Unknown", "11:55"),
            node("plane", plane, "v1.34.3", "Unknown", "11:00"),
        ];
        let skipped_nodes = find(&nodes);
        let mut others = nodes.to_vec();
        skipped_nodes.remove_from(&mut others);
        let others: Vec<&str> = others.iter().map(|node| name(&node.metadata)).collect();
        assert_eq!(others[1..], ["restarting", "plane"], "and the node of this architecture");
        let expected = [
            "node z is skipped, because recoup's image does not support its architecture, s390x",
            "node win is skipped, because it runs Windows",
            "node f1 is skipped, because it is a Fargate node (also applies to 1 more)",
            "node ghost is skipped, because its Node object has no host (also applies to 1 more)",
            "node dead is skipped, because its kubelet has not reported for more than 15m",
        ];
        assert_eq!(skipped_nodes.describe()[1..], expected);
        assert!(skipped_nodes.is_silent("dead") && !skipped_nodes.is_silent("ghost"));
        assert_eq!(find(&nodes[2..3]), SkippedNodes::default(), "the image was built on another host");
    }

    #[test]
    fn the_server_is_not_asked_for_nodes_that_a_label_leaves_out() {
        let own = labelled("own", architecture::LABEL, agent::architecture());
        assert_eq!(find(std::slice::from_ref(&own)).list_path(), "/api/v1/nodes");
        let path = find(&[own, labelled("z", architecture::LABEL, "s390x")]).list_path();
        assert!(path.starts_with("/api/v1/nodes?labelSelector=kubernetes.io%2Fos!%3Dwindows,"), "{path}");
        assert!(path.ends_with(",kubernetes.io%2Farch!%3Ds390x"), "{path}");
    }

    #[test]
    fn pods_stay_off_these_nodes_and_keep_their_own_affinity() {
        let own = json!({ "key": "worker", "operator": "Exists" });
        let terms = json!({ "nodeSelectorTerms": [{ "matchExpressions": [own] }] });
        let affinity = json!({ "nodeAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": terms } });
        let before = json!({ "kind": "Pod", "spec": { "affinity": affinity } });
        let mut pod = before.clone();
        SkippedNodes::default().keep_off(&mut pod);
        assert_eq!(pod, before);
        find(&[labelled("removed", "a", "b")]).keep_off(&mut pod);
        let path =
            "/spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms/0";
        let term = pod.pointer(path).unwrap();
        assert_eq!(
            (&term["matchExpressions"][0], &term["matchExpressions"][1]["values"]),
            (&own, &json!(["windows"]))
        );
        assert_eq!(
            term["matchFields"],
            json!([{ "key": "metadata.name", "operator": "NotIn", "values": ["removed"] }])
        );
    }

    #[test]
    fn a_windows_node_of_recoups_architecture_does_not_leave_out_all_others() {
        let labels = json!({ "kubernetes.io/os": "windows", (architecture::LABEL): agent::architecture() });
        let windows = node("win", labels, "v1.34.3", "True", "01:00");
        let skipped_nodes = find(&[windows, labelled("z", architecture::LABEL, "s390x")]);
        assert!(skipped_nodes.has("win") && !skipped_nodes.has("z"));
    }

    #[test]
    fn later_nodes_of_an_architecture_that_is_skipped_get_no_pods_either() {
        let of = |name: &str, found: &str| labelled(name, architecture::LABEL, found);
        let skipped_nodes = find(&[of("own", agent::architecture()), of("z", "s390x")]);
        let mut later = vec![of("new", "s390x"), of("fits", agent::architecture())];
        skipped_nodes.remove_from(&mut later);
        assert_eq!(later, [of("fits", agent::architecture())]);
        let mut pod = json!({ "kind": "Pod", "spec": {} });
        skipped_nodes.keep_off(&mut pod);
        let required =
            &pod["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
        let term = &required["nodeSelectorTerms"][0];
        let expected = json!({ "key": "kubernetes.io/arch", "operator": "NotIn", "values": ["s390x"] });
        assert_eq!((&term["matchExpressions"][1], &term["matchFields"]), (&expected, &json!([])));
    }

    #[test]
    fn the_affinity_names_a_vendors_label_only_if_a_node_has_it() {
        let mut pod = json!({ "kind": "Pod", "spec": {} });
        find(&[labelled("virtual", "type", "virtual-kubelet")]).keep_off(&mut pod);
        let text = pod.to_string();
        assert!(text.contains("virtual-kubelet") && !text.contains("fargate"), "{text}");
    }
}
