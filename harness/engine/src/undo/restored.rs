//! Checks that the objects that `recoup heal` restores become ready. Restoring a field does not always bring
//! the pods back.

use std::{collections::BTreeSet, path::PathBuf};

use recoup_clusters::{ClusterError, Provider};
use recoup_model::{
    actions::{Action, ApiAction, Part},
    cluster::objects::ObjectRef,
    time::Span,
};

use super::undo_log::{SETUP, UndoLog};

const READY_LIMIT: Span = Span::seconds(120);

/// Returns the objects that steps changed or deleted, according to the undo logs or else the undos stored in
/// the API.
pub(crate) async fn pending(
    undo_logs: &[(PathBuf, UndoLog)],
    provider: &dyn Provider,
    cluster: &str,
) -> BTreeSet<ObjectRef> {
    let entries =
        undo_logs.iter().flat_map(|(_, log)| log.pending()).filter(|entry| entry.cluster == cluster);
    let mut undos: Vec<(u32, Action)> = entries.map(|entry| (entry.step, entry.undo)).collect();
    // Query the API only if there is no undo log. It may be down until the undos have run, and must not delay
    // them.
    if undos.is_empty()
        && let Ok(api) = provider.objects(cluster).await
    {
        let notes = api.request(&ApiAction::Notes).await.unwrap_or_default().notes;
        undos
            .extend(notes.into_iter().filter_map(|(_, note)| note).map(|note| (note.step, note.undo.into())));
    }
    let object = |(step, undo)| match undo {
        Action::Api(ApiAction::Restore { object, .. } | ApiAction::Recreate { object, .. })
            if step != SETUP =>
        {
            Some(object)
        }
        _ => None,
    };
    undos.into_iter().filter_map(object).collect()
}

/// Returns the objects that still exist but do not become ready. Each error includes a kubectl command to
/// investigate.
pub(crate) async fn unready(
    provider: &dyn Provider,
    cluster: &str,
    objects: BTreeSet<ObjectRef>,
) -> Vec<(ObjectRef, ClusterError)> {
    let mut found = Vec::new();
    for object in objects {
        let Ok(api) = provider.objects(cluster).await else { break };
        let read = api.request(&ApiAction::Get { object: object.clone(), part: Part::Whole }).await;
        let wait = ApiAction::AwaitReady { objects: vec![object.clone()], within: READY_LIMIT };
        if read.is_ok_and(|read| read.found.now.is_some())
            && let Err(mut failure) = api.request(&wait).await
        {
            failure.message += &format!("; see `{}`", object.kubectl("describe"));
            found.push((
                object,
                ClusterError::Api {
                    doing: "recoup restored the object, but it did not become ready".to_owned(),
                    failure,
                },
            ));
        }
    }
    found
}
