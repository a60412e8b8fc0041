//! An experiment's set-up: the user's images and objects. [`crate::flags::restore`] removes the objects afterwards.

use std::{pin::pin, time::Duration};

use recoup_clusters::manifests::{self, Programs};
use recoup_model::{
    actions::{Action, ApiAction},
    faults::{Apply, KeepField},
    plan::Plan,
    suite::SetupStep,
};
use tokio::time::timeout;

use crate::{
    context::Context, error::ExperimentError, heal::heal_from_api, steps::put_in_place, undo_log::SETUP,
};

/// The shortest time between two lines of progress.
const PROGRESS_PERIOD: Duration = Duration::from_secs(3);

/// Undoes what a killed run has noted in an API that did not answer before, and reads the plan's manifests unless the
/// caller has.
pub(crate) async fn prepare(context: &Context, plan: &mut Plan) -> Result<(), ExperimentError> {
    let Context { cluster, undo_log, recorder, .. } = context;
    if undo_log.pending().is_empty() {
        for healed in heal_from_api(&**cluster).await {
            recorder.note(format!("left by run {}: {healed}", healed.run));
            healed.outcome?;
        }
    }
    manifests::load(plan, Programs::Refused).await.map_err(|error| ExperimentError::Setup(error.to_string()))
}

/// Puts the set-up in place, step by step. It comes before everything that needs pods, which it may give their network.
pub(crate) async fn put(context: &Context, plan: &Plan) -> Result<(), ExperimentError> {
    for step in &plan.setup {
        context.recorder.progress(format!("{}: set-up: {}", plan.id, step.describe()));
        let done = match step {
            SetupStep::LoadImage(image) => load_image(context, image).await,
            SetupStep::Apply(apply) => install(context, apply).await,
        };
        done.map_err(in_setup)?;
    }
    Ok(())
}

/// Registers the undo for each field that a `reconcile` stream will change.
pub(crate) async fn keep_fields(context: &Context, plan: &Plan) -> Result<(), ExperimentError> {
    for (object, field) in plan.changed_fields() {
        put_in_place(context, &KeepField { object, field }).await.map_err(in_setup)?;
    }
    Ok(())
}

/// Says that an error is the set-up's.
pub(crate) fn in_setup(error: ExperimentError) -> ExperimentError {
    match error {
        ExperimentError::Run(_) => error,
        ExperimentError::NoTarget(why) => ExperimentError::Setup(why),
        error => ExperimentError::Setup(error.to_string()),
    }
}

/// Says every few seconds what the work is waiting for, if that has changed.
pub(crate) async fn with_progress<T>(
    context: &Context,
    activity: impl Fn() -> Option<String>,
    work: impl Future<Output = T>,
) -> T {
    let (mut work, mut said) = (pin!(work), None);
    loop {
        if let Ok(done) = timeout(PROGRESS_PERIOD, &mut work).await {
            return done;
        }
        if let Some(now) = activity().filter(|now| Some(now) != said.as_ref()) {
            context.recorder.progress(format!("set-up: {now}"));
            said = Some(now);
        }
    }
}

async fn install(context: &Context, apply: &Apply) -> Result<(), ExperimentError> {
    let Context { cluster, recorder, undo_log, .. } = context;
    for hook in apply.left_out() {
        recorder.progress(format!("set-up: {hook} is left out: it is a Helm hook that no installation runs"));
    }
    with_progress(context, || cluster.activity(), put_in_place(context, apply)).await?;
    let Some(wanted) = apply.release() else { return Ok(()) };
    let uninstalls = |undo: &Action| matches!(undo, Action::Api(ApiAction::Uninstall { release, .. }) if *release == wanted);
    if !undo_log.pending().iter().any(|entry| uninstalls(&entry.undo)) {
        recorder.progress(format!(
            "set-up: {wanted} was applied as manifests, not by Helm: some of its objects exist already, or need a CRD \
             from its templates"
        ));
    }
    Ok(())
}

async fn load_image(context: &Context, image: &str) -> Result<(), ExperimentError> {
    let copying = || Some(format!("copying the image {image} into the nodes"));
    if !with_progress(context, copying, context.cluster.load_image(image)).await? {
        context
            .recorder
            .progress(format!("recoup cannot copy {image} into these nodes: they must have it, or pull it"));
    }
    Ok(())
}

/// Takes the removal of the set-up out of the undo log. Its notes stay on the cluster, for `recoup heal` or the next run.
pub(crate) async fn leave_in_place(context: &Context) {
    context.in_flight.settle().await;
    for entry in context.undo_log.pending() {
        let is_removal =
            matches!(&entry.undo, Action::Api(undo) if !matches!(undo, ApiAction::Restore { .. }));
        if entry.step == SETUP && is_removal {
            context.has_kept.get_or_init(|| ());
            if let Err(error) = context.undo_log.write_within_limit(move |log| log.done(entry.id)).await {
                context.recorder.note(format!("the set-up may not stay in place: {error}"));
            }
        }
    }
}
