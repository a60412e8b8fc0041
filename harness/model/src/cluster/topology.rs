//! Nodes and cluster fingerprints. A fingerprint shows whether measurements from two clusters are comparable.

use std::{fmt, net::IpAddr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::humanize;

/// The names of the built-in cluster profiles. Each has a file in clusters/profiles.
pub const PROFILES: &[&str] = &["single", "small", "ha", "ha-short-lease", "ha-hardened"];

/// The provider of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ProviderKind {
    /// A real cluster in Docker containers, created by kind.
    Kind,
    /// An existing cluster, which recoup reaches through a kubeconfig.
    Existing,
    /// A simulation in virtual time, which proves nothing about a real cluster.
    Sim,
}

impl ProviderKind {
    /// Whether the provider simulates its clusters.
    pub fn simulated(self) -> bool {
        self == ProviderKind::Sim
    }

    /// Whether the provider reaches a cluster only through its API, using a kubeconfig context that the user
    /// specifies.
    pub fn needs_context(self) -> bool {
        self == ProviderKind::Existing
    }

    /// Whether the nodes share the CPUs of the host that runs recoup.
    pub fn shares_host(self) -> bool {
        self == ProviderKind::Kind
    }
}

impl fmt::Display for ProviderKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

/// A node's role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum NodeRole {
    /// Runs an API server, its etcd member, a controller-manager and a scheduler as static pods.
    ControlPlane,
    /// Runs workloads only.
    Worker,
}

/// One node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Node {
    /// The node's name. On kind, the node's container has the same name.
    pub name: String,
    /// The node's role.
    pub role: NodeRole,
    /// The value of `topology.kubernetes.io/zone`, if the profile sets one.
    pub zone: Option<String>,
    /// The node's internal address.
    pub address: IpAddr,
}

impl Node {
    /// Whether the node's zone matches `name`, ignoring case. A trailing `*` matches any suffix.
    pub fn has_zone_like(&self, name: &str) -> bool {
        let name = name.to_lowercase();
        let zone = self.zone.as_deref().map(str::to_lowercase);
        zone.is_some_and(|zone| name.strip_suffix('*').map_or(zone == name, |begin| zone.starts_with(begin)))
    }

    /// Whether the node is in one of `zones`.
    pub fn is_in(&self, zones: &[String]) -> bool {
        self.zone.as_ref().is_some_and(|zone| zones.contains(zone))
    }
}

/// The role of the nodes that run ordinary pods: workers, or control plane nodes if there is no worker.
pub fn pod_role(nodes: &[Node]) -> NodeRole {
    if nodes.iter().any(|node| node.role == NodeRole::Worker) {
        NodeRole::Worker
    } else {
        NodeRole::ControlPlane
    }
}

/// The worker after `worker`, wrapping around at the end. With `routing: external`, each worker sends its
/// requests to the next worker's NodePort.
pub fn next_worker<'a>(nodes: &'a [Node], worker: &str) -> Option<&'a Node> {
    let workers = || nodes.iter().filter(|node| node.role == NodeRole::Worker);
    let mut after = workers().chain(workers()).skip_while(|node| node.name != worker);
    after.nth(1)
}

/// Identifies a cluster, the versions of its components, and its host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Fingerprint {
    /// The provider.
    pub provider: ProviderKind,
    /// The cluster's name.
    pub cluster: String,
    /// The UID of the kube-system namespace, which distinguishes clusters with the same name. Empty in older
    /// records.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub instance: String,
    /// The profile from which recoup created the cluster. Empty if recoup did not create it.
    pub profile: String,
    /// The API server's version, for example `v1.33.1`.
    pub kubernetes: String,
    /// etcd's version.
    pub etcd: String,
    /// The container runtime and its version.
    pub runtime: String,
    /// kind's version, or the version of the simulation.
    pub kind: String,
    /// The load balancer with its version, or `none`.
    pub load_balancer: String,
    /// The node image.
    pub image: String,
    /// Kernel release of the host that runs the nodes.
    pub kernel: String,
    /// The number of logical CPUs that the nodes share.
    pub cpus: u32,
    /// All nodes, control plane nodes first.
    pub nodes: Vec<Node>,
    /// The control plane hosts that have no Node object, as a driver file lists them. They run no pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub controllers: Vec<Node>,
}

impl Fingerprint {
    /// Whether recoup reaches the cluster through a kubeconfig, but the nodes run on recoup's own host. No other
    /// existing cluster has a number of CPUs.
    pub fn is_existing_on_this_host(&self) -> bool {
        self.provider == ProviderKind::Existing && self.cpus > 0
    }

    /// The cluster's origin, for example `kind, profile ha`.
    pub fn origin(&self) -> String {
        match (self.provider, &*self.profile) {
            (ProviderKind::Existing, _) => "existing cluster".to_owned(),
            (ProviderKind::Sim, profile) => format!("simulated, profile {profile}"),
            (provider, "") => format!("{provider}, not created by recoup"),
            (provider, profile) => format!("{provider}, profile {profile}"),
        }
    }

    /// The node counts, for example `3 control plane nodes, 2 workers`. A managed cluster does not list its
    /// control plane nodes.
    pub fn size(&self) -> String {
        let of = |role, name| humanize::count(self.hosts_with_role(role).count(), name);
        let workers = of(NodeRole::Worker, "worker");
        if self.nodes.is_empty() && self.controllers.is_empty() {
            return "nodes not visible".to_owned();
        }
        if self.hosts_with_role(NodeRole::ControlPlane).next().is_none() {
            return format!("{workers}, control plane nodes not visible");
        }
        format!("{}, {workers}", of(NodeRole::ControlPlane, "control plane node"))
    }

    /// The nodes with one role, in order.
    pub fn with_role(&self, role: NodeRole) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(move |node| node.role == role)
    }

    /// The controllers and the nodes: everything that a driver can power off.
    pub fn hosts(&self) -> Vec<Node> {
        [&self.controllers[..], &self.nodes].concat()
    }

    /// Like [`Fingerprint::with_role`], including the controllers.
    pub fn hosts_with_role(&self, role: NodeRole) -> impl Iterator<Item = &Node> {
        self.controllers.iter().chain(&self.nodes).filter(move |node| node.role == role)
    }
}
