//! An experiment's set-up: the user's images and objects. [`crate::flags::restore`] removes the objects afterwards.

use recoup_clusters::manifests::{self, Programs};
use recoup_model::{
    actions::{Action, ApiAction},
    faults::KeepField,
    plan::Plan,
    suite::SetupStep,
};

use crate::{
    context::Context, error::ExperimentError, heal::heal_from_api, steps::put_in_place, undo_log::SETUP,
};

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
            SetupStep::Apply(apply) => put_in_place(context, &**apply).await,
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

async fn load_image(context: &Context, image: &str) -> Result<(), ExperimentError> {
    if !context.cluster.load_image(image).await? {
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
