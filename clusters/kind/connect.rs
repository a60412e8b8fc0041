//! Connects to a kind cluster: the clients of its API servers and etcd members, and its nodes' containers.

use std::{
    net::{IpAddr, SocketAddr},
    sync::{Arc, RwLock},
    time::Duration,
};

use async_trait::async_trait;
use futures::future::try_join_all;
use k8s_openapi::{
    api::core::v1::{Namespace, Node as KubernetesNode},
    apimachinery::pkg::version::Info,
};
use kube::config::{KubeConfigOptions, Kubeconfig, KubeconfigError};
use recoup_model::{
    action::{ActionReport, Capability, NodeAction},
    cluster::{
        configuration::Configuration,
        observation::{Endpoint, Failure},
        topology::{Fingerprint, Node, NodeRole, ProviderKind},
    },
    record::processors::Processors,
};
use recoup_node::pod_command::{ExecResult, PodCommand};
use rustls::ClientConfig;
use tokio::sync::Mutex;

use super::{
    audit,
    command::KindCli,
    configuration,
    containers::{Container, control_planes, load_balancer, nodes},
    docker::{Docker, pod_commands::PodCommands},
    network,
    nodes::KindNodes,
    ownership::ClusterOwner,
    processors::ProcessorMeter,
    workload_image::{Archive, copy_image},
};
use crate::{
    AuditedWrite, ClusterError, Nodes,
    error::while_doing,
    kubernetes::{
        client::{
            api::{API_PORT, Api, REQUEST_TIMEOUT, Server},
            tls::read_kubeconfig,
        },
        etcd::Member,
        host::{BalancerFile, Hosts},
        objects::states::{ZONE, internal_addresses, label, name, restrict_dual_stack},
        observe::{metrics::MetricsClients, sender_client::SenderClient},
        settings::certificates,
        state::KubernetesCluster,
        workload::{image::Image, ingress_class, routes::has_kube_proxy, skipped_nodes::SkippedNodes},
    },
};

/// Access to the nodes of a kind cluster, through their Docker containers.
struct KindHosts {
    docker: Docker,
    nodes: KindNodes,
    commands: PodCommands,
    image: Archive,
    api: Arc<Api>,
    fingerprint: Fingerprint,
    /// Warnings that explain why some nodes or capabilities are unavailable.
    restrictions: Vec<String>,
    /// `None` if the nodes run on another kernel, whose CPU counters are not visible here.
    processors: Option<ProcessorMeter>,
}

#[async_trait]
impl Nodes for KindHosts {
    async fn act(&self, node: &str, action: &NodeAction) -> Result<ActionReport, ClusterError> {
        self.nodes.act(node, action).await
    }
}

#[async_trait]
impl Hosts for KindHosts {
    async fn shell(&self, node: &str, script: &str) -> Result<String, ClusterError> {
        self.docker.shell(node, script).await
    }

    async fn run_in_pod(&self, node: &str, command: &PodCommand) -> Result<ExecResult, ClusterError> {
        self.commands.run(&self.docker, node, command).await
    }

    async fn load_image(&self, node: &str) -> Result<(), ClusterError> {
        self.image.load(&self.docker, node).await
    }

    async fn copy_image(&self, node: &str, image: &str) -> Result<(), ClusterError> {
        copy_image(&self.docker, node, image).await
    }

    async fn load_local_image(&self, nodes: &[&str], image: &str) -> Result<bool, ClusterError> {
        super::local_image::load(&self.docker, nodes, image).await.map(|()| true)
    }

    async fn remove_image(&self, node: &str) {
        self.image.remove(&self.docker, node).await;
    }

    async fn configuration(&self) -> Result<Configuration, ClusterError> {
        let containers = self.docker.containers(&self.fingerprint.cluster).await?;
        let kubernetes = &self.fingerprint.kubernetes;
        let mut found = configuration::read(&self.docker, &self.api.lb, &containers, kubernetes).await;
        found.warnings.extend(self.restrictions.clone());
        certificates::add_served(&self.fingerprint.nodes, &mut found).await;
        Ok(found)
    }

    async fn balancer_file(&self) -> Option<BalancerFile> {
        let containers = self.docker.containers(&self.fingerprint.cluster).await.ok()?;
        configuration::balancer_file(&self.docker, &load_balancer(&containers)?.name).await
    }

    async fn component_writes(&self, last: Duration) -> Result<Vec<AuditedWrite>, Failure> {
        audit::read_writes(&self.docker, &self.fingerprint, last).await
    }

    async fn processors(&self) -> Result<Option<Processors>, ClusterError> {
        match &self.processors {
            Some(meter) => meter.read(&self.docker).await,
            None => Ok(None),
        }
    }
}

/// Sets each container's address to the node's InternalIP. A container may be on several Docker networks, and
/// packet filters for any other address would have no effect.
///
/// # Errors
/// Fails if a node has no IPv4 InternalIP that Docker also reports for its container.
fn choose_addresses(
    cluster: &str,
    containers: &mut [Container],
    listed: &[KubernetesNode],
) -> Result<(), ClusterError> {
    for node in containers.iter_mut().filter(|container| container.role.is_some()) {
        let found = listed.iter().find(|listed| name(&listed.metadata) == node.name);
        let internal = found.map(internal_addresses).unwrap_or_default();
        let is_usable = |address: &&IpAddr| address.is_ipv4() && node.has_address(**address);
        if let Some(address) = internal.iter().find(is_usable) {
            node.address = *address;
        } else if !internal.is_empty() {
            let only_ipv6 = internal.iter().all(IpAddr::is_ipv6);
            let internal: Vec<String> = internal.iter().map(ToString::to_string).collect();
            let internal = internal.join(" and ");
            let address = node.address;
            let what =
                format!("has a node whose address is {internal} in Kubernetes, but {address} in Docker");
            let remedy = if only_ipv6 {
                "use a cluster with IPv4 addresses; recoup does not support IPv6"
            } else {
                "use a cluster whose node addresses have not changed since it was created"
            };
            return Err(ClusterError::Unusable { name: cluster.to_owned(), what, remedy: remedy.to_owned() });
        }
    }
    Ok(())
}

/// Removes the etcd capability, and returns the reason. An adopted cluster may have an external etcd.
fn restrict_etcd(capabilities: &mut Vec<Capability>, error: &ClusterError) -> String {
    capabilities.retain(|capability| *capability != Capability::EtcdAccess);
    format!("recoup has no access to etcd, perhaps because etcd runs outside of the nodes: {error}")
}

async fn open_member(docker: &Docker, node: &Container) -> Result<Member, ClusterError> {
    let read = |path: String| async move { docker.read_file(&node.name, &path).await };
    Member::open(&node.name, node.address, read).await
}

/// Builds clients with admin credentials for the API (through the load balancer, if any) and for the sender pods.
pub async fn open_api(
    docker: &Docker,
    cluster: &str,
) -> Result<(Server, ClientConfig, SenderClient), ClusterError> {
    let in_network = network::join(docker).await?;
    let kubeconfig = KindCli::default().kubeconfig(cluster, in_network).await?;
    let (url, tls) = read_kubeconfig(&kubeconfig)?;
    Ok((Server::new(Endpoint::Lb, &url, &tls)?, tls, SenderClient::of_administrator(&kubeconfig)?))
}

/// Returns a `kube::Config` with the cluster's admin credentials.
pub async fn client_config(docker: &Docker, cluster: &str) -> Result<kube::Config, ClusterError> {
    let text = KindCli::default().kubeconfig(cluster, network::join(docker).await?).await?;
    let unreadable = |error: KubeconfigError| ClusterError::Kubeconfig {
        why: format!("kind's kubeconfig of {cluster} cannot be read: {error}"),
        source: Some(error.into()),
    };
    let kubeconfig = Kubeconfig::from_yaml(&text).map_err(unreadable)?;
    kube::Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await.map_err(unreadable)
}

/// Connects to each API server and etcd member of a healthy cluster. `profile`, `image` and `kind_version`
/// are recorded in the fingerprint. Ingresses use `ingress_class`, or else the only or default IngressClass.
pub async fn connect(
    docker: Docker,
    cluster: &str,
    profile: &str,
    image: &str,
    kind_version: &str,
    ingress_class: Option<&str>,
) -> Result<KubernetesCluster, ClusterError> {
    let (lb, tls, sender_pod) = open_api(&docker, cluster).await?;
    let kind_nodes = KindNodes::connect(docker.clone(), cluster).await?;
    let mut listed: Vec<KubernetesNode> =
        lb.list("/api/v1/nodes", REQUEST_TIMEOUT).await.map_err(while_doing("list the cluster's nodes"))?;
    let mut containers = docker.containers(cluster).await?;
    let has_container =
        |listed: &KubernetesNode| nodes(&containers).any(|node| node.name == name(&listed.metadata));
    // Skip only the nodes without a container. Any other unhealthy node must fail the health check.
    let foreign: Vec<_> = listed.iter().filter(|node| !has_container(node)).cloned().collect();
    let skipped_nodes = SkippedNodes::find(&foreign, has_container, jiff::Timestamp::now());
    skipped_nodes.remove_from(&mut listed);
    choose_addresses(cluster, &mut containers, &listed)?;
    let owned = ClusterOwner::read(&docker, &containers).await?.is_some();
    let planes: Vec<_> = control_planes(&containers).collect();
    let servers = planes.iter().map(|node| {
        let base = format!("https://{}", SocketAddr::new(node.address, API_PORT));
        Server::new(Endpoint::Node(node.name.clone()), &base, &tls)
    });
    let servers = servers.collect::<Result<Vec<_>, _>>()?;
    let mut capabilities = kind_nodes.capabilities().await?;
    let mut restrictions: Vec<_> = restrict_dual_stack(&mut capabilities, &listed).into_iter().collect();
    restrictions.extend(skipped_nodes.describe());
    let members = match try_join_all(planes.iter().map(|node| open_member(&docker, node))).await {
        Ok(members) => members,
        Err(error) if owned => return Err(error),
        Err(error) => {
            restrictions.push(restrict_etcd(&mut capabilities, &error));
            Vec::new()
        }
    };
    // An adopted cluster has no profile, and is never deleted.
    if owned && !profile.is_empty() {
        capabilities.push(Capability::Disposable);
    }
    if audit::is_enabled(&docker, &containers).await {
        capabilities.push(Capability::AuditLog);
    }

    if has_kube_proxy(&lb).await? {
        capabilities.extend([Capability::KubeProxy, Capability::ProxyMode]);
    }
    let version: Info =
        lb.read("/version", REQUEST_TIMEOUT).await.map_err(while_doing("read the cluster's version"))?;
    let kubernetes = version.git_version;
    let system = lb.read::<Namespace>("/api/v1/namespaces/kube-system", REQUEST_TIMEOUT).await;
    let system = system.map_err(while_doing("read the namespace kube-system"))?;
    let zone = |node: &str| {
        let found = listed.iter().find(|listed| name(&listed.metadata) == node)?;
        label(&found.metadata, ZONE).map(str::to_owned)
    };
    let node_info = listed.first().and_then(|node| node.status.as_ref()?.node_info.as_ref());
    let info = docker.info().await?;
    let mut etcd = String::new();
    for member in &members {
        if let Ok(status) = member.status(REQUEST_TIMEOUT).await {
            etcd = status.version().to_owned();
            break;
        }
    }
    let nodes = nodes(&containers).map(|node| Node {
        name: node.name.clone(),
        role: node.role.unwrap_or(NodeRole::Worker),
        zone: zone(&node.name),
        address: node.address,
    });
    let fingerprint = Fingerprint {
        provider: ProviderKind::Kind,
        cluster: cluster.to_owned(),
        instance: system.metadata.uid.unwrap_or_default(),
        profile: profile.to_owned(),
        etcd,
        runtime: node_info.map(|info| info.container_runtime_version.clone()).unwrap_or_default(),
        kind: kind_version.to_owned(),
        load_balancer: load_balancer(&containers)
            .map_or("none", |container| container.image.as_str())
            .to_owned(),
        image: image.to_owned(),
        kernel: info.kernel_version.unwrap_or_default(),
        cpus: info.ncpu.and_then(|cpus| u32::try_from(cpus).ok()).unwrap_or_default(),
        nodes: nodes.collect(),
        controllers: Vec::new(),
        kubernetes,
    };
    let planes: Vec<&Node> = fingerprint.with_role(NodeRole::ControlPlane).collect();
    let meters = MetricsClients::connect(&planes, &members, &tls).await?;
    if meters.open {
        capabilities.push(Capability::Metrics);
    }
    // The proxy image for the stand-in ingress controller, which recoup deploys only on its own clusters.
    let balancer = Some(&*fingerprint.load_balancer).filter(|image| owned && *image != "none");
    let (ingress, unused) = ingress_class::find(&lb, ingress_class, balancer).await?;
    restrictions.extend(unused);
    if ingress.is_some() {
        capabilities.push(Capability::Ingress);
    }
    let image = Archive::workload()?;
    let name = image.name.clone();
    let api = Arc::new(Api { lb, servers, host: None });
    let hosts = KindHosts {
        commands: PodCommands::default(),
        processors: ProcessorMeter::new(&docker, &containers).await,
        docker,
        nodes: kind_nodes,
        image,
        api: Arc::clone(&api),
        fingerprint: fingerprint.clone(),
        restrictions,
    };
    Ok(KubernetesCluster {
        own: owned,
        configuration: hosts.configuration().await?,
        hosts: Some(Arc::new(hosts)),
        capabilities,
        fingerprint,
        skipped_nodes,
        api,
        tls: Some(tls),
        members,
        meters,
        power: None,
        sender_pod: if owned { sender_pod } else { SenderClient::new()? },
        observer: Default::default(),
        image: Some(Image::loaded(name)),
        pod_support: crate::cluster::PodSupport::default(),
        ingress,
        loaded: Mutex::new(false),
        placed: RwLock::new(None),
        running: RwLock::default(),
        objects: Default::default(),
        drivers: Default::default(),
        noted: Default::default(),
        schedule_pod: RwLock::default(),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    fn listed(internal: &[&str]) -> KubernetesNode {
        let addresses: Vec<_> =
            internal.iter().map(|ip| json!({ "type": "InternalIP", "address": ip })).collect();
        from_value(json!({ "metadata": { "name": "w" }, "status": { "addresses": addresses } })).unwrap()
    }

    /// The address chosen for a worker on two Docker networks, given its internal addresses in Kubernetes.
    fn choose(internal: &[&str]) -> Result<IpAddr, ClusterError> {
        let node = Container::example("w", Some(NodeRole::Worker), [172, 18, 0, 2]);
        let mut containers = [Container { other_addresses: vec![[10, 5, 0, 2].into()], ..node }];
        let chosen = choose_addresses("c", &mut containers, &[listed(internal)]);
        chosen.map(|()| containers[0].address)
    }

    /// The choice must not depend on which network's name sorts first.
    #[test]
    fn a_node_on_two_networks_has_the_address_that_kubernetes_uses() {
        for address in ["172.18.0.2", "10.5.0.2"] {
            assert_eq!(choose(&[address]).unwrap(), address.parse::<IpAddr>().unwrap());
        }
        assert_eq!(choose(&[]).unwrap(), IpAddr::from([172, 18, 0, 2]), "the node has no InternalIP");
    }

    #[test]
    fn a_cluster_with_unknown_addresses_or_only_ipv6_is_rejected_with_the_reason() {
        let moved = choose(&["172.18.0.9"]).unwrap_err().to_string();
        assert!(moved.contains("172.18.0.9 in Kubernetes, but 172.18.0.2 in Docker"), "{moved}");
        assert!(!moved.contains("IPv6"), "{moved}");
        let ipv6 = choose(&["fc00:f853:ccd:e793::2"]).unwrap_err().to_string();
        assert!(ipv6.contains("recoup does not support IPv6"), "{ipv6}");
    }

    #[test]
    fn without_access_to_etcd_the_reason_is_given() {
        let mut capabilities = vec![Capability::Pause, Capability::EtcdAccess];
        let reason = restrict_etcd(&mut capabilities, &ClusterError::NoSuchCluster("c".to_owned()));
        assert_eq!(capabilities, [Capability::Pause]);
        assert!(reason.contains("etcd runs outside of the nodes: "), "{reason}");
    }

    #[test]
    fn on_a_dual_stack_cluster_no_packets_are_dropped_because_half_of_them_would_pass() {
        let restrict = |internal: &[&str]| {
            let mut capabilities = vec![Capability::Pause, Capability::PacketFilter, Capability::SlowNetwork];
            let reason = restrict_dual_stack(&mut capabilities, &[listed(internal)]);
            (capabilities, reason.is_some())
        };
        assert_eq!(restrict(&["172.18.0.2", "fc00::2"]), (vec![Capability::Pause], true));
        assert_eq!(restrict(&["172.18.0.2"]).0.len(), 3);
    }
}
