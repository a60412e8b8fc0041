//! Decides whether a connection that a relay intercepted belongs to a client of the experiment.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};

use recoup_clusters::{Cluster, ClusterError};
use recoup_model::{action::Process, actions::ApiAction, cluster::client::Client, record::request::Instance};
use recoup_proxy::{Admission, AdmissionDecision, Peer};

use crate::{
    perform::{SHORT_RETRY_TIMEOUT, request_with_retries},
    sync::lock,
};

pub(super) struct Clients {
    cluster: Arc<dyn Cluster>,
    pub requested: BTreeSet<Client>,
    /// The known pods by UID. The value is `None` for a pod that no client selects.
    pods: Mutex<BTreeMap<String, Option<Peer>>>,
}

impl Clients {
    /// Lists the current pods of the clients.
    pub async fn find(
        cluster: Arc<dyn Cluster>,
        requested: BTreeSet<Client>,
    ) -> Result<Clients, ClusterError> {
        let clients = Clients { cluster, requested, pods: Mutex::default() };
        clients.list_pods().await?;
        Ok(clients)
    }

    pub fn processes(&self) -> Vec<Process> {
        self.requested.iter().filter_map(Client::process).collect()
    }

    pub fn has_pods(&self) -> bool {
        self.requested.iter().any(|client| client.pods().is_some())
    }

    /// Returns the known pods of the clients, by UID.
    pub fn pods(&self) -> BTreeMap<String, Instance> {
        lock(&self.pods)
            .iter()
            .filter_map(|(uid, peer)| Some((uid.clone(), peer.as_ref()?.instance.clone())))
            .collect()
    }

    pub async fn list_pods(&self) -> Result<(), ClusterError> {
        let mut found: BTreeMap<String, Peer> = BTreeMap::new();
        for client in &self.requested {
            let Some(of) = client.pods() else { continue };
            let pods = match request_with_retries(
                &*self.cluster,
                &ApiAction::Pods { of: Some(of) },
                SHORT_RETRY_TIMEOUT,
            )
            .await
            {
                // The setup has not created the client's Deployment yet.
                Err(ClusterError::Api { failure, .. }) if failure.status == Some(404) => continue,
                listed => listed?.pods,
            };
            for pod in pods {
                let instance = Instance {
                    name: pod.state.name,
                    namespace: pod.namespace.unwrap_or_default(),
                    node: pod.state.node.unwrap_or_default(),
                };
                let peer = Peer { instance, clients: Vec::new() };
                found.entry(pod.uid.unwrap_or_default()).or_insert(peer).clients.push(client.clone());
            }
        }
        lock(&self.pods).extend(found.into_iter().map(|(uid, peer)| (uid, Some(peer))));
        Ok(())
    }

    /// Classifies a connection from a pod, and lists the pods again if its UID is unknown. A pod exists in
    /// the API before it runs, so a fresh list contains every selected pod that can connect.
    async fn admit_pod(&self, uid: String, node: &str) -> AdmissionDecision {
        let is_known = lock(&self.pods).contains_key(&uid);
        if !is_known && let Err(error) = self.list_pods().await {
            tracing::debug!(%error, "resetting a connection, because its pod may be a client");
            return AdmissionDecision::Unknown;
        }
        let Some(mut peer) = lock(&self.pods).entry(uid).or_default().clone() else {
            return AdmissionDecision::Exempt;
        };
        // The pod may not have been scheduled yet when it was listed.
        node.clone_into(&mut peer.instance.node);
        AdmissionDecision::Client(peer)
    }

    async fn admit(
        self: Arc<Self>,
        node: String,
        pod: Option<String>,
        process: Option<Process>,
    ) -> AdmissionDecision {
        let as_pod = match pod {
            Some(uid) => self.admit_pod(uid, &node).await,
            None => AdmissionDecision::Exempt,
        };
        let Some(process) = process else { return as_pod };
        // kube-proxy is also a pod.
        let mut clients =
            if let AdmissionDecision::Client(peer) = as_pod { peer.clients } else { Vec::new() };
        clients.extend(self.requested.iter().filter(|client| client.process() == Some(process)).cloned());
        let instance = Instance { name: process.to_string(), namespace: String::new(), node };
        AdmissionDecision::Client(Peer { instance, clients })
    }

    /// Returns the callback that classifies the connections of the relay on this node.
    pub fn admission(self: &Arc<Self>, node: &str) -> Admission {
        let clients = Arc::clone(self);
        let node = node.to_owned();
        Arc::new(move |opened| Box::pin(Arc::clone(&clients).admit(node.clone(), opened.pod, opened.process)))
    }
}
