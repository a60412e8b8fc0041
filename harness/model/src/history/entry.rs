//! The entries of the history.

use serde::{Deserialize, Serialize};

use super::{GroupFields, ObjectState, WatchTarget};
use crate::{canary::NodeInspection, time::Span};

/// An entry of the history. The enclosing record line has the timestamp.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum HistoryEntry {
    /// The history now contains every object of the target, and receives every later change.
    Synced(WatchTarget),
    /// The watch broke, so the history has a gap until the next `Synced`. `ago` is the time since the watch
    /// was last known to work.
    Interrupted { target: WatchTarget, ago: Span, reason: String },
    /// An object was listed, created or changed.
    Changed(ObjectState),
    /// An object was removed. This is its last known state.
    Removed(ObjectState),
    /// The canaries on a node were inspected.
    Inspected { node: String, inspection: NodeInspection },
    /// A `change` step kills the app containers of the pod with this UID.
    Crashed { uid: String },
    /// A `change` step has finished.
    CanariesChanged,
    /// The fields that `finalState` lists for a group of objects, such as `Pod/web-*`, were read.
    GroupRead { group: String, fields: GroupFields },
}

/// Who controls an object. Some rules apply only to canaries, because recoup knows everything that is done to them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ownership {
    /// The object is a canary.
    Canary,
    /// The object is a node, or belongs to `kube-system`.
    Cluster,
    /// Any other object.
    Other,
}
