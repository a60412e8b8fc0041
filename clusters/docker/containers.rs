//! The containers of kind clusters, as Docker lists them.

use std::{
    collections::{BTreeMap, HashMap},
    env,
    net::{IpAddr, Ipv4Addr},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use bollard::{
    models::{
        ContainerSummary,
        ContainerSummaryStateEnum::{PAUSED, RUNNING},
    },
    query_parameters::ListContainersOptionsBuilder,
};
use recoup_model::cluster::topology::NodeRole;

use super::{Docker, failed};
use crate::ClusterError;

const CLUSTER_LABEL: &str = "io.x-k8s.kind.cluster";
const ROLE_LABEL: &str = "io.x-k8s.kind.role";
/// Every node that recoup creates has a mount below this directory, named after the creation token. kind
/// cannot label containers, and unlike a file, a mount exists from the moment the container is created.
pub const TOKENS: &str = "/kind/recoup-made/";

/// Returns the Docker network in which kind creates nodes. Like kind, ignores the variable if it is empty:
/// <https://github.com/kubernetes-sigs/kind/blob/main/pkg/cluster/internal/providers/docker/provider.go>.
pub fn network_name() -> String {
    let named = env::var("KIND_EXPERIMENTAL_DOCKER_NETWORK").ok().filter(|name| !name.is_empty());
    named.unwrap_or_else(|| "kind".to_owned())
}

/// kind's name of a role.
pub fn role_name(role: NodeRole) -> &'static str {
    match role {
        NodeRole::ControlPlane => "control-plane",
        NodeRole::Worker => "worker",
    }
}

/// Whether a container with these labels is a node of a kind cluster.
pub(super) fn is_node(labels: &HashMap<String, String>) -> bool {
    let role: Option<&str> = labels.get(ROLE_LABEL).map(String::as_str);
    [NodeRole::ControlPlane, NodeRole::Worker].into_iter().any(|known| role == Some(role_name(known)))
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Container {
    /// For a node, also the node's name.
    pub name: String,
    pub id: String,
    pub cluster: String,
    /// `None` for the load balancer in front of the control plane nodes.
    pub role: Option<NodeRole>,
    /// The address on kind's network, or `0.0.0.0` if the container is not running.
    pub address: IpAddr,
    /// The addresses on all other networks.
    pub other_addresses: Vec<IpAddr>,
    pub image: String,
    /// True for a paused container as well.
    pub running: bool,
    pub paused: bool,
    /// The token of [`crate::ClusterCreation`]. `None` for the load balancer, and if recoup did not create
    /// the node.
    pub token: Option<String>,
    pub created: SystemTime,
}

pub fn nodes(containers: &[Container]) -> impl Iterator<Item = &Container> {
    containers.iter().filter(|container| container.role.is_some())
}

pub fn control_planes(containers: &[Container]) -> impl Iterator<Item = &Container> {
    containers.iter().filter(|container| container.role == Some(NodeRole::ControlPlane))
}

pub fn load_balancer(containers: &[Container]) -> Option<&Container> {
    containers.iter().find(|container| container.role.is_none())
}

/// Returns the creation token of a cluster, or `None` if recoup did not create it.
pub fn token(containers: &[Container]) -> Option<&str> {
    containers.iter().find_map(|container| container.token.as_deref())
}

impl Container {
    pub fn has_address(&self, address: IpAddr) -> bool {
        self.address == address || self.other_addresses.contains(&address)
    }

    /// A running container of cluster `c`.
    #[cfg(test)]
    pub fn example(name: &str, role: Option<NodeRole>, address: [u8; 4]) -> Container {
        Container {
            name: name.into(),
            id: String::new(),
            cluster: "c".into(),
            role,
            address: address.into(),
            other_addresses: Vec::new(),
            image: String::new(),
            running: true,
            paused: false,
            token: None,
            created: UNIX_EPOCH,
        }
    }

    /// Converts an entry of Docker's list. Returns `None` if the container is not part of a kind cluster.
    fn read(summary: ContainerSummary) -> Option<Container> {
        let labels = summary.labels?;
        let role = match labels.get(ROLE_LABEL)?.as_str() {
            "control-plane" => Some(NodeRole::ControlPlane),
            "worker" => Some(NodeRole::Worker),
            "external-load-balancer" => None,
            _ => return None,
        };
        let networks = summary.network_settings.and_then(|settings| settings.networks).unwrap_or_default();
        let mut networks: Vec<_> = networks.into_iter().collect();
        let named = network_name();
        // The cluster may be on another network. The order must be stable, or node addresses would seem to
        // change.
        networks.sort_by(|(a, _), (b, _)| (*a != named, a).cmp(&(*b != named, b)));
        let mut addresses = networks.into_iter().filter_map(|(_, endpoint)| {
            let parse = |text: Option<String>| text.and_then(|text| text.parse::<IpAddr>().ok());
            parse(endpoint.ip_address).or_else(|| parse(endpoint.global_ipv6_address))
        });
        let address = addresses.next().unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        let created = summary.created.and_then(|seconds| u64::try_from(seconds).ok()).unwrap_or_default();
        Some(Container {
            name: summary.names?.first()?.trim_start_matches('/').to_owned(),
            id: summary.id.unwrap_or_default(),
            cluster: labels.get(CLUSTER_LABEL)?.clone(),
            role,
            address,
            other_addresses: addresses.collect(),
            image: summary.image.unwrap_or_default(),
            running: matches!(summary.state, Some(RUNNING | PAUSED)),
            paused: summary.state == Some(PAUSED),
            token: summary.mounts.unwrap_or_default().into_iter().find_map(|mount| {
                Some(mount.destination?.strip_prefix(TOKENS)?.to_owned()).filter(|token| !token.is_empty())
            }),
            created: UNIX_EPOCH + Duration::from_secs(created),
        })
    }
}

impl Docker {
    /// Lists the containers of a cluster: control plane nodes, then workers, each in numerical order, then
    /// the load balancer. The list is empty if the cluster does not exist.
    pub async fn containers(&self, cluster: &str) -> Result<Vec<Container>, ClusterError> {
        self.list_containers(format!("{CLUSTER_LABEL}={cluster}")).await
    }

    /// Lists the containers of all kind clusters by cluster name, in the order of [`Docker::containers`].
    pub async fn clusters(&self) -> Result<BTreeMap<String, Vec<Container>>, ClusterError> {
        let mut clusters: BTreeMap<String, Vec<Container>> = BTreeMap::new();
        for container in self.list_containers(CLUSTER_LABEL.to_owned()).await? {
            clusters.entry(container.cluster.clone()).or_default().push(container);
        }
        Ok(clusters)
    }

    async fn list_containers(&self, label: String) -> Result<Vec<Container>, ClusterError> {
        let filters = HashMap::from([("label".to_owned(), vec![label])]);
        let options = ListContainersOptionsBuilder::default().all(true).filters(&filters).build();
        let listed = self.engine.list_containers(Some(options)).await.map_err(failed("list containers"))?;
        let mut containers: Vec<Container> = listed.into_iter().filter_map(Container::read).collect();
        // Sort by length first, because kind numbers nodes without leading zeros: worker, worker2, worker10.
        // See `MakeNodeNamer` in
        // <https://github.com/kubernetes-sigs/kind/blob/main/pkg/cluster/internal/providers/common/namer.go>.
        let order = |role: Option<NodeRole>| role.map_or(2, |role| role as u8);
        containers.sort_by(|a, b| {
            (order(a.role), a.name.len(), &a.name).cmp(&(order(b.role), b.name.len(), &b.name))
        });
        Ok(containers)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn read(summary: Value) -> Option<Container> {
        Container::read(serde_json::from_value(summary).expect("a container as Docker lists it"))
    }

    #[test]
    fn a_node_is_read_from_dockers_list() {
        let node = read(json!({
            "Names": ["/play-control-plane"], "Image": "kindest/node:v1.33.1", "State": "running",
            "Labels": {"io.x-k8s.kind.cluster": "play", "io.x-k8s.kind.role": "control-plane"},
            "NetworkSettings": {"Networks": {
                "bridge": {"IPAddress": "172.17.0.3"},
                "kind": {"IPAddress": "172.18.0.7", "GlobalIPv6Address": "fc00::7"},
            }},
            "Mounts": [
                {"Type": "bind", "Source": "/lib/modules", "Destination": "/lib/modules"},
                {"Type": "bind", "Source": "/dev/null", "Destination": "/kind/recoup-made/run-7"},
            ],
            "Created": 1_700_000_000,
        }));
        let expected = Container {
            cluster: "play".into(),
            image: "kindest/node:v1.33.1".into(),
            token: Some("run-7".into()),
            created: UNIX_EPOCH + Duration::from_secs(1_700_000_000),
            other_addresses: vec![[172, 17, 0, 3].into()],
            ..Container::example("play-control-plane", Some(NodeRole::ControlPlane), [172, 18, 0, 7])
        };
        assert_eq!(node, Some(expected));
    }

    #[test]
    fn a_stopped_container_has_no_address_and_a_container_without_role_is_skipped() {
        let stopped = json!({
            "Names": ["/c-worker"], "State": "exited",
            "Labels": {"io.x-k8s.kind.cluster": "c", "io.x-k8s.kind.role": "worker"},
            "NetworkSettings": {"Networks": {"kind": {"IPAddress": ""}}},
        });
        let expected = Container::example("c-worker", Some(NodeRole::Worker), [0; 4]);
        assert_eq!(read(stopped), Some(Container { running: false, ..expected }));
        assert_eq!(read(json!({"Names": ["/x"], "Labels": {"io.x-k8s.kind.cluster": "c"}})), None);
    }
}
