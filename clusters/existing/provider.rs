//! The provider for a cluster that is reached through a kubeconfig. Faults on nodes need the optional node
//! agents.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use k8s_openapi::api::{coordination::v1::Lease, core::v1::Node as KubernetesNode};
use recoup_model::{
    action::Capability,
    cluster::{
        configuration::{Configuration, Setting},
        observation::LEASES,
        topology::{NodeRole, ProviderKind},
    },
};
use tokio::sync::{Mutex, OnceCell};

use super::{
    access::{self, ConnectedCluster},
    agent::AgentHosts,
    kubeconfig::KubeconfigOptions,
    pod_source::PodSource,
};
use crate::{
    Cluster, ClusterError, ClusterRequest, ListedCluster, Progress, Provider,
    cluster::PodSupport,
    driver::Drivers,
    error::while_doing,
    kubernetes::{
        client::{
            api::{REQUEST_TIMEOUT, Server},
            outage::retrying_reads,
        },
        host::Hosts,
        objects::{
            api::ObjectApi,
            diagnosis::check_alarms,
            states::{parse_minor, restrict_dual_stack},
        },
        power::DriverPower,
        settings::certificates,
        state::KubernetesCluster,
        workload::{image::Image, ingress_class, names::lease_path, routes::has_kube_proxy},
    },
};

/// Provides the single cluster of a kubeconfig context. Never creates or deletes a cluster.
#[derive(Clone, Default)]
pub struct ExistingProvider {
    pub(super) kubeconfig: KubeconfigOptions,
    pods: Option<PodSource>,
    pub(super) node_agent: bool,
    drivers: Drivers,
    /// Set once the agents are started.
    pub(super) agents: Arc<Mutex<Option<Arc<AgentHosts>>>>,
    /// The cached result of looking for the agents that perform undos.
    pub(super) left: Arc<OnceCell<Result<Option<Arc<AgentHosts>>, NoAgents>>>,
}

/// The reason why no node agent is available for undos. The error is cached, so sources are in an `Arc`.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum NoAgents {
    /// The agents of an earlier run could be neither found nor replaced.
    #[error("{0}")]
    Lookup(#[source] Arc<ClusterError>),
    #[error("the API server lists no nodes")]
    NoNodes,
    /// The cluster had no agents, and new ones did not start.
    #[error("{0}")]
    Start(#[source] Arc<ClusterError>),
}

impl ExistingProvider {
    /// Creates the provider for a context. Without `pods`, no echo pods are deployed. `node_agent` deploys a
    /// privileged agent from the same source on every node.
    pub fn new(kubeconfig: KubeconfigOptions, pods: Option<PodSource>, node_agent: bool) -> ExistingProvider {
        ExistingProvider { kubeconfig, pods, node_agent, ..ExistingProvider::default() }
    }

    /// Allows these drivers to run.
    #[must_use]
    pub fn with_drivers(self, drivers: Drivers) -> ExistingProvider {
        ExistingProvider { drivers, ..self }
    }

    /// Returns the agents on the cluster's usable nodes, and starts them on the first call. Returns `None` if
    /// agents are disabled.
    pub(super) async fn agents(
        &self,
        cluster: &ConnectedCluster,
    ) -> Result<Option<Arc<AgentHosts>>, ClusterError> {
        let lb = &cluster.api.lb;
        let nodes = cluster.usable_nodes();
        let is_enabled: bool = self.node_agent && cluster.unsupported_system().is_none();
        let Some(source) = self.pods.as_ref().filter(|_| is_enabled) else { return Ok(None) };
        let mut agents = self.agents.lock().await;
        let started = match &*agents {
            // An empty list only means that the API did not list the nodes.
            Some(known) if nodes.is_empty() || known.nodes == nodes => return Ok(Some(Arc::clone(known))),
            Some(known) => known.follow(lb, nodes).await?,
            None => {
                let image: Image = match cluster.find_image(source).await {
                    // The experiments that need the agents are skipped with this reason.
                    Err(ClusterError::Undeliverable { .. }) => return Ok(None),
                    found => found?,
                };
                let minor = parse_minor(&cluster.fingerprint.kubernetes);
                let started = AgentHosts::start(lb, &image, nodes, &cluster.skipped_nodes, minor).await;
                // Remove agents that failed to start, or later runs would look for them.
                if started.is_err()
                    && let Err(error) = AgentHosts::remove(lb).await
                {
                    tracing::warn!(%error, "failed to remove recoup's node agents from the cluster");
                }
                started.map_err(|error| image.explain(error))?
            }
        };
        Ok(Some(Arc::clone(agents.insert(Arc::new(started)))))
    }

    pub(super) fn check_name(&self, cluster: &str) -> Result<(), ClusterError> {
        let is_named = self.kubeconfig.context.as_deref() == Some(cluster);
        if is_named { Ok(()) } else { Err(ClusterError::NoSuchCluster(cluster.to_owned())) }
    }

    /// Connects to the cluster of that context, even if the kubeconfig's current context is another one.
    pub(super) async fn reach(&self, cluster: &str) -> Result<ConnectedCluster, ClusterError> {
        self.check_name(cluster)?;
        access::connect(&self.kubeconfig, None).await
    }

    async fn connect(&self, progress: Progress<'_>) -> Result<KubernetesCluster, ClusterError> {
        let mut reached = access::connect_with_retries(&self.kubeconfig).await?;
        let power: Option<DriverPower> = DriverPower::find(&self.drivers, &reached.api.lb).await?;
        reached.fingerprint.controllers = power.iter().flat_map(DriverPower::controllers).collect();
        let is_pulled: bool = matches!(self.pods, Some(PodSource::Registry { .. }));
        reached.warn_of_architecture().filter(|_| is_pulled).into_iter().for_each(progress);
        let agents = self.agents(&reached).await?;
        let mut cluster = retrying_reads(self.open(reached, agents, progress)).await?;
        certificates::add_served(&cluster.fingerprint.nodes, &mut cluster.configuration).await;
        cluster.power = power;
        Ok(cluster)
    }

    pub(super) async fn open(
        &self,
        reached: ConnectedCluster,
        agents: Option<Arc<AgentHosts>>,
        progress: Progress<'_>,
    ) -> Result<KubernetesCluster, ClusterError> {
        let nodes = reached.usable_nodes();
        let mut pod_support =
            PodSupport { without_agent: reached.unsupported_system(), ..PodSupport::default() };
        let mut image: Option<Image> = None;
        if let Some(source) = &self.pods {
            match reached.find_image(source).await {
                Err(error @ ClusterError::Undeliverable { .. }) => {
                    pod_support.undeliverable = Some(error.to_string())
                }
                found => image = Some(found?),
            }
        }
        pod_support.is_delivered = image.as_ref().is_some_and(Image::is_delivered);
        let not_testable: Vec<String> = reached.not_testable();
        let ConnectedCluster { api, mut fingerprint, skipped_nodes, notes, .. } = reached;
        fingerprint.nodes = nodes;
        let planes = fingerprint.with_role(NodeRole::ControlPlane).count();
        let minor = parse_minor(&fingerprint.kubernetes);
        let (mut capabilities, mut members, mut configuration) = match &agents {
            Some(agents) => {
                (agents.capabilities().await?, agents.members().await, agents.configuration().await?)
            }
            None => {
                let planes = u32::try_from(planes).unwrap_or_default();
                (Vec::new(), Vec::new(), Configuration::documented(minor, planes))
            }
        };
        // Some experiments need kube-proxy, but no access to the nodes.
        if has_kube_proxy(&api.lb).await? {
            capabilities.push(Capability::KubeProxy);
        }
        if agents.is_some() {
            let nodes = api.lb.list::<KubernetesNode>("/api/v1/nodes", REQUEST_TIMEOUT).await;
            let nodes = nodes.map_err(while_doing("list the cluster's nodes"))?;
            configuration.warnings.extend(restrict_dual_stack(&mut capabilities, &nodes));
        }
        if members.is_empty() {
            capabilities.retain(|capability| *capability != Capability::EtcdAccess);
        } else if members.len() != planes {
            members.clear();
        }
        read_leases(&api.lb, &mut configuration).await;
        let missing = not_testable.iter().map(|what| format!("not testable: {what}"));
        let missing: Vec<String> = missing.chain(skipped_nodes.describe()).collect();
        missing.iter().cloned().for_each(progress);
        configuration.warnings.extend(notes.into_iter().chain(missing));
        Ok(KubernetesCluster {
            hosts: agents.map(|agents| agents as Arc<dyn Hosts>),
            capabilities,
            configuration,
            members,
            image,
            pod_support,
            ..KubernetesCluster::by_api(api, fingerprint, skipped_nodes)?
        })
    }
}

/// Fills in the durations of the Leases, and omits Leases that cannot be read.
async fn read_leases(lb: &Server, configuration: &mut Configuration) {
    for name in LEASES {
        let lease = lb.read::<Lease>(lease_path(name), REQUEST_TIMEOUT).await;
        let seconds = lease.ok().and_then(|lease| u64::try_from(lease.spec?.lease_duration_seconds?).ok());
        match (seconds, configuration.elections.get_mut(name)) {
            (Some(seconds), Some(election)) => {
                election.lease_duration =
                    Setting::new(Duration::from_secs(seconds), format!("the Lease {name}"));
            }
            _ => drop(configuration.elections.remove(name)),
        }
    }
}

#[async_trait]
impl Provider for ExistingProvider {
    fn kind(&self) -> ProviderKind {
        ProviderKind::Existing
    }

    fn drivers(&self) -> Drivers {
        self.drivers.clone()
    }

    async fn usable(&self, _requested: &ClusterRequest) -> Result<(), ClusterError> {
        self.kubeconfig.read().await.map(drop)
    }

    /// Lists only the cluster of the selected context.
    async fn list(&self) -> Result<Vec<ListedCluster>, ClusterError> {
        let named = self.kubeconfig.context.iter();
        Ok(named.map(|name| ListedCluster { name: name.clone(), profile: None, nodes: Vec::new() }).collect())
    }

    async fn obtain(
        &self,
        requested: &ClusterRequest,
        progress: Progress<'_>,
    ) -> Result<(Arc<dyn Cluster>, bool), ClusterError> {
        let mut cluster = self.connect(progress).await?;
        let objects = ObjectApi::new(&cluster.api.lb).with_kubeconfig(self.kubeconfig.clone());
        cluster.drivers = self.drivers();
        if let Some(power) = &cluster.power {
            power.check_mapping(&cluster.fingerprint.nodes, &cluster.skipped_nodes, progress).await?;
            cluster
                .configuration
                .warnings
                .extend(power.warning().inspect(|warning| progress(warning.clone())));
            cluster.capabilities.push(Capability::StopNode);
            cluster.capabilities.extend(power.can_shut_down().await?.then_some(Capability::ShutDownNode));
        }
        cluster.objects = objects.patching_as(requested.field_manager).into();
        check_alarms(&cluster.members).await?;
        let class = requested.ingress_class.as_deref();
        let (ingress, unused) = retrying_reads(ingress_class::find(&cluster.api.lb, class, None)).await?;
        cluster.ingress = ingress;
        unused.iter().cloned().for_each(progress);
        cluster.configuration.warnings.extend(unused);
        if cluster.ingress.is_some() {
            cluster.capabilities.push(Capability::Ingress);
        }
        cluster.warnings().await.into_iter().for_each(progress);
        Ok((Arc::new(cluster), false))
    }

    async fn delete(&self, name: &str, _progress: Progress<'_>) -> Result<(), ClusterError> {
        Err(ClusterError::Foreign { name: name.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use recoup_model::cluster::topology::Node;
    use serde_json::json;
    use tempfile::TempDir;
    use wiremock::{
        Mock, MockServer, ResponseTemplate,
        matchers::{path, query_param},
    };

    use super::*;
    use crate::ClusterRecovery;

    /// Returns a provider for this mock API server, and the directory with its kubeconfig.
    fn provider(server: &MockServer) -> (ExistingProvider, TempDir) {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("kubeconfig");
        let text = format!(
            "apiVersion: v1\nkind: Config\ncontexts: [{{name: it, context: {{cluster: c, user: u}}}}]\n\
             clusters: [{{name: c, cluster: {{server: '{}', insecure-skip-tls-verify: true}}}}]\n\
             users: [{{name: u, user: {{token: t}}}}]\n",
            server.uri()
        );
        std::fs::write(&file, text).unwrap();
        let kubeconfig = KubeconfigOptions { file: Some(file), context: Some("it".into()) };
        (ExistingProvider::new(kubeconfig, None, false), dir)
    }

    #[tokio::test]
    async fn leftovers_of_a_killed_observation_are_removed() {
        let server = MockServer::start().await;
        let (provider, _dir) = provider(&server);
        assert_eq!(provider.remove_leftover_objects("it").await.unwrap(), Some(Vec::new()));
        let requests = server.received_requests().await.unwrap();
        let mut deleted = requests.iter().filter(|request| request.method == "DELETE");
        assert!(deleted.any(|request| request.url.path() == "/api/v1/namespaces/default/configmaps"));
    }

    /// Experiments must be able to start after a node was replaced during the run.
    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn agents_are_asked_on_the_nodes_that_the_cluster_has_now() {
        let listener = std::net::TcpListener::bind(("127.0.0.9", recoup_node::AGENT_PORT)).unwrap();
        let agent = MockServer::builder().listener(listener).start().await;
        let done = json!({ "status": 0, "stdout": "", "stderr": "" });
        for (asked, response) in [
            ("/nonce", ResponseTemplate::new(200).set_body_string("1")),
            ("/run", ResponseTemplate::new(200).set_body_json(done)),
        ] {
            Mock::given(path(asked)).respond_with(response).mount(&agent).await;
        }
        let server = MockServer::start().await;
        let addresses = json!([{ "type": "InternalIP", "address": "127.0.0.9" }]);
        let new = json!({ "metadata": { "name": "new" }, "status": { "addresses": addresses } });
        let nodes = ResponseTemplate::new(200).set_body_json(json!({ "items": [new] }));
        Mock::given(path("/api/v1/nodes")).respond_with(nodes).mount(&server).await;
        let (mut provider, _dir) = provider(&server);
        provider.pods = Some(PodSource::Delivered);
        provider.node_agent = true;
        let address = "127.0.0.10".parse().unwrap();
        let replaced = Node { name: "replaced".to_owned(), role: NodeRole::Worker, zone: None, address };
        let agents = AgentHosts::new("key", vec![replaced], 33).unwrap();
        provider.agents = Arc::new(Mutex::new(Some(Arc::new(agents))));
        assert_eq!(provider.noted_undos("it").await.unwrap(), []);
        let now = provider.agents.lock().await.clone().unwrap();
        assert_eq!(now.nodes[0].name, "new");
    }

    #[tokio::test]
    async fn the_controller_of_the_default_ingress_class_or_of_the_named_one_is_tested() {
        let server = MockServer::start().await;
        let annotations = json!({ "ingressclass.kubernetes.io/is-default-class": "true" });
        let default = json!({ "metadata": { "name": "nginx", "annotations": annotations } });
        let classes = json!({ "items": [{ "metadata": { "name": "traefik" } }, default] });
        let listed = Mock::given(path("/apis/networking.k8s.io/v1/ingressclasses"));
        listed.respond_with(ResponseTemplate::new(200).set_body_json(classes)).mount(&server).await;
        let (provider, _dir) = provider(&server);
        let mut requested = ClusterRequest::new("ha", None).unwrap();
        let (cluster, _) = provider.obtain(&requested, &|_| ()).await.unwrap();
        assert!(cluster.capabilities().contains(&Capability::Ingress));
        requested.ingress_class = Some("missing".to_owned());
        let error = provider.obtain(&requested, &|_| ()).await.err().unwrap().to_string();
        assert!(error.contains("there is no IngressClass \"missing\""), "{error}");
    }

    #[tokio::test]
    async fn every_report_lists_untestable_parts_and_unverified_servers() {
        let server = MockServer::start().await;
        let (provider, _dir) = provider(&server);
        let cluster = provider.connect(&|_| ()).await.unwrap();
        // The engine records these with each experiment.
        let warnings = cluster.configuration.warnings;
        for part in ["the server's identity was not verified", "not testable: nodes: 404"] {
            assert!(warnings.iter().any(|warning| warning.contains(part)), "{part}: {warnings:?}");
        }
    }

    #[tokio::test]
    async fn a_lease_has_its_own_duration() {
        let server = MockServer::start().await;
        let lease = json!({ "spec": { "leaseDurationSeconds": 60 } });
        let lease = ResponseTemplate::new(200).set_body_json(lease);
        Mock::given(path(lease_path("kube-scheduler"))).respond_with(lease).mount(&server).await;
        let (provider, _dir) = provider(&server);
        let found = provider.connect(&|_| ()).await.unwrap().configuration.election("kube-scheduler");
        assert_eq!(found.lease_duration, Setting::new(Duration::from_secs(60), "the Lease kube-scheduler"));
    }

    /// Obtains the cluster, and returns it with the progress messages.
    async fn obtain(provider: &ExistingProvider, class: Option<&str>) -> (Arc<dyn Cluster>, String) {
        let said = std::sync::Mutex::new(Vec::<String>::new());
        let mut requested = ClusterRequest::new("ha", None).unwrap();
        requested.ingress_class = class.map(str::to_owned);
        let (cluster, _) =
            provider.obtain(&requested, &|line| said.lock().unwrap().push(line)).await.unwrap();
        (cluster, said.into_inner().unwrap().join("\n"))
    }

    #[tokio::test]
    async fn the_ingress_class_of_a_cloud_is_used_only_if_it_is_named() {
        let server = MockServer::start().await;
        let annotations = json!({ "ingressclass.kubernetes.io/is-default-class": "true" });
        let metadata = json!({ "name": "alb", "annotations": annotations });
        let classes =
            json!({ "items": [{ "metadata": metadata, "spec": { "controller": "ingress.k8s.aws/alb" } }] });
        let listed = Mock::given(path("/apis/networking.k8s.io/v1/ingressclasses"));
        listed.respond_with(ResponseTemplate::new(200).set_body_json(classes)).mount(&server).await;
        let (provider, _dir) = provider(&server);
        let (cluster, said) = obtain(&provider, None).await;
        assert!(!cluster.capabilities().contains(&Capability::Ingress));
        assert!(said.contains("--ingress-class alb"), "{said}");
        let (cluster, said) = obtain(&provider, Some("alb")).await;
        assert!(cluster.capabilities().contains(&Capability::Ingress) && !said.contains("alb"), "{said}");
    }

    fn nodes_of(architectures: &[&str]) -> ResponseTemplate {
        let nodes = architectures.iter().map(|name| {
            let metadata = json!({ "name": name, "labels": { "kubernetes.io/arch": name } });
            let addresses = json!([{ "type": "InternalIP", "address": "127.0.0.1" }]);
            json!({ "metadata": metadata, "status": { "addresses": addresses } })
        });
        ResponseTemplate::new(200).set_body_json(json!({ "items": nodes.collect::<Vec<_>>() }))
    }

    /// Opens the cluster of this server without connecting to a node. Also returns the architecture warning.
    async fn open(server: &MockServer) -> (KubernetesCluster, Option<String>) {
        let (provider, _dir) = provider(server);
        let reached = provider.reach("it").await.unwrap();
        let warning = reached.warn_of_architecture();
        let cluster = provider.open(reached, None, &|_| ()).await.unwrap();
        (cluster, warning)
    }

    #[tokio::test]
    async fn nodes_of_another_architecture_are_skipped_or_else_get_a_warning() {
        let own = crate::agent::architecture();
        let mixed = MockServer::start().await;
        let other = MockServer::start().await;
        Mock::given(path("/api/v1/nodes")).respond_with(nodes_of(&["s390x", own])).mount(&mixed).await;
        let (cluster, warning) = open(&mixed).await;
        let names: Vec<&str> = cluster.fingerprint.nodes.iter().map(|node| &*node.name).collect();
        assert_eq!((names, warning), (vec![own], None));
        Mock::given(path("/api/v1/nodes")).respond_with(nodes_of(&["s390x"])).mount(&other).await;
        let (cluster, warning) = open(&other).await;
        assert_eq!(cluster.fingerprint.nodes.len(), 1, "the image may have been saved there");
        assert!(warning.unwrap().starts_with("the nodes need an image for s390x"));
    }

    #[tokio::test]
    async fn nodes_are_listed_from_the_cache_while_etcd_is_down() {
        let server = MockServer::start().await;
        let cached = Mock::given(path("/api/v1/nodes")).and(query_param("resourceVersion", "0"));
        cached.respond_with(nodes_of(&["amd64"])).mount(&server).await;
        let paged = Mock::given(path("/api/v1/nodes")).and(query_param("limit", "500"));
        paged.respond_with(ResponseTemplate::new(500)).expect(1).mount(&server).await;
        assert_eq!(open(&server).await.0.fingerprint.nodes.len(), 1);
    }
}
