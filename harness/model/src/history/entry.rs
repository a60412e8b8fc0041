//! The entries of the history.

use serde::{Deserialize, Serialize};

use super::{ObjectState, WatchTarget};
use crate::{canary::NodeInspection, time::Span};

/// An entry of the history. Its time is that of the line in the record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum HistoryEntry {
    /// The history has every object of the target, and receives every change from now on.
    Synced(WatchTarget),
    /// A gap begins, and lasts until the next `Synced`. The watch was last known to work this long `ago`.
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
