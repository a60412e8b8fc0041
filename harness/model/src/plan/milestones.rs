//! Describes when a plan's milestones start, and warns about missing budgets.

use super::Plan;
use crate::{
    faults::counts,
    suite::{Milestone, Since},
};

impl Plan {
    /// The numbers of the steps from which a milestone can be measured.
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

    /// Whether the milestone is measured from a step other than the first fault. Such a milestone cannot be
    /// predicted, because the cluster's state after the earlier faults is unknown.
    pub(super) fn counts_from_later_step(&self, milestone: &Milestone) -> bool {
        matches!(milestone.since, Since::Step(number) if self.faults().first() != Some(&number))
    }

    /// Returns a warning if none of the plan's milestones can fail the experiment. There is no warning for a
    /// plan without milestones, or with assertions and at most one fault.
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
            (true, _) => "no budget is set or predicted",
            (false, true) => "recoup cannot predict recovery times for combined faults",
            (false, false) => "recoup has no formula for these milestones",
        };
        let since = if several { ", and `since: {step: N}` to measure from a later fault" } else { "" };
        Some(format!(
            "no milestone has a budget ({}), because {why}; the milestones are measured but cannot fail. \
             Set `within`{since}",
            names.join(", ")
        ))
    }
}
