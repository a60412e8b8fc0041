//! Undoes faults that overlap on one object.
//!
//! The undo of the later fault restores the state that the earlier fault produced. If the earlier fault ends
//! first, it therefore reverts what it can, stays in the undo log, and is undone again after the later fault.

use recoup_clusters::ClusterError;
use recoup_model::{
    actions::{Action, ApiAction},
    cluster::objects::ObjectRef,
    record::event::Event,
};

use crate::{
    context::Context,
    perform::{PATIENTLY, request_with_retries},
    undo::undo_log::Entry,
};

/// The object of an undo, and its uid if that is known.
fn subject(entry: &Entry) -> Option<(&ObjectRef, Option<&str>)> {
    match &entry.undo {
        Action::Api(ApiAction::Restore { object, uid, .. }) => Some((object, uid.as_deref())),
        Action::Api(ApiAction::Remove { object, .. } | ApiAction::Recreate { object, .. }) => {
            Some((object, None))
        }
        _ => None,
    }
}

/// Compares namespace and name, but not the kind, which has many spellings. A false match only causes a
/// redundant undo.
fn may_be_same(one: &ObjectRef, other: &ObjectRef) -> bool {
    one.namespace == other.namespace && one.name == other.name
}

fn is_covered(entry: &Entry, pending: &[Entry]) -> bool {
    let Some((object, uid)) = subject(entry) else { return false };
    let mut later = pending.iter().filter(|other| other.step > entry.step).filter_map(subject);
    later.any(|(other, other_uid)| {
        may_be_same(object, other) && uid.zip(other_uid).is_none_or(|(a, b)| a == b)
    })
}

/// Removes the UID precondition from an undo if another step deletes and recreates its object.
pub(super) fn outliving_deletion(context: &Context, mut undo: Action) -> Action {
    if let Action::Api(ApiAction::Restore { object, uid, .. }) = &mut undo
        && context.recreated.iter().any(|other| may_be_same(object, other))
    {
        *uid = None;
    }
    undo
}

/// Runs an undo that is due, and then the undos that were waiting for it. Returns false if the fault had
/// already ended by itself.
pub(super) async fn undo(context: &Context, entry: &Entry) -> Result<bool, ClusterError> {
    let Context { cluster, recorder, undo_log, .. } = context;
    let Action::Api(action) = &entry.undo else { return context.undo(entry).await };
    let mut lasted = true;
    if is_covered(entry, &undo_log.pending()) {
        let began = recorder.clock().now();
        request_with_retries(&**cluster, action, PATIENTLY).await?;
        let step = entry.step;
        let node = entry.node.clone();
        let action = entry.undo.redacted();
        recorder.record(Event::Undone { step, node, action, began, ended: recorder.clock().now() });
        context.overdue.lock().await.insert(entry.id);
    } else {
        lasted = context.undo(entry).await?;
    }
    let overdue = context.overdue.lock().await;
    for waiting in undo_log.pending() {
        if overdue.contains(&waiting.id) && !is_covered(&waiting, &undo_log.pending()) {
            context.in_flight.undo(cluster, undo_log, &waiting, None).await?;
        }
    }
    Ok(lasted)
}
