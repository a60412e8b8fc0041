//! Shortens the waits after a crash during the first pass of a trial. No finding is based on a run with these
//! shortcuts.

use std::time::Duration;

use recoup_clusters::{ClusterError, Poll};
use recoup_model::{
    actions::{ApiAction, Part, PatchKind},
    cluster::{client::Client, objects::ObjectRef},
    history::TOUCHED,
    record::request::Instance,
};
use serde_json::json;
use tokio::time::sleep;

use crate::{
    context::Context,
    perform::{SHORT_RETRY_TIMEOUT, request_with_retries},
};

/// The time that the relay needs to kill a container.
const KILLED: Duration = Duration::from_millis(200);
const PROBE_PERIOD: Duration = Duration::from_millis(400);
/// How long to keep triggering readiness probes. After that, the kubelet's normal probe period applies.
const START: Duration = Duration::from_secs(15);

/// Releases the Leases of a killed instance. Also deletes its pod if the pod restarted before, because the
/// kubelet restarts a container immediately only the first time:
/// <https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#container-restarts>.
pub(super) async fn hasten_restart(
    context: &Context,
    client: &Client,
    killed: &Instance,
) -> Result<(), ClusterError> {
    let api = &*context.cluster;
    if *client == Client::LOCAL {
        return free_leases(context, killed).await;
    }
    let mut pods =
        request_with_retries(api, &ApiAction::Pods { of: client.pods() }, SHORT_RETRY_TIMEOUT).await?.pods;
    free_leases(context, killed).await?;
    pods.retain(|pod| pod.state.name == killed.name && pod.state.restarts > 0 && pod.controller.is_some());
    request_with_retries(
        api,
        &ApiAction::DeletePods { pods, grace: None, own_grace: false },
        SHORT_RETRY_TIMEOUT,
    )
    .await?;
    hasten_readiness(context, client, killed).await
}

/// Releases the Leases that a killed instance has written through the proxy.
pub(crate) async fn free_leases(context: &Context, killed: &Instance) -> Result<(), ClusterError> {
    sleep(KILLED).await;
    for lease in context.proxy.leases_of(killed) {
        let free = ApiAction::Patch {
            object: ObjectRef::namespaced(&lease.namespace, "Lease.coordination.k8s.io", &lease.name),
            part: Part::Whole,
            patch: json!({ "spec": { "holderIdentity": null } }),
            kind: PatchKind::Merge,
            dry_run: false,
        };
        request_with_retries(&*context.cluster, &free, SHORT_RETRY_TIMEOUT).await?;
    }
    Ok(())
}

/// Annotates unready pods to trigger their readiness probes. The kubelet probes an unready container whenever
/// its pod changes, and otherwise only once per period. See `UpdatePodStatus` in
/// <https://github.com/kubernetes/kubernetes/blob/master/pkg/kubelet/prober/prober_manager.go>.
async fn hasten_readiness(context: &Context, client: &Client, killed: &Instance) -> Result<(), ClusterError> {
    let api = &*context.cluster;
    let poll = Poll::new(PROBE_PERIOD, START);
    while poll.again().await {
        let mut pods = request_with_retries(api, &ApiAction::Pods { of: client.pods() }, SHORT_RETRY_TIMEOUT)
            .await?
            .pods;
        // A pod that had restarted before is being replaced.
        let is_noticed = pods.iter().all(|pod| pod.state.name != killed.name || pod.state.restarts > 0);
        if is_noticed && pods.iter().all(|pod| pod.state.serves()) {
            break;
        }
        pods.retain(|pod| !pod.state.ready && !pod.state.deleting);
        for pod in pods {
            let touch = ApiAction::Patch {
                object: ObjectRef::namespaced(&killed.namespace, "Pod", &pod.state.name),
                part: Part::Whole,
                patch: json!({ "metadata": { "annotations": { TOUCHED: poll.elapsed().as_millis().to_string() } } }),
                kind: PatchKind::Merge,
                dry_run: false,
            };
            request_with_retries(api, &touch, SHORT_RETRY_TIMEOUT).await?;
        }
    }
    Ok(())
}
