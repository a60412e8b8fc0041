//! Arranges the trials of one component in batches.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use recoup_model::{
    hash,
    plan::batch::{Batch, BatchTrial, REAL_COPIES, Reference, SIMULATED_COPIES},
};

use super::{
    definition::{Component, SharedFault},
    trial::{BETWEEN_CHANGES, RequestFaultType, Trial, TrialFault},
};

/// The runs without a fault that make a reference. The second run shows which fields vary.
pub(super) const REFERENCE_RUNS: usize = 2;
/// After a relist, a controller's workers race with its informers. A canary without pods is cheap enough to try that race
/// several times.
const RACING_COPIES: usize = 3;

/// The trials of one stage can share a batch. Restarts come last, because the API reports them late.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Separate,
    Shared(SharedFault),
    Crash,
}

fn stage(trial: &Trial) -> Stage {
    match trial.fault {
        TrialFault::Shared(fault) => Stage::Shared(fault),
        TrialFault::Request(RequestFaultType::Crash, _) => Stage::Crash,
        _ => Stage::Separate,
    }
}

/// The remaining work for one component.
pub(super) struct Queue {
    pub component: &'static Component,
    /// The trials that have yet to run, as indices into all trials.
    pub waiting: Vec<usize>,
    /// The trial of each copy in the current batch.
    pub current: Vec<usize>,
    /// The references by their changes.
    pub references: BTreeMap<Vec<String>, Arc<Reference>>,
    pub has_learned: bool,
}

impl Queue {
    pub fn new(component: &'static Component, waiting: Vec<usize>) -> Queue {
        Queue { component, waiting, current: Vec::new(), references: BTreeMap::new(), has_learned: false }
    }

    fn copies_of(&self, trial: &Trial) -> usize {
        let reference = self.references.get(&trial.changes).into_iter();
        let mut groups = reference
            .flat_map(|reference| reference.installed.iter().chain(&reference.changed))
            .flat_map(|summary| summary.0.keys());
        match trial.fault {
            TrialFault::None => REFERENCE_RUNS,
            TrialFault::Shared(SharedFault::BrokenWatches)
                if !groups.any(|group| group.starts_with("Pod/")) =>
            {
                RACING_COPIES
            }
            _ => 1,
        }
    }

    /// Takes as many trials of the earliest stage as fit into a batch.
    pub fn next_batch(&mut self, trials: &[Trial]) -> Option<Batch> {
        // Mixed canaries spread the load over the controllers.
        self.waiting.sort_by_cached_key(|index| {
            (stage(&trials[*index]), hash::stable(0, &trials[*index].entry().id))
        });
        let first = stage(&trials[*self.waiting.first()?]);
        let copies = if self.component.simulates_pods { SIMULATED_COPIES } else { REAL_COPIES };
        let (faults, room) = match first {
            Stage::Separate => (Vec::new(), usize::MAX),
            Stage::Shared(fault) => (self.component.steps(fault, "5m", &self.component.changes()), copies),
            Stage::Crash => (self.component.kill(), copies),
        };
        let mut batch = Batch { faults, trials: Vec::new() };
        self.current.clear();
        for index in std::mem::take(&mut self.waiting) {
            let trial = &trials[index];
            if stage(trial) != first || self.current.len() + self.copies_of(trial) > room {
                self.waiting.push(index);
                continue;
            }
            for copy in 0..self.copies_of(trial) {
                self.current.push(index);
                batch.trials.push(BatchTrial {
                    canary: trial.canary().to_owned(),
                    rule: trial.rule(),
                    changes: trial.changes.clone(),
                    // A result that depends on the time between two changes must not count as a difference.
                    pause: if copy == 0 { BETWEEN_CHANGES.0 } else { Duration::ZERO },
                    reference: self.references.get(&trial.changes).cloned().filter(|_| self.has_learned),
                });
            }
        }
        Some(batch)
    }
}
