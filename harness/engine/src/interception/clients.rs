//! Decides whether a connection that a relay offers belongs to a client of the experiment.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};

use recoup_clusters::{Cluster, ClusterError};
use recoup_model::{action::Process, actions::ApiAction, cluster::client::Client, record::request::Instance};
use recoup_proxy::{Admission, Peer};

use crate::{
    perform::{BRIEFLY, insist},
    sync::lock,
};

pub(super) struct Clients {
    cluster: Arc<dyn Cluster>,
    wanted: Vec<Client>,
    /// By uid; none for a pod that no client selects.
    pods: Mutex<BTreeMap<String, Option<Peer>>>,
}

impl Clients {
    /// Lists the pods that the clients have now.
    pub async fn find(cluster: Arc<dyn Cluster>, wanted: BTreeSet<&Client>) -> Result<Clients, ClusterError> {
        let clients =
            Clients { cluster, wanted: wanted.into_iter().cloned().collect(), pods: Mutex::default() };
        clients.list_pods().await?;
        Ok(clients)
    }

    pub fn processes(&self) -> Vec<Process> {
        self.wanted.iter().filter_map(Client::process).collect()
    }

    pub fn has_pods(&self) -> bool {
        self.wanted.iter().any(|client| client.pods().is_some())
    }

    /// The uids of the selected pods on a node.
    pub fn pods_on(&self, node: &str) -> Vec<String> {
        let is_there = |peer: &Option<Peer>| peer.as_ref().is_some_and(|peer| peer.instance.node == node);
        lock(&self.pods).iter().filter(|(_, peer)| is_there(peer)).map(|(uid, _)| uid.clone()).collect()
    }

    async fn list_pods(&self) -> Result<(), ClusterError> {
        let mut found: BTreeMap<String, Peer> = BTreeMap::new();
        for client in &self.wanted {
            let Some(of) = client.pods() else { continue };
            for pod in insist(&*self.cluster, &ApiAction::Pods { of: Some(of) }, BRIEFLY).await?.pods {
                let (namespace, node) =
                    (pod.namespace.unwrap_or_default(), pod.state.node.unwrap_or_default());
                let peer = Peer {
                    instance: Instance { name: pod.state.name, namespace, node },
                    clients: Vec::new(),
                };
                found.entry(pod.uid.unwrap_or_default()).or_insert(peer).clients.push(client.clone());
            }
        }
        lock(&self.pods).extend(found.into_iter().map(|(uid, peer)| (uid, Some(peer))));
        Ok(())
    }

    /// A pod exists in the API before it runs, so a new list has every selected pod that can connect.
    async fn pod(&self, uid: String, node: &str) -> Option<Peer> {
        if !lock(&self.pods).contains_key(&uid) {
            self.list_pods()
                .await
                .inspect_err(|error| tracing::warn!(%error, "a pod passes the proxy"))
                .ok()?;
        }
        let mut peer = lock(&self.pods).entry(uid).or_default().clone()?;
        // It may have had no node when it was listed.
        node.clone_into(&mut peer.instance.node);
        Some(peer)
    }

    /// Decides for the relay on this node.
    pub fn admission(self: &Arc<Self>, node: &str) -> Admission {
        let (this, node) = (Arc::clone(self), node.to_owned());
        Arc::new(move |opened| {
            let (this, node) = (Arc::clone(&this), node.clone());
            Box::pin(async move {
                let pod = match opened.pod {
                    Some(uid) => this.pod(uid, &node).await,
                    None => None,
                };
                let Some(process) = opened.process else { return pod };
                // kube-proxy is also a pod.
                let mut clients = pod.map(|peer| peer.clients).unwrap_or_default();
                clients
                    .extend(this.wanted.iter().filter(|client| client.process() == Some(process)).cloned());
                let instance = Instance { name: process.to_string(), namespace: String::new(), node };
                Some(Peer { instance, clients })
            })
        })
    }
}
