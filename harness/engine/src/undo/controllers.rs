//! Restarts the controllers of a set-up before its removal. A fault may have left them without a watch, or in a back-off.

use std::time::Duration;

use recoup_clusters::{ClusterError, Objects};
use recoup_model::{
    actions::{Action, ApiAction, MARK, Part, PatchKind},
    cluster::objects::{ObjectRef, PodSelector},
};
use serde_json::{Value, json};

use super::undo_log::Entry;
use crate::perform::{BRIEFLY, request_with_retries, retry_after_outage};

/// An object that an undo removes.
struct Removed<'e> {
    object: &'e ObjectRef,
    /// The label by which recoup knows it. The objects of a release have none.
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

/// If these undos remove custom resources with finalizers, replaces the pods of the Deployments that they remove too.
/// Returns these custom resources. `patience` is the time in which the API must answer.
pub(crate) async fn restart_for_finalizers(
    api: &dyn Objects,
    entries: &[Entry],
    patience: Duration,
) -> Result<Vec<(ObjectRef, Value)>, ClusterError> {
    let own: Vec<Removed<'_>> = entries.iter().flat_map(removed_by).collect();
    let mut blocked = Vec::new();
    // A custom resource's group has a dot, as those of some built-in kinds have.
    for removed in own.iter().filter(|removed| removed.object.kind.matches('.').count() > 1) {
        let found = with_finalizers(api, removed.object, patience).await?;
        blocked.extend(found.map(|found| (removed.object.clone(), found)));
    }
    if !blocked.is_empty() {
        for deployment in own.iter().filter(|removed| removed.object.kind == "Deployment.apps") {
            replace_pods(api, deployment).await?;
        }
    }
    Ok(blocked)
}

/// The object that a set-up has for as long as its controller is a process of the run.
pub(crate) fn sign_of_process() -> ObjectRef {
    ObjectRef::namespaced("kube-public", "ConfigMap", "recoup-process")
}

/// As [`restart_for_finalizers`], after a run has ended. If its controller has ended with it, the custom resources lose
/// their finalizers. Only recoup's own clusters have such a controller.
pub(super) async fn prepare_removal(
    api: &dyn Objects,
    entries: &[Entry],
    patience: Duration,
) -> Result<(), ClusterError> {
    let blocked = restart_for_finalizers(api, entries, patience).await?;
    if entries.iter().flat_map(removed_by).any(|removed| *removed.object == sign_of_process()) {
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
    request_with_retries(api, &patch, BRIEFLY).await.map(drop)
}

async fn replace_pods(api: &dyn Objects, deployment: &Removed<'_>) -> Result<(), ClusterError> {
    let Some(found) = read(api, deployment.object, BRIEFLY).await? else { return Ok(()) };
    if deployment.mark.is_some_and(|mark| found["metadata"]["labels"][MARK] != mark) {
        return Ok(());
    }
    let of = PodSelector {
        namespace: deployment.object.namespace.clone().unwrap_or_default(),
        deployment: Some(deployment.object.name.clone()),
        ..PodSelector::default()
    };
    let pods = request_with_retries(api, &ApiAction::Pods { of: Some(of) }, BRIEFLY).await?.pods;
    request_with_retries(api, &ApiAction::DeletePods { pods, grace: None, own_grace: true }, BRIEFLY).await?;
    Ok(())
}

async fn read(
    api: &dyn Objects,
    object: &ObjectRef,
    patience: Duration,
) -> Result<Option<Value>, ClusterError> {
    let get = ApiAction::Get { object: object.clone(), part: Part::Whole };
    Ok(retry_after_outage(api, &get, patience).await?.found.now)
}

/// The object, if it exists and has finalizers.
pub(crate) async fn with_finalizers(
    api: &dyn Objects,
    object: &ObjectRef,
    patience: Duration,
) -> Result<Option<Value>, ClusterError> {
    let found = read(api, object, patience).await?;
    Ok(found.filter(|found| !found["metadata"]["finalizers"][0].is_null()))
}
