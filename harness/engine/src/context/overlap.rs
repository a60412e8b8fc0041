//! Tracks faults that overlap on one object.
//!
//! The undo of the later fault restores the state that the earlier fault produced. If the earlier fault ends
//! first, it therefore reverts what it can, stays in the undo log, and is undone again after the later fault.

use std::{collections::BTreeSet, sync::Arc};

use recoup_model::{
    actions::{Action, ApiAction},
    cluster::objects::ObjectRef,
    faults::Step,
};
use tokio::sync::{Mutex, MutexGuard};

use crate::undo::undo_log::Entry;

/// The state needed to undo overlapping faults. Clones share it.
#[derive(Clone)]
pub(super) struct Overlaps {
    /// The objects that steps delete and recreate.
    recreated: Vec<ObjectRef>,
    deferred: Arc<Mutex<BTreeSet<u64>>>,
}

impl Overlaps {
    pub fn of(steps: &[Step]) -> Overlaps {
        let recreated = steps.iter().filter_map(|step| match step {
            Step::Delete(delete) => Some(delete.object.clone()),
            _ => None,
        });
        Overlaps { recreated: recreated.collect(), deferred: Arc::default() }
    }

    /// Returns whether a step may delete and recreate `object`, which changes its UID.
    pub fn is_recreated(&self, object: &ObjectRef) -> bool {
        self.recreated.iter().any(|other| may_be_same(object, other))
    }

    /// Locks the ids of the undos whose fault has ended, but which must run again after a later fault's undo.
    pub async fn deferred(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.deferred.lock().await
    }
}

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

/// Returns whether a later step has a pending undo for the same object as `entry`.
pub(super) fn is_covered(entry: &Entry, pending: &[Entry]) -> bool {
    let Some((object, uid)) = subject(entry) else { return false };
    let mut later = pending.iter().filter(|other| other.step > entry.step).filter_map(subject);
    later.any(|(other, other_uid)| {
        may_be_same(object, other) && uid.zip(other_uid).is_none_or(|(a, b)| a == b)
    })
}
