//! A user's kind configuration, which takes the place of a built-in profile.
//!
//! The types mirror kind's `v1alpha4` API:
//! <https://github.com/kubernetes-sigs/kind/blob/main/pkg/apis/config/v1alpha4/types.go>. kind also rejects
//! unknown fields, but its errors omit the file name, and it detects an invalid patch only after creating the
//! nodes.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::Read as _,
    path::{self, PathBuf},
};

use recoup_model::{
    action::Capability,
    cluster::json::items,
    limits,
    yaml::{self, Problem, SuiteError},
};
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use serde_json::Value;

use crate::{
    agent::hash,
    kubernetes::objects::states::{ZONE, parse_minor},
};

/// The repository of kind's own node images.
const NODE_IMAGES: &str = "kindest/node";

/// A patch that removes the taint from the first control plane node, as kind does in a single-node cluster.
pub(crate) const UNTAINTED: &str = "kind: InitConfiguration\nnodeRegistration: {taints: []}";

/// A file for `kind create cluster --config`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct KindConfig {
    kind: ConfigKind,
    api_version: ApiVersion,
    #[serde(default)]
    pub(crate) name: Option<String>,
    /// Sorted with control plane nodes first. kind numbers each role separately, so sorting changes no node
    /// name.
    #[serde(default = "one_node", deserialize_with = "nodes")]
    pub(crate) nodes: Vec<Node>,
    #[serde(default, deserialize_with = "or_default")]
    pub(crate) networking: Networking,
    #[serde(default, deserialize_with = "or_default")]
    feature_gates: BTreeMap<String, bool>,
    #[serde(default, deserialize_with = "or_default")]
    runtime_config: BTreeMap<String, String>,
    #[serde(default, deserialize_with = "or_default")]
    pub(crate) kubeadm_config_patches: Vec<Patch>,
    #[serde(default, rename = "kubeadmConfigPatchesJSON6902", deserialize_with = "or_default")]
    pub(crate) json_patches: Vec<JsonPatch>,
    #[serde(default, deserialize_with = "or_default")]
    containerd_config_patches: Vec<String>,
    #[serde(default, rename = "containerdConfigPatchesJSON6902", deserialize_with = "or_default")]
    containerd_json_patches: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum ConfigKind {
    #[default]
    Cluster,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum ApiVersion {
    #[default]
    #[serde(rename = "kind.x-k8s.io/v1alpha4")]
    V1Alpha4,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Node {
    pub role: Role,
    pub image: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub labels: BTreeMap<String, String>,
    #[serde(deserialize_with = "or_default")]
    pub extra_mounts: Vec<Mount>,
    #[serde(deserialize_with = "or_default")]
    pub extra_port_mappings: Vec<PortMapping>,
    #[serde(deserialize_with = "or_default")]
    pub kubeadm_config_patches: Vec<Patch>,
    #[serde(rename = "kubeadmConfigPatchesJSON6902", deserialize_with = "or_default")]
    pub json_patches: Vec<JsonPatch>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Role {
    #[default]
    ControlPlane,
    Worker,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Mount {
    /// An absolute path. Like kind, recoup resolves a relative path against the working directory, not the
    /// file's directory. See `planCreation` in
    /// <https://github.com/kubernetes-sigs/kind/blob/main/pkg/cluster/internal/providers/docker/provision.go>.
    #[serde(deserialize_with = "absolute")]
    pub host_path: PathBuf,
    pub container_path: PathBuf,
    #[serde(default)]
    pub read_only: bool,
    #[serde(default)]
    pub selinux_relabel: bool,
    pub propagation: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct PortMapping {
    container_port: u16,
    /// -1 lets Docker choose.
    host_port: Option<i32>,
    listen_address: Option<String>,
    protocol: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Networking {
    ip_family: Option<IpFamily>,
    api_server_port: Option<i32>,
    api_server_address: Option<String>,
    pod_subnet: Option<String>,
    service_subnet: Option<String>,
    #[serde(rename = "disableDefaultCNI")]
    pub disable_default_cni: bool,
    kube_proxy_mode: Option<KubeProxyMode>,
    dns_search: Option<Vec<String>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", try_from = "String")]
enum IpFamily {
    Ipv4,
    Dual,
}

impl TryFrom<String> for IpFamily {
    type Error = &'static str;

    fn try_from(text: String) -> Result<IpFamily, &'static str> {
        match &*text {
            "ipv4" => Ok(IpFamily::Ipv4),
            "dual" => Ok(IpFamily::Dual),
            _ => Err("recoup needs nodes with IPv4 addresses: write `ipv4` or `dual`"),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum KubeProxyMode {
    Iptables,
    Ipvs,
    Nftables,
    None,
}

/// A JSON patch of kubeadm's configuration. Without group and version, kind applies it to every version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct JsonPatch {
    pub group: Option<String>,
    pub version: Option<String>,
    pub kind: String,
    pub patch: Patch,
}

/// The text of a patch, as it was written: one or more YAML documents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Patch(pub String);

/// A patch that is not valid YAML.
#[derive(Debug, thiserror::Error)]
#[error("this patch is not valid YAML {}", quote_problems(.0))]
pub(crate) struct InvalidPatch(#[from] SuiteError);

/// Quotes the offending lines, because line numbers within a patch differ from those in its file.
fn quote_problems(SuiteError(problems): &SuiteError) -> String {
    let quoted = problems.iter().map(|one| format!("at `{}`: {}", one.source.trim(), one.message));
    quoted.collect::<Vec<_>>().join("; ")
}

impl TryFrom<String> for Patch {
    type Error = InvalidPatch;

    fn try_from(text: String) -> Result<Patch, InvalidPatch> {
        let patch = Patch(text);
        patch.documents()?;
        Ok(patch)
    }
}

impl Patch {
    /// Parses the documents, split like `splitYAMLDocument` in
    /// <https://github.com/kubernetes-sigs/kind/blob/main/pkg/internal/patch/resource.go>.
    pub fn documents(&self) -> Result<Vec<Value>, SuiteError> {
        let texts = self.0.split("\n---").filter(|text| !text.trim().is_empty());
        texts.map(|text| yaml::parse("patch", text)).collect()
    }

    /// Returns the `kind` and `apiVersion` of each document. A missing field is an empty string.
    fn targets(&self) -> impl Iterator<Item = (String, String)> {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let documents = self.documents().unwrap_or_default().into_iter().filter(Value::is_object);
        documents.map(move |one| (text(&one["kind"]), text(&one["apiVersion"])))
    }

    /// Returns the patch as JSON, which drops its comments.
    fn content(&self) -> String {
        Value::from(self.documents().unwrap_or_default()).to_string()
    }
}

fn one_node() -> Vec<Node> {
    vec![Node::default()]
}

fn nodes<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Node>, D::Error> {
    let mut nodes = Option::<Vec<Node>>::deserialize(from)?.unwrap_or_default();
    nodes.sort_by_key(|node| node.role);
    match nodes.first().map(|node| node.role) {
        None => Ok(one_node()),
        Some(Role::Worker) => {
            Err(D::Error::custom("there is no control plane node: add `- role: control-plane`"))
        }
        Some(_) if nodes.len() > limits::ENTRIES => {
            Err(D::Error::custom(format!("the configuration exceeds the limit of {} nodes", limits::ENTRIES)))
        }
        Some(_) => Ok(nodes),
    }
}

/// Treats `null` as the default value. A section is `null` if all its lines are commented out.
fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(from: D) -> Result<T, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or_default())
}

fn absolute<'de, D: Deserializer<'de>>(from: D) -> Result<PathBuf, D::Error> {
    path::absolute(String::deserialize(from)?).map_err(D::Error::custom)
}

impl KindConfig {
    /// Reads a file, within the limits for suite files.
    ///
    /// # Errors
    /// Returns the first problem, with its location.
    pub fn read(file: &str) -> Result<KindConfig, SuiteError> {
        let unreadable = |error: std::io::Error| Problem::of_file(file, error.to_string());
        // The file is read several times, which a pipe does not allow.
        if !fs::metadata(file).map_err(unreadable)?.is_file() {
            return Err(Problem::of_file(file, "this is not a regular file").into());
        }
        let mut bytes = Vec::new();
        let read =
            File::open(file).and_then(|file| file.take(limits::FILE_BYTES + 1).read_to_end(&mut bytes));
        read.map_err(unreadable)?;
        yaml::parse(file, &yaml::decode(file, &bytes)?)
    }

    /// Returns a hash of the content that ignores the file's path, comments and layout. Clusters store the
    /// hash, so that later runs can decide whether to reuse them.
    pub fn digest(&self) -> String {
        hash(&serde_json::to_vec(self).unwrap_or_default())
    }

    /// Describes the host paths that the configuration mounts, and the custom images that it runs as
    /// privileged containers. For example: `mounts /data`.
    pub fn host_access(&self) -> Vec<String> {
        let is_kinds = |image: &&String| {
            let tag = image.trim_start_matches("docker.io/").strip_prefix(NODE_IMAGES);
            tag.is_some_and(|tag| tag.starts_with([':', '@']))
        };
        let mounts = self.nodes.iter().flat_map(|node| &node.extra_mounts);
        let images = self.nodes.iter().flat_map(|node| &node.image).filter(|image| !is_kinds(image));
        let mounts = mounts.map(|mount| format!("mounts {}", mount.host_path.display()));
        let mut all: Vec<String> =
            mounts.chain(images.map(|image| format!("runs the image {image}"))).collect();
        all.sort();
        all.dedup();
        all
    }

    /// Returns the names of the fields with which the configuration changes the behaviour of Kubernetes.
    pub fn changes(&self) -> Vec<&'static str> {
        let Networking { disable_default_cni, kube_proxy_mode, .. } = self.networking;
        let patches_containerd =
            self.containerd_config_patches.len() + self.containerd_json_patches.len() > 0;
        let fields = [
            ("featureGates", !self.feature_gates.is_empty()),
            ("runtimeConfig", !self.runtime_config.is_empty()),
            ("kubeadmConfigPatches", self.patches().any(|patch| patch.0 != UNTAINTED)),
            ("containerdConfigPatches", patches_containerd),
            ("disableDefaultCNI", disable_default_cni),
            ("kubeProxyMode", kube_proxy_mode.is_some_and(|mode| mode != KubeProxyMode::Iptables)),
        ];
        fields.into_iter().filter(|(_, is_set)| *is_set).map(|(field, _)| field).collect()
    }

    /// The setting that takes a capability away from the cluster, if any. For example, `ipFamily: dual` rules out packet
    /// filters.
    pub fn rules_out(&self, capability: Capability) -> Option<&'static str> {
        match capability {
            Capability::PacketFilter | Capability::SlowNetwork => {
                (self.networking.ip_family == Some(IpFamily::Dual)).then_some("ipFamily: dual")
            }
            Capability::KubeProxy | Capability::ProxyMode => (self.networking.kube_proxy_mode
                == Some(KubeProxyMode::None))
            .then_some("kubeProxyMode: none"),
            Capability::EtcdAccess => self.has_external_etcd().then_some("etcd.external"),
            _ => None,
        }
    }

    fn has_external_etcd(&self) -> bool {
        let adds_it = |operation: &Value| {
            (operation["path"] == "/etcd/external" && operation["value"].is_object())
                || (operation["path"] == "/etcd" && operation["value"]["external"].is_object())
        };
        let mut documents = self.patches().flat_map(|patch| patch.documents().unwrap_or_default());
        documents.any(|patch| patch["etcd"]["external"].is_object() || items(&patch).any(adds_it))
    }

    /// The minor version of Kubernetes in the image tag of the first control plane node, for example 30 for `v1.30.0`.
    pub(crate) fn minor(&self) -> Option<u32> {
        let (_, tag) = self.nodes.first()?.image.as_ref()?.split('@').next()?.rsplit_once(':')?;
        Some(parse_minor(tag)).filter(|minor| tag.starts_with("v1.") && *minor > 0)
    }

    /// Describes each patch that matches no document of the generated kubeadm configuration. kind matches by
    /// `kind` and `apiVersion`, and reports no error for other patches. See `KubeYAML` in
    /// <https://github.com/kubernetes-sigs/kind/blob/main/pkg/internal/patch/kubeyaml.go>.
    pub(crate) fn ignored_patches(&self, generated: &str) -> BTreeSet<String> {
        let of_nodes = self.nodes.iter().flat_map(|node| &node.kubeadm_config_patches);
        let merging = self.kubeadm_config_patches.iter().chain(of_nodes).flat_map(Patch::targets);
        let json = self.json_patches.iter().chain(self.nodes.iter().flat_map(|node| &node.json_patches));
        let json = json.map(|JsonPatch { group, version, kind, .. }| {
            let group = group.iter().filter(|group| !group.is_empty()).map(|group| format!("{group}/"));
            (kind.clone(), group.chain(version.clone()).collect::<String>())
        });
        let known: BTreeMap<String, String> = Patch(generated.to_owned()).targets().collect();
        let ignored = merging.chain(json).filter_map(|(kind, version)| match known.get(&kind) {
            Some(used) if version.is_empty() || version == *used => None,
            Some(used) => Some(format!(
                "the {kind} patch for {version}, because this cluster uses {used}: rewrite the patch for \
                 that version"
            )),
            None if known.is_empty() => None,
            None => {
                let kinds = Vec::from_iter(known.keys().map(String::as_str)).join(", ");
                Some(format!("the patch for the unknown kind {kind:?}: use one of {kinds}"))
            }
        });
        ignored.collect()
    }

    /// Whether a patch of kubeadm's configuration has this text in a key or value.
    pub(crate) fn patches_mention(&self, text: &str) -> bool {
        self.patches().any(|patch| patch.content().contains(text))
    }

    fn patches(&self) -> impl Iterator<Item = &Patch> {
        let of_cluster =
            self.kubeadm_config_patches.iter().chain(self.json_patches.iter().map(|one| &one.patch));
        of_cluster.chain(self.nodes.iter().flat_map(Node::patches))
    }
}

impl Node {
    /// Returns the node's zone, from the kubelet flag `node-labels` or from `labels`.
    pub fn zone(&self) -> Option<String> {
        let patched = self.patches().find_map(|patch| {
            let content = patch.content();
            let (_, zone) = content.split_once(&format!("{ZONE}="))?;
            zone.split([',', '"']).next().map(str::to_owned)
        });
        patched.or_else(|| self.labels.get(ZONE).cloned())
    }

    fn patches(&self) -> impl Iterator<Item = &Patch> {
        self.kubeadm_config_patches.iter().chain(self.json_patches.iter().map(|one| &one.patch))
    }
}

#[cfg(test)]
impl KindConfig {
    /// Parses a configuration with these fields, which start on line 3.
    pub(crate) fn example(fields: &str) -> Result<KindConfig, SuiteError> {
        let text = format!("kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n{fields}\n");
        yaml::parse("kind.yaml", &text)
    }
}

#[cfg(test)]
mod tests {
    use recoup_model::cluster::topology::NodeRole;

    use super::*;

    fn read(fields: &str) -> KindConfig {
        KindConfig::example(fields).unwrap_or_else(|error| panic!("{error}"))
    }

    #[test]
    fn without_nodes_there_is_one_control_plane() {
        for fields in [
            "",
            "nodes:",
            "nodes: []",
            "nodes: [{}]",
            "nodes:\n- labels:\n  extraMounts:",
            "networking:\nfeatureGates:",
        ] {
            assert_eq!(read(fields).nodes, one_node(), "{fields}");
        }
    }

    #[test]
    fn control_planes_come_first_and_zones_from_labels_or_patches() {
        let config = read(
            "nodes:
- {role: worker, labels: {topology.kubernetes.io/zone: a, ingress-ready: true, rack: 1}}
- role: worker
  kubeadmConfigPatches:
  - |
    kind: JoinConfiguration
    nodeRegistration: {kubeletExtraArgs: {node-labels: 'topology.kubernetes.io/zone=b,x=y'}}
- role: control-plane",
        );
        let nodes = crate::Profile::of_kind_config("", config.clone()).nodes;
        let nodes: Vec<_> = nodes.iter().map(|node| (node.role, node.zone.as_deref())).collect();
        let worker = NodeRole::Worker;
        assert_eq!(nodes, [(NodeRole::ControlPlane, None), (worker, Some("a")), (worker, Some("b"))]);
        assert_eq!(config.nodes[1].labels["ingress-ready"], "true");
    }

    #[test]
    fn a_problem_has_its_line_and_fix() {
        for (fields, line, suggested_fix) in [
            ("nodes:\n- role: master", 4, "control-plane"),
            ("name: a\nnodes:\n- role: worker", 5, "add `- role: control-plane`"),
            ("featuregates: {}", 3, "featureGates"),
            ("networking:\n  ipFamily: ipv6", 4, "write `ipv4` or `dual`"),
            ("networking:\n  kubeProxyMode: ebpf", 4, "nftables"),
            ("kubeadmConfigPatches:\n- 'kind: A'\n- 'a: [b'", 5, "not valid YAML"),
            ("nodes:\n- extraMounts:\n  - hostPath: /a", 5, "containerPath"),
        ] {
            let error = KindConfig::example(fields).unwrap_err().to_string();
            assert!(
                error.starts_with(&format!("kind.yaml:{line}:")) && error.contains(suggested_fix),
                "{error}"
            );
        }
    }

    #[test]
    fn only_regular_files_within_the_limit_are_read() {
        let folder = tempfile::tempdir().unwrap();
        let large = folder.path().join("large.yaml");
        fs::write(&large, "#".repeat(1 + limits::FILE_BYTES as usize)).unwrap();
        let error = |path: &path::Path| KindConfig::read(path.to_str().unwrap()).unwrap_err().to_string();
        assert!(error(&large).contains("limit"), "{}", error(&large));
        assert!(error(folder.path()).ends_with("not a regular file"));
    }

    #[test]
    fn the_digest_follows_the_content_and_is_the_same_in_every_release() {
        let digest = read("featureGates: {A: true, B: false}").digest();
        assert_eq!(read("# gates\nfeatureGates:\n  B: false\n  \"A\": true").digest(), digest);
        assert_ne!(read("featureGates: {A: true, B: true}").digest(), digest);
        assert_eq!(&digest[..8], "7e9b44aa", "existing clusters would not be reused");
    }

    #[test]
    fn mounts_and_images_of_others_are_access_to_the_host() {
        let config = read(
            "nodes:
- {image: 'docker.io/kindest/node:v1.34.0', extraMounts: [{hostPath: ./data, containerPath: /data}]}
- {image: 'kindest/node-of-mine:1'}",
        );
        let data = std::env::current_dir().unwrap().join("data");
        let mounts = format!("mounts {}", data.display());
        assert_eq!(config.host_access(), [&mounts, "runs the image kindest/node-of-mine:1"]);
    }

    #[test]
    fn patches_of_another_version_or_an_unknown_kind_are_named() {
        let generated = "apiVersion: k/v4\nkind: Cluster\n---\napiVersion: k/v4\nkind: Init\n";
        for (fields, part) in [
            ("kubeadmConfigPatches: ['{kind: Init}', '{kind: Cluster, apiVersion: k/v4}']", None),
            ("kubeadmConfigPatchesJSON6902: null", None),
            ("kubeadmConfigPatchesJSON6902: [{group: k, version: v4, kind: Init, patch: '[]'}]", None),
            (
                "kubeadmConfigPatchesJSON6902: [{group: k, version: v3, kind: Init, patch: '[]'}]",
                Some("for k/v3"),
            ),
            (
                "nodes: [kubeadmConfigPatches: ['{kind: Init, apiVersion: k/v3}']]",
                Some("this cluster uses k/v4"),
            ),
            ("kubeadmConfigPatches: ['{kind: Inti}']", Some("one of Cluster, Init")),
        ] {
            let said = String::from_iter(read(fields).ignored_patches(generated));
            assert!(part.map_or(said.is_empty(), |part| said.contains(part)), "{fields}: {said}");
        }
    }

    #[test]
    fn settings_rule_out_capabilities() {
        let json_patch = "[{kind: A, patch: '[{op: add, path: /etcd/external, value: {}}]'}]";
        let json_patch = format!("kubeadmConfigPatchesJSON6902: {json_patch}");
        for (fields, capability) in [
            ("networking: {ipFamily: dual}", Capability::PacketFilter),
            ("networking: {kubeProxyMode: none}", Capability::KubeProxy),
            ("kubeadmConfigPatches: ['etcd: {external: {endpoints: [a]}}']", Capability::EtcdAccess),
            (json_patch.as_str(), Capability::EtcdAccess),
        ] {
            assert!(read(fields).rules_out(capability).is_some(), "{fields}");
            assert_eq!(read("").rules_out(capability), None);
        }
    }

    #[test]
    fn the_version_comes_from_the_image_tag() {
        let minor = |image: &str| read(&format!("nodes: [{{image: '{image}'}}]")).minor();
        assert_eq!(minor("kindest/node:v1.30.0@sha256:ab"), Some(30));
        assert_eq!(minor("registry.example.com:5000/node:latest"), None);
    }
}
