//! The client pods, one on each node, which use the cluster as ordinary pods do.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};

use futures::future::select_ok;
use k8s_openapi::api::apps::v1::DaemonSet;
use recoup_model::{
    cluster::observation::{Conn, Failure, FailureClass},
    humanize,
    suite::Routing,
};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::{
    Attempt,
    kubernetes::{
        client::{
            api::REQUEST_TIMEOUT,
            failure::observer,
            http::{Call, parse},
        },
        objects::{
            json::{items, text},
            states::is_on_all_nodes,
            waiting::wait_for,
        },
        observe::{addresses::Reader, last_known::LastKnown, sender_client::Identity, wait::READ_TIMEOUT},
        state::{KubernetesCluster, parse_address},
        workload::{
            manifests,
            names::{CLIENT, apps, core},
        },
    },
};

/// How long the pods may take to start. Their image is already on the nodes.
const START_LIMIT: Duration = Duration::from_secs(40);
/// How often the pods' addresses are read again. A reboot changes them.
const REFRESH: Duration = Duration::from_secs(3);
/// The number of other nodes that one attempt contacts. One of them may be off.
const PEERS: usize = 2;
/// The Service with a node port for the echo pods.
const NODE_PORT: &str = "node-port";

/// The name and the address of each running pod, by node.
type Pods = BTreeMap<String, (String, SocketAddr)>;

pub(super) struct ClientPods {
    reader: Arc<Reader>,
    known: LastKnown<Arc<Pods>>,
}

/// The query with which a sender pod makes its client pod send a request.
pub(super) fn fetch_query(address: SocketAddr) -> String {
    format!("/client?check=fetch&addr={address}&path=/")
}

async fn list(reader: Arc<Reader>) -> Result<Arc<Pods>, Failure> {
    let list: Value =
        reader.read(&format!("{}?labelSelector=app%3D{CLIENT}", core("pods")), READ_TIMEOUT).await?;
    let pods = items(&list["items"]).filter(|pod| pod["metadata"]["deletionTimestamp"].is_null()).filter_map(
        |pod| {
            let address: SocketAddr = parse_address(pod["status"]["podIP"].as_str()).ok()?;
            Some((
                text(&pod["spec"]["nodeName"]).to_owned(),
                (text(&pod["metadata"]["name"]).to_owned(), address),
            ))
        },
    );
    Ok(Arc::new(pods.collect()))
}

impl ClientPods {
    /// Starts the pods. A node on which its pod does not start is found when its streams are tried.
    pub async fn deploy(cluster: &KubernetesCluster) -> Result<ClientPods, Failure> {
        let image = cluster.image.as_ref().ok_or_else(|| observer("recoup's own pods have no image"))?;
        let (lb, deadline) = (&cluster.api.lb, Instant::now() + START_LIMIT);
        let mut manifest = manifests::client_pods(image, &cluster.sender_pod);
        cluster.skipped_nodes.keep_off(&mut manifest.object);
        manifest.apply(lb, deadline).await.map_err(observer)?;
        let read = || lb.read::<DaemonSet>(apps("daemonsets", CLIENT), REQUEST_TIMEOUT);
        let started = wait_for("recoup's client pods to start", deadline, || async {
            let is_ready: bool = is_on_all_nodes(&read().await?, cluster.fingerprint.nodes.len());
            is_ready.then_some(()).ok_or_else(|| observer("the image must be that of this version of recoup"))
        });
        if let Err(error) = started.await
            && read().await?.status.is_none_or(|status| status.number_ready == 0)
        {
            lb.delete(manifest.path, REQUEST_TIMEOUT).await.ok();
            return Err(observer(error));
        }
        let reader = Arc::new(Reader::new(&cluster.api));
        Ok(ClientPods { known: LastKnown::new(list(Arc::clone(&reader)).await?), reader })
    }

    /// Removes the pods and the node port of an earlier experiment. Waits until the pods are gone, because they would
    /// otherwise disappear between the snapshots of the nodes.
    pub async fn remove(cluster: &KubernetesCluster) {
        let (lb, path) = (&cluster.api.lb, apps("daemonsets", CLIENT));
        let delete = Call::delete(format!("{path}?propagationPolicy=Foreground"));
        if cluster.image.is_none() || lb.call(Conn::Reused, delete, REQUEST_TIMEOUT).await.is_err() {
            return;
        }
        lb.delete(format!("{}/{NODE_PORT}", core("services")), REQUEST_TIMEOUT).await.ok();
        let gone = wait_for("recoup's client pods to be deleted", Instant::now() + START_LIMIT, || async {
            match lb.read::<Value>(&path, REQUEST_TIMEOUT).await {
                Err(failure) if failure.status == Some(404) => Ok(()),
                _ => Err("they still exist"),
            }
        });
        if let Err(error) = gone.await {
            tracing::warn!(%error, "the client pods of an earlier experiment remain");
        }
    }

    fn pods(&self) -> Arc<Pods> {
        self.known.refresh(REFRESH, || list(Arc::clone(&self.reader)));
        self.known.get()
    }

    /// The name of the pod on a node.
    pub fn name_on(&self, node: &str) -> Result<String, Failure> {
        let name: Option<String> = self.pods().get(node).map(|(name, _)| name.clone());
        name.ok_or_else(|| observer(format!("{node} has no client pod")))
    }

    /// Succeeds if the pod on `node` reaches the pod of another node.
    pub async fn reach_other_node(
        &self,
        cluster: &KubernetesCluster,
        node: &str,
        attempt: Attempt,
    ) -> Result<(), Failure> {
        let pods: Arc<Pods> = self.pods();
        let others: Vec<(&String, &(String, SocketAddr))> =
            pods.iter().filter(|(other, _)| *other != node).collect();
        if others.is_empty() {
            return Err(observer("no other node has a client pod"));
        }
        let from = cluster.sender_pod_of(node)?;
        let peers =
            others.iter().cycle().skip(attempt.number as usize % others.len()).take(PEERS.min(others.len()));
        let mut requests = Vec::new();
        for &(_, (name, address)) in peers.clone() {
            requests.push(Box::pin(async move {
                let query = format!("{}&required=true", fetch_query(*address));
                let response = cluster.sender_pod.ask(from, &query, attempt.timeout).await?;
                match parse::<Identity>(response.body.as_bytes()) {
                    Ok(identity) if identity.pod == *name => Ok(()),
                    _ => Err(Failure::new(
                        FailureClass::Misrouted,
                        format!("another pod responded at {address}"),
                    )),
                }
            }));
        }
        // The last error alone could be that of a node that is off.
        select_ok(requests).await.map(drop).map_err(|failure| {
            let nodes: String = humanize::list(peers.map(|(peer, _)| peer));
            Failure { message: format!("the requests to pods on {nodes}: {}", failure.message), ..failure }
        })
    }
}

/// Creates a Service with a node port for the echo pods, and returns the port.
pub(super) async fn open_node_port(cluster: &KubernetesCluster) -> Result<u16, Failure> {
    let mut service = manifests::service(NODE_PORT, Routing::Even);
    service.object["spec"]["type"] = json!("NodePort");
    service.apply(&cluster.api.lb, Instant::now() + START_LIMIT).await.map_err(observer)?;
    let ports = cluster.read_service(NODE_PORT).await.map_err(observer)?.ports.unwrap_or_default();
    ports
        .iter()
        .find_map(|port| u16::try_from(port.node_port?).ok())
        .ok_or_else(|| observer("the Service got no node port"))
}
