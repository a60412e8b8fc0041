//! What the nodes record about their cluster: whether recoup created it, and which undos are pending.
//!
//! These are files in the nodes, because kind cannot label containers. They are read by copying them out, which works
//! on paused and stopped nodes.

use std::{collections::BTreeMap, net::IpAddr};

use futures::future::try_join_all;
use recoup_node::{DIRTY_MARKER, NOTED_UNDOS, OWNED};
use serde::{Deserialize, Serialize};

use super::{
    containers::{Container, control_planes, nodes, token},
    docker::{Docker, failed},
};
use crate::{ClusterError, NotedUndo, Profile, kubernetes::settings::certificates::first_address};

/// The certificate that kubeadm creates for the etcd member on a control plane node.
const PEER_CERTIFICATE: &str = "/etc/kubernetes/pki/etcd/peer.crt";

/// The marker file on every node of a cluster that recoup created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterOwner {
    pub profile: String,
    /// The digest of the user's kind configuration, or `None` for a built-in profile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind_config: Option<String>,
    /// recoup's version.
    pub recoup: String,
    /// Whether all nodes became Ready. If false, the creation is in progress or was interrupted.
    pub complete: bool,
    /// Each node's address when the file was written. Empty if an older recoup wrote it.
    #[serde(default)]
    pub addresses: BTreeMap<String, IpAddr>,
}

impl ClusterOwner {
    pub fn new(profile: &str, complete: bool, containers: &[Container]) -> ClusterOwner {
        ClusterOwner {
            profile: profile.to_owned(),
            kind_config: None,
            recoup: env!("CARGO_PKG_VERSION").to_owned(),
            complete,
            addresses: nodes(containers).map(|node| (node.name.clone(), node.address)).collect(),
        }
    }

    pub fn of(profile: &Profile, complete: bool, containers: &[Container]) -> ClusterOwner {
        let kind_config = profile.kind_config.as_ref().map(|config| config.digest());
        ClusterOwner { kind_config, ..ClusterOwner::new(&profile.name, complete, containers) }
    }

    /// Describes what the cluster was created from, if that differs from `profile`.
    pub fn other_origin(&self, profile: &Profile) -> Option<String> {
        let was = &self.profile;
        let is = &profile.name;
        match (&self.kind_config, &profile.kind_config) {
            (None, None) if was == is => None,
            (Some(digest), Some(config)) if *digest == config.digest() => None,
            (Some(_), Some(_)) if was == is => {
                Some(format!("{was} with different content or a different number of added nodes"))
            }
            _ => Some(format!("profile {was}")),
        }
    }

    pub async fn write(&self, docker: &Docker, containers: &[Container]) -> Result<(), ClusterError> {
        let text = serde_json::to_vec(self).map_err(failed("write the ownership marker"))?;
        let writes = nodes(containers).map(|node| docker.write_file(&node.name, OWNED, &text));
        try_join_all(writes).await.map(drop)
    }

    /// Reads the marker file from the first node that has one.
    pub async fn read(
        docker: &Docker,
        containers: &[Container],
    ) -> Result<Option<ClusterOwner>, ClusterError> {
        for node in nodes(containers) {
            for (_, text) in docker.copy_files(&node.name, OWNED).await? {
                // An unparsable file was not written by recoup, so recoup does not own this cluster.
                if let Ok(owner) = serde_json::from_slice(&text) {
                    return Ok(Some(owner));
                }
            }
        }
        Ok(None)
    }
}

/// Reads the original addresses of the control plane nodes of an adopted cluster from etcd's peer
/// certificates. When a node's address changes, kind updates the static pod manifests but not these
/// certificates:
/// <https://github.com/kubernetes-sigs/kind/blob/main/images/base/files/usr/local/bin/entrypoint>.
pub async fn certified_addresses(
    docker: &Docker,
    containers: &[Container],
) -> Result<BTreeMap<String, IpAddr>, ClusterError> {
    let mut addresses = BTreeMap::new();
    for node in control_planes(containers) {
        let files = docker.copy_files(&node.name, PEER_CERTIFICATE).await?;
        let address = files.first().and_then(|(_, pem)| first_address(pem));
        addresses.extend(address.map(|address| (node.name.clone(), address)));
    }
    Ok(addresses)
}

/// Describes the running nodes whose address changed since the cluster was created. Docker assigns addresses
/// in the order in which containers start, so a Docker restart may swap them. Certificates and etcd's peer
/// URLs then still contain the old addresses.
pub fn describe_moved_nodes(created: &BTreeMap<String, IpAddr>, containers: &[Container]) -> Option<String> {
    let moved = nodes(containers).filter(|node| node.running).filter_map(|node| {
        let old = created.get(&node.name).filter(|old| !node.has_address(**old))?;
        Some(format!("the address of {} is {} and was {old} when it was created", node.name, node.address))
    });
    let moved: Vec<String> = moved.collect();
    (!moved.is_empty()).then(|| moved.join(", "))
}

/// Returns the reason why the cluster is dirty, if a maintenance procedure marked it as unsafe to reuse.
pub async fn dirty_reason(docker: &Docker, containers: &[Container]) -> Result<Option<String>, ClusterError> {
    for node in control_planes(containers) {
        if let Some((_, why)) = docker.copy_files(&node.name, DIRTY_MARKER).await?.pop() {
            return Ok(Some(format!("is marked as dirty: {}", String::from_utf8_lossy(&why))));
        }
    }
    Ok(None)
}

/// Whether recoup created the cluster and saw all its nodes become Ready.
pub async fn is_complete(docker: &Docker, containers: &[Container]) -> Result<bool, ClusterError> {
    Ok(ClusterOwner::read(docker, containers).await?.is_some_and(|owner| owner.complete))
}

/// Keeps `recoup heal` from deleting an adopted cluster whose creation by recoup was interrupted.
pub async fn keep(docker: &Docker, cluster: &str) -> Result<(), ClusterError> {
    let containers = docker.containers(cluster).await?;
    match complete_owner(ClusterOwner::read(docker, &containers).await?, &containers) {
        Some(owner) => owner.write(docker, &containers).await,
        None => Ok(()),
    }
}

/// Returns the marker that declares the cluster complete. Returns `None` if the cluster is already complete,
/// or if recoup did not create it.
fn complete_owner(found: Option<ClusterOwner>, containers: &[Container]) -> Option<ClusterOwner> {
    token(containers)?;
    let owner = found.unwrap_or_else(|| ClusterOwner::new("", false, containers));
    (!owner.complete).then_some(ClusterOwner { complete: true, ..owner })
}

/// The pending undos of all nodes.
pub async fn noted_undos(docker: &Docker, cluster: &str) -> Result<Vec<NotedUndo>, ClusterError> {
    let containers = docker.containers(cluster).await?;
    let read = nodes(&containers).map(|node| async move {
        let files = docker.copy_files(&node.name, NOTED_UNDOS).await?;
        let notes = files.into_iter().filter_map(|(name, text)| NotedUndo::read(&node.name, &name, &text));
        Ok::<_, ClusterError>(notes.collect::<Vec<NotedUndo>>())
    });
    let found = try_join_all(read).await?;
    if found.is_empty() {
        return Err(ClusterError::NoSuchCluster(cluster.to_owned()));
    }
    Ok(found.into_iter().flatten().collect())
}

#[cfg(test)]
mod tests {
    use recoup_model::{action::NodeAction, cluster::topology::NodeRole};

    use super::*;
    use crate::{Note, kind_config::KindConfig};

    #[test]
    fn running_nodes_with_other_addresses_have_moved() {
        let node = |name: &str, last| Container::example(name, Some(NodeRole::Worker), [172, 18, 0, last]);
        let created = [node("a", 2), node("b", 3)];
        let owner = ClusterOwner::new("single", true, &created);
        assert_eq!(describe_moved_nodes(&owner.addresses, &created), None);
        let stopped = Container { running: false, ..node("b", 0) };
        assert_eq!(describe_moved_nodes(&owner.addresses, &[created[0].clone(), stopped]), None);
        let on_two_networks = Container { other_addresses: vec![created[1].address], ..node("b", 9) };
        assert_eq!(describe_moved_nodes(&owner.addresses, &[created[0].clone(), on_two_networks]), None);
        assert_eq!(
            describe_moved_nodes(&owner.addresses, &[node("a", 3), created[1].clone()]).as_deref(),
            Some("the address of a is 172.18.0.3 and was 172.18.0.2 when it was created")
        );
        let older: ClusterOwner =
            serde_json::from_str(r#"{"profile": "single", "recoup": "0.1.0", "complete": true}"#).unwrap();
        assert_eq!(describe_moved_nodes(&older.addresses, &created), None);
    }

    #[test]
    fn a_cluster_is_reused_for_the_same_content_at_any_path() {
        let file = |path, fields| Profile::of_kind_config(path, KindConfig::example(fields).unwrap());
        let owner = ClusterOwner::of(&file("./a.yaml", "featureGates: {A: true}"), true, &[]);
        assert_eq!(owner.other_origin(&file("./b.yaml", "featureGates: {A: true}")), None);
        assert_eq!(
            owner.other_origin(&file("./a.yaml", "")).unwrap(),
            "./a.yaml with different content or a different number of added nodes"
        );
        let single = Profile::load("single").unwrap();
        assert_eq!(owner.other_origin(&single).unwrap(), "profile ./a.yaml");
        let released: ClusterOwner =
            serde_json::from_str(r#"{"profile": "single", "recoup": "0.1.0", "complete": true}"#).unwrap();
        assert_eq!(released.other_origin(&single), None);
        assert!(released.other_origin(&Profile::load("ha").unwrap()).is_some());
        assert!(released.other_origin(&file("./a.yaml", "")).is_some());
    }

    /// Otherwise `recoup heal` would delete the adopted cluster.
    #[test]
    fn an_adopted_cluster_whose_creation_was_interrupted_counts_as_complete() {
        let node = Container::example("a", Some(NodeRole::ControlPlane), [172, 18, 0, 2]);
        let own = [Container { token: Some("t-1".into()), ..node.clone() }];
        let begun = ClusterOwner::new("ha", false, &own);
        let complete = ClusterOwner { complete: true, ..begun.clone() };
        assert_eq!(complete_owner(Some(begun), &own), Some(complete.clone()));
        assert!(complete_owner(None, &own).is_some_and(|owner| owner.complete));
        assert_eq!(complete_owner(Some(complete), &own), None);
        assert_eq!(complete_owner(None, &[node]), None, "somebody else created it");
    }

    #[test]
    fn notes_are_read_except_half_written_ones_and_those_of_other_versions_are_named() {
        let written = serde_json::to_vec(&Note::new(2, &NodeAction::Unpause)).unwrap();
        let undo = NotedUndo::read("n", "run-7.json", &written).unwrap();
        assert_eq!(undo.id, "run-7");
        assert_eq!(undo.note.map(|note| (note.step, note.undo)), Some((2, NodeAction::Unpause)));
        let later = br#"{"recoup": "9.0", "step": 1, "undo": {"do": "unknown"}}"#;
        assert_eq!(NotedUndo::read("n", "run-8.json", later).unwrap().note, None);
        assert_eq!(NotedUndo::read("n", "run-9.json.new", &written), None);
    }
}
