//! Confirms failed trials. A failure must occur again alone and with real pods, and must not occur without the fault.

use std::time::Duration;

use recoup_model::result::{Reproduction, TrialOutcome};

use crate::{
    failure::Failure,
    investigation::{Investigation, Purpose},
    scenario::Scenario,
};

/// The trials that have failed with one symptom after one cause.
pub(super) struct Confirmation {
    /// The name that the finding would have.
    pub name: String,
    /// The index and the scenario of each trial, the simplest first.
    pub members: Vec<(usize, Scenario)>,
    /// The outcome of all members.
    pub outcome: TrialOutcome,
    pub is_running: bool,
    runs: Reproduction,
    controls: Reproduction,
    /// The confirmed failure, until its control run has a result.
    confirmed: Option<Investigation>,
}

impl Confirmation {
    pub fn new(name: String) -> Confirmation {
        Confirmation {
            name,
            members: Vec::new(),
            outcome: TrialOutcome::Undecided,
            is_running: false,
            runs: Reproduction::default(),
            controls: Reproduction::default(),
            confirmed: None,
        }
    }

    /// The next scenario to run. Each attempt uses another member, because some may depend on the timing of a batch.
    pub fn next_run(&self) -> Option<(Purpose, Scenario)> {
        let (purpose, scenario, runs) = match &self.confirmed {
            Some(confirmed) => (Purpose::Control, confirmed.smallest.without_faults(), self.controls),
            None => (
                Purpose::Confirm,
                self.members.iter().cycle().nth(self.runs.attempts as usize)?.1.clone(),
                self.runs,
            ),
        };
        let is_open =
            self.outcome == TrialOutcome::Undecided && runs.attempts < Reproduction::MAX_CONFIRMATIONS;
        (is_open && !self.is_running).then_some((purpose, scenario))
    }

    /// Records the result of [`Confirmation::next_run`]. Returns the investigation of a new finding.
    pub fn record(
        &mut self,
        scenario: &Scenario,
        failures: &[Failure],
        is_conclusive: bool,
        took: Duration,
    ) -> Option<Investigation> {
        self.is_running = false;
        let occurred = if failures.is_empty() { is_conclusive.then_some(false) } else { Some(true) };
        let Some(confirmed) = &mut self.confirmed else {
            self.runs.record(occurred);
            if self.runs.is_cleared() {
                self.outcome = TrialOutcome::NotRepeated;
            }
            let mut investigation =
                Investigation::new(self.name.clone(), scenario, failures.first()?.clone(), took);
            investigation.trial_cause = Some(self.name.clone());
            self.confirmed = Some(investigation);
            return None;
        };
        self.controls.record(occurred);
        confirmed.record(scenario, failures, is_conclusive, took);
        // The expectation was learned in a batch, and does not hold for a suite.
        if occurred? && !scenario.final_state.is_empty() {
            self.outcome = TrialOutcome::NotRepeated;
            return None;
        }
        self.outcome = TrialOutcome::Failed;
        self.confirmed.take()
    }
}
