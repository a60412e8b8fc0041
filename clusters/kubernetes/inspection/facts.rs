//! Reads everything that the rules of an inspection need.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    time::Duration,
};

use futures::{FutureExt, StreamExt as _, future::join_all, stream};
use recoup_model::{
    cluster::{
        configuration::{Certificate, names::NODE_GRACE},
        forecast::Forecast,
        membership::ListedMember,
        observation::{Failure, FailureClass, LEASES, holder_node},
        topology::{Node, NodeRole},
        workloads::{DisruptionBudget, Replica, Workloads},
    },
    humanize,
};
use serde_json::Value;
use tokio::{net::lookup_host, time::timeout};

use super::{
    clients::{Key, clients_in_pods, config_maps_of},
    host::{Host, NeededFile},
    peers::{PeerLinks, test_links},
};
use crate::{
    ClusterHealth,
    kubernetes::{
        client::{api::REQUEST_TIMEOUT, lists::retried},
        discovery::{
            extensions::{Extension, admission_webhooks, aggregated_apis, conversion_webhooks},
            inventory,
            listing::Listing,
        },
        forecast::{OtherObjects, forecast},
        host::BalancerFile,
        objects::{
            json::{items, text},
            states::node_state,
        },
        settings::node::Flags,
        state::KubernetesCluster,
        workload::{
            ingress::http_services,
            ingress_class::IngressController,
            names::{lease_path, pods_in},
        },
    },
};

/// The timeout for reading one node.
const HOST_LIMIT: Duration = Duration::from_secs(8);
/// The default of `--node-monitor-grace-period`.
const DEFAULT_GRACE: Duration = Duration::from_secs(50);
/// The number of concurrent reads of one type of object, which API Priority and Fairness admits for any user.
const PARALLEL_READS: usize = 8;
/// The maximum number of nodes whose files are read. Control plane nodes come first.
const MAX_HOSTS: usize = 30;
/// The ConfigMaps that kubeadm writes the API's address into, although no pod mounts them.
pub(super) const JOIN_CONFIG: [(&str, &str); 2] =
    [("kube-public", "cluster-info"), ("kube-system", "kubeadm-config")];

/// A cluster's configuration. Whatever could not be read is empty, and is listed in `uninspected`.
#[derive(Default)]
pub(super) struct Facts {
    pub nodes: Vec<Node>,
    /// The control plane hosts without a Node object.
    pub controllers: Vec<Node>,
    /// The files and processes, by node.
    pub hosts: BTreeMap<String, Host>,
    /// The connections between the nodes that run etcd.
    pub peer_links: PeerLinks,
    /// The pods in `kube-system`.
    pub pods: Vec<Value>,
    /// The ConfigMaps that these pods use, and those of [`JOIN_CONFIG`].
    pub config_maps: BTreeMap<Key, Value>,
    /// The endpoints of the Service `kubernetes`.
    pub api_endpoints: Vec<String>,
    /// The cluster IP of that Service.
    pub api_service: Option<String>,
    pub dns_services: Vec<Value>,
    /// The Services of the ingress controller.
    pub ingress_services: Vec<Value>,
    /// The aggregated APIs, and the webhooks that fail closed.
    pub extensions: Vec<Extension>,
    /// The ready endpoints of the Services of DNS, the ingress controller and the extensions.
    pub backends: BTreeMap<Key, Vec<Replica>>,
    /// The [maintained](recoup_model::cluster::workloads::Workload::is_maintained) workloads.
    pub workloads: Workloads,
    pub budgets: BTreeMap<String, DisruptionBudget>,
    pub forecasts: Vec<Forecast>,
    /// The nodes that are not Ready.
    pub unready_nodes: Vec<String>,
    /// The node that holds each component's Lease.
    pub leaders: BTreeMap<String, String>,
    /// The duration of the longest Lease in each namespace with a storage provisioner, if recoup may read it.
    pub longest_leases: BTreeMap<String, Duration>,
    /// The host in the kubeconfig that recoup uses, and the addresses to which it resolves.
    pub own_server: Option<(String, Vec<IpAddr>)>,
    pub members: Vec<ListedMember>,
    pub balancer: Option<BalancerFile>,
    pub certificates: Vec<Certificate>,
    pub uninspected: Vec<String>,
    /// The entries of `uninspected` whose read failed.
    pub unread: Vec<String>,
}

/// The key in an object's metadata, or in a reference to a Service.
pub(super) fn key(reference: &Value) -> Key {
    (text(&reference["namespace"]).to_owned(), text(&reference["name"]).to_owned())
}

/// Reads an object. One that does not exist is null.
async fn get(cluster: &KubernetesCluster, path: &str) -> Result<Value, Failure> {
    retried(|| cluster.api.lb.read::<Value>(path, REQUEST_TIMEOUT)).await.or_else(none_if_unserved)
}

/// Reads several objects, and returns those that were read with the first failure. Stops once the server fails to respond.
async fn get_all<K: Send>(
    cluster: &KubernetesCluster,
    paths: Vec<(K, String)>,
) -> (Vec<(K, Value)>, Result<(), Failure>) {
    let reads: Vec<_> =
        paths.into_iter().map(|(key, path)| async move { (key, get(cluster, &path).await) }).collect();
    let mut responses = stream::iter(reads).buffered(PARALLEL_READS);
    let (mut found, mut outcome) = (Vec::new(), Ok(()));
    while let Some((key, response)) = responses.next().await {
        match response {
            Ok(object) => found.push((key, object)),
            Err(failure) if failure.class == FailureClass::Rejected => outcome = outcome.and(Err(failure)),
            Err(failure) => return (found, outcome.and(Err(failure))),
        }
    }
    (found, outcome)
}

fn none_if_unserved<T: Default>(failure: Failure) -> Result<T, Failure> {
    if failure.status == Some(404) { Ok(T::default()) } else { Err(failure) }
}

/// The HTTP Services of the cluster's own ingress controller.
async fn ingress_services(cluster: &KubernetesCluster) -> Result<Vec<Value>, Failure> {
    let Some(IngressController::Class(class)) = &cluster.ingress else { return Ok(Vec::new()) };
    retried(|| http_services(&cluster.api.lb, class)).await
}

/// Concatenates the lists in one field of several objects.
fn flatten(objects: &[Value], field: &str) -> Vec<Value> {
    objects.iter().flat_map(|object| items(&object[field])).cloned().collect()
}

impl Facts {
    pub async fn read(cluster: &KubernetesCluster) -> Facts {
        let mut facts = Facts {
            nodes: cluster.fingerprint.nodes.clone(),
            controllers: cluster.fingerprint.controllers.clone(),
            certificates: cluster.configuration.certificates.clone(),
            ..Facts::default()
        };
        facts.read_objects(cluster).await;
        facts.read_offerings(cluster).await;
        facts.read_workloads(cluster).await;
        facts.read_references(cluster).await;
        facts.read_leases(cluster).await;
        facts.read_hosts(cluster).await;
        if let Some(host) = &cluster.api.host
            && let Ok(Ok(found)) = timeout(REQUEST_TIMEOUT, lookup_host((host.as_str(), 0))).await
        {
            facts.own_server = Some((host.clone(), found.map(|address| address.ip()).collect()));
        }
        if cluster.members.is_empty() {
            match cluster.members_through_pod().await {
                Ok(members) => facts.members = members,
                Err(why) => facts.uninspected.push(format!("etcd's members: {why}")),
            }
        } else {
            facts.members = facts.or_note("etcd's members", retried(|| cluster.etcd_members()).await);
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
            let why: &str = match failure.status {
                Some(403) => "recoup lacks the RBAC permissions; grant `get` and `list`",
                _ => &failure.message,
            };
            self.note_failure(format!("{what}: {why}"));
            T::default()
        })
    }

    fn note_failure(&mut self, entry: String) {
        self.uninspected.push(entry.clone());
        self.unread.push(entry);
    }

    async fn read_objects(&mut self, cluster: &KubernetesCluster) {
        let (pods, endpoints, service, dns, (leases, all_leases)) = tokio::join!(
            retried(|| cluster.api.lb.list::<Value>(pods_in("kube-system"), REQUEST_TIMEOUT)),
            get(cluster, "/api/v1/namespaces/default/endpoints/kubernetes"),
            get(cluster, "/api/v1/namespaces/default/services/kubernetes"),
            get(cluster, "/api/v1/namespaces/kube-system/services?labelSelector=k8s-app%3Dkube-dns"),
            get_all(cluster, LEASES.map(|component| (component, lease_path(component))).to_vec()),
        );
        self.or_note("the Leases of the control plane", all_leases);
        for (component, lease) in leases {
            self.leaders
                .insert(component.to_owned(), holder_node(text(&lease["spec"]["holderIdentity"])).to_owned());
        }
        self.pods = self.or_note("the pods in kube-system", pods.or_else(none_if_unserved));
        self.pods.retain(|pod| {
            pod["metadata"]["deletionTimestamp"].is_null() && pod["status"]["phase"] == "Running"
        });
        let addresses = flatten(
            &flatten(&[self.or_note("the endpoints of the Service kubernetes", endpoints)], "subsets"),
            "addresses",
        );
        self.api_endpoints = addresses.iter().map(|address| text(&address["ip"]).to_owned()).collect();
        self.api_service =
            self.or_note("the Service kubernetes", service)["spec"]["clusterIP"].as_str().map(str::to_owned);
        self.dns_services = flatten(&[self.or_note("the DNS Service", dns)], "items");
    }

    async fn read_offerings(&mut self, cluster: &KubernetesCluster) {
        let lb = &cluster.api.lb;
        let (apis, admission, conversion, ingress) = tokio::join!(
            retried(|| aggregated_apis(lb)),
            retried(|| admission_webhooks(lb)),
            retried(|| conversion_webhooks(lb)),
            ingress_services(cluster),
        );
        for (what, found) in [
            ("aggregated APIs", apis),
            ("admission webhooks", admission),
            ("conversion webhooks", conversion),
        ] {
            let found: Vec<Extension> = self.or_note(what, found.or_else(none_if_unserved));
            self.extensions.extend(found);
        }
        self.ingress_services = self.or_note("the ingress controller", ingress);
    }

    /// Reads the nodes and the workloads, and makes the forecast.
    async fn read_workloads(&mut self, cluster: &KubernetesCluster) {
        let lb = &cluster.api.lb;
        let (nodes, listing, (others, failed)) =
            tokio::join!(retried(|| cluster.list_nodes()), Listing::read(lb), OtherObjects::read(lb));
        if let (Ok(nodes), Ok(listing)) = (&nodes, &listing) {
            *cluster.observer.inspected.lock().await = inventory::of(cluster, nodes, listing).ok();
            let grace: Option<Duration> =
                cluster.configuration.settings.get(NODE_GRACE).map(|setting| setting.most().0);
            self.forecasts = forecast(listing, nodes, &others, grace.unwrap_or(DEFAULT_GRACE));
        }
        let nodes = self.or_note("the nodes", nodes);
        self.unready_nodes =
            nodes.iter().map(node_state).filter(|node| node.ready != "True").map(|node| node.name).collect();
        let Listing { workloads, budgets, incomplete, .. } = self.or_note("the placement of pods", listing);
        self.workloads = workloads.into_iter().filter(|(_, workload)| workload.is_maintained()).collect();
        self.budgets = budgets;
        for (what, failure) in incomplete
            .map(|failure| ("the workloads and PodDisruptionBudgets", failure))
            .into_iter()
            .chain(failed)
        {
            self.or_note::<()>(what, Err(failure));
        }
    }

    /// Reads the ConfigMaps and EndpointSlices that the other objects refer to.
    async fn read_references(&mut self, cluster: &KubernetesCluster) {
        let mut maps: BTreeSet<Key> = self.pods.iter().flat_map(config_maps_of).collect();
        maps.extend(JOIN_CONFIG.map(|(namespace, name)| (namespace.to_owned(), name.to_owned())));
        let mut services: BTreeSet<Key> = self
            .dns_services
            .iter()
            .chain(&self.ingress_services)
            .map(|service| key(&service["metadata"]))
            .collect();
        services.extend(self.extensions.iter().map(|extension| key(extension.service())));
        services.remove(&Key::default());
        let maps = maps.into_iter().map(|key| {
            let path = format!("/api/v1/namespaces/{}/configmaps/{}", key.0, key.1);
            (key, path)
        });
        let services = services.into_iter().map(|key| {
            let selector = format!("labelSelector=kubernetes.io/service-name%3D{}", key.1);
            let path = format!("/apis/discovery.k8s.io/v1/namespaces/{}/endpointslices?{selector}", key.0);
            (key, path)
        });
        let ((maps, all_maps), (slices, all_slices)) =
            tokio::join!(get_all(cluster, maps.collect()), get_all(cluster, services.collect()));
        self.or_note("the ConfigMaps of system pods", all_maps);
        self.or_note("the EndpointSlices of DNS and webhooks", all_slices);
        self.config_maps = maps.into_iter().collect();
        for (service, slices) in slices {
            let endpoints = flatten(&flatten(&[slices], "items"), "endpoints");
            let ready = endpoints.iter().filter(|endpoint| endpoint["conditions"]["ready"] != false);
            let replicas = ready.map(|endpoint| Replica {
                name: text(&endpoint["targetRef"]["name"]).to_owned(),
                node: text(&endpoint["nodeName"]).to_owned(),
                is_ready: true,
            });
            self.backends.insert(service, replicas.collect());
        }
    }

    async fn read_leases(&mut self, cluster: &KubernetesCluster) {
        let provisioners = self.workloads.values().filter(|workload| workload.is_provisioner);
        let paths = BTreeSet::from_iter(provisioners.map(|workload| &workload.namespace))
            .into_iter()
            .map(|name| (name.clone(), format!("/apis/coordination.k8s.io/v1/namespaces/{name}/leases")));
        for (namespace, leases) in get_all(cluster, paths.collect()).await.0 {
            let seconds =
                items(&leases["items"]).filter_map(|lease| lease["spec"]["leaseDurationSeconds"].as_u64());
            self.longest_leases
                .extend(seconds.max().map(|seconds| (namespace, Duration::from_secs(seconds))));
        }
    }

    async fn read_hosts(&mut self, cluster: &KubernetesCluster) {
        const WHAT: &str = "kubeconfigs, systemd units and files";
        let Some(hosts) = &cluster.hosts else {
            return self
                .uninspected
                .push(format!("{WHAT} on the nodes: only a run with --node-agent can read them"));
        };
        let clients = clients_in_pods(&self.pods, &self.config_maps).into_iter();
        let servers: Vec<String> = clients.flat_map(|client| client.servers).collect();
        let reads: Vec<_> = self
            .nodes
            .iter()
            .take(MAX_HOSTS)
            .map(|node| timeout(HOST_LIMIT, Host::read(&**hosts, &node.name, &servers)).boxed())
            .collect();
        let (found, balancer) = tokio::join!(join_all(reads), hosts.balancer_file());
        self.balancer = balancer;
        for (Node { name, .. }, host) in cluster.fingerprint.nodes.iter().zip(found) {
            match host {
                Ok(Ok(host)) => {
                    if !host.units.contains_key("kubelet") {
                        self.uninspected
                            .push(format!("how the kubelet starts on {name}: there is no kubelet.service"));
                    }
                    self.hosts.insert(name.clone(), host);
                }
                // The error is omitted, because it may quote the files.
                Ok(Err(_)) => self.note_failure(format!("{WHAT} on {name}: the commands failed")),
                Err(_) => self.note_failure(format!("{WHAT} on {name}: the node did not respond in time")),
            }
        }
        match timeout(HOST_LIMIT, test_links(&**hosts, &self.hosts)).await {
            Ok(links) => self.peer_links = links,
            Err(_) => self.note_failure("the connections between etcd's members: the test timed out".into()),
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

    /// The node of each ready endpoint of a Service.
    pub fn backend_nodes(&self, service: &Value) -> impl Iterator<Item = &String> {
        self.backends.get(&key(service)).into_iter().flatten().map(|pod| &pod.node)
    }

    /// The mandatory admission webhooks.
    pub fn admission_webhooks(&self) -> impl Iterator<Item = (&Extension, &Value)> {
        self.extensions.iter().filter_map(|extension| match extension {
            Extension::Admission(webhook) => Some((extension, webhook)),
            _ => None,
        })
    }

    /// Each file that a component needs, with its node and what was read there. A component's file is listed once.
    pub fn needed_files(&self) -> impl Iterator<Item = (&String, &Host, NeededFile)> {
        self.hosts.iter().flat_map(|(node, host)| {
            let mut files: Vec<NeededFile> = host.needed_files();
            files.sort_by(|a, b| (&a.component, &a.path).cmp(&(&b.component, &b.path)));
            files.dedup_by(|a, b| a.component == b.component && a.path.is_some() && a.path == b.path);
            files.into_iter().map(move |file| (node, host, file))
        })
    }

    /// The containers of the static pod manifests, each with its node and its file.
    pub fn static_containers(&self) -> impl Iterator<Item = (&String, &String, &Value)> {
        self.hosts.iter().flat_map(|(node, host)| {
            let pods = host.manifests.iter();
            pods.flat_map(move |(path, pod)| {
                items(&pod["spec"]["containers"]).map(move |container| (node, path, container))
            })
        })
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
                .or_else(|| self.container(&node.name, component).map(Flags::of_container))
        };
        self.nodes.iter().filter_map(|node| Some((node, of_node(node)?))).collect()
    }
}
