//! The part of an experiment in which a function must work.

use std::time::Duration;

use recoup_model::{
    result::coverage::OutagePhase,
    suite::{Assertion, Availability},
    time::Offset,
};

use crate::{analysis::timeline::Timeline, error::MissingData};

/// A missing heartbeat is noticed only after half of the node Lease's duration, which is 40 s by default.
pub(super) const HEARTBEAT_LAG: Duration = Duration::from_secs(20);

#[derive(Clone, Copy)]
pub(super) struct Window {
    pub from: Offset,
    pub to: Offset,
    /// Successes prove nothing before this time.
    pub proof_from: Offset,
    /// For how long requests must succeed at the end.
    pub proof: Duration,
    pub phase: OutagePhase,
    /// How long the injection took. A driver may need a minute to cut the power, which is not part of a budget.
    pub injection: Duration,
}

impl Window {
    /// The settings and the window of `available` or `recovers`, if that window has begun.
    pub fn of<'a>(timeline: &Timeline, assertion: &'a Assertion) -> Option<(&'a Availability, Window)> {
        match assertion {
            Assertion::Available(settings) => {
                Some((settings, Window::during_fault(timeline, settings).ok()?))
            }
            Assertion::Recovers(settings) => Some((settings, Window::after_undo(timeline).ok()?)),
            _ => None,
        }
    }

    /// The window of `available`. It ends with the next undo or, while the fault is in effect, with the last record.
    pub fn during_fault(timeline: &Timeline, settings: &Availability) -> Result<Window, MissingData> {
        let fault = timeline.fault().ok_or(MissingData::NoFault)?;
        let proof: Duration = Availability::PROOF.0;
        if let Some(step) = settings.after_step {
            let from: Offset = timeline
                .steps
                .get(&step)
                .and_then(|trace| trace.undone_at())
                .ok_or(MissingData::NoFaultEnd)?;
            let others = timeline.steps.iter().filter(|(number, _)| **number != step);
            let to: Offset =
                others.filter_map(|(_, trace)| trace.lasted_until()).min().unwrap_or(timeline.ended());
            return Ok(Window {
                from,
                to,
                proof_from: from,
                proof,
                phase: OutagePhase::BetweenUndos,
                injection: Duration::ZERO,
            });
        }
        let from: Offset = fault.low;
        let injection: Duration =
            if timeline.powers_off_node() { fault.at.since(from) } else { Duration::ZERO };
        let to: Offset = timeline.first_undo().unwrap_or(timeline.ended());
        Ok(Window {
            from,
            to,
            proof_from: from.plus(injection),
            proof,
            phase: OutagePhase::DuringFault,
            injection,
        })
    }

    /// The window of `recovers`.
    pub fn after_undo(timeline: &Timeline) -> Result<Window, MissingData> {
        let from: Offset = timeline.undo().ok_or(MissingData::NoFaultEnd)?.at;
        Ok(Window {
            from,
            to: timeline.ended(),
            proof_from: from,
            proof: timeline.plan.stable.0,
            phase: OutagePhase::AfterUndo,
            injection: Duration::ZERO,
        })
    }

    /// The targets whose fault is in effect during the window.
    pub fn away(self, timeline: &Timeline, settings: &Availability) -> Vec<String> {
        let returned: Vec<String> = self.returned(timeline, settings);
        timeline.targets().into_iter().filter(|node| !returned.contains(node)).collect()
    }

    /// The targets whose fault was undone before the window.
    pub fn returned(self, timeline: &Timeline, settings: &Availability) -> Vec<String> {
        match settings.after_step {
            Some(step) => timeline.steps.get(&step).map(|trace| trace.targets.clone()).unwrap_or_default(),
            None if self.phase == OutagePhase::AfterUndo => timeline.targets(),
            None => Vec::new(),
        }
    }
}
