//! Cluster topologies: the built-in profiles from clusters/profiles, and users' kind configurations.

use std::collections::BTreeMap;

pub use recoup_model::cluster::topology::PROFILES;
use recoup_model::{
    cluster::{
        configuration::{Configuration, Setting},
        topology::NodeRole,
    },
    suite::is_kind_config,
    time::Span,
    yaml::{self, SuiteError},
};
use serde::{Deserialize, Serialize};

use crate::{
    ClusterError,
    kind_config::{KindConfig, Node, Role},
};

/// Why a profile cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum ProfileError {
    /// There is no built-in profile of that name.
    #[error(
        "there is no profile {0:?}: choose one of {known}, or a kind configuration such as ./kind.yaml",
        known = PROFILES.join(", ")
    )]
    Unknown(String),
    /// The profile's file is unreadable or invalid.
    #[error("{0}")]
    File(SuiteError),
}

impl From<ProfileError> for ClusterError {
    fn from(error: ProfileError) -> ClusterError {
        ClusterError::Blocked { what: "the profile cannot be used".to_owned(), why: error.to_string() }
    }
}

/// A cluster topology: the nodes and the control plane's settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Profile {
    /// The name that suites use for the profile, or the path of the kind configuration.
    pub name: String,
    /// The nodes, with control plane nodes first.
    pub nodes: Vec<ProfileNode>,
    /// Leader election of controller-manager and scheduler; Kubernetes' defaults are 15 s, 10 s and 2 s.
    #[serde(default)]
    pub leader_election: Option<LeaderElection>,
    /// Flags of the API servers. `ALL_MEMBERS` stands for the URLs of all etcd members.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub api_server: BTreeMap<String, String>,
    /// The user's kind configuration, or `None` for a built-in profile.
    #[serde(skip)]
    pub kind_config: Option<Box<KindConfig>>,
}

/// A node of a topology.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ProfileNode {
    /// Whether this is a control plane node or a worker.
    pub role: NodeRole,
    /// The value of the node's `topology.kubernetes.io/zone` label.
    #[serde(default)]
    pub zone: Option<String>,
}

/// The timing of client-go's leader election. See `LeaderElectionConfig` in
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/leaderelection/leaderelection.go>.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LeaderElection {
    /// A candidate may acquire the Lease after it has seen no renewal for this long.
    pub lease_duration: Span,
    /// The leader steps down if it cannot renew the Lease for this long.
    pub renew_deadline: Span,
    /// The time between attempts. Candidates add jitter, and wait 1 to 2.2 times as long.
    pub retry_period: Span,
}

impl Profile {
    /// The built-in profile of that name, or the kind configuration at that path.
    ///
    /// # Errors
    /// Fails if the profile does not exist or its file is invalid.
    pub fn load(name: &str) -> Result<Profile, ProfileError> {
        if is_kind_config(name) {
            return Ok(Profile::of_kind_config(name, KindConfig::read(name).map_err(ProfileError::File)?));
        }
        let text = match name {
            "small" => include_str!("profiles/small.yaml"),
            "single" => include_str!("profiles/single.yaml"),
            "ha" => include_str!("profiles/ha.yaml"),
            "ha-short-lease" => include_str!("profiles/ha-short-lease.yaml"),
            "ha-hardened" => include_str!("profiles/ha-hardened.yaml"),
            _ => return Err(ProfileError::Unknown(name.to_owned())),
        };
        yaml::parse(&format!("clusters/profiles/{name}.yaml"), text).map_err(ProfileError::File)
    }

    pub(crate) fn of_kind_config(path: &str, config: KindConfig) -> Profile {
        let role =
            |node: &Node| if node.role == Role::Worker { NodeRole::Worker } else { NodeRole::ControlPlane };
        let nodes =
            config.nodes.iter().map(|node| ProfileNode { role: role(node), zone: node.zone() }).collect();
        Profile {
            name: path.to_owned(),
            nodes,
            leader_election: None,
            api_server: BTreeMap::new(),
            kind_config: Some(Box::new(config)),
        }
    }

    /// Adds nodes to a user's kind configuration until it has at least these numbers. Returns a built-in
    /// profile unchanged.
    pub fn with_nodes(&self, control_planes: usize, workers: usize) -> Profile {
        match &self.kind_config {
            Some(config) => Profile::of_kind_config(&self.name, config.with_nodes(control_planes, workers)),
            None => self.clone(),
        }
    }

    /// Returns the default cluster name, `recoup-PROFILE`. For a kind configuration, it is the `name` field,
    /// or else `recoup-` with a hash of the content.
    pub fn cluster_name(&self) -> String {
        match &self.kind_config {
            Some(config) => {
                let named = config.name.clone().filter(|name| !name.is_empty());
                named.unwrap_or_else(|| format!("recoup-{}", &config.digest()[..8]))
            }
            None => format!("recoup-{}", self.name),
        }
    }

    /// Whether both describe the same cluster. The path of a kind configuration does not count.
    pub fn is_same_as(&self, other: &Profile) -> bool {
        self.kind_config == other.kind_config && (self.kind_config.is_some() || self.name == other.name)
    }

    /// Whether the cluster is created with `disableDefaultCNI`. No node is Ready until a CNI plugin is
    /// installed.
    pub fn has_own_pod_network(&self) -> bool {
        self.kind_config.as_ref().is_some_and(|config| config.networking.disable_default_cni)
    }

    /// The minor version of Kubernetes, if the image tag in a kind configuration shows it.
    pub fn minor(&self) -> Option<u32> {
        self.kind_config.as_ref()?.minor()
    }

    /// Returns the expected settings without contacting a cluster: the documented defaults of this minor
    /// version of Kubernetes, plus the profile's leader election timing.
    pub fn configuration(&self, minor: u32) -> Configuration {
        let planes = u32::try_from(self.count(NodeRole::ControlPlane)).unwrap_or(u32::MAX);
        let mut config = Configuration::documented(minor, planes);
        if let Some(times) = self.leader_election {
            let setting = |span: Span| Setting::new(span.0, format!("profile {}", self.name));
            for election in config.elections.values_mut() {
                election.lease_duration = setting(times.lease_duration);
                election.renew_deadline = setting(times.renew_deadline);
                election.retry_period = setting(times.retry_period);
            }
        }
        config
    }

    /// The number of nodes with that role.
    pub fn count(&self, role: NodeRole) -> usize {
        self.nodes.iter().filter(|node| node.role == role).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_profile_loads_under_its_own_name_with_control_planes_first() {
        for name in PROFILES {
            let profile = Profile::load(name).expect("it is valid");
            assert_eq!(profile.name, *name);
            assert!(
                profile.count(NodeRole::ControlPlane) % 2 == 1,
                "{name}: an even number has no better quorum"
            );
            assert!(profile.count(NodeRole::Worker) >= 1, "{name}");
            let first_worker = profile.nodes.iter().position(|node| node.role == NodeRole::Worker);
            assert_eq!(first_worker, Some(profile.count(NodeRole::ControlPlane)), "{name}");
        }
    }

    #[test]
    fn every_file_of_the_folder_is_a_profile() {
        let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("profiles");
        let mut files: Vec<String> = std::fs::read_dir(folder)
            .expect("the folder is there")
            .filter_map(|entry| Some(entry.ok()?.path().file_stem()?.to_string_lossy().into_owned()))
            .collect();
        files.sort();
        let mut names = PROFILES.to_vec();
        names.sort_unstable();
        assert_eq!(files, names);
    }

    #[test]
    fn short_leases_keep_the_order_that_client_go_demands() {
        let times =
            Profile::load("ha-short-lease").expect("it is valid").leader_election.expect("it sets them");
        assert!(times.lease_duration > times.renew_deadline);
        assert!(times.renew_deadline.0 > times.retry_period.0.mul_f64(1.2));
    }

    #[test]
    fn an_unknown_profile_names_the_known_ones() {
        let error = Profile::load("large").expect_err("there is no such profile").to_string();
        assert!(error.contains("\"large\"") && error.contains("ha-short-lease"), "{error}");
    }
}
