//! Spreads CoreDNS over the nodes of the built-in profiles. kubeadm starts both replicas before a second node
//! has joined: <https://github.com/kubernetes/kubeadm/issues/1657>.

use std::time::Duration;

use k8s_openapi::api::apps::v1::Deployment;
use recoup_model::cluster::{
    observation::{Conn, Failure, FailureClass},
    topology::NodeRole,
};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::{
    ClusterError, ClusterRequest,
    kubernetes::{
        client::{
            api::{REQUEST_TIMEOUT, Server},
            http::{Call, MERGE},
        },
        objects::{
            states::{ZONE, is_settled},
            waiting::{wait_for, wait_for_response},
        },
    },
};

const DEPLOYMENT: &str = "/apis/apps/v1/namespaces/kube-system/deployments/coredns";
/// The label of the pods that avoid each other.
const SPREAD: &str = "recoup.dev/spread";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
const LIMIT: Duration = Duration::from_secs(120);

/// Moves the replicas to different control plane nodes. This changes the Deployment only once, so recoup does not
/// repair a cluster on which the pods were moved later.
pub async fn spread(lb: &Server, requested: &ClusterRequest) -> Result<(), ClusterError> {
    let profile = &requested.profile;
    if requested.adopt || profile.kind_config.is_some() || profile.count(NodeRole::ControlPlane) < 2 {
        return Ok(());
    }
    let deadline = Instant::now() + LIMIT;
    let current = match lb.read::<Value>(DEPLOYMENT, REQUEST_TIMEOUT).await {
        Err(failure) if failure.status == Some(404) => return Ok(()),
        read => read.unwrap_or_default(),
    };
    if current["spec"]["template"]["metadata"]["labels"][SPREAD].is_string() {
        return Ok(());
    }
    // These are preferences, so that the pods can still run if only one node is left.
    let on_control_plane =
        json!({"matchExpressions": [{"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}]});
    let new_pods = json!({"matchLabels": {SPREAD: "true"}});
    let patch = json!({"spec": {"template": {
        "metadata": {"labels": {SPREAD: "true"}},
        "spec": {"affinity": {
            "nodeAffinity": {PREFERRED: [{"weight": 100, "preference": on_control_plane}]},
            "podAntiAffinity": {PREFERRED: [
                {"weight": 100, "podAffinityTerm": {"topologyKey": ZONE, "labelSelector": new_pods}},
            ]},
        }},
    }}});
    let what = "CoreDNS to be spread over the nodes";
    wait_for_response(what, deadline, || {
        lb.call(Conn::Reused, Call::patch(DEPLOYMENT, MERGE, patch.to_string()), REQUEST_TIMEOUT)
    })
    .await?;
    wait_for(what, deadline, || async {
        let deployment: Deployment = lb.read(DEPLOYMENT, REQUEST_TIMEOUT).await?;
        let replicas = deployment.spec.as_ref().and_then(|spec| spec.replicas).unwrap_or_default();
        if is_settled(&deployment, 0, replicas.unsigned_abs()) {
            Ok(())
        } else {
            Err(Failure::new(FailureClass::Unavailable, "the rollout is not complete"))
        }
    })
    .await
}
