//! Checks that the objects which `recoup heal` restores become ready. An old field may not bring the old pods back.

use std::{collections::BTreeSet, path::PathBuf};

use recoup_clusters::{ClusterError, Provider};
use recoup_model::{
    actions::{Action, ApiAction, Part},
    cluster::objects::ObjectRef,
    time::Span,
};

use super::undo_log::{SETUP, UndoLog};

const READY_LIMIT: Span = Span::seconds(120);

/// The objects that steps have changed or deleted, by the undo logs and by the notes in the cluster's API.
pub(crate) async fn pending(
    undo_logs: &[(PathBuf, UndoLog)],
    provider: &dyn Provider,
    cluster: &str,
) -> BTreeSet<ObjectRef> {
    let entries =
        undo_logs.iter().flat_map(|(_, log)| log.pending()).filter(|entry| entry.cluster == cluster);
    let mut undos: Vec<(u32, Action)> = entries.map(|entry| (entry.step, entry.undo)).collect();
    // With an undo log, nothing may delay the undos: the API may be down until then.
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

/// Those that still exist and do not become ready, each with the reason and a command.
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
            found.push((object, ClusterError::Api { doing: "its fields are restored".to_owned(), failure }));
        }
    }
    found
}
