//! The parts of a setup that run on this host instead of in pods.

use std::sync::{Arc, Mutex};

use tokio::task::JoinSet;

use super::process::Supervised;
use crate::{sync::lock, undo::undo_log::Scope};

/// A local controller process or the simulation of operands. It runs until it is dropped.
pub(crate) enum StandIn {
    Process(Arc<Supervised>),
    Operands { _task: JoinSet<()> },
}

/// The stand-ins of a session, each with the scope of its setup. Clones share them.
#[derive(Clone, Default)]
pub struct StandIns(Arc<Mutex<Vec<(Scope, StandIn)>>>);

impl StandIns {
    pub(crate) fn add(&self, stand_in: StandIn) {
        lock(&self.0).push((Scope::Experiment, stand_in));
    }

    pub(crate) fn is_empty(&self) -> bool {
        lock(&self.0).is_empty()
    }

    pub(crate) fn process(&self) -> Option<Arc<Supervised>> {
        lock(&self.0).iter().find_map(|(_, stand_in)| match stand_in {
            StandIn::Process(process) => Some(Arc::clone(process)),
            StandIn::Operands { .. } => None,
        })
    }

    pub(crate) fn set_scope(&self, new: Scope) {
        for (scope, _) in lock(&self.0).iter_mut() {
            *scope = new;
        }
    }

    /// Stops the stand-ins that have [`Scope::Experiment`].
    pub(crate) fn end(&self) {
        lock(&self.0).retain(|(scope, _)| *scope != Scope::Experiment);
    }
}
