//! Tells a running experiment whether the state still has to converge.

use std::time::Duration;

use recoup_model::{
    faults::{Step, WatchFault},
    history::Ownership,
    time::Offset,
};

use super::{
    History, RULES,
    convergence::Sampler,
    rule::{Context, Finding},
    verdict::{is_enforced, unobserved},
};
use crate::{LiveJudge, contention::host_use};

/// A restarted component may damage objects during its first seconds, so the state is watched for this long.
const AFTER_RECOVERY: Duration = Duration::from_secs(8);
/// The state has converged when no canary has changed for this long.
const QUIET: Duration = Duration::from_secs(4);

fn describe(difference: &Finding<'_>) -> String {
    format!("{}: {}", difference.track.meta().title(), difference.message)
}

impl LiveJudge {
    /// The history of objects so far.
    pub fn history(&self) -> &History {
        &self.timeline.history
    }

    /// Why the canaries are not ready for a fault, or `None` if they are.
    pub fn canary_problem(&self, now: Offset) -> Option<String> {
        let cx = Context::new(&self.timeline, None);
        let checks = RULES.iter().flat_map(|rule| rule.convergences().map(move |one| (rule, one)));
        let mut differences = checks.flat_map(|(rule, one)| Sampler::new(&cx, rule, one).at(now).to_vec());
        let difference = differences.find(|one| one.track.meta().ownership() == Ownership::Canary);
        unobserved(&cx, now).or(difference.as_ref().map(describe))
    }

    /// What the verdict on the state still waits for, or `None` if everything has converged or is overdue.
    pub fn awaited_state(&self, now: Offset) -> Option<String> {
        let (_, contention) = host_use(&self.timeline);
        let cx = Context::new(&self.timeline, contention.as_ref());
        if let Some(reason) = unobserved(&cx, now) {
            return Some(reason);
        }
        for rule in RULES.iter().filter(|rule| rule.applies(&cx)) {
            for convergence in rule.convergences() {
                let mut sampler = Sampler::new(&cx, rule, convergence);
                for difference in sampler.at(now).to_vec() {
                    if is_enforced(&cx, rule, &difference)
                        && sampler.exceeded_limit(&difference, now).is_none()
                    {
                        return Some(describe(&difference));
                    }
                }
            }
        }
        let faults = cx.faults.iter().map(|fault| match fault.step {
            Step::Requests(rule) if matches!(rule.watches, Some(WatchFault::Late(_))) => {
                fault.to.min(now).plus(fault.recovery_time())
            }
            _ => fault.to,
        });
        let recovered = faults.chain(cx.leaderless.iter().map(|(.., to)| *to)).max().unwrap_or_default();
        let canaries = cx.tracks.iter().filter(|track| track.meta().ownership() == Ownership::Canary);
        let changed =
            canaries.filter_map(|track| Some(track.versions.last()?.at)).fold(cx.last_change, Offset::max);
        (now.since(recovered) < AFTER_RECOVERY || now.since(changed) < QUIET).then(|| {
            "all components must be running and the objects must stay correct for a few seconds".to_owned()
        })
    }
}
