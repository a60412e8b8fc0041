//! Undos that release 0.1.0 left to `kubectl` on a node.

use super::ApiAction;
use crate::{action::NodeAction, faults::ProxyModeChange};

impl ApiAction {
    /// What carries out such an undo, in order; none for an action that nodes carry out.
    pub fn in_place_of(undo: &NodeAction) -> Option<Vec<ApiAction>> {
        match undo {
            NodeAction::LoadClear => Some(vec![ApiAction::RemoveLoad]),
            NodeAction::ProxyModeRestore { .. } => Some(ProxyModeChange::former_undo()),
            _ => None,
        }
    }
}
