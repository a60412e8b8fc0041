//! Measures how long a difference between derived state and its source has persisted.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::time::Offset;

use super::{
    case::{Case, CaseId, CaseOutcome, Deviation},
    context::Context,
    rule::Convergence,
    track::Track,
};

/// The history is sampled at this interval.
const RESOLUTION: Duration = Duration::from_secs(1);
/// A difference is followed at the full resolution for this long.
const EXACT: Duration = Duration::from_secs(180);

/// Evaluates a convergence check at different times, and caches the differences.
struct Sampler<'a, 'h> {
    cx: &'a Context<'h>,
    convergence: &'a Convergence,
    differences: BTreeMap<Offset, BTreeMap<CaseId, Case<'h>>>,
    held: BTreeMap<*const Track, Case<'h>>,
    /// The cases whose instrument does not work at the end.
    unobserved: Vec<Case<'h>>,
}

impl<'h> Sampler<'_, 'h> {
    fn at(&mut self, time: Offset) -> &BTreeMap<CaseId, Case<'h>> {
        self.differences.entry(time).or_insert_with(|| {
            let mut differences: BTreeMap<CaseId, Case<'h>> = BTreeMap::new();
            for case in (self.convergence.differences)(self.cx, time) {
                match case.outcome {
                    CaseOutcome::Held => drop(self.held.insert(case.track, case)),
                    CaseOutcome::Violated => drop(differences.insert(case.id(), case)),
                    CaseOutcome::Unobserved(_) if time == self.cx.ended => self.unobserved.push(case),
                    CaseOutcome::Unobserved(_) => {}
                }
            }
            differences
        })
    }
}

/// The cases of a convergence check that exist at or after the time `since`. A difference is a violated case if it has
/// exceeded the usual time limit, or still exists at the end.
pub(super) fn cases<'h>(cx: &Context<'h>, convergence: &Convergence, since: Offset) -> Vec<Case<'h>> {
    let mut sampler = Sampler {
        cx,
        convergence,
        differences: BTreeMap::new(),
        held: BTreeMap::new(),
        unobserved: Vec::new(),
    };
    let usual = Duration::from_secs(convergence.within);
    // Long observations of large clusters are searched less densely.
    let step = RESOLUTION * (1 + (cx.tracks.len() / 300).min(30) as u32);
    let mut cases: Vec<Case<'h>> = Vec::new();
    let mut starts: BTreeMap<CaseId, Offset> = BTreeMap::new();
    for index in 0..=cx.ended.since(since).div_duration_f64(step) as u32 {
        let now = cx.ended.minus(step * index);
        for (id, difference) in sampler.at(now).clone() {
            if starts.get(&id).is_some_and(|start| *start <= now) {
                continue;
            }
            let until = (index > 0).then_some(now);
            let limit = usual + difference.extra_time;
            let mut at = now;
            // One sample rules out most differences.
            if until.is_none() || sampler.at(now.minus(limit)).contains_key(&id) {
                let earlier = |at: Offset| at.minus(if now.since(at) < EXACT { RESOLUTION } else { step });
                while at > cx.started && sampler.at(earlier(at)).contains_key(&id) {
                    at = earlier(at);
                }
            }
            starts.insert(id, at);
            if until.is_none() || now.since(at) >= limit {
                cases.push(Case {
                    at,
                    until,
                    deviation: Deviation::Late(convergence.components, usual),
                    ..difference
                });
            } else {
                sampler.held.insert(difference.track, Case { outcome: CaseOutcome::Held, ..difference });
            }
        }
        sampler.differences.split_off(&now);
    }
    cases.into_iter().chain(sampler.unobserved).chain(sampler.held.into_values()).collect()
}
