//! An experiment's setup: the user's images and objects.

use std::{pin::pin, time::Duration};

use recoup_clusters::{ClusterError, Provider};
use recoup_model::{
    action::NodeAction,
    actions::{Action, ApiAction},
    faults::{Apply, KeepField},
    plan::{ImageNodes, Plan},
    record::event::Activity,
    suite::SetupStep,
    time::Span,
};
use tokio::time::timeout;

use super::{flags, local};
use crate::{
    context::Context,
    error::ExperimentError,
    interception,
    perform::request_with_retries,
    steps::apply_change,
    undo::{
        order::in_order,
        undo_log::{Entry, Scope},
    },
};

const ROLLOUT_LIMIT: Span = Span::seconds(150);
/// The minimum time between two progress messages.
const PROGRESS_PERIOD: Duration = Duration::from_secs(3);

/// Applies the setup steps in order. Call this before starting any other pods, because the setup may install
/// the CNI plugin.
pub(crate) async fn put(
    context: &Context,
    provider: &dyn Provider,
    plan: &Plan,
    of: &str,
    steps: &[SetupStep],
) -> Result<(), ExperimentError> {
    for step in steps {
        context.recorder.progress_of(Activity::Preparation, format!("{of}: setup: {}", step.describe()));
        let done = match step {
            SetupStep::LoadImage(image) => load_image(context, image, plan.nodes_for_image(image)).await,
            SetupStep::Apply(apply) | SetupStep::Prerequisite(apply) => install(context, apply).await,
            // The image was replaced when the manifests were loaded.
            SetupStep::ReplaceImage(_) => Ok(()),
            SetupStep::Process(process) => local::start_process(context, provider, process).await,
            SetupStep::SimulateOperands(_) => local::simulate_operands(context, provider, plan).await,
        };
        done.map_err(ExperimentError::in_setup)?;
    }
    Ok(())
}

/// Registers the undo for each field that a `reconcile` stream will change.
pub(crate) async fn keep_fields(context: &Context, plan: &Plan) -> Result<(), ExperimentError> {
    for (object, field) in plan.changed_fields() {
        apply_change(context, &KeepField { object, field }).await.map_err(ExperimentError::in_setup)?;
    }
    Ok(())
}

/// Awaits `work`. Every few seconds, reports `activity` as a progress message if it changed.
pub(crate) async fn with_progress<T>(
    context: &Context,
    activity: impl Fn() -> Option<String>,
    work: impl Future<Output = T>,
) -> T {
    let mut work = pin!(work);
    let mut said = None;
    loop {
        if let Ok(done) = timeout(PROGRESS_PERIOD, &mut work).await {
            return done;
        }
        if let Some(now) = activity().filter(|now| Some(now) != said.as_ref()) {
            context.recorder.progress_of(Activity::Setup, format!("setup: {now}"));
            said = Some(now);
        }
    }
}

async fn install(context: &Context, apply: &Apply) -> Result<(), ExperimentError> {
    let Context { cluster, recorder, changes, .. } = context;
    for hook in apply.left_out() {
        recorder.progress_of(
            Activity::Setup,
            format!("setup: skipping {hook}, a Helm hook that does not run on installation"),
        );
    }
    with_progress(context, || cluster.activity(), apply_change(context, apply)).await?;
    let Some(requested) = apply.release() else { return Ok(()) };
    let uninstalls = |undo: &Action| matches!(undo, Action::Api(ApiAction::Uninstall { release, .. }) if *release == requested);
    if !changes.undo_log().pending().iter().any(|entry| uninstalls(&entry.undo)) {
        recorder.progress_of(Activity::Setup, format!(
            "setup: {requested} was applied as manifests, not by Helm, because some of its objects already \
             exist or need a CRD from its templates"
        ));
    }
    Ok(())
}

/// Loads the images of an already installed application into all nodes, if this experiment may move its pods
/// to other nodes.
pub(super) async fn spread_images(context: &Context, plan: &Plan) -> Result<(), ExperimentError> {
    for step in plan.shared_setup() {
        if let SetupStep::LoadImage(image) = step
            && plan.nodes_for_image(image) == ImageNodes::All
        {
            context.cluster.load_image(image, ImageNodes::All).await?;
        }
    }
    Ok(())
}

async fn load_image(context: &Context, image: &str, nodes: ImageNodes) -> Result<(), ExperimentError> {
    let copying = || Some(format!("copying the image {image} into the nodes"));
    if !with_progress(context, copying, context.cluster.load_image(image, nodes)).await? {
        context.recorder.progress(format!(
            "recoup cannot copy {image} into this cluster's nodes, so they must already have the \
             image or be able to pull it"
        ));
    }
    Ok(())
}

/// Undoes all changes with [`Scope::Experiment`]: relays, changed flags, and then objects.
///
/// # Errors
/// The first error, after trying all undos. Failed undos stay in the undo log.
pub(crate) async fn remove(context: &Context) -> Result<(), ExperimentError> {
    // Wait first: an undo that is still being registered is not in the undo log yet.
    context.changes.in_flight().settle().await;
    let restored = interception::stop_unless_kept(context).await.and(flags::restore(context).await);
    let entries = context.changes.undo_log().pending_in(Scope::Experiment..Scope::Session);
    let undone = in_order(entries, |entry, is_api_down| undo_change(context, entry, is_api_down)).await;
    // Stop the local controllers last, because they may have objects to finalize.
    context.setup.stand_ins().end();
    let removed = undone.into_iter().try_for_each(|(_, outcome)| outcome.map(drop));
    restored.and(removed.map_err(|error| ExperimentError::from(error).in_setup()))
}

/// Undoes a change to an object, or removes the canaries' files. If the undo changes a pod template, waits
/// for the rollout unless the run is cancelled.
async fn undo_change(context: &Context, entry: Entry, is_api_down: bool) -> Result<bool, ClusterError> {
    let Context { cluster, changes, cancel, .. } = context;
    if entry.undo == Action::Node(NodeAction::CanariesRemove) {
        return changes.undo_unrecorded(&entry).await;
    }
    let (Action::Api(undo), false) = (&entry.undo, is_api_down) else { return Ok(false) };
    let undoing = changes.undo_unrecorded(&entry);
    let changed = with_progress(context, || cluster.activity(), undoing).await?;
    if let (ApiAction::Restore { object, change, .. }, true) = (undo, changed)
        && !change.after["spec"]["template"].is_null()
    {
        let ready = ApiAction::AwaitReady { objects: vec![object.clone()], within: ROLLOUT_LIMIT };
        cancel
            .run_until_cancelled(request_with_retries(&**cluster, &ready, Duration::ZERO))
            .await
            .transpose()?;
    }
    Ok(changed)
}

/// Keeps the setup by marking its removals as done in the undo log. The undos stay stored on the cluster, for
/// `recoup heal` or the next run.
pub(crate) async fn leave_in_place(context: &Context) {
    context.changes.in_flight().settle().await;
    for entry in context.changes.undo_log().pending_in(Scope::Experiment..) {
        let is_removal =
            matches!(&entry.undo, Action::Api(undo) if !matches!(undo, ApiAction::Restore { .. }));
        if is_removal {
            context.setup.mark_left_in_place();
            if let Err(error) =
                context.changes.undo_log().write_within_limit(move |log| log.done(entry.id)).await
            {
                context.recorder.note(format!("the setup may not stay in place: {error}"));
            }
        }
    }
}
