//! What a plan says about its milestones: from when they count, and why they have no budget.

use super::Plan;
use crate::{
    faults::counts,
    suite::{Milestone, Since},
};

impl Plan {
    /// The numbers of the steps from which times may be counted.
    fn faults(&self) -> Vec<u32> {
        (1..).zip(&self.steps).filter(|(_, step)| counts(&self.steps, step)).map(|(n, _)| n).collect()
    }

    /// The start of a milestone's measurement: `the fault`, `the undo`, or with several faults `step 3 (signal)`.
    pub fn counts_from(&self, milestone: &Milestone) -> String {
        let number = match (milestone.since, &self.faults()[..]) {
            (Since::Step(number), _) => number,
            (Since::Fault, [first, _, ..]) => *first,
            (Since::Undo, [_, _, ..]) => return "the last undo".to_owned(),
            (since, _) => return since.to_string(),
        };
        match (1..).zip(&self.steps).find(|(n, _)| *n == number) {
            Some((_, step)) => format!("step {number} ({})", step.key()),
            None => format!("step {number}"),
        }
    }

    /// True if the milestone counts from another step than the first fault. No formula knows the state in which the
    /// earlier faults have left the cluster.
    pub(super) fn counts_from_later_step(&self, milestone: &Milestone) -> bool {
        matches!(milestone.since, Since::Step(number) if self.faults().first() != Some(&number))
    }

    /// A warning if it has milestones and none of them can fail the experiment, unless assertions judge its only fault.
    pub fn budget_warning(&self) -> Option<String> {
        let several = self.faults().len() > 1;
        let is_judged = self.milestones.iter().any(|one| self.depends_on(one))
            || (!several && !self.assertions.is_empty());
        if is_judged || self.milestones.is_empty() {
            return None;
        }
        let names: Vec<String> = self.milestones.iter().map(|one| format!("{:?}", one.name)).collect();
        let is_predictable = self.milestones.iter().any(|one| super::predict::has_formula(self, one));
        let why = match (is_predictable, several) {
            (true, _) => "none is given or predicted",
            (false, true) => "recoup does not predict times of several faults together",
            (false, false) => "recoup has no formula for them",
        };
        let since = if several { ", and `since: {step: N}` to count from a later fault" } else { "" };
        Some(format!(
            "no milestone has a budget ({}), because {why}; they are measured but cannot fail. Write `within`{since}",
            names.join(", ")
        ))
    }
}
