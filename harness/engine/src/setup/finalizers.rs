//! Keeps finalizers from blocking the removal of a setup whose controller an experiment has broken.

use std::time::Duration;

use recoup_clusters::{ClusterError, Poll};
use recoup_model::{
    actions::ApiAction, cluster::objects::ObjectRef, faults::Step, plan::Plan, record::event::Activity,
};

use crate::{
    context::Context,
    perform::{SHORT_RETRY_TIMEOUT, request_with_retries},
    undo::controllers::{remove_finalizers, restart_for_finalizers, with_finalizers},
};

/// How long to wait for a controller to remove a finalizer. Its new pod may first wait 15 s for the old pod's
/// Lease to expire. See `defaultLeaseDuration` in
/// <https://github.com/kubernetes-sigs/controller-runtime/blob/v0.22.4/pkg/manager/internal.go>.
const FINALIZED: Duration = Duration::from_secs(40);
const PERIOD: Duration = Duration::from_millis(500);

/// Restarts the controllers that have objects to finalize. On clusters that recoup created, also deletes the
/// objects that an exercise created, and removes their finalizers if no controller does.
pub(crate) async fn unblock(context: &Context, plan: &Plan) -> Result<(), ClusterError> {
    let blocked =
        restart_for_finalizers(&*context.cluster, &context.changes.undo_log().pending(), SHORT_RETRY_TIMEOUT)
            .await?;
    if !blocked.is_empty()
        && let Some(process) = context.setup.stand_ins().process()
    {
        process.restart();
    }
    let exercises = plan.steps.iter().filter_map(|step| match step {
        Step::Exercise(exercise) => Some(&exercise.actions),
        _ => None,
    });
    let exercised: Vec<ObjectRef> = exercises.flatten().filter_map(|action| action.created()).collect();
    let is_own_cluster = !context.cluster.fingerprint().profile.is_empty();
    for (object, found) in blocked.iter().filter(|(object, _)| is_own_cluster && exercised.contains(object)) {
        let uid = found["metadata"]["uid"].as_str().unwrap_or_default().to_owned();
        request_with_retries(
            &*context.cluster,
            &ApiAction::Delete { object: object.clone(), uid },
            SHORT_RETRY_TIMEOUT,
        )
        .await?;
        let poll = Poll::new(PERIOD, FINALIZED);
        while with_finalizers(&*context.cluster, object, SHORT_RETRY_TIMEOUT).await?.is_some() {
            if !poll.again().await {
                context.recorder.progress_of(
                    Activity::Setup,
                    format!("setup: removing the finalizers of {object}, because no controller removed them"),
                );
                remove_finalizers(&*context.cluster, object).await?;
                break;
            }
        }
    }
    Ok(())
}
