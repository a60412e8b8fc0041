//! Measures how long a difference between derived state and its source has persisted.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::time::{Offset, Span};

use super::{
    faults::{INFORMER_BACKOFF, OPEN},
    rule::{Context, Convergence, Finding, Rule},
};

/// The history is sampled at this interval.
const RESOLUTION: Duration = Duration::from_secs(1);

/// The differences of one convergence check.
#[derive(Default)]
pub(super) struct Differences<'h> {
    /// The differences that exceeded their time limit at any point.
    pub overdue: Vec<Finding<'h>>,
    /// The differences that remain at the end, but are still within their time limit.
    pub pending: Vec<Finding<'h>>,
}

/// Evaluates a convergence check at different times, and caches the results.
pub(super) struct Sampler<'a, 'h> {
    cx: &'a Context<'h>,
    rule: &'a Rule,
    convergence: &'a Convergence,
    samples: BTreeMap<Offset, Vec<Finding<'h>>>,
}

fn is_same(one: &Finding<'_>, other: &Finding<'_>) -> bool {
    std::ptr::eq(one.track, other.track) && one.symptom == other.symptom && one.key == other.key
}

impl<'a, 'h> Sampler<'a, 'h> {
    pub fn new(cx: &'a Context<'h>, rule: &'a Rule, convergence: &'a Convergence) -> Sampler<'a, 'h> {
        Sampler { cx, rule, convergence, samples: BTreeMap::new() }
    }

    /// The differences at `time`. Omits objects that recoup was not watching then.
    pub fn at(&mut self, time: Offset) -> &[Finding<'h>] {
        let Sampler { cx, rule, convergence, .. } = *self;
        self.samples.entry(time).or_insert_with(|| {
            let mut found = (convergence.differences)(cx, time);
            found.retain(|one| {
                let is_synced =
                    |resource: &_| cx.is_synced(*resource, &one.track.meta().namespace, time, time);
                rule.judges(cx, one.track) && rule.reads.iter().all(is_synced)
            });
            found
        })
    }

    fn exists(&mut self, difference: &Finding<'_>, time: Offset) -> bool {
        self.at(time).iter().any(|other| is_same(difference, other))
    }

    /// The time since which the responsible components have been able to work, and recoup has been watching.
    fn undisturbed_since(&self, difference: &Finding<'_>, now: Offset) -> Offset {
        let Sampler { cx, rule, convergence: Convergence { components, .. }, .. } = self;
        let faults = cx.faults_before(now).filter(|fault| fault.blocks(components, difference.node));
        let leaderless =
            cx.leaderless.iter().filter(|(process, from, _)| components.contains(process) && *from <= now);
        let namespace = &difference.track.meta().namespace;
        let gaps = rule.reads.iter().filter_map(|resource| cx.gaps_in(*resource, namespace)).flatten();
        let gaps = gaps.filter(|gap| gap.from <= now).map(|gap| gap.to.unwrap_or(OPEN));
        let faults = faults.map(|fault| fault.to.min(now).plus(fault.recovery_time()));
        faults.chain(leaderless.map(|(.., to)| *to)).chain(gaps).max().unwrap_or_default()
    }

    /// The time limit, if the difference has exceeded it by `now`.
    pub fn exceeded_limit(&mut self, difference: &Finding<'_>, now: Offset) -> Option<Duration> {
        let usual = Duration::from_secs(self.convergence.within);
        let mut limit = usual + difference.extra_time;
        if self.cx.contention.is_some_and(|contention| contention.touches(now.minus(limit * 2), now)) {
            limit += usual;
        }
        if self.cx.is_observation() {
            limit += INFORMER_BACKOFF;
        }
        // The oldest sample comes first, because it rules out most differences.
        let mut times = (0..=limit.as_secs() as u32).rev().map(|step| now.minus(RESOLUTION * step));
        let has_had_time = now.since(self.undisturbed_since(difference, now)) >= limit;
        (has_had_time && times.all(|time| self.exists(difference, time))).then_some(limit)
    }

    /// Judges the interval from `start` to `end`.
    pub fn judge(mut self, start: Offset, end: Offset) -> Differences<'h> {
        let mut result = Differences::default();
        // Long observations of large clusters are searched less densely.
        let step = RESOLUTION * (1 + (self.cx.tracks.len() / 300).min(30) as u32);
        let mut now = end;
        while now > start {
            for difference in self.at(now).to_vec() {
                if result.overdue.iter().any(|known| is_same(known, &difference)) {
                    continue;
                }
                if let Some(limit) = self.exceeded_limit(&difference, now) {
                    let mut began = now;
                    while began > start && self.exists(&difference, began.minus(step)) {
                        began = began.minus(step);
                    }
                    let (lasted, limit) = (Span(now.since(began)), Span(limit));
                    let message =
                        format!("{} (for at least {lasted}; the limit is {limit})", difference.message);
                    result.overdue.push(Finding { at: began, message, ..difference });
                } else if now == end {
                    result.pending.push(difference);
                }
            }
            self.samples.split_off(&now);
            now = now.minus(step);
        }
        result.pending.retain(|pending| !result.overdue.iter().any(|known| is_same(known, pending)));
        result
    }
}
