//! What recoup knows about a cluster, and the clients for all requests to it.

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
    observe::{metrics::Meters, node_prober::NodeProber, state::ObserverState},
    watches::Watches,
    workload::{
        ingress_class::IngressController,
        left_out::LeftOut,
        manifests::{Image, NAMESPACE, PORT},
    },
};
use crate::{ClusterError, driver::Drivers};

/// The workload as the last fixture left it.
pub struct DeployedWorkload {
    /// By node: a pod of the workload that ran there, and its address.
    pub pods: BTreeMap<String, (String, SocketAddr)>,
    pub service: SocketAddr,
    /// The ingress controller's address, if the workload has an Ingress.
    pub ingress: OnceLock<SocketAddr>,
    /// The Service's port on every node, if it is requested there instead.
    pub node_port: Option<u16>,
}

/// A cluster whose API is reachable from this machine.
pub struct KubernetesCluster {
    /// None if only its API can be used.
    pub hosts: Option<Arc<dyn Hosts>>,
    /// recoup created the cluster. In other clusters, only recoup's own objects are ever deleted.
    pub own: bool,
    /// Those of its provider.
    pub drivers: Drivers,
    /// Found by trial.
    pub capabilities: Vec<Capability>,
    pub fingerprint: Fingerprint,
    /// The nodes of the API that are not in the fingerprint.
    pub left_out: LeftOut,
    pub configuration: Configuration,
    pub api: Arc<Api>,
    /// The client of actions on objects, from its first use on.
    pub objects: OnceLock<super::objects::api::ObjectApi>,
    /// Set once a node says that the API has notes of undos.
    pub noted: tokio::sync::OnceCell<()>,
    /// TLS as the cluster's administrator; none if that takes more than a client certificate.
    pub tls: Option<ClientConfig>,
    pub members: Vec<Member>,
    pub meters: Meters,
    pub prober: NodeProber,
    pub observer: ObserverState,
    /// The workload's image; without it there is no workload.
    pub image: Option<Image>,
    /// None if nobody serves Ingresses.
    pub ingress: Option<IngressController>,
    /// The image is in all nodes.
    pub loaded: Mutex<bool>,
    pub placed: RwLock<Option<Arc<DeployedWorkload>>>,
    /// The workload's pods by name, each with its node and the address at which it was last ready.
    pub running: RwLock<BTreeMap<String, (String, SocketAddr)>>,
    /// What scheduling probes create, once a fixture is in place.
    pub schedule_pod: RwLock<Value>,
}

impl KubernetesCluster {
    /// A cluster of which nothing but the API is used, and which recoup did not create.
    pub fn by_api(
        api: Api,
        fingerprint: Fingerprint,
        left_out: LeftOut,
    ) -> Result<KubernetesCluster, ClusterError> {
        let planes = u32::try_from(fingerprint.with_role(NodeRole::ControlPlane).count()).unwrap_or_default();
        Ok(KubernetesCluster {
            hosts: None,
            own: false,
            drivers: Drivers::default(),
            capabilities: Vec::new(),
            configuration: Configuration::documented(parse_minor(&fingerprint.kubernetes), planes),
            fingerprint,
            left_out,
            api: Arc::new(api),
            tls: None,
            members: Vec::new(),
            meters: Meters::default(),
            prober: NodeProber::new()?,
            observer: ObserverState::default(),
            image: None,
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

    /// The nodes that the API has now, without those that are left out.
    pub async fn list_nodes(&self) -> Result<Vec<ApiNode>, Failure> {
        let mut nodes = self.api.lb.list(self.left_out.list_path(), REQUEST_TIMEOUT).await?;
        self.left_out.remove_from(&mut nodes);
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

    /// The API server that the attempt of this number asks about a state. Experiments break single servers, so they ask
    /// all in turn; a guest may reach only its kubeconfig's address for long.
    pub(super) fn reader(&self, number: u64) -> &Server {
        if self.observer.guest_of.is_some() { &self.api.lb } else { self.api.in_turn(number) }
    }

    /// The address of the prober that sends a node's requests.
    pub(super) fn prober_of(&self, node: &str) -> Result<IpAddr, Failure> {
        let substitute = self.observer.substitutes.as_ref().and_then(|all| all.of(node));
        substitute.map_or_else(|| self.node(node).map(|node| node.address), Ok)
    }

    /// The workload, once a fixture is in place.
    pub fn placed(&self) -> Option<Arc<DeployedWorkload>> {
        self.placed.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Records the addresses of the workload's pods. A pod that is no longer ready keeps its address, so that requests
    /// to it fail if it does not recover.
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

    /// One of the workload's pods on a node; `number` rotates through them.
    pub fn pod_on(&self, node: &str, number: u64) -> Result<SocketAddr, Failure> {
        let running = self.running.read().unwrap_or_else(PoisonError::into_inner);
        let on_node = running.values().filter(|(on, _)| on == node).map(|(_, address)| *address);
        let all: Vec<SocketAddr> = on_node.collect();
        let pod = all.get(number as usize % all.len().max(1)).copied();
        pod.ok_or_else(|| observer(format!("no pod of the workload runs on {node}")))
    }

    /// The pod that scheduling probes create, with a name that they replace.
    pub fn schedule_pod(&self) -> Value {
        self.schedule_pod.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Whether pods can be kept off control planes.
    pub fn has_workers(&self) -> bool {
        self.fingerprint.with_role(NodeRole::Worker).next().is_some()
    }
}

pub fn parse_address(text: Option<&str>) -> Result<SocketAddr, ClusterError> {
    let address: Option<IpAddr> = text.and_then(|text| text.parse().ok());
    address.map(|address| SocketAddr::new(address, PORT)).ok_or_else(|| ClusterError::Missing {
        missing: format!("an address of the workload ({:?} is none)", text.unwrap_or_default()),
        remedy: format!("look at `kubectl -n {NAMESPACE} get pods,services -o wide`"),
    })
}
