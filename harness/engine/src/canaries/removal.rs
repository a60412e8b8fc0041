//! Starts the removal of the canaries early, which shortens the wait for their undos.

use futures::future::join_all;
use recoup_model::{
    action::NodeAction,
    actions::{ApiAction, Part},
    cluster::{json::text, objects::ObjectRef},
    plan::ResolvedPlan,
    state::canaries::NAMESPACES,
};

use crate::{context::Context, probing::following::Following, undo::undo_log::SETUP};

/// Deletes the namespace and its pods without waiting. Errors are ignored, because the undos repeat the deletion.
///
/// The namespace controller starts after 5 s. If it then finds a pod, it waits for half of the pod's grace period.
pub(crate) async fn start_removal(context: &Context, plan: &ResolvedPlan) {
    let Some(canaries) = context.canaries.get().filter(|_| !context.keeps_failed) else { return };
    let Context { cluster, in_flight, recorder, .. } = context;
    let object = ObjectRef::global("Namespace", NAMESPACES[0]);
    let found = cluster.request(&ApiAction::Get { object: object.clone(), part: Part::Whole }).await;
    let Some(namespace) = found.ok().and_then(|report| report.found.now) else { return };
    let _ = cluster
        .request(&ApiAction::Delete { object, uid: text(&namespace["metadata"]["uid"]).to_owned() })
        .await;
    let mut following = Following::new(context, plan);
    let pods = following.judge().history().pods(recorder.clock().now()).filter(|pod| pod.is_canary());
    let deletions: Vec<ApiAction> = pods
        .map(|pod| ApiAction::Delete {
            object: ObjectRef {
                namespace: Some(pod.meta.namespace.clone()),
                ..ObjectRef::global("Pod", &pod.meta.name)
            },
            uid: pod.meta.uid.clone(),
        })
        .collect();
    join_all(deletions.iter().map(|deletion| cluster.request(deletion))).await;
    if cluster.fingerprint().provider.shares_machine() {
        let removal = NodeAction::CanaryStaticPod { manifest: None };
        let _ = in_flight.act(cluster, SETUP, &canaries.placement.node, removal).await;
    }
}
