//! The state that recoup keeps about a cluster, and the clients for all requests to the cluster.

use std::{
    collections::BTreeMap,
    mem,
    net::{IpAddr, SocketAddr},
    sync::{Arc, OnceLock, PoisonError, RwLock},
};

use k8s_openapi::api::core::v1::Node as ApiNode;
use recoup_model::{
    action::Capability,
    cluster::{
        configuration::Configuration,
        observation::{Failure, PodState},
        topology::{Fingerprint, Node, NodeRole},
    },
};
use rustls::ClientConfig;
use serde_json::Value;
use tokio::sync::Mutex;

use super::{
    client::{
        api::{Api, REQUEST_TIMEOUT, Server},
        failure::observer,
    },
    etcd::Member,
    host::Hosts,
    objects::states::parse_minor,
    observe::{metrics::MetricsClients, sender_client::SenderClient, state::ObserverState},
    watches::Watches,
    workload::{
        image::Image, ingress_class::IngressController, manifests::PORT, names::NAMESPACE,
        skipped_nodes::SkippedNodes,
    },
};
use crate::{ClusterError, cluster::PodSupport, driver::Drivers};

/// The addresses of the echo pods, as the last fixture deployed them.
pub struct DeployedWorkload {
    /// The name and address of one echo pod on each node, keyed by node.
    pub pods: BTreeMap<String, (String, SocketAddr)>,
    pub service: SocketAddr,
    /// The ingress controller's address, if the echo pods have an Ingress.
    pub ingress: OnceLock<SocketAddr>,
    /// The Service's node port, if requests use the node port instead of the cluster IP.
    pub node_port: Option<u16>,
}

/// A cluster whose API is reachable from the local host.
pub struct KubernetesCluster {
    /// Direct access to the nodes, or `None` if only the API is available.
    pub hosts: Option<Arc<dyn Hosts>>,
    /// Whether recoup created the cluster. In other clusters, only recoup's own objects are ever deleted.
    pub own: bool,
    /// The drivers of the cluster's provider.
    pub drivers: Drivers,
    /// Set if a driver can power the nodes off.
    pub power: Option<super::power::DriverPower>,
    /// The capabilities that recoup detected by testing the cluster.
    pub capabilities: Vec<Capability>,
    pub fingerprint: Fingerprint,
    /// The skipped nodes, which have a Node object but are not in the fingerprint.
    pub skipped_nodes: SkippedNodes,
    pub configuration: Configuration,
    pub api: Arc<Api>,
    /// The client for actions on objects, which is created on first use.
    pub objects: OnceLock<super::objects::api::ObjectApi>,
    /// Set once the marker file on a node shows that the cluster may contain pending undo actions.
    pub noted: tokio::sync::OnceCell<()>,
    /// The TLS configuration of the cluster's administrator, or `None` if a client certificate is not enough
    /// to authenticate.
    pub tls: Option<ClientConfig>,
    pub members: Vec<Member>,
    pub meters: MetricsClients,
    pub sender_pod: SenderClient,
    pub observer: ObserverState,
    /// The image of the echo pods. Without an image, no echo pods are deployed.
    pub image: Option<Image>,
    pub pod_support: PodSupport,
    /// The ingress controller, or `None` if recoup has no controller to use.
    pub ingress: Option<IngressController>,
    /// Whether the image is loaded into all nodes.
    pub loaded: Mutex<bool>,
    pub placed: RwLock<Option<Arc<DeployedWorkload>>>,
    /// The echo pods by name, each with its node and the address at which it was last ready.
    pub running: RwLock<BTreeMap<String, (String, SocketAddr)>>,
    /// The pod manifest for the scheduling probes, which the fixture sets.
    pub schedule_pod: RwLock<Value>,
}

impl KubernetesCluster {
    /// Creates the state of a cluster that recoup did not create and accesses only through the API.
    pub fn by_api(
        api: Api,
        fingerprint: Fingerprint,
        skipped_nodes: SkippedNodes,
    ) -> Result<KubernetesCluster, ClusterError> {
        let planes = u32::try_from(fingerprint.with_role(NodeRole::ControlPlane).count()).unwrap_or_default();
        Ok(KubernetesCluster {
            hosts: None,
            own: false,
            drivers: Drivers::default(),
            capabilities: Vec::new(),
            configuration: Configuration::documented(parse_minor(&fingerprint.kubernetes), planes),
            fingerprint,
            skipped_nodes,
            api: Arc::new(api),
            tls: None,
            power: None,
            members: Vec::new(),
            meters: MetricsClients::default(),
            sender_pod: SenderClient::new()?,
            observer: ObserverState::default(),
            image: None,
            pod_support: PodSupport::default(),
            ingress: None,
            loaded: Mutex::new(false),
            placed: RwLock::new(None),
            running: RwLock::default(),
            objects: OnceLock::new(),
            noted: tokio::sync::OnceCell::new(),
            schedule_pod: RwLock::default(),
        })
    }

    pub fn node(&self, name: &str) -> Result<&Node, Failure> {
        let mut nodes = self.fingerprint.nodes.iter();
        nodes.find(|node| node.name == name).ok_or_else(|| observer(format!("there is no node {name}")))
    }

    /// Lists the cluster's current nodes, except for the skipped nodes.
    pub async fn list_nodes(&self) -> Result<Vec<ApiNode>, Failure> {
        let mut nodes = self.api.lb.list_trimmed(self.skipped_nodes.list_path(), REQUEST_TIMEOUT).await?;
        self.skipped_nodes.remove_from(&mut nodes);
        Ok(nodes)
    }

    /// The watches of this cluster's objects.
    pub fn object_watches(&self) -> &Arc<Watches> {
        self.observer.object_watches.get_or_init(|| Arc::new(Watches::new(&self.api.lb)))
    }

    pub fn member(&self, name: &str) -> Result<&Member, Failure> {
        let member = self.members.iter().find(|member| member.node == name);
        member.ok_or_else(|| observer(format!("{name} has no etcd member")))
    }

    /// Selects the API server from which attempt `number` reads. Experiments break individual servers, so
    /// they use all servers in turn. `recoup observe` uses the kubeconfig's address, because only that
    /// address is sure to stay reachable.
    pub(super) fn reader(&self, number: u64) -> &Server {
        if self.observer.guest_of.is_some() { &self.api.lb } else { self.api.in_turn(number) }
    }

    /// The address of the sender pod that sends a node's requests.
    pub(super) fn sender_pod_of(&self, node: &str) -> Result<IpAddr, Failure> {
        let substitute = self.observer.substitutes.as_ref().and_then(|all| all.of(node));
        substitute.map_or_else(|| self.node(node).map(|node| node.address), Ok)
    }

    /// The addresses of the echo pods, or `None` if no fixture has deployed them.
    pub fn placed(&self) -> Option<Arc<DeployedWorkload>> {
        self.placed.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Records the addresses of the echo pods. A pod that becomes unready keeps its address, so that
    /// requests to the pod fail if it does not recover.
    pub fn note_pods(&self, pods: &[PodState]) {
        let mut running = self.running.write().unwrap_or_else(PoisonError::into_inner);
        let old = mem::take(&mut *running);
        for pod in pods.iter().filter(|pod| !pod.deleting) {
            let now = parse_address(pod.ip.as_deref()).ok().filter(|_| pod.ready);
            let address = now.or_else(|| old.get(&pod.name).map(|(_, address)| *address));
            if let (Some(node), Some(address)) = (&pod.node, address) {
                running.insert(pod.name.clone(), (node.clone(), address));
            }
        }
    }

    /// Selects one of the echo pods on `node`, round-robin by `number`.
    pub fn pod_on(&self, node: &str, number: u64) -> Result<SocketAddr, Failure> {
        let running = self.running.read().unwrap_or_else(PoisonError::into_inner);
        let on_node = running.values().filter(|(on, _)| on == node).map(|(_, address)| *address);
        let all: Vec<SocketAddr> = on_node.collect();
        let pod = all.get(number as usize % all.len().max(1)).copied();
        pod.ok_or_else(|| observer(format!("no echo pod is running on {node}")))
    }

    /// The pod manifest for the scheduling probes, which replace its name.
    pub fn schedule_pod(&self) -> Value {
        self.schedule_pod.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Whether the cluster has workers, so that pods can avoid the control plane nodes.
    pub fn has_workers(&self) -> bool {
        self.fingerprint.with_role(NodeRole::Worker).next().is_some()
    }
}

pub fn parse_address(text: Option<&str>) -> Result<SocketAddr, ClusterError> {
    let address: Option<IpAddr> = text.and_then(|text| text.parse().ok());
    address.map(|address| SocketAddr::new(address, PORT)).ok_or_else(|| ClusterError::Missing {
        missing: format!(
            "an echo pod or its Service has no valid IP address (found {:?})",
            text.unwrap_or_default()
        ),
        remedy: format!("check the output of `kubectl -n {NAMESPACE} get pods,services -o wide`"),
    })
}
