//! Confirms failed trials. A failure must occur again alone and with real pods.

use std::time::Duration;

use recoup_model::{
    result::{Reproduction, TrialOutcome},
    state::RuleName,
};

use crate::{
    failure::Failure,
    investigation::{Investigation, Purpose},
    scenario::Scenario,
};

/// The trials of one component that have failed with one symptom after one cause.
pub(super) struct Confirmation {
    /// The name that the finding would have.
    pub name: String,
    pub component: &'static str,
    pub rule: RuleName,
    /// The index and the scenario of each trial, the simplest first.
    pub members: Vec<(usize, Scenario)>,
    /// The outcome of all members.
    pub outcome: TrialOutcome,
    pub is_running: bool,
    /// The canaries of the confirmation runs that have a result.
    tested_canaries: Vec<String>,
    runs: Reproduction,
    controls: Reproduction,
    /// The confirmed failure, until its control run has a result.
    confirmed: Option<Investigation>,
}

impl Confirmation {
    pub fn new(name: String, component: &'static str, rule: RuleName) -> Confirmation {
        Confirmation {
            name,
            component,
            rule,
            members: Vec::new(),
            outcome: TrialOutcome::Undecided,
            is_running: false,
            tested_canaries: Vec::new(),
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

    /// Records the result of [`Confirmation::next_run`], and takes the violations of its own rule from `failures`. Returns
    /// the investigation of a new finding.
    pub fn record(
        &mut self,
        scenario: &Scenario,
        failures: &mut Vec<Failure>,
        is_conclusive: bool,
        took: Duration,
    ) -> Option<Investigation> {
        self.is_running = false;
        let own: Vec<Failure> = failures
            .extract_if(.., |failure| {
                failure.violation.as_ref().is_some_and(|violation| violation.rule == self.rule)
            })
            .collect();
        let occurred = if own.is_empty() { is_conclusive.then_some(false) } else { Some(true) };
        let Some(confirmed) = &mut self.confirmed else {
            self.runs.record(occurred);
            if occurred.is_some() {
                self.tested_canaries.extend_from_slice(&scenario.canaries);
            }
            if self.runs.is_cleared() {
                self.outcome = TrialOutcome::NotRepeated;
            }
            let mut investigation =
                Investigation::new(self.name.clone(), scenario, own.first()?.clone(), took);
            investigation.trial_cause = Some(format!("{} {}", self.name, self.component));
            self.confirmed = Some(investigation);
            return None;
        };
        self.controls.record(occurred);
        confirmed.record(scenario, &own, is_conclusive, took);
        self.outcome = match (occurred, self.rule) {
            // The expectation was learned in a batch, and counts only if it also holds for a suite.
            (Some(true), RuleName::FinalState) => TrialOutcome::NotRepeated,
            (None, RuleName::FinalState) => TrialOutcome::Undecided,
            _ => TrialOutcome::Failed,
        };
        self.confirmed.take_if(|_| self.outcome == TrialOutcome::Failed)
    }

    /// If the failure was dropped, moves the members with other canaries into a new confirmation.
    pub fn split_off_untested(&mut self) -> Option<Confirmation> {
        let is_dropped = self.outcome == TrialOutcome::NotRepeated;
        let members = Vec::from_iter(self.members.extract_if(.., |(_, scenario)| {
            is_dropped && !self.tested_canaries.contains(&scenario.canaries[0])
        }));
        (!members.is_empty()).then(|| Confirmation {
            members,
            ..Confirmation::new(self.name.clone(), self.component, self.rule)
        })
    }
}
