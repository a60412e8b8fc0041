//! Keeps finalizers from blocking the removal of a set-up whose controller an experiment has broken.

use std::time::Duration;

use recoup_clusters::{ClusterError, Poll};
use recoup_model::{
    actions::{Action, ApiAction, Part, PatchKind},
    cluster::objects::{ObjectRef, PodSelector},
    faults::Step,
    plan::Plan,
};
use serde_json::{Value, json};

use crate::{
    context::Context,
    perform::{BRIEFLY, insist},
};

/// A new pod may wait 15 s for its predecessor's Lease.
const FINALIZED: Duration = Duration::from_secs(40);
const PERIOD: Duration = Duration::from_millis(500);

/// If objects that recoup has created have finalizers, replaces the pods of the Deployments that it has created. On
/// recoup's own clusters, an exercise's object that stays nonetheless loses its finalizers.
pub(crate) async fn unblock(context: &Context, plan: &Plan) -> Result<(), ClusterError> {
    let undos = context.undo_log.pending().into_iter().filter_map(|entry| match entry.undo {
        Action::Api(ApiAction::Remove { object, .. }) => Some(vec![object]),
        Action::Api(ApiAction::Uninstall { objects, .. }) => Some(objects),
        _ => None,
    });
    let own: Vec<ObjectRef> = undos.flatten().collect();
    let mut blocked = Vec::new();
    // A custom resource's group has a dot, as those of some built-in kinds have.
    for object in own.iter().filter(|object| object.kind.matches('.').count() > 1) {
        blocked.extend(with_finalizers(context, object).await?.map(|found| (object, found)));
    }
    if blocked.is_empty() {
        return Ok(());
    }
    for deployment in own.iter().filter(|object| object.kind == "Deployment.apps") {
        let namespace = deployment.namespace.clone().unwrap_or_default();
        let of =
            PodSelector { namespace, deployment: Some(deployment.name.clone()), ..PodSelector::default() };
        let pods = insist(&*context.cluster, &ApiAction::Pods { of: Some(of) }, BRIEFLY).await?.pods;
        insist(&*context.cluster, &ApiAction::DeletePods { pods, grace: None, own_grace: true }, BRIEFLY)
            .await?;
    }
    let exercises = plan.steps.iter().filter_map(|step| match step {
        Step::Exercise(exercise) => Some(&exercise.actions),
        _ => None,
    });
    let exercised: Vec<ObjectRef> = exercises.flatten().filter_map(|action| action.created()).collect();
    let is_own_cluster = !context.cluster.fingerprint().profile.is_empty();
    for (object, found) in
        blocked.into_iter().filter(|(object, _)| is_own_cluster && exercised.contains(object))
    {
        let uid = found["metadata"]["uid"].as_str().unwrap_or_default().to_owned();
        insist(&*context.cluster, &ApiAction::Delete { object: object.clone(), uid }, BRIEFLY).await?;
        let poll = Poll::new(PERIOD, FINALIZED);
        while with_finalizers(context, object).await?.is_some() {
            if !poll.again().await {
                context
                    .recorder
                    .progress(format!("set-up: nobody finalizes {object}, so its finalizers are removed"));
                let (patch, kind) = (json!({ "metadata": { "finalizers": null } }), PatchKind::Merge);
                let free = ApiAction::Patch {
                    object: object.clone(),
                    part: Part::Whole,
                    patch,
                    kind,
                    dry_run: false,
                };
                insist(&*context.cluster, &free, BRIEFLY).await?;
                break;
            }
        }
    }
    Ok(())
}

/// The object, if it exists and has finalizers.
async fn with_finalizers(context: &Context, object: &ObjectRef) -> Result<Option<Value>, ClusterError> {
    let read = ApiAction::Get { object: object.clone(), part: Part::Whole };
    let found = insist(&*context.cluster, &read, BRIEFLY).await?.found.now;
    Ok(found.filter(|found| !found["metadata"]["finalizers"][0].is_null()))
}
