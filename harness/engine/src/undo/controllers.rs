//! Restarts the controllers of a setup before removing it, so that they process finalizers. A fault may have
//! left them without a watch, or in a back-off.

use std::time::Duration;

use recoup_clusters::{ClusterError, Objects};
use recoup_model::{
    actions::{Action, ApiAction, MARK, Part, PatchKind},
    cluster::objects::{ObjectRef, PodSelector},
};
use serde_json::{Value, json};

use super::undo_log::Entry;
use crate::perform::{SHORT_RETRY_TIMEOUT, request_with_retries, retry_after_outage};

/// An object that an undo removes.
struct Removed<'e> {
    object: &'e ObjectRef,
    /// The label value that marks the object as recoup's. The objects of a Helm release have no such label.
    mark: Option<&'e str>,
}

fn removed_by(entry: &Entry) -> Vec<Removed<'_>> {
    match &entry.undo {
        Action::Api(ApiAction::Remove { object, mark, .. }) => {
            vec![Removed { object, mark: mark.as_deref() }]
        }
        Action::Api(ApiAction::Uninstall { objects, .. }) => {
            objects.iter().map(|object| Removed { object, mark: None }).collect()
        }
        _ => Vec::new(),
    }
}

/// If `entries` remove custom resources that have finalizers, restarts the pods of the Deployments that
/// `entries` also remove. Returns these custom resources. `retry_timeout` is how long to retry reading each one.
pub(crate) async fn restart_for_finalizers(
    api: &dyn Objects,
    entries: &[Entry],
    retry_timeout: Duration,
) -> Result<Vec<(ObjectRef, Value)>, ClusterError> {
    let own: Vec<Removed<'_>> = entries.iter().flat_map(removed_by).collect();
    let mut blocked = Vec::new();
    // Select kinds whose API group contains a dot. That covers all custom resources, and some built-in kinds.
    for removed in own.iter().filter(|removed| removed.object.kind.matches('.').count() > 1) {
        let found = with_finalizers(api, removed.object, retry_timeout).await?;
        blocked.extend(found.map(|found| (removed.object.clone(), found)));
    }
    if !blocked.is_empty() {
        for deployment in own.iter().filter(|removed| removed.object.kind == "Deployment.apps") {
            replace_pods(api, deployment).await?;
        }
    }
    Ok(blocked)
}

/// The ConfigMap that marks a setup whose controller is a local process of the run.
pub(crate) fn process_marker() -> ObjectRef {
    ObjectRef::namespaced("kube-public", "ConfigMap", "recoup-process")
}

/// Like [`restart_for_finalizers`], for a run that has exited. If the controller was a local process of that
/// run, removes the finalizers of the custom resources. Only clusters that recoup created can have such a
/// controller.
pub(super) async fn prepare_removal(
    api: &dyn Objects,
    entries: &[Entry],
    retry_timeout: Duration,
) -> Result<(), ClusterError> {
    let blocked = restart_for_finalizers(api, entries, retry_timeout).await?;
    if entries.iter().flat_map(removed_by).any(|removed| *removed.object == process_marker()) {
        for (object, _) in blocked.iter().filter(|(_, found)| found["metadata"]["labels"][MARK].is_string()) {
            remove_finalizers(api, object).await?;
        }
    }
    Ok(())
}

pub(crate) async fn remove_finalizers(api: &dyn Objects, object: &ObjectRef) -> Result<(), ClusterError> {
    let patch = ApiAction::Patch {
        object: object.clone(),
        part: Part::Whole,
        patch: json!({ "metadata": { "finalizers": null } }),
        kind: PatchKind::Merge,
        dry_run: false,
    };
    request_with_retries(api, &patch, SHORT_RETRY_TIMEOUT).await.map(drop)
}

async fn replace_pods(api: &dyn Objects, deployment: &Removed<'_>) -> Result<(), ClusterError> {
    let Some(found) = read(api, deployment.object, SHORT_RETRY_TIMEOUT).await? else { return Ok(()) };
    if deployment.mark.is_some_and(|mark| found["metadata"]["labels"][MARK] != mark) {
        return Ok(());
    }
    let of = PodSelector {
        namespace: deployment.object.namespace.clone().unwrap_or_default(),
        deployment: Some(deployment.object.name.clone()),
        ..PodSelector::default()
    };
    let pods = request_with_retries(api, &ApiAction::Pods { of: Some(of) }, SHORT_RETRY_TIMEOUT).await?.pods;
    request_with_retries(
        api,
        &ApiAction::DeletePods { pods, grace: None, own_grace: true },
        SHORT_RETRY_TIMEOUT,
    )
    .await?;
    Ok(())
}

async fn read(
    api: &dyn Objects,
    object: &ObjectRef,
    retry_timeout: Duration,
) -> Result<Option<Value>, ClusterError> {
    let get = ApiAction::Get { object: object.clone(), part: Part::Whole };
    Ok(retry_after_outage(api, &get, retry_timeout).await?.found.now)
}

/// The object, if it exists and has finalizers.
pub(crate) async fn with_finalizers(
    api: &dyn Objects,
    object: &ObjectRef,
    retry_timeout: Duration,
) -> Result<Option<Value>, ClusterError> {
    let found = read(api, object, retry_timeout).await?;
    Ok(found.filter(|found| !found["metadata"]["finalizers"][0].is_null()))
}
