//! Spares a screening the waits that follow a crash. No finding rests on such a run.

use std::time::Duration;

use recoup_clusters::ClusterError;
use recoup_model::{
    actions::{ApiAction, Part, PatchKind},
    cluster::{client::Client, objects::ObjectRef},
    record::request::Instance,
};
use serde_json::json;
use tokio::time::sleep;

use crate::{
    context::Context,
    perform::{BRIEFLY, insist},
};

/// The relay has killed a container within this time.
const KILLED: Duration = Duration::from_millis(200);

/// Frees the Leases of a killed instance. A kubelet restarts a container at once only the first time, so a pod that has
/// restarted before is replaced.
pub(super) async fn hasten_restart(
    context: &Context,
    client: &Client,
    killed: &Instance,
) -> Result<(), ClusterError> {
    let api = &*context.cluster;
    let mut pods = insist(api, &ApiAction::Pods { of: client.pods() }, BRIEFLY).await?.pods;
    sleep(KILLED).await;
    for lease in context.proxy.leases_of(killed) {
        let free = ApiAction::Patch {
            object: ObjectRef::namespaced(&lease.namespace, "Lease.coordination.k8s.io", &lease.name),
            part: Part::Whole,
            patch: json!({ "spec": { "holderIdentity": null } }),
            kind: PatchKind::Merge,
            dry_run: false,
        };
        insist(api, &free, BRIEFLY).await?;
    }
    pods.retain(|pod| pod.state.name == killed.name && pod.state.restarts > 0 && pod.controller.is_some());
    insist(api, &ApiAction::DeletePods { pods, grace: None, own_grace: false }, BRIEFLY).await.map(drop)
}
