//! The names and the paths of recoup's own objects, and how such an object is applied.

use recoup_model::cluster::observation::Conn;
use serde_json::{Value, json};
use tokio::time::{Duration, Instant};

use crate::{
    ClusterError,
    kubernetes::{
        client::{
            api::{REQUEST_TIMEOUT, Server},
            http::{APPLY, Call, METADATA_ONLY},
        },
        objects::waiting::Waiting,
    },
};

/// The namespace of recoup's echo pods, sender pods and other objects.
pub const NAMESPACE: &str = recoup_model::state::canaries::WORKLOAD_NAMESPACE;
/// The name of the Deployment and the Service of the echo pods, and the value of their `app` label.
pub const WORKLOAD: &str = "workload";
/// A second Service for the echo pods, which is recreated before every experiment.
pub const RENEWED: &str = "renewed";
/// The Deployment that convergence probes scale.
pub const CONVERGE: &str = "converge";
/// The label of all of recoup's objects, and its value.
pub const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", "recoup");
/// The sender pods' DaemonSet.
pub const SENDER_POD: &str = "prober";
/// The DaemonSet of the client pods, which use the cluster as ordinary pods do.
pub const CLIENT: &str = "client";
/// The DaemonSet of the node agents, on clusters that recoup accesses only through a kubeconfig.
pub const AGENT: &str = "agent";
/// The DaemonSet of recoup's stand-in for an ingress controller.
pub const INGRESS: &str = "ingress";
/// The `app` label of the pods that scheduling probes create, and of the pod behind [`OTHER`].
pub const SCHEDULE: &str = "schedule";
/// The name of a Service that is unrelated to the echo pods, and of its only pod.
pub const OTHER: &str = "other";
/// The ConfigMap that the read probes request.
pub const PROBE: &str = "probe";

pub struct Manifest {
    pub path: String,
    pub object: Value,
}

impl Manifest {
    /// Creates or updates the object with server-side apply.
    ///
    /// # Errors
    /// See [`Waiting::pause_after`].
    pub async fn apply(&self, lb: &Server, deadline: Instant) -> Result<(), ClusterError> {
        self.apply_with_limit(lb, REQUEST_TIMEOUT, deadline).await
    }

    /// Like [`Manifest::apply`], with the timeout `limit` for each request.
    pub async fn apply_with_limit(
        &self,
        lb: &Server,
        limit: Duration,
        deadline: Instant,
    ) -> Result<(), ClusterError> {
        let path = format!("{}?fieldManager=recoup&force=true", self.path);
        let mut waiting = Waiting::every(lb.period, format!("{} to be applied", self.path), deadline);
        loop {
            let call = Call::patch(&path, APPLY, self.object.to_string()).accept(METADATA_ONLY);
            let Err(failure) = lb.call(Conn::Reused, call, limit).await else { return Ok(()) };
            waiting.pause_after(failure, &format!("apply {}", self.path)).await?;
        }
    }
}

/// The path of a collection in recoup's namespace.
pub fn core(collection: &str) -> String {
    format!("/api/v1/namespaces/{NAMESPACE}/{collection}")
}

/// The path of the pods of any namespace.
pub fn pods_in(namespace: &str) -> String {
    format!("/api/v1/namespaces/{namespace}/pods")
}

/// The path that lists the echo pods.
pub fn workload_pods() -> String {
    format!("{}?labelSelector=app%3D{WORKLOAD}", core("pods"))
}

/// The path of the Lease of a component.
pub fn lease_path(component: &str) -> String {
    format!("/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/{component}")
}

/// The path of an object of `apps/v1` in recoup's namespace.
pub fn apps(collection: &str, name: &str) -> String {
    format!("/apis/apps/v1/namespaces/{NAMESPACE}/{collection}/{name}")
}

pub(super) fn metadata(name: &str) -> Value {
    let (label, value) = MANAGED_BY;
    json!({ "name": name, "labels": { (label): value } })
}
