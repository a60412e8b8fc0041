//! The methods of the library's `Step`, which delegate to the internal one.

use super::{Effect, Step, Target, released};
use crate::time::Span;

impl released::Step {
    /// Whether the step breaks something or sends requests.
    pub fn is_fault(&self) -> bool {
        Step::from(self).is_fault()
    }

    /// Whether the step is a fault other than request load.
    pub fn breaks(&self) -> bool {
        Step::from(self).breaks()
    }

    /// Whether any effect of the step matches the predicate.
    pub fn has(&self, wanted: impl Fn(&Effect) -> bool) -> bool {
        Step::from(self).has(wanted)
    }

    /// The target nodes of the step.
    pub fn on(&self) -> Option<&Target> {
        self.fault().on()
    }

    /// The maximum time that the step takes.
    pub fn longest(&self) -> Span {
        Step::from(self).longest()
    }

    /// The duration of the step, or `None` if it needs no undo.
    pub fn duration(&self) -> Option<Span> {
        self.fault().duration()
    }
}

/// Whether times are counted from a step. That holds for faults, and for request load if no step breaks anything.
pub fn counts(steps: &[released::Step], step: &released::Step) -> bool {
    super::counts(&Vec::from_iter(steps.iter().map(Step::from)), &step.into())
}
