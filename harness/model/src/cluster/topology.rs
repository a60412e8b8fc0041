//! Nodes, and the fingerprint of a cluster: figures are comparable only together with it.

use std::{fmt, net::IpAddr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::figure;

/// The names of all cluster profiles: a file in clusters/profiles each.
pub const PROFILES: &[&str] = &["single", "small", "ha", "ha-short-lease", "ha-hardened"];

/// The provider of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ProviderKind {
    /// A real cluster in Docker containers, created by kind.
    Kind,
    /// A cluster that recoup only observes, with nothing but a kubeconfig.
    Existing,
    /// A simulation in virtual time, which proves nothing about a real cluster.
    Sim,
}

impl ProviderKind {
    /// Its clusters are models, not evidence of a real cluster.
    pub fn simulated(self) -> bool {
        self == ProviderKind::Sim
    }

    /// It reaches a cluster only through its API, by a kubeconfig context that the user names.
    pub fn needs_context(self) -> bool {
        self == ProviderKind::Existing
    }

    /// True if its nodes use the processors of the machine that runs recoup.
    pub fn shares_machine(self) -> bool {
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
    /// The node's name, which is also that of its container.
    pub name: String,
    /// Its role.
    pub role: NodeRole,
    /// The value of `topology.kubernetes.io/zone`, if the profile sets one.
    pub zone: Option<String>,
    /// The node's internal address.
    pub address: IpAddr,
}

impl Node {
    /// True if its zone has that name in any case. A `*` at the end of the name stands for any text.
    pub fn has_zone_like(&self, name: &str) -> bool {
        let name = name.to_lowercase();
        let zone = self.zone.as_deref().map(str::to_lowercase);
        zone.is_some_and(|zone| name.strip_suffix('*').map_or(zone == name, |begin| zone.starts_with(begin)))
    }

    /// True if its zone is one of these.
    pub fn is_in(&self, zones: &[String]) -> bool {
        self.zone.as_ref().is_some_and(|zone| zones.contains(zone))
    }
}

/// The worker whose node port `worker` requests with `routing: external`: the next one, or the first after the last.
pub fn next_worker<'a>(nodes: &'a [Node], worker: &str) -> Option<&'a Node> {
    let workers = || nodes.iter().filter(|node| node.role == NodeRole::Worker);
    let mut after = workers().chain(workers()).skip_while(|node| node.name != worker);
    after.nth(1)
}

/// The cluster, its versions and its machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Fingerprint {
    /// The provider.
    pub provider: ProviderKind,
    /// The cluster's name.
    pub cluster: String,
    /// The UID of its namespace kube-system, which identifies a cluster among others with the same name. Empty in older
    /// records.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub instance: String,
    /// The profile that recoup created it from; empty for other clusters.
    pub profile: String,
    /// The API server's version, as in `v1.33.1`.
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
    /// Kernel release of the machine that runs the nodes.
    pub kernel: String,
    /// Logical processors that the nodes share.
    pub cpus: u32,
    /// All nodes, control planes first.
    pub nodes: Vec<Node>,
}

impl Fingerprint {
    /// The cluster's origin, as in `kind, profile ha`.
    pub fn origin(&self) -> String {
        match (self.provider, &*self.profile) {
            (ProviderKind::Existing, _) => "known by its kubeconfig".to_owned(),
            (ProviderKind::Sim, profile) => format!("simulated, profile {profile}"),
            (provider, "") => format!("{provider}, not created by recoup"),
            (provider, profile) => format!("{provider}, profile {profile}"),
        }
    }

    /// As in `3 control planes, 2 workers`. A managed cluster does not show its control planes.
    pub fn size(&self) -> String {
        let of = |role, name| figure::count(self.with_role(role).count(), name);
        let workers = of(NodeRole::Worker, "worker");
        if self.with_role(NodeRole::ControlPlane).next().is_none() {
            return format!("{workers}, control planes not visible");
        }
        format!("{}, {workers}", of(NodeRole::ControlPlane, "control plane"))
    }

    /// The nodes with one role, in order.
    pub fn with_role(&self, role: NodeRole) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(move |node| node.role == role)
    }
}
