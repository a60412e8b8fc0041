//! Locks and reaches an existing cluster by name, and undoes what a killed run left in it.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use async_trait::async_trait;
use k8s_openapi::api::core::v1::Namespace;
use recoup_model::{
    action::{ActionReport, NodeAction},
    actions::ApiAction,
    cluster::{observation::Endpoint, topology::Node},
    credentials::hide_in_urls,
    remedy::Remedy,
};
use serde::de::IgnoredAny;
use tokio::sync::Mutex;

use super::{
    access::ConnectedCluster,
    agent::AgentHosts,
    client::ApiClient,
    lock,
    provider::{ExistingProvider, NoAgents},
};
use crate::{
    ClusterAccess, ClusterError, ClusterIdentity, ClusterLock, ClusterRecovery, Discarded, Holder, Nodes,
    NotedUndo, Objects, Poll, Progress, Provider,
    agent::hash,
    cluster::LOAD_NAMESPACE,
    error::while_doing,
    kubernetes::{
        client::api::{REQUEST_TIMEOUT, Server},
        objects::{api::ObjectApi, states::parse_minor, waiting::PERIOD},
        observe::writes::{guest_collection, remove_guest_objects},
        power,
        workload::names::{NAMESPACE, core},
    },
};

/// The time limit for reading the UID. A node may stay off meanwhile.
const IDENTITY_LIMIT: Duration = Duration::from_secs(3);
/// The suggested fix if no agent responds.
const RESTART_AGENTS_ADVICE: &str = "each node undoes its faults automatically at their deadlines; to make sure, \
                            start new node agents with --node-agent or --workload-image";

#[async_trait]
impl ClusterAccess for ExistingProvider {
    async fn lock(&self, cluster: &str, holder: &Holder) -> Result<Arc<dyn ClusterLock>, ClusterError> {
        let ConnectedCluster { api, fingerprint, .. } = self.reach(cluster).await?;
        lock::take(api.lb, cluster, &fingerprint.nodes, holder).await
    }

    async fn identity(&self, cluster: &str) -> Result<Option<ClusterIdentity>, ClusterError> {
        let config: kube::Config = self.client_config(cluster).await?;
        let authority: String = hash(&config.root_cert.unwrap_or_default().concat());
        let server: String =
            format!("{} with the CA {authority:.12}", hide_in_urls(&config.cluster_url.to_string()));
        let system =
            self.server().await?.read::<Namespace>("/api/v1/namespaces/kube-system", IDENTITY_LIMIT).await;
        Ok(Some(ClusterIdentity {
            uid: system.ok().and_then(|system| system.metadata.uid),
            server: Some(server),
        }))
    }

    async fn client_config(&self, cluster: &str) -> Result<kube::Config, ClusterError> {
        self.check_name(cluster)?;
        Ok(self.kubeconfig.read().await?.config)
    }

    async fn objects(&self, cluster: &str) -> Result<Arc<dyn Objects>, ClusterError> {
        // Do not return `NoSuchCluster`: callers would conclude that the objects are gone, although only the
        // kubeconfig is missing.
        self.check_name(cluster).map_err(|_| without_kubeconfig(cluster))?;
        let requests = self.server().await?.requests;
        Ok(Arc::new(ObjectApi::of_server(requests).with_kubeconfig(self.kubeconfig.clone())))
    }

    async fn nodes(&self, cluster: &str) -> Result<Arc<dyn Nodes>, ClusterError> {
        Ok(Arc::new(ReachableNodes {
            provider: self.clone(),
            cluster: cluster.to_owned(),
            powered_on: Mutex::default(),
        }))
    }
}

#[async_trait]
impl ClusterRecovery for ExistingProvider {
    async fn discard(
        &self,
        _name: &str,
        _token: &str,
        _even_complete: bool,
        _progress: Progress<'_>,
    ) -> Result<Discarded, ClusterError> {
        Ok(Discarded::Foreign)
    }

    async fn unfinished(&self) -> Result<Vec<(String, String)>, ClusterError> {
        Ok(Vec::new())
    }

    /// Everything that a run stores is in its namespaces, or in the ConfigMaps of `recoup observe`. A cluster that does not
    /// respond may have traces.
    async fn has_traces(&self, cluster: &str) -> Result<bool, ClusterError> {
        let namespace: String = self.client_config(cluster).await?.default_namespace;
        let server: Server = self.server().await?;
        let may_exist = async |name: &str| {
            let read = server.read::<IgnoredAny>(format!("/api/v1/namespaces/{name}"), IDENTITY_LIMIT).await;
            !read.is_err_and(|failure| failure.status == Some(404))
        };
        Ok(may_exist(NAMESPACE).await
            || may_exist(LOAD_NAMESPACE).await
            || match server.list_metadata::<IgnoredAny>(guest_collection(&namespace), REQUEST_TIMEOUT).await {
                Ok(found) => !found.is_empty(),
                Err(failure) => failure.status != Some(403),
            })
    }

    async fn noted_undos(&self, cluster: &str) -> Result<Vec<NotedUndo>, ClusterError> {
        self.check_name(cluster)?;
        // The agents cannot all respond while a node is off. The caller asks again after the boot.
        let powered_off = power::noted_undos(&self.server().await?).await?;
        if !powered_off.is_empty() {
            return Ok(powered_off);
        }
        // Nodes may have joined or left since this process started its agents.
        let are_started = self.agents.lock().await.is_some();
        if are_started {
            self.agents(&self.reach(cluster).await?).await?;
        }
        match self.agents_for_undos(cluster).await? {
            Some(agents) => agents.noted_undos().await.map_err(|error| ClusterError::Missing {
                missing: format!("recoup's node agents on {cluster} did not respond ({error})"),
                remedy: RESTART_AGENTS_ADVICE.to_owned(),
            }),
            None => Ok(Vec::new()),
        }
    }

    /// Never returns `None`, because at least the Lease that `recoup heal` holds must be removed.
    async fn remove_leftover_objects(&self, cluster: &str) -> Result<Option<Vec<String>>, ClusterError> {
        let reached = self.reach(cluster).await?;
        // These are leftovers of a killed `recoup observe`. A failure is only logged, because a user who
        // cannot delete them usually could not have created them either.
        if let Err(left) = remove_guest_objects(&reached.api.lb, &reached.namespace).await {
            tracing::warn!("{left}");
        }
        let cluster = self.open(reached, None, &|message| tracing::debug!("{message}")).await?;
        Ok(Some(cluster.delete_own_objects().await))
    }
}

impl ExistingProvider {
    /// Describes the undos that runs have stored on a cluster and have not performed yet. Changes nothing.
    ///
    /// # Errors
    /// If the undos cannot be read.
    pub async fn pending_undos(&self, cluster: &str) -> Result<Vec<String>, ClusterError> {
        // The other reads treat a rejection as an empty list, because a run with these permissions stored nothing.
        let readable =
            self.server().await?.list_metadata::<IgnoredAny>(core("configmaps"), REQUEST_TIMEOUT).await;
        readable.map_err(while_doing("look for the undos of killed runs"))?;
        let on_nodes = self.noted_undos(cluster).await?.into_iter().map(|undo| match undo.note {
            Some(note) => format!("{} on {}", note.undo.name(), undo.node),
            None => format!("{} on {}", undo.id, undo.node),
        });
        let notes = self.objects(cluster).await?.request(&ApiAction::Notes).await;
        let notes = notes.map_err(while_doing("look for objects to restore or remove"))?.notes;
        Ok(on_nodes.chain(notes.into_iter().map(|(id, _)| format!("restoring objects ({id})"))).collect())
    }

    /// A client for the kubeconfig's server, which need not be up.
    async fn server(&self) -> Result<Server, ClusterError> {
        let requests = Arc::new(ApiClient::for_target(&self.kubeconfig.read().await?).await?);
        Ok(Server { endpoint: Endpoint::Lb, requests, period: PERIOD })
    }

    /// Returns the agents that this process started, or else those that a killed run left behind. The old
    /// agents matter because no new agent can start on a node whose kubelet the killed run stopped.
    async fn agents_for_undos(&self, cluster: &str) -> Result<Option<Arc<AgentHosts>>, ClusterError> {
        self.check_name(cluster)?;
        let started = self.agents.lock().await.clone();
        if started.is_some() {
            return Ok(started);
        }
        // Cached: every undo needs the agents, and a lookup may take minutes.
        let found = self.left.get_or_init(|| self.find_agents(cluster)).await.clone();
        found.map_err(|why| ClusterError::Missing {
            missing: format!("cannot access the nodes of {cluster} ({why})"),
            remedy: why.remedy(),
        })
    }

    async fn find_agents(&self, cluster: &str) -> Result<Option<Arc<AgentHosts>>, NoAgents> {
        let again = |error: ClusterError| NoAgents::Lookup(Arc::new(error));
        let cluster = self.reach(cluster).await.map_err(again)?;
        let ConnectedCluster { api, fingerprint, skipped_nodes, .. } = &cluster;
        let mut nodes = cluster.usable_nodes();
        let minor = parse_minor(&fingerprint.kubernetes);
        // A kubelet may have stopped reporting because of a killed run. The agent on its node still responds.
        let silent: Vec<Node> =
            fingerprint.nodes.iter().filter(|node| skipped_nodes.is_silent(&node.name)).cloned().collect();
        if !silent.is_empty()
            && let Some(left) = AgentHosts::find(&api.lb, silent, minor).await.map_err(again)?
        {
            nodes.extend(left.responding().await);
        }
        // Without this check, every undo would count as done because its node seems not to exist.
        if nodes.is_empty() {
            return Err(NoAgents::NoNodes);
        }
        match AgentHosts::find(&api.lb, nodes, minor).await.map_err(again)? {
            Some(left) if !self.node_agent || !left.responding().await.is_empty() => Ok(Some(Arc::new(left))),
            Some(_) => self.agents(&cluster).await.map_err(again),
            // No run has left an agent, so new ones are started for later faults.
            None => self.agents(&cluster).await.map_err(|error| NoAgents::Start(Arc::new(error))),
        }
    }
}

impl NoAgents {
    /// Returns the suggested fix.
    fn remedy(&self) -> String {
        match self {
            NoAgents::Lookup(_) => RESTART_AGENTS_ADVICE.to_owned(),
            NoAgents::NoNodes => {
                "try again when the API server responds; the kubeconfig's user must be allowed to list nodes"
                    .to_owned()
            }
            NoAgents::Start(_) => format!(
                "the nodes must be able to run privileged pods in the namespace {NAMESPACE}, and to pull the \
                 image of --workload-image if you pass one (`{}` writes it for your registry)",
                Remedy::ImageSave
            ),
        }
    }
}

fn without_kubeconfig(cluster: &str) -> ClusterError {
    ClusterError::Missing {
        missing: format!("recoup needs the kubeconfig of {cluster}"),
        remedy: format!(
            "pass its context, and the kubeconfig file unless it is the default one: `{}`",
            Remedy::HealContext(cluster.to_owned())
        ),
    }
}

/// Access to the nodes for undos. Without agents, nodes undo their own faults at their deadlines.
struct ReachableNodes {
    provider: ExistingProvider,
    cluster: String,
    /// The nodes whose last undo restored their power. The notes of those undos are in the API.
    powered_on: Mutex<BTreeSet<String>>,
}

#[async_trait]
impl Nodes for ReachableNodes {
    async fn act(&self, node: &str, action: &NodeAction) -> Result<ActionReport, ClusterError> {
        let was_powered_on = self.powered_on.lock().await.remove(node);
        match action {
            NodeAction::StartNode => {
                // Another cluster's driver may know a node with the same name.
                self.provider.check_name(&self.cluster).map_err(|_| without_kubeconfig(&self.cluster))?;
                self.powered_on.lock().await.insert(node.to_owned());
                return power::power_on(&self.provider.drivers(), node).await;
            }
            NodeAction::DeadlineClear { id } if was_powered_on => {
                let lb = self.provider.server().await?;
                let cleared = Poll::retry_times(20, REQUEST_TIMEOUT / 2, || power::clear_note(&lb, id)).await;
                return cleared
                    .map(|()| ActionReport::default())
                    .map_err(while_doing("delete the note of an undo"));
            }
            _ => {}
        }
        match self.provider.agents_for_undos(&self.cluster).await {
            Ok(Some(agents)) => agents.act(node, action).await,
            Ok(None) => Err(ClusterError::Missing {
                missing: format!("no node agent is running on {node}"),
                remedy: RESTART_AGENTS_ADVICE.to_owned(),
            }),
            Err(ClusterError::NoSuchCluster(cluster)) => Err(without_kubeconfig(&cluster)),
            Err(error) => Err(error),
        }
    }
}
