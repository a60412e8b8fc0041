//! Reads everything that the rules of an inspection need.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures::{FutureExt, future::join_all};
use recoup_model::{
    cluster::{
        configuration::Certificate,
        membership::ListedMember,
        observation::Failure,
        topology::{Node, NodeRole},
    },
    humanize,
};
use serde_json::Value;
use tokio::time::timeout;

use super::host::{Host, container_flags};
use crate::{
    ClusterHealth,
    kubernetes::{
        client::{api::REQUEST_TIMEOUT, failure::timed_out},
        host::BalancerFile,
        objects::json::{items, text},
        settings::node::Flags,
        state::KubernetesCluster,
        workload::manifests::pods_in,
    },
};

/// The timeout for reading one node.
const HOST_LIMIT: Duration = Duration::from_secs(8);
/// The maximum number of nodes whose files are read. Control plane nodes come first.
const MAX_HOSTS: usize = 30;
/// The ConfigMaps that kubeadm writes the API's address into, although no pod mounts them.
pub(super) const JOIN_CONFIG: [(&str, &str); 2] =
    [("kube-public", "cluster-info"), ("kube-system", "kubeadm-config")];

/// The namespace and the name of an object.
pub(super) type Key = (String, String);

/// A cluster's configuration. Whatever could not be read is empty, and is listed in `uninspected`.
#[derive(Default)]
pub(super) struct Facts {
    pub nodes: Vec<Node>,
    /// The files and processes, by node.
    pub hosts: BTreeMap<String, Host>,
    /// The pods in `kube-system`.
    pub pods: Vec<Value>,
    /// The ConfigMaps that these pods use, and those of [`JOIN_CONFIG`].
    pub config_maps: BTreeMap<Key, Value>,
    /// The endpoints of the Service `kubernetes`.
    pub api_endpoints: Vec<String>,
    pub dns_services: Vec<Value>,
    /// The entries of all admission webhook configurations.
    pub webhooks: Vec<Value>,
    pub api_services: Vec<Value>,
    /// For the Services of DNS, webhooks and aggregated APIs: the node of each ready endpoint.
    pub backends: BTreeMap<Key, Vec<String>>,
    pub members: Vec<ListedMember>,
    pub balancer: Option<BalancerFile>,
    pub certificates: Vec<Certificate>,
    pub uninspected: Vec<String>,
}

/// The key in an object's metadata, or in a reference to a Service.
pub(super) fn key(reference: &Value) -> Key {
    (text(&reference["namespace"]).to_owned(), text(&reference["name"]).to_owned())
}

/// The ConfigMaps that a pod mounts, or takes environment variables from.
pub(super) fn config_maps_of(pod: &Value) -> BTreeSet<Key> {
    let containers = items(&pod["spec"]["containers"]);
    let mounted = items(&pod["spec"]["volumes"]).map(|volume| &volume["configMap"]);
    let imported = containers
        .clone()
        .flat_map(|container| items(&container["envFrom"]))
        .map(|source| &source["configMapRef"]);
    let single = containers
        .flat_map(|container| items(&container["env"]))
        .map(|variable| &variable["valueFrom"]["configMapKeyRef"]);
    let names = mounted.chain(imported).chain(single).filter_map(|reference| reference["name"].as_str());
    names.map(|name| ("kube-system".to_owned(), name.to_owned())).collect()
}

/// Reads objects in parallel. An object that does not exist is null.
async fn get(cluster: &KubernetesCluster, paths: Vec<String>) -> Result<Vec<Value>, Failure> {
    let reads: Vec<_> =
        paths.into_iter().map(|path| cluster.api.lb.read::<Value>(path, REQUEST_TIMEOUT)).collect();
    let responses =
        timeout(REQUEST_TIMEOUT, join_all(reads)).await.map_err(|_| timed_out(REQUEST_TIMEOUT))?;
    let or_null = |failure: Failure| if failure.status == Some(404) { Ok(Value::Null) } else { Err(failure) };
    responses.into_iter().map(|response| response.or_else(or_null)).collect()
}

/// Concatenates the lists in one field of several objects.
fn flatten(objects: &[Value], field: &str) -> Vec<Value> {
    objects.iter().flat_map(|object| items(&object[field])).cloned().collect()
}

impl Facts {
    pub async fn read(cluster: &KubernetesCluster) -> Facts {
        let mut facts = Facts {
            nodes: cluster.fingerprint.nodes.clone(),
            certificates: cluster.configuration.certificates.clone(),
            ..Facts::default()
        };
        facts.read_objects(cluster).await;
        facts.read_references(cluster).await;
        facts.read_hosts(cluster).await;
        if cluster.members.is_empty() {
            facts.uninspected.push("etcd's members: recoup has no access to etcd".to_owned());
        } else {
            facts.members = facts.or_note("etcd's members", cluster.etcd_members().await);
        }
        if facts.flags("kube-apiserver").is_empty() {
            facts.uninspected.push("the flags of the control plane: its pods are not visible".to_owned());
        }
        if facts.balancer.is_none() && facts.control_planes().count() != 1 {
            facts.uninspected.push("the load balancer: recoup has no access to its configuration".to_owned());
        }
        facts
    }

    fn or_note<T: Default>(&mut self, what: &str, read: Result<T, Failure>) -> T {
        read.unwrap_or_else(|failure| {
            let why = if failure.status == Some(403) {
                "recoup lacks the RBAC permissions"
            } else {
                &failure.message
            };
            self.uninspected.push(format!("{what}: {why}"));
            T::default()
        })
    }

    async fn read_objects(&mut self, cluster: &KubernetesCluster) {
        let one = |path: &str| get(cluster, vec![path.to_owned()]);
        let webhooks = ["mutating", "validating"]
            .map(|phase| format!("/apis/admissionregistration.k8s.io/v1/{phase}webhookconfigurations"));
        let (pods, endpoints, dns, webhooks, api_services) = tokio::join!(
            cluster.api.lb.list::<Value>(pods_in("kube-system"), REQUEST_TIMEOUT),
            one("/api/v1/namespaces/default/endpoints/kubernetes"),
            one("/api/v1/namespaces/kube-system/services?labelSelector=k8s-app%3Dkube-dns"),
            get(cluster, webhooks.to_vec()),
            one("/apis/apiregistration.k8s.io/v1/apiservices"),
        );
        self.pods = self.or_note("the pods in kube-system", pods);
        self.pods.retain(|pod| {
            pod["metadata"]["deletionTimestamp"].is_null() && pod["status"]["phase"] == "Running"
        });
        let addresses =
            flatten(&flatten(&self.or_note("the Service kubernetes", endpoints), "subsets"), "addresses");
        self.api_endpoints = addresses.iter().map(|address| text(&address["ip"]).to_owned()).collect();
        self.dns_services = flatten(&self.or_note("the DNS Service", dns), "items");
        self.webhooks = flatten(&flatten(&self.or_note("admission webhooks", webhooks), "items"), "webhooks");
        self.api_services = flatten(&self.or_note("aggregated APIs", api_services), "items");
    }

    /// Reads the ConfigMaps and EndpointSlices that the other objects refer to.
    async fn read_references(&mut self, cluster: &KubernetesCluster) {
        let mut maps: BTreeSet<Key> = self.pods.iter().flat_map(config_maps_of).collect();
        maps.extend(JOIN_CONFIG.map(|(namespace, name)| (namespace.to_owned(), name.to_owned())));
        let mut services: BTreeSet<Key> =
            self.dns_services.iter().map(|service| key(&service["metadata"])).collect();
        services.extend(self.webhooks.iter().map(|webhook| key(&webhook["clientConfig"]["service"])));
        services.extend(self.api_services.iter().map(|api| key(&api["spec"]["service"])));
        services.remove(&Key::default());
        let map_paths = maps
            .iter()
            .map(|(namespace, name)| format!("/api/v1/namespaces/{namespace}/configmaps/{name}"))
            .collect();
        let slice_paths = services.iter().map(|(namespace, name)| {
            format!("/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices?labelSelector=kubernetes.io/service-name%3D{name}")
        }).collect();
        let (found_maps, slices) = tokio::join!(get(cluster, map_paths), get(cluster, slice_paths));
        self.config_maps =
            maps.into_iter().zip(self.or_note("the ConfigMaps of system pods", found_maps)).collect();
        for (service, slices) in
            services.into_iter().zip(self.or_note("the placement of DNS and webhook pods", slices))
        {
            let endpoints = flatten(&flatten(&[slices], "items"), "endpoints");
            let ready = endpoints.iter().filter(|endpoint| endpoint["conditions"]["ready"] != false);
            self.backends
                .insert(service, ready.map(|endpoint| text(&endpoint["nodeName"]).to_owned()).collect());
        }
    }

    async fn read_hosts(&mut self, cluster: &KubernetesCluster) {
        const WHAT: &str = "kubeconfigs, systemd units and files";
        let Some(hosts) = &cluster.hosts else {
            return self
                .uninspected
                .push(format!("{WHAT} on the nodes: only a run with --node-agent can read them"));
        };
        let servers = super::servers::in_objects(self);
        let reads: Vec<_> = self
            .nodes
            .iter()
            .take(MAX_HOSTS)
            .map(|node| timeout(HOST_LIMIT, Host::read(&**hosts, &node.name, &servers)).boxed())
            .collect();
        let (found, balancer) = tokio::join!(join_all(reads), hosts.balancer_file());
        self.balancer = balancer;
        for (Node { name, .. }, host) in self.nodes.iter().zip(found) {
            match host {
                Ok(Ok(host)) => {
                    if !host.units.contains_key("kubelet") {
                        self.uninspected
                            .push(format!("how the kubelet starts on {name}: there is no kubelet.service"));
                    }
                    self.hosts.insert(name.clone(), host);
                }
                // The error is omitted, because it may quote the files.
                Ok(Err(_)) => self.uninspected.push(format!("{WHAT} on {name}: the commands failed")),
                Err(_) => {
                    self.uninspected.push(format!("{WHAT} on {name}: the node did not respond in time"))
                }
            }
        }
        if self.nodes.len() > MAX_HOSTS {
            let others = humanize::count(self.nodes.len() - MAX_HOSTS, "worker");
            self.uninspected.push(format!("{WHAT} on {others}: recoup reads only {MAX_HOSTS} nodes"));
        }
    }

    pub fn control_planes(&self) -> impl Iterator<Item = &Node> + Clone {
        self.nodes.iter().filter(|node| node.role == NodeRole::ControlPlane)
    }

    /// The names of the control plane nodes.
    pub fn plane_names(&self) -> Vec<&str> {
        self.control_planes().map(|node| &*node.name).collect()
    }

    /// The container of a control plane component on a node, as the API shows it.
    pub fn container(&self, node: &str, component: &str) -> Option<&Value> {
        let pods = self.pods.iter().filter(|pod| pod["spec"]["nodeName"] == node);
        pods.flat_map(|pod| items(&pod["spec"]["containers"]))
            .find(|container| container["name"] == component)
    }

    /// The flags of a component on each node that runs it. They come from the process, or else from its pod.
    pub fn flags(&self, component: &str) -> Vec<(&Node, Flags)> {
        let of_node = |node: &Node| {
            let running = self.hosts.get(&node.name).and_then(|host| host.processes.get(component));
            running
                .map(|process| process.flags.clone())
                .or_else(|| self.container(&node.name, component).map(container_flags))
        };
        self.nodes.iter().filter_map(|node| Some((node, of_node(node)?))).collect()
    }
}
