//! Tells a running experiment whether the state still has to converge.

use std::time::Duration;

use recoup_model::{
    faults::{RequestFault, RequestsStep},
    history::Ownership,
    result::Violation,
    time::Offset,
};

use super::{History, RULES, gaps::unobserved, ruling::StateJudge};
use crate::{
    LiveJudge,
    analysis::timeline::Timeline,
    host::Host,
    impacts::{ImpactType, Impacts},
    requests::watches_reopened,
};

/// A component may damage objects during its first seconds after a restart or a relist.
const AFTER_RECOVERY: Duration = Duration::from_secs(8);
/// The state has converged when no canary has changed for this long.
const QUIET: Duration = Duration::from_secs(4);

impl LiveJudge {
    /// The history of objects so far.
    pub fn history(&self) -> &History {
        &self.timeline.history
    }

    /// Why the canaries are not ready for a fault, or `None` if they are.
    pub fn canary_problem(&self, now: Offset) -> Option<String> {
        let (host, impacts) = (Host::default(), Impacts::of(&self.timeline));
        let cx = StateJudge::new(&self.timeline, &impacts, &host, now).cx;
        let mut cases =
            RULES.iter().flat_map(|rule| rule.convergences()).flat_map(|check| (check.differences)(&cx, now));
        let difference =
            cases.find(|case| case.is_violated() && case.track.meta().ownership() == Ownership::Canary);
        unobserved(&self.timeline, now).or(difference.map(|case| case.describe()))
    }

    /// The violations if the current state is final. Time limits are ignored, so each needs a confirmation run.
    pub fn final_violations(&self, now: Offset) -> Vec<Violation> {
        super::verdict::final_violations(&self.timeline, now)
    }

    /// What the verdict on the state still waits for, or `None` if everything has converged or is overdue.
    pub fn awaited_state(&self, now: Offset) -> Option<String> {
        awaited(&self.timeline, now)
    }
}

pub(super) fn awaited(timeline: &Timeline, now: Offset) -> Option<String> {
    if let Some(reason) = unobserved(timeline, now) {
        return Some(reason);
    }
    let (host, impacts) = (Host::of(timeline), Impacts::of(timeline));
    let judge = StateJudge::new(timeline, &impacts, &host, now);
    for rule in RULES {
        for (case, ruling) in judge.evaluate(rule, now) {
            if judge.is_enforced(rule, &case) && judge.needs_time(&case, &ruling) {
                return Some(case.describe());
            }
        }
    }
    if now < relisted(timeline, &impacts).plus(AFTER_RECOVERY) {
        return Some("informers may still be waiting to relist".to_owned());
    }
    let delays =
        impacts.iter().filter(|impact| impact.impact_type == ImpactType::Delay).map(|delay| delay.ended);
    let recovered = delays.chain(timeline.undo().map(|undo| undo.at)).max().unwrap_or_default();
    let canaries = judge.cx.tracks.iter().filter(|track| track.meta().ownership() == Ownership::Canary);
    let changed =
        canaries.filter_map(|track| Some(track.versions.last()?.at)).fold(judge.cx.last_change, Offset::max);
    (now.since(recovered) < AFTER_RECOVERY || now.since(changed) < QUIET).then(|| {
        "all components must be running and the objects must stay correct for a few seconds".to_owned()
    })
}

/// When all stale caches are current again. Only the proxy can show that an informer has relisted early.
fn relisted(timeline: &Timeline, impacts: &Impacts<'_>) -> Offset {
    let stale = impacts.iter().filter(|impact| impact.impact_type == ImpactType::StaleCache);
    let reopened = watches_reopened(timeline);
    let ends = stale.map(|impact| {
        let request_fault =
            impact.origin.step().and_then(|step| timeline.plan.rule(step)).and_then(RequestsStep::harm);
        match reopened {
            Some(at) if request_fault.is_some_and(RequestFault::ends_watch) => at.min(impact.to),
            _ => impact.to,
        }
    });
    ends.max().unwrap_or_default()
}
