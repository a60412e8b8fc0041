//! Connects through a kubeconfig, and probes which nodes and API servers its user can access.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use hyper::{Uri, http::uri::InvalidUri};
use jiff::Timestamp;
use k8s_openapi::{
    api::core::v1::{Endpoints, Namespace, Node as ApiNode},
    apimachinery::pkg::version::Info,
};
use recoup_model::{
    cluster::{
        configuration::Certificate,
        observation::{Conn, Endpoint, Failure, FailureClass, Freshness},
        topology::{Fingerprint, Node, NodeRole, ProviderKind},
    },
    credentials::proxy_note,
};

use super::{
    client::ApiClient,
    credentials::AnyError,
    kubeconfig::{KubeconfigOptions, Target},
};
use crate::{
    ClusterError,
    error::while_doing,
    kubernetes::{
        client::{
            api::{Api, Server},
            http::{authority, host_and_port},
            outage::retrying_reads,
        },
        objects::{
            states::{ZONE, internal_addresses, label, name, role},
            waiting::PERIOD,
        },
        observe::reads::read_call,
        settings::certificates::{REACHABLE, describe, read_port, read_ports},
        workload::{architecture, skipped_nodes::SkippedNodes},
    },
    proc_stat,
};

/// Time limit of the first request of each kind.
pub(super) const FIRST_REQUEST_LIMIT: Duration = Duration::from_secs(10);

/// The reason why an API server cannot be probed at its own address.
#[derive(Debug, thiserror::Error)]
enum DirectAccessError {
    #[error("invalid address: {0}")]
    Address(#[from] InvalidUri),
    #[error("cannot build a client: {0}")]
    Client(#[source] AnyError),
    #[error("{}", .0.message)]
    Request(#[source] Failure),
}

/// A connection to the cluster of a kubeconfig, with the details that recoup discovered.
pub(super) struct ConnectedCluster {
    /// Lists all nodes, including those that experiments skip.
    pub fingerprint: Fingerprint,
    pub skipped_nodes: SkippedNodes,
    /// The architecture of the usable nodes, if recoup's image is for another one.
    foreign: Option<String>,
    /// The Node objects of the usable nodes.
    pub node_objects: Vec<ApiNode>,
    /// The namespace in which the user may read.
    pub namespace: String,
    /// Clients for the kubeconfig's server, and for each directly reachable API server.
    pub api: Api,
    /// What cannot be observed, each with the reason.
    unobservable: Vec<String>,
    /// Whether the API server lists its nodes, but no control plane node.
    hides_control_plane: bool,
    /// Why the nodes could not be listed.
    unlisted: Option<Failure>,
    /// Caveats about the results.
    pub notes: Vec<String>,
}

/// Reads the user's client certificate, the server's certificate, and the serving certificates of all nodes
/// that are reachable from this host.
///
/// # Errors
/// Fails if the kubeconfig is unusable or the server does not respond.
pub async fn read_certificates(options: &KubeconfigOptions) -> Result<Vec<Certificate>, ClusterError> {
    let target = options.read().await?;
    let now = Timestamp::now();
    let own = target.client_certificate_expires();
    let own = own.map(|expires| describe("this host", target.place.clone(), expires, now));
    let (host, port) = host_and_port(&target.config.cluster_url);
    let served = match target.proxy {
        None => read_port(host, host, port, now).await,
        Some(_) => None,
    };
    let is_expired = own.iter().chain(&served).any(|one| one.days_left < 0);
    let nodes = match connect(options, None).await {
        Ok(found) => found.fingerprint.nodes,
        // The expired certificate caused the error, so report the certificate instead.
        Err(_) if is_expired => Vec::new(),
        Err(error) => return Err(error),
    };
    Ok(own.into_iter().chain(served).chain(read_ports(&nodes, now).await).collect())
}

/// Connects to the server and to each reachable API server behind it.
pub(super) async fn connect(
    options: &KubeconfigOptions,
    namespace: Option<String>,
) -> Result<ConnectedCluster, ClusterError> {
    Ok(contact(options, namespace).await?.await)
}

/// Like [`connect`], but waits out a short outage that begins after the first response. An undo must not wait.
///
/// # Errors
/// Also fails if the list of nodes fails, unless the user is not allowed to read it.
pub(super) async fn connect_with_retries(
    options: &KubeconfigOptions,
) -> Result<ConnectedCluster, ClusterError> {
    let mut found: ConnectedCluster = retrying_reads(contact(options, None).await?).await;
    match found.unlisted.take() {
        Some(failure) if !is_denied(&failure) => Err(while_doing("list the cluster's nodes")(failure)),
        _ => Ok(found),
    }
}

/// Whether the user may not see the objects. Experiments that need no nodes can run even so.
fn is_denied(failure: &Failure) -> bool {
    matches!(failure.status, Some(403 | 404))
}

/// Checks that the server responds. The returned future reads the rest.
async fn contact(
    options: &KubeconfigOptions,
    namespace: Option<String>,
) -> Result<impl Future<Output = ConnectedCluster>, ClusterError> {
    let target = options.read().await?;
    let client = Arc::new(ApiClient::for_target(&target).await?);
    let lb = Server { endpoint: Endpoint::Lb, requests: client.clone(), period: PERIOD };
    let namespace = namespace.unwrap_or_else(|| target.config.default_namespace.clone());
    let mut found = ConnectedCluster {
        fingerprint: fingerprint(&target.context),
        skipped_nodes: SkippedNodes::default(),
        foreign: None,
        node_objects: Vec::new(),
        namespace,
        api: Api {
            lb,
            servers: Vec::new(),
            host: Some(host_and_port(&target.config.cluster_url).0.to_owned()),
        },
        unobservable: Vec::new(),
        hides_control_plane: false,
        unlisted: None,
        notes: notes(&target),
    };
    match found.api.lb.read::<Info>("/version", FIRST_REQUEST_LIMIT).await {
        Ok(version) => found.fingerprint.kubernetes = version.git_version,
        // Some managed clusters hide the version from unprivileged users. A rejection still shows that the
        // server is reachable.
        Err(failure) if failure.class == FailureClass::Rejected => {}
        Err(failure) => return Err(target.unreachable(&failure)),
    }
    Ok(async move {
        found.describe().await;
        found.add_servers(&target, &client).await;
        found
    })
}

fn fingerprint(context: &str) -> Fingerprint {
    let unknown = || "unknown".to_owned();
    Fingerprint {
        provider: ProviderKind::Existing,
        cluster: context.to_owned(),
        instance: String::new(),
        profile: String::new(),
        kubernetes: unknown(),
        etcd: unknown(),
        runtime: unknown(),
        kind: unknown(),
        load_balancer: unknown(),
        image: unknown(),
        kernel: unknown(),
        cpus: 0,
        nodes: Vec::new(),
        controllers: Vec::new(),
    }
}

fn notes(target: &Target) -> Vec<String> {
    let mut notes = Vec::new();
    if target.config.accept_invalid_certs {
        notes.push(
            "the kubeconfig sets insecure-skip-tls-verify: the server's identity was not verified".into(),
        );
    }
    if let Some(proxy) = &target.proxy {
        let proxy = proxy.uri().host().unwrap_or_default();
        notes.push(proxy_note(proxy));
    }
    notes
}

impl ConnectedCluster {
    /// The nodes on which recoup's pods can run.
    pub fn usable_nodes(&self) -> Vec<Node> {
        self.fingerprint.nodes.iter().filter(|node| !self.skipped_nodes.has(&node.name)).cloned().collect()
    }

    /// What cannot be tested, each with the reason. A driver's controllers stand for the control plane nodes.
    pub fn not_testable(&self) -> Vec<String> {
        let is_hidden: bool = self.hides_control_plane && self.fingerprint.controllers.is_empty();
        let hidden: Option<String> =
            is_hidden.then(|| "control plane nodes: the API server lists none".into());
        hidden.into_iter().chain(self.unobservable.clone()).collect()
    }

    /// Returns a warning if the nodes' architecture differs from that of the image that this recoup binary
    /// saves.
    pub fn warn_of_architecture(&self) -> Option<String> {
        let other = self.foreign.as_deref()?;
        Some(format!("the nodes need an image for {other}, and {}", architecture::advise(other)))
    }

    /// Lists the nodes. Falls back to the API server's watch cache, which works while etcd is down.
    async fn list_nodes(&self) -> Result<Vec<ApiNode>, Failure> {
        match self.api.lb.list_trimmed("/api/v1/nodes", FIRST_REQUEST_LIMIT).await {
            Err(failure) if !is_denied(&failure) => {
                self.api.lb.list_at_once("/api/v1/nodes?resourceVersion=0", FIRST_REQUEST_LIMIT).await
            }
            listed => listed,
        }
    }

    /// Fills in the cluster details that the user is allowed to read.
    async fn describe(&mut self) {
        if let Ok(system) =
            self.api.lb.read::<Namespace>("/api/v1/namespaces/kube-system", FIRST_REQUEST_LIMIT).await
        {
            self.fingerprint.instance = system.metadata.uid.unwrap_or_default();
        }
        match self.list_nodes().await {
            Ok(nodes) => {
                self.skipped_nodes = SkippedNodes::find(&nodes, |one| node(one).is_some(), Timestamp::now());
                let fingerprint = &mut self.fingerprint;
                let first = nodes.iter().find(|node| !self.skipped_nodes.has(name(&node.metadata)));
                self.foreign = first.and_then(architecture::foreign).map(str::to_owned);
                let info = first.and_then(|node| node.status.as_ref()?.node_info.as_ref());
                if let Some(info) = info {
                    fingerprint.runtime.clone_from(&info.container_runtime_version);
                    fingerprint.kernel.clone_from(&info.kernel_version);
                }
                // For example, the nodes of a kind cluster share this host's CPUs.
                let shares_host: bool = !nodes.is_empty() && nodes.iter().all(proc_stat::has_own_kernel);
                fingerprint.cpus =
                    proc_stat::total().filter(|_| shares_host).map_or(0, |processors| processors.count);
                fingerprint.nodes = nodes.iter().filter_map(node).collect();
                fingerprint
                    .nodes
                    .sort_by_key(|node| (node.role != NodeRole::ControlPlane, node.name.clone()));
                self.hides_control_plane = fingerprint.with_role(NodeRole::ControlPlane).next().is_none();
                self.node_objects = nodes;
                self.skipped_nodes.remove_from(&mut self.node_objects);
            }
            Err(failure) => {
                self.unobservable.push(format!("nodes: {}", failure.message));
                self.unlisted = Some(failure);
            }
        }
    }

    /// Adds the API servers behind the kubeconfig's address, if they can be reached from here.
    async fn add_servers(&mut self, target: &Target, client: &ApiClient) {
        let path = "/api/v1/namespaces/default/endpoints/kubernetes";
        let known = match self.api.lb.read::<Endpoints>(path, FIRST_REQUEST_LIMIT).await {
            Ok(known) => known,
            Err(failure) => {
                self.unobservable.push(format!("requests to each API server: {}", failure.message));
                return;
            }
        };
        let subsets = known.subsets.unwrap_or_default();
        let addresses = subsets.iter().flat_map(|subset| {
            let port = subset.ports.iter().flatten().next().map_or(443, |port| port.port);
            subset.addresses.iter().flatten().map(move |address| (address.ip.clone(), port))
        });
        let given = &target.config.cluster_url;
        let others: Vec<(String, i32)> = addresses.filter(|(ip, port)| !leads_to(given, ip, *port)).collect();
        // Probe concurrently, because each unreachable server takes the full timeout.
        let tried = others.iter().map(|(ip, port)| self.find_server(target, client, ip, *port));
        let tried = join_all(tried).await;
        let mut unreachable = Vec::new();
        for (found, (ip, port)) in tried.into_iter().zip(&others) {
            match found {
                Ok(server) => self.api.servers.push(server),
                Err(why) => unreachable.push(format!("{ip}:{port}: {why}")),
            }
        }
        let servers = &mut self.api.servers;
        servers.sort_by(|a, b| a.endpoint.cmp(&b.endpoint));
        servers.dedup_by(|a, b| a.endpoint == b.endpoint);
        if !unreachable.is_empty() {
            self.unobservable.push(format!("requests to each API server: {}", unreachable.join("; ")));
        }
    }

    /// Connects directly to one API server, and checks that it responds.
    async fn find_server(
        &self,
        target: &Target,
        client: &ApiClient,
        ip: &str,
        port: i32,
    ) -> Result<Server, DirectAccessError> {
        let url = format!("https://{}", authority(ip, port)).parse::<Uri>()?;
        let client = client.with_address(target, url).map_err(DirectAccessError::Client)?;
        let endpoint = Endpoint::Node(self.name_of(ip));
        let requests = Arc::new(client);
        let server = Server { endpoint, requests, period: PERIOD };
        let response = server
            .call(Conn::New, read_call(Some(&self.namespace), Freshness::Linearizable), REACHABLE)
            .await;
        response.map(|_| server).map_err(DirectAccessError::Request)
    }

    /// Returns the name of the node with this IP address, or the address itself if no node has it.
    fn name_of(&self, ip: &str) -> String {
        let nodes = &self.fingerprint.nodes;
        let node = nodes.iter().find(|node| node.address.to_string() == ip);
        node.map_or_else(|| ip.to_owned(), |node| node.name.clone())
    }
}

fn leads_to(url: &Uri, ip: &str, port: i32) -> bool {
    let (host, own_port) = host_and_port(url);
    host == ip && i32::from(own_port) == port
}

fn node(node: &ApiNode) -> Option<Node> {
    let address = *internal_addresses(node).first()?;
    let zone = label(&node.metadata, ZONE).map(str::to_owned);
    Some(Node { name: node.metadata.name.clone()?, role: role(node), zone, address })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_api_server_of_the_kubeconfig_is_not_observed_twice() {
        let leads = |url: &'static str, ip: &str, port| leads_to(&Uri::from_static(url), ip, port);
        assert!(leads("https://1.2.3.4", "1.2.3.4", 443) && leads("https://[fd00::1]:6443", "fd00::1", 6443));
        assert!(!leads("https://1.2.3.4", "1.2.3.4", 6443) && !leads("https://1.2.3.4", "1.2.3.5", 443));
    }
}
