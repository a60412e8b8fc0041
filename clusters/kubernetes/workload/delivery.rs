//! Runs recoup's pods without a registry. The node agent is split into immutable ConfigMaps, and a small loader joins
//! and verifies the parts in an image that every node already has.
//!
//! A kubelet caches an immutable ConfigMap for as long as a pod uses it, so new pods and restarted containers do not
//! need the API more than they otherwise would. The volume is a tmpfs and not an `emptyDir`, which would block
//! `kubectl drain`.

use std::{collections::BTreeMap, time::Duration};

use k8s_openapi::{
    ByteString,
    api::core::v1::{Node, Pod, PodSpec},
};
use recoup_model::cluster::observation::Conn;
use recoup_node::WORKLOAD_PROGRAM;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    architecture,
    names::{MANAGED_BY, Manifest, core, pods_in},
};
use crate::{
    ClusterError,
    agent::{self, LOADER, architecture_of, hash},
    kubernetes::{
        client::{
            api::{REQUEST_TIMEOUT, Server},
            http::{Call, METADATA_ONLY},
        },
        objects::states::{name, node_of},
    },
};

/// The label of the ConfigMaps.
pub const LABEL: &str = "recoup.dev/binary";
/// The mount point of the ConfigMaps in each container.
const FOLDER: &str = "/recoup-binary";
/// The size of a part. In base64, it stays below 1 MiB, which is the default limit of nginx in front of an API server.
const PART_BYTES: usize = 760 << 10;
/// The loader reads the parts `a` to `z`.
const MAX_PARTS: usize = 26;
/// The timeout for uploading one part.
const UPLOAD_LIMIT: Duration = Duration::from_secs(30);
/// A node's status lists only its largest images, by default this many.
const LISTED_IMAGES: usize = 50;

/// The reason why recoup cannot deliver its binary to a cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeliveryError {
    #[error("the nodes have the architecture {nodes}, but recoup's loader is for {loader}")]
    Architecture { nodes: String, loader: &'static str },
    #[error("this build of recoup has no loader that fits into a ConfigMap")]
    NoLoader,
    #[error("recoup's binary for the nodes is unreadable, or too large for {MAX_PARTS} ConfigMaps")]
    Binary,
    #[error("recoup found no image that every node has")]
    NoImage,
}

/// The files that the pods mount.
pub struct Payload {
    /// The content by file name.
    files: BTreeMap<String, Vec<u8>>,
    /// The SHA-256 of the node agent.
    checksum: String,
}

impl Payload {
    /// The node agent and its loader, if they can run on these nodes.
    pub fn for_nodes(nodes: &[Node]) -> Result<Payload, DeliveryError> {
        if LOADER.is_empty() || LOADER.len() > PART_BYTES {
            return Err(DeliveryError::NoLoader);
        }
        let loader: &'static str = architecture_of(LOADER);
        let mut architectures = nodes.iter().filter_map(architecture::of).chain([agent::architecture()]);
        if let Some(other) = architectures.find(|other| *other != loader) {
            return Err(DeliveryError::Architecture { nodes: other.to_owned(), loader });
        }
        let binary = agent::program().ok().filter(|binary| binary.len() <= MAX_PARTS * PART_BYTES);
        Ok(Payload::new(LOADER, &binary.ok_or(DeliveryError::Binary)?))
    }

    fn new(loader: &[u8], binary: &[u8]) -> Payload {
        let parts = ('a'..='z').map(String::from).zip(binary.chunks(PART_BYTES).map(<[u8]>::to_vec));
        let files = parts.chain([(WORKLOAD_PROGRAM.to_owned(), loader.to_vec())]).collect();
        Payload { files, checksum: hash(binary) }
    }

    /// The name of the ConfigMap of a file. It differs between versions, because the ConfigMaps are immutable.
    fn config_map(&self, file: &str) -> String {
        format!("binary-{}-{file}", &self.checksum[..10])
    }

    /// The path of the loader in a container.
    pub fn command() -> String {
        format!("{FOLDER}/{WORKLOAD_PROGRAM}")
    }

    /// Creates the ConfigMaps that do not exist yet.
    pub async fn upload(&self, lb: &Server, deadline: Instant) -> Result<(), ClusterError> {
        for (file, content) in &self.files {
            let name: String = self.config_map(file);
            let path = format!("{}/{name}", core("configmaps"));
            if lb.call(Conn::Reused, Call::get(&path).accept(METADATA_ONLY), REQUEST_TIMEOUT).await.is_ok() {
                continue;
            }
            let object = json!({
                "apiVersion": "v1", "kind": "ConfigMap", "immutable": true,
                "metadata": { "name": name, "labels": { (MANAGED_BY.0): MANAGED_BY.1, (LABEL): "true" } },
                "binaryData": { (file): ByteString(content.clone()) },
            });
            Manifest { path, object }.apply_with_limit(lb, UPLOAD_LIMIT, deadline).await?;
        }
        Ok(())
    }

    /// Mounts the files in the only container of a pod's spec.
    pub fn mount_in(&self, spec: &mut Value) {
        let sources = self.files.keys().map(|file| json!({ "configMap": { "name": self.config_map(file) } }));
        spec["volumes"] = json!([{ "name": "binary", "projected": { "defaultMode": 0o555, "sources": Value::from_iter(sources) } }]);
        let container: &mut Value = &mut spec["containers"][0];
        container["volumeMounts"] = json!([{ "name": "binary", "mountPath": FOLDER, "readOnly": true }]);
        if let Some(variables) = container["env"].as_array_mut() {
            variables.push(json!({ "name": "RECOUP_PARTS", "value": FOLDER }));
            variables.push(json!({ "name": "RECOUP_CHECKSUM", "value": self.checksum }));
        }
    }
}

/// Finds an image that all of the nodes have, and that the kubelets do not remove.
pub async fn find_common_image(lb: &Server, nodes: &[Node]) -> Result<String, DeliveryError> {
    if let Some(image) = pause_image(nodes) {
        return Ok(image);
    }
    // Only the pods of DaemonSets have this label. Some distributions run none in kube-system.
    for path in [pods_in("kube-system"), "/api/v1/pods?labelSelector=pod-template-generation".to_owned()] {
        let pods: Vec<Pod> = lb.list(path, REQUEST_TIMEOUT).await.unwrap_or_default();
        if let Some(image) = daemon_image(nodes, &pods) {
            return Ok(image);
        }
    }
    Err(DeliveryError::NoImage)
}

/// The image of the pod sandboxes. It is small, so a node with many images does not list it.
fn pause_image(nodes: &[Node]) -> Option<String> {
    let lists: Vec<(Vec<&String>, bool)> = (nodes.iter())
        .map(|node| {
            let images = node.status.as_ref().and_then(|status| status.images.as_deref()).unwrap_or_default();
            (
                images.iter().flat_map(|image| image.names.iter().flatten()).collect(),
                images.len() >= LISTED_IMAGES,
            )
        })
        .collect();
    let is_pause = |image: &&&String| {
        let last: &str = image.rsplit('/').next().unwrap_or_default();
        last.split([':', '@']).next().is_some_and(|name| name.split('-').any(|word| word == "pause"))
    };
    let is_everywhere =
        |image: &&&String| lists.iter().all(|(names, is_truncated)| *is_truncated || names.contains(image));
    let candidates = lists.iter().flat_map(|(names, _)| names).filter(is_pause).filter(is_everywhere);
    // Admission policies often reject a reference without a tag.
    candidates.min_by_key(|image| image.contains('@')).map(|image| (*image).clone())
}

/// An image that runs on every node, and that needs no pull secret.
fn daemon_image(nodes: &[Node], pods: &[Pod]) -> Option<String> {
    let mut users: BTreeMap<&String, Vec<&str>> = BTreeMap::new();
    for pod in pods
        .iter()
        .filter(|pod| pod.status.as_ref().and_then(|status| status.phase.as_deref()) == Some("Running"))
    {
        // OpenShift gives every pod such a Secret for its internal registry.
        let is_public = |spec: &&PodSpec| {
            spec.image_pull_secrets.iter().flatten().all(|secret| secret.name.contains("-dockercfg-"))
        };
        let spec = pod.spec.iter().filter(is_public);
        for image in spec.flat_map(|spec| &spec.containers).filter_map(|container| container.image.as_ref()) {
            users.entry(image).or_default().extend(node_of(pod));
        }
    }
    let is_everywhere =
        |on: &[&str]| !nodes.is_empty() && nodes.iter().all(|node| on.contains(&name(&node.metadata)));
    users.into_iter().find(|(_, on)| is_everywhere(on)).map(|(image, _)| image.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str, images: &[&str]) -> Node {
        let images = Vec::from_iter(images.iter().map(|image| json!({ "names": [image] })));
        serde_json::from_value(json!({ "metadata": { "name": name }, "status": { "images": images } }))
            .unwrap()
    }

    #[test]
    fn the_pause_image_is_used_if_every_node_has_it_or_has_too_many_images_to_tell() {
        let first = node("a", &["r/pauser:1", "r/pause@sha256:0", "r/pause:3.9", "r/pause:3.10"]);
        let of = |other: &[&str]| pause_image(&[first.clone(), node("b", other)]);
        assert_eq!(of(&["r/pauser:1", "r/pause@sha256:0", "r/pause:3.10"]).unwrap(), "r/pause:3.10");
        assert_eq!(of(&["r/large:1"; LISTED_IMAGES]).unwrap(), "r/pause:3.9");
        assert_eq!(of(&["r/pauser:1"]), None);
    }

    #[test]
    fn otherwise_the_image_of_a_daemon_on_all_nodes_is_used() {
        let pod = |node: &str, image: &str, secrets: Value| -> Pod {
            let spec = json!({ "nodeName": node, "imagePullSecrets": secrets, "containers": [{ "name": "c", "image": image }] });
            serde_json::from_value(json!({ "spec": spec, "status": { "phase": "Running" } })).unwrap()
        };
        let nodes = [node("a", &[]), node("b", &[])];
        let mut pods = vec![pod("a", "dns", json!([])), pod("a", "proxy", json!([]))];
        pods.extend(["a", "b"].map(|node| pod(node, "private", json!([{ "name": "s" }]))));
        assert_eq!(daemon_image(&nodes, &pods), None);
        pods.push(pod("b", "proxy", json!([])));
        assert_eq!(daemon_image(&nodes, &pods).unwrap(), "proxy");
    }

    #[test]
    fn nodes_of_another_architecture_are_rejected() {
        let other = json!({ "metadata": { "labels": { (architecture::LABEL): "s390x" } } });
        let error = Payload::for_nodes(&[serde_json::from_value(other).unwrap()]).err().unwrap();
        assert!(error.to_string().starts_with("the nodes have the architecture s390x"), "{error}");
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn the_loader_runs_the_binary_only_if_its_checksum_is_right() {
        use std::{fs, process::Command};

        let payload = Payload::for_nodes(&[]).unwrap();
        let dir = tempfile::tempdir().unwrap();
        for (file, content) in &payload.files {
            fs::write(dir.path().join(format!("{file}.new")), content).unwrap();
            // A separate process writes the executable, because a forked test could hold it open for writing.
            let install = ["-m755", &format!("{file}.new"), file];
            assert!(
                Command::new("install").args(install).current_dir(dir.path()).status().unwrap().success()
            );
        }
        let run = || {
            let mut loader = Command::new(dir.path().join(WORKLOAD_PROGRAM));
            loader
                .arg("alive")
                .env("RECOUP_PARTS", dir.path())
                .env("RECOUP_CHECKSUM", &payload.checksum)
                .output()
                .unwrap()
        };
        assert!(run().status.success(), "{:?}", run());
        let mut damaged = payload.files["b"].clone();
        damaged[0] ^= 1;
        fs::write(dir.path().join("b"), damaged).unwrap();
        assert!(!run().status.success() && String::from_utf8_lossy(&run().stderr).contains("wrong checksum"));
    }
}
