//! The wait times and polling intervals of a plan's steps.

use std::time::Duration;

use recoup_model::{
    faults::{ExerciseAction, Listings},
    plan::Plan,
};

/// The longest pause that a controller is assumed to make during its work without changing any object.
const PAUSE: Duration = Duration::from_secs(12);

/// The wait times of an experiment. The first pass of a check's trial uses shorter ones.
pub(crate) struct Pace {
    /// The time between two checks whether the recovery is complete.
    pub recovery_period: Duration,
    /// Whether to release the Lease of a killed client, and to skip the kubelet's restart back-off.
    pub hastens_restart: bool,
    /// The factor by which an action without `expect` may exceed its timeout while its objects make progress.
    pub max_timeouts: u32,
    /// The time between two readings of an exercise's objects.
    pub period: Duration,
    /// An action is complete when its objects have not changed for this long.
    quiet: Duration,
    /// Replaces `quiet` once the objects match the action's `expect`.
    quiet_as_expected: Duration,
}

impl Pace {
    /// Returns for how long the objects must be idle after `action`.
    pub fn quiet_after(&self, action: &ExerciseAction, listings: Listings<'_>) -> Duration {
        if let Some(expected) = &action.expect {
            // An empty expectation is met at once, before the application has seen the patch.
            return if expected.is_empty() && action.patch.is_some() {
                self.quiet
            } else {
                self.quiet_as_expected
            };
        }
        let mut gone = listings.before.keys().filter(|object| !listings.now.contains_key(object));
        let may_be_replacing = action.patch.is_some() && gone.any(|object| object.kind != "pods");
        if may_be_replacing { self.quiet.max(PAUSE) } else { self.quiet }
    }

    pub fn of(plan: &Plan) -> Pace {
        match plan.first_pass {
            Some(first_pass) => Pace {
                recovery_period: Duration::from_millis(100),
                hastens_restart: first_pass.shortcuts,
                max_timeouts: 5,
                period: Duration::from_millis(120),
                quiet: first_pass.quiet.0,
                quiet_as_expected: if first_pass.lingers { PAUSE } else { Duration::from_millis(250) },
            },
            None => Pace {
                recovery_period: Duration::from_millis(500),
                hastens_restart: false,
                max_timeouts: 1,
                period: Duration::from_millis(400),
                quiet: Duration::from_secs(5),
                quiet_as_expected: Duration::from_millis(1500),
            },
        }
    }
}
