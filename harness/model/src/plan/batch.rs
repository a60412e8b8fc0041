//! Batches: trials of `recoup explore` that run at the same time, each on its own copy of a canary.

use std::{sync::Arc, time::Duration};

use crate::{
    cluster::request::ApiRequest,
    faults::{RequestsStep, Step},
    history::Summary,
    result::Violation,
    state::FinalState,
};

/// The number of copies that may exist at once if their pods are simulated.
pub const SIMULATED_COPIES: usize = 200;
/// The number of copies with real pods that fit on a node.
pub const REAL_COPIES: usize = 45;

/// Trials that run together.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    /// The faults that all trials share. They end as soon as all trials have made their changes.
    ///
    /// If the rules of the trials kill their client, one shared fault does that for all of them.
    pub faults: Vec<Step>,
    /// The trials. With shared faults, their copies must all fit on the cluster.
    pub trials: Vec<BatchTrial>,
}

/// A trial in a batch.
#[derive(Clone, Debug, Default)]
pub struct BatchTrial {
    /// The name of the canary.
    pub canary: String,
    /// The fault that affects only this trial's requests.
    pub rule: Option<RequestsStep>,
    /// One or two changes. The second follows as soon as the rule has matched, or else after `pause`.
    pub changes: Vec<String>,
    /// For how long the objects must be idle between the changes of a trial without a rule.
    pub pause: Duration,
    /// The objects of the same changes without a fault. `None` if this run is to learn them.
    pub reference: Option<Arc<Reference>>,
}

/// What one or more runs without a fault have shown. Each list has one item for each run.
#[derive(Clone, Debug, Default)]
pub struct Reference {
    /// The objects before the changes.
    pub installed: Vec<Summary>,
    /// The final objects.
    pub changed: Vec<Summary>,
    /// The component's reads and successful writes after the first change.
    pub requests: Vec<Vec<ApiRequest>>,
}

/// The result of a trial in a batch.
#[derive(Clone, Debug)]
pub enum BatchOutcome {
    /// The rules were applied.
    Judged {
        /// The violations, including known issues. They are unconfirmed.
        violations: Vec<Violation>,
        /// The expectation that a violation of the rule `final-state` refers to.
        final_state: FinalState,
        /// The result of a run that had no reference.
        learned: Reference,
    },
    /// The trial's rule matched no request.
    Missed,
    /// There is no result, for this reason.
    Unmeasured(String),
}

/// Provides batches, and receives their results.
pub trait BatchSource {
    /// The next batch, or `None` at the end.
    fn next_batch(&self) -> Option<Batch>;

    /// Whether there is time to start another trial of the current batch.
    fn has_time(&self) -> bool;

    /// Receives the result of the trial with this index in the current batch.
    fn record(&self, index: usize, outcome: BatchOutcome);
}
