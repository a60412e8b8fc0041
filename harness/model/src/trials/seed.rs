//! The seed of a step.

use super::repetition::trial_seed;
use crate::faults::Step;

/// The seed of the last of these steps. It follows from the trial's seed and from what the step says, not from its place
/// or its duration: a step can be left out or shortened, and all steps still make the same choices.
pub fn step_seed(trial: u64, steps: &[Step]) -> u64 {
    let identity = |step: &Step| {
        let mut written = serde_json::to_value(step).unwrap_or_default();
        if let Some(fields) = written.get_mut(step.key()).and_then(|fields| fields.as_object_mut()) {
            fields.remove("for");
        }
        written.sort_all_objects();
        written.to_string()
    };
    let own = steps.last().map(identity).unwrap_or_default();
    // A step that is repeated chooses again.
    trial_seed(trial, &own, steps.iter().map(|step| u32::from(identity(step) == own)).sum())
}
