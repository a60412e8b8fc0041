//! Lists the application's objects, for exercises and for the assertion `unchanged`.

use std::{collections::BTreeSet, hash::RandomState, sync::LazyLock, time::Duration};

use futures::future::try_join_all;
use recoup_clusters::Poll;
use recoup_model::{
    actions::ApiAction,
    cluster::{
        digest::{Collection, Digest, Fields, Listing},
        json::text,
        objects::ObjectRef,
        redaction::Redaction,
    },
    faults::{Difference, ExerciseAction},
    plan::ResolvedPlan,
    record::event::{Event, Stage},
};
use serde_json::Value;

use super::following::RecordFollower;
use crate::{context::Context, error::ExperimentError, perform::retry_after_outage};

/// How long to retry a list. An earlier step may have stopped the API servers, and the kubelet may delay
/// their restart with a back-off.
const API_LIMIT: Duration = Duration::from_secs(180);
const PERIOD: Duration = Duration::from_millis(500);

/// The key of the hashes that replace string values in a record. It exists only in this process' memory, so
/// nobody can test a guessed value against a record.
static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// Where objects are read from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    /// A consistent list, which includes every earlier write. See
    /// <https://kubernetes.io/docs/reference/using-api/api-concepts/#resource-versions>.
    List,
    /// The cache of a watch, or a list while the watch may be stale.
    Watch,
}

async fn read(
    context: &Context,
    collection: &Collection,
    source: Source,
) -> Result<Vec<Value>, ExperimentError> {
    if let (Source::Watch, Some(watches)) = (source, context.cluster.watches())
        && let Some(objects) = watches.cached(collection).await
    {
        return Ok(objects);
    }
    Ok(retry_after_outage(&*context.cluster, &ApiAction::List { of: collection.clone() }, API_LIMIT)
        .await?
        .objects)
}

/// Lists the objects, redacted for the record. `pods` are the names of the application's pods, and `actions`
/// provide the expected field values.
pub(crate) async fn list(
    context: &Context,
    collections: &BTreeSet<Collection>,
    pods: &[String],
    actions: &[ExerciseAction],
    source: Source,
) -> Result<Listing, ExperimentError> {
    let responses =
        try_join_all(collections.iter().map(|collection| read(context, collection, source))).await?;
    let mut listing = Listing::new();
    for (collection, objects) in collections.iter().zip(responses) {
        for manifest in objects {
            let object = ObjectRef {
                namespace: collection.namespace.clone(),
                kind: collection.kind.clone(),
                name: text(&manifest["metadata"]["name"]).to_owned(),
            };
            let expected: Vec<&Fields> =
                actions.iter().filter_map(|action| action.expect.as_ref()?.fields.get(&object)).collect();
            listing.insert(object, Digest::of(&manifest, Redaction { key: &KEY, pods, expected: &expected }));
        }
    }
    Ok(listing)
}

async fn list_unchanged(context: &Context, plan: &ResolvedPlan) -> Result<Listing, ExperimentError> {
    let collections = plan.unchanged().flat_map(|settings| settings.of.clone()).collect();
    let pods = RecordFollower::new(context, plan).judge().application().pod_names();
    list(context, &collections, &pods, &[], Source::List).await
}

/// Records the objects that `unchanged` assertions cover, if the plan has any.
pub(crate) async fn record_before(context: &Context, plan: &ResolvedPlan) -> Result<(), ExperimentError> {
    if plan.unchanged().next().is_some() {
        let objects = list_unchanged(context, plan).await?;
        context.recorder.record(Event::ObjectsListed { stage: Stage::Before, objects });
    }
    Ok(())
}

/// Records the objects of `unchanged` assertions again. First waits, up to the longest `within`, while a
/// difference may be temporary.
pub(crate) async fn record_after(context: &Context, plan: &ResolvedPlan) -> Result<(), ExperimentError> {
    let Some(within) = plan.unchanged().map(|settings| settings.within).max() else { return Ok(()) };
    let before = context.recorder.experiment().into_iter().find_map(|record| match record.event {
        Event::ObjectsListed { objects, .. } => Some(objects),
        _ => None,
    });
    let Some(before) = before else { return Ok(()) };
    let poll = Poll::new(PERIOD, within.0);
    loop {
        let objects = list_unchanged(context, plan).await?;
        let differences: Vec<Difference> =
            plan.unchanged().flat_map(|settings| settings.differences(&before, &objects)).collect();
        if !differences.iter().any(Difference::may_be_lateness) || !poll.again().await {
            context.recorder.record(Event::ObjectsListed { stage: Stage::After, objects });
            return Ok(());
        }
    }
}
