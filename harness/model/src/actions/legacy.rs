//! Legacy undo actions, which release 0.1.0 ran with `kubectl` on a node.

use super::ApiAction;
use crate::{action::NodeAction, faults::ProxyModeChange};

impl ApiAction {
    /// The API actions that replace a legacy undo, in order. Returns `None` if `undo` runs on a node.
    pub fn in_place_of(undo: &NodeAction) -> Option<Vec<ApiAction>> {
        match undo {
            NodeAction::LoadClear => Some(vec![ApiAction::RemoveLoad]),
            NodeAction::ProxyModeRestore { .. } => Some(ProxyModeChange::legacy_undo()),
            _ => None,
        }
    }
}
