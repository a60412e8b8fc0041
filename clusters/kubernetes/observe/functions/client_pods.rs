//! The client pods, one on each node, which use the cluster as ordinary pods do.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};

use k8s_openapi::api::apps::v1::DaemonSet;
use recoup_model::cluster::observation::{Conn, Failure};
use serde_json::Value;
use tokio::time::Instant;

use crate::kubernetes::{
    client::{api::REQUEST_TIMEOUT, failure::observer, http::Call},
    objects::{
        json::{items, text},
        states::is_on_all_nodes,
        waiting::wait_for,
    },
    observe::{addresses::Reader, last_known::LastKnown, wait::READ_TIMEOUT},
    state::{KubernetesCluster, parse_address},
    workload::{
        manifests,
        names::{CLIENT, apps, core},
    },
};

/// How long the pods may take to start. Their image is already on the nodes.
pub(super) const START_LIMIT: Duration = Duration::from_secs(40);
/// How often the pods' addresses are read again. A reboot changes them.
const REFRESH: Duration = Duration::from_secs(3);
/// The Service with a node port for the echo pods.
pub(super) const NODE_PORT: &str = "node-port";

/// The name and the address of each running pod, by node.
pub(super) type Pods = BTreeMap<String, (String, SocketAddr)>;

pub struct ClientPods {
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

    /// The running pods.
    pub fn pods(&self) -> Arc<Pods> {
        self.known.refresh(REFRESH, || list(Arc::clone(&self.reader)));
        self.known.get()
    }

    /// The name of the pod on a node.
    pub fn name_on(&self, node: &str) -> Result<String, Failure> {
        let name: Option<String> = self.pods().get(node).map(|(name, _)| name.clone());
        name.ok_or_else(|| observer(format!("{node} has no client pod")))
    }
}
