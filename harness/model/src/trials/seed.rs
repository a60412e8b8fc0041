//! The seed of a step.

use super::repetition::trial_seed;
use crate::faults::Step;

/// The seed of the last step in `steps`. It depends on the repetition's seed and the step's content, but not
/// on the step's position or duration. Removing or shortening a step therefore does not change any step's
/// random choices.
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
    // Identical steps get different seeds.
    trial_seed(trial, &own, steps.iter().map(|step| u32::from(identity(step) == own)).sum())
}
