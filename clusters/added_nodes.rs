//! Adds nodes to a user's kind configuration. A new node copies the settings of an existing node, except for
//! node-specific ones such as its name, labels, taints and host ports.

use std::path::Path;

use serde_json::{Value, json};

use crate::{
    kind_config::{JsonPatch, KindConfig, Mount, Node, Patch, Role, UNTAINTED},
    kubernetes::objects::states::ZONE,
};

const INIT: &str = "InitConfiguration";
const JOIN: &str = "JoinConfiguration";
/// The `nodeRegistration` fields and kubelet flags that are specific to one node.
const IDENTITY: [&str; 7] =
    ["name", "taints", "node-labels", "register-with-taints", "node-ip", "hostname-override", "provider-id"];
/// Directories that nodes must not share, not even in part.
const DATABASES: [&str; 3] = ["/var/lib/etcd", "/var/lib/containerd", "/var/lib/kubelet/pods"];
/// Directories that each node writes to. Nodes can share single files in them, but not the directories.
const OWN_FOLDERS: [&str; 4] = ["/etc/kubernetes/pki/etcd", MANIFESTS, "/etc/cni/net.d", "/var/log/pods"];
const MANIFESTS: &str = "/etc/kubernetes/manifests";

impl KindConfig {
    /// Returns a copy with at least these numbers of nodes. If nodes are added, the cluster name gets a
    /// suffix such as `-3c2w`, so that it does not collide with the original cluster.
    ///
    /// Control plane nodes are added up to an odd number, because an even number of etcd members tolerates no
    /// additional failure: <https://etcd.io/docs/v3.5/faq/#why-an-odd-number-of-cluster-members>.
    pub(crate) fn with_nodes(&self, control_planes: usize, workers: usize) -> KindConfig {
        let had_planes = self.of_role(Role::ControlPlane).count();
        let had_workers = self.of_role(Role::Worker).count();
        let planes = if control_planes > had_planes { control_planes | 1 } else { had_planes };
        let workers = workers.max(had_workers);
        let mut config = self.clone();
        if (planes, workers) == (had_planes, had_workers) {
            return config;
        }
        // Pods that need the labels or host ports of the original node must remain schedulable there, but
        // kind removes the control plane taint only in single-node clusters:
        // <https://github.com/kubernetes-sigs/kind/blob/main/pkg/cluster/internal/create/actions/kubeadminit/init.go>.
        if let [only] = &mut config.nodes[..]
            && (!only.labels.is_empty()
                || !only.extra_port_mappings.is_empty()
                || self.patches_mention("node-labels"))
            && !self.patches_mention("\"taints\"")
        {
            only.kubeadm_config_patches.push(Patch(UNTAINTED.to_owned()));
        }
        for (role, missing) in
            [(Role::ControlPlane, planes - had_planes), (Role::Worker, workers - had_workers)]
        {
            for _ in 0..missing {
                let labels =
                    config.emptiest_zone(role).map(|zone| (ZONE.to_owned(), zone)).into_iter().collect();
                config.nodes.push(Node { labels, ..self.new_node(role) });
            }
        }
        config.nodes.sort_by_key(|node| node.role);
        config.name =
            config.name.filter(|name| !name.is_empty()).map(|name| format!("{name}-{planes}c{workers}w"));
        config
    }

    fn of_role(&self, role: Role) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(move |node| node.role == role)
    }

    /// The zone with the fewest nodes of that role, if any node has a zone.
    fn emptiest_zone(&self, role: Role) -> Option<String> {
        let count =
            |zone: &String| self.of_role(role).filter(|node| node.zone().as_ref() == Some(zone)).count();
        self.nodes.iter().filter_map(Node::zone).min_by_key(count)
    }

    /// Builds a node modelled on the first node with this role, or else on the first control plane node. The
    /// ClusterConfiguration and KubeletConfiguration need no copy, because kubeadm passes them to joining
    /// nodes.
    fn new_node(&self, role: Role) -> Node {
        let model = self.of_role(role).next().or(self.nodes.first()).cloned().unwrap_or_default();
        let kind = if model.role == Role::Worker { JOIN } else { INIT };
        let documents = |patches: &[Patch]| {
            Vec::from_iter(patches.iter().flat_map(|patch| patch.documents().unwrap_or_default()))
        };
        let mut merging = documents(&self.kubeadm_config_patches);
        let mut json = self.json_patches.clone();
        // Cluster-wide JoinConfiguration patches apply to the new node anyway.
        if merging.iter().any(|one| one["kind"] == JOIN) || json.iter().any(|one| one.kind == JOIN) {
            merging = Vec::new();
            json = Vec::new();
        }
        merging.extend(documents(&model.kubeadm_config_patches));
        json.extend(model.json_patches);
        let fits = |mount: &Mount| {
            can_share(&mount.container_path)
                && (model.role == role || !mount.container_path.starts_with(MANIFESTS))
        };
        Node {
            role,
            image: model.image,
            extra_mounts: model.extra_mounts.into_iter().filter(fits).collect(),
            kubeadm_config_patches: merging
                .iter()
                .filter(|one| one["kind"] == kind)
                .filter_map(merge_patch_to_join)
                .collect(),
            json_patches: json
                .into_iter()
                .filter(|one| one.kind == kind)
                .filter_map(json_patch_to_join)
                .collect(),
            ..Node::default()
        }
    }
}

fn can_share(mounted: &Path) -> bool {
    !DATABASES.iter().any(|folder| mounted.starts_with(folder))
        && !DATABASES.iter().chain(&OWN_FOLDERS).any(|folder| Path::new(folder).starts_with(mounted))
}

/// Removes the [`IDENTITY`] entries from all or part of `nodeRegistration`. Returns `None` if nothing
/// remains.
fn without_identity(value: &Value) -> Option<Value> {
    let left: Value = match value {
        // Since kubeadm's v1beta4, a flag is a `{name, value}` object.
        Value::Object(flag) if flag.contains_key("value") => {
            return (!IDENTITY.iter().any(|name| value["name"] == *name)).then(|| value.clone());
        }
        Value::Object(fields) => {
            let kept = fields.iter().filter(|(key, _)| !IDENTITY.contains(&key.as_str()));
            kept.filter_map(|(key, field)| Some((key, without_identity(field)?))).collect()
        }
        Value::Array(items) => items.iter().filter_map(without_identity).collect(),
        other => other.clone(),
    };
    (left != json!({}) && left != json!([])).then_some(left)
}

/// Converts a merge patch of an InitConfiguration or JoinConfiguration into a JoinConfiguration patch for
/// another node. Returns `None` if the patch has no shareable settings.
fn merge_patch_to_join(document: &Value) -> Option<Patch> {
    let shared =
        ["nodeRegistration", "patches"].into_iter().filter_map(|key| Some((key, document.get(key)?.clone())));
    let mut patch = without_identity(&shared.collect())?;
    patch["kind"] = json!(JOIN);
    if let Some(version) = document.get("apiVersion") {
        patch["apiVersion"] = version.clone();
    }
    Some(Patch(patch.to_string()))
}

/// Like [`merge_patch_to_join`], for a JSON patch.
fn json_patch_to_join(patch: JsonPatch) -> Option<JsonPatch> {
    let shared = |operation: &Value| {
        let mut path = operation["path"].as_str()?.split('/').skip(1);
        if !matches!(path.next()?, "nodeRegistration" | "patches") || path.any(|key| IDENTITY.contains(&key))
        {
            return None;
        }
        let mut operation = operation.clone();
        if let Some(value) = operation.get_mut("value") {
            *value = without_identity(value)?;
        }
        Some(operation)
    };
    let operations =
        Vec::from_iter(patch.patch.documents().ok()?.first()?.as_array()?.iter().filter_map(shared));
    (!operations.is_empty()).then(|| JsonPatch {
        kind: JOIN.to_owned(),
        patch: Patch(json!(operations).to_string()),
        ..patch
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Profile;

    fn read(fields: &str) -> KindConfig {
        KindConfig::example(fields).unwrap()
    }

    #[test]
    fn added_nodes_share_settings_but_no_ports_labels_or_state() {
        let config = read(
            "nodes:
- image: mine
  labels: {disk: fast}
  extraPortMappings: [{containerPort: 80, hostPort: 80}]
  extraMounts:
  - {hostPath: /a, containerPath: /var/lib/kubelet/config.json}
  - {hostPath: /b, containerPath: /var/lib/kubelet}
  - {hostPath: /c, containerPath: /var/lib/etcd/member}
  kubeadmConfigPatches:
  - |
    kind: InitConfiguration
    skipPhases: [addon/kube-proxy]
    nodeRegistration: {name: a, kubeletExtraArgs: {node-labels: ingress-ready=true, max-pods: '200'}}",
        )
        .with_nodes(2, 1);
        let roles = Vec::from_iter(config.nodes.iter().map(|node| node.role == Role::Worker));
        assert_eq!(roles, [false, false, false, true]);
        let first = &config.nodes[0];
        assert_eq!((first.extra_port_mappings.len(), &*first.kubeadm_config_patches[1].0), (1, UNTAINTED));
        let join = json!({ "nodeRegistration": { "kubeletExtraArgs": { "max-pods": "200" } }, "kind": JOIN });
        let expected = Node {
            image: Some("mine".into()),
            extra_mounts: first.extra_mounts[..1].to_vec(),
            kubeadm_config_patches: vec![Patch(join.to_string())],
            ..Node::default()
        };
        for node in &config.nodes[1..] {
            assert_eq!(*node, Node { role: node.role, ..expected.clone() });
        }
    }

    #[test]
    fn a_worker_follows_the_first_worker_into_the_emptiest_zone() {
        let config = read(
            "nodes:
- labels: {topology.kubernetes.io/zone: a}
- role: worker
  labels: {topology.kubernetes.io/zone: b}
  kubeadmConfigPatchesJSON6902:
  - kind: JoinConfiguration
    patch: |
      - {op: add, path: /nodeRegistration/taints, value: [{key: gpu}]}
      - {op: add, path: /nodeRegistration/kubeletExtraArgs/-, value: {name: node-labels, value: a=b}}
      - {op: add, path: /nodeRegistration/kubeletExtraArgs/-, value: {name: v, value: '4'}}",
        )
        .with_nodes(0, 2);
        let flag = json!({ "name": "v", "value": "4" });
        let kept = json!([{ "op": "add", "path": "/nodeRegistration/kubeletExtraArgs/-", "value": flag }]);
        assert_eq!(config.nodes[2].json_patches[0].patch.documents().unwrap(), [kept]);
        assert_eq!(config.nodes[2].zone().as_deref(), Some("a"));
    }

    #[test]
    fn only_a_cluster_with_added_nodes_is_another_one() {
        for fields in ["nodes: [{}, {}]", "name: dev\nnodes: [{}, {}]"] {
            let profile = Profile::of_kind_config("./kind.yaml", read(fields));
            assert_eq!(profile.with_nodes(2, 0), profile);
            let larger = profile.with_nodes(3, 2);
            assert_eq!(larger.nodes.len(), 5);
            assert!(!larger.is_same_as(&profile) && larger.cluster_name() != profile.cluster_name());
        }
    }
}
