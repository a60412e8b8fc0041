//! Results of request loads by stage and by second, and the highest load that the cluster sustains (`holdsUpTo`).
//!
//! The cluster fails a stage of a ramp in any of these cases:
//!
//! - A changed Deployment does not converge within its budget.
//! - A Lease changes its holder or is not renewed in time.
//! - Too many requests of the load are throttled or fail.
//!
//! If an operation begins in one stage and fails in a later stage, the later stage fails and the earlier
//! stage is inconclusive.

use std::collections::BTreeMap;

use recoup_model::{
    cluster::observation::Observation,
    faults::{LoadVerb, Step},
    record::load_slice::{ON_TIME, Slice, VerbSlice},
    result::{Capacity, Cause, LoadResult, LoadSecond, LoadStage, StageState, VerbTimes, Verdict},
    suite::{Assertion, HoldsUpTo},
    time::{Offset, Span},
};

use super::outcome::{AssertionOutcome, Judged};
use crate::{
    analysis::{
        attempt::{Attempt, AttemptStatus},
        states::{leases, renewals},
        timeline::{Series, Timeline, responses},
    },
    error::MissingData,
    host::Failure,
};

/// The minimum share of requests that must be sent on time. Below it, the load generator failed, which says
/// nothing about the cluster.
pub(crate) const MIN_ON_TIME_SHARE: f64 = 0.99;

/// The maximum share of throttled or failed requests at a rate that the cluster sustains.
const MAX_ERROR_SHARE: f64 = 0.01;

/// How long a Lease may go without renewal if the record has no setting. See the default `LeaseDuration` in
/// <https://github.com/kubernetes/client-go/blob/v0.34.3/tools/leaderelection/leaderelection.go>.
const LEASE: Span = Span::seconds(15);

pub(crate) fn load_results(timeline: &Timeline) -> Vec<LoadResult> {
    let all = timeline.loads.iter().filter(|(_, slices)| !slices.is_empty());
    all.map(|(step, slices)| load_result(timeline, *step, slices)).collect()
}

fn load_result(timeline: &Timeline, step: u32, slices: &[Slice]) -> LoadResult {
    let mut stages: BTreeMap<u32, Vec<&Slice>> = BTreeMap::new();
    for slice in slices {
        stages.entry(slice.stage).or_default().push(slice);
    }
    let mut stages: Vec<LoadStage> = stages.values().map(|slices| stage(slices)).collect();
    let mut capacity = judge_stages(timeline, &mut stages);
    // A flood is meant to overload the API servers, so it has no sustained rate.
    let floods =
        timeline.faults().any(|(n, one, _)| n == step && matches!(one, Step::Load(load) if load.floods));
    if let (true, Some(capacity), Some(stage)) =
        (floods, &mut capacity, stages.iter().find(|stage| !stage.because.is_empty()))
    {
        capacity.words = format!("during the flood, {}", stage.because);
    }
    let mut seconds: Vec<LoadSecond> = slices.iter().map(second).collect();
    seconds.sort_by_key(|second| second.from);
    LoadResult {
        step,
        from: slices.iter().map(|slice| slice.from).min().unwrap_or_default(),
        to: slices.iter().map(|slice| slice.to).max().unwrap_or_default(),
        stages,
        seconds,
        capacity,
    }
}

fn times(verbs: &BTreeMap<LoadVerb, VerbSlice>) -> BTreeMap<LoadVerb, VerbTimes> {
    let times = |slice: &VerbSlice| {
        let at = |permille| slice.times.permille(permille);
        let p50 = at(500)?;
        let p90 = at(900)?;
        let p99 = at(990)?;
        let longest = at(1000)?;
        Some(VerbTimes { answered: slice.answered, p50, p90, p99, longest })
    };
    verbs.iter().filter_map(|(verb, slice)| Some((*verb, times(slice)?))).collect()
}

fn second(slice: &Slice) -> LoadSecond {
    let sum = |count: fn(&VerbSlice) -> u64| slice.verbs.values().map(count).sum::<u64>();
    LoadSecond {
        from: slice.from,
        to: slice.to,
        rate: slice.rate,
        due: slice.due,
        answered: sum(|verb| verb.answered),
        throttled: sum(|verb| verb.throttled),
        failed: sum(VerbSlice::failures),
        verbs: times(&slice.verbs),
    }
}

fn stage(slices: &[&Slice]) -> LoadStage {
    let sum = |count: fn(&Slice) -> u64| slices.iter().map(|slice| count(slice)).sum::<u64>();
    let mut verbs: BTreeMap<LoadVerb, VerbSlice> = BTreeMap::new();
    for (verb, slice) in slices.iter().flat_map(|slice| &slice.verbs) {
        verbs.entry(*verb).or_default().merge(slice);
    }
    let mut failed = BTreeMap::new();
    for (class, count) in verbs.values().flat_map(|verb| &verb.failed) {
        *failed.entry(*class).or_default() += count;
    }
    LoadStage {
        rate: slices.first().map(|slice| slice.rate).unwrap_or_default(),
        from: slices.iter().map(|slice| slice.from).min().unwrap_or_default(),
        to: slices.iter().map(|slice| slice.to).max().unwrap_or_default(),
        due: sum(|slice| slice.due),
        sent: sum(|slice| slice.sent),
        on_time: sum(|slice| slice.sent - slice.late.min(slice.sent)),
        answered: verbs.values().map(|verb| verb.answered).sum(),
        throttled: verbs.values().map(|verb| verb.throttled).sum(),
        failed,
        verbs: times(&verbs),
        converged: 0,
        slowest: None,
        state: StageState::Held,
        because: String::new(),
    }
}

pub(crate) fn holds_up_to(timeline: &Timeline, settings: &HoldsUpTo) -> Judged {
    let loads = load_results(timeline);
    let load = loads.first().ok_or(MissingData::NoLoad)?;
    let capacity = load.capacity.as_ref();
    let capacity = capacity.ok_or(MissingData::LoadNotIsolated)?;
    let expected = settings.rate;
    let detail = format!("{}; required: {expected}", capacity.words);
    let verdict = match (capacity.holds, capacity.ceases) {
        (_, Some(ceases)) if ceases <= expected => Verdict::Fail,
        (Some(holds), _) if holds >= expected => Verdict::Pass,
        _ => Verdict::Inconclusive,
    };
    let gave_out = load.stages.iter().any(|stage| stage.state == StageState::GaveOut);
    let cause = if gave_out { Cause::Spoiled } else { Cause::Finding };
    let failure = Failure::timeout((timeline.baseline_end(), timeline.ended()));
    Ok(AssertionOutcome { cause, failure, ..AssertionOutcome::new(verdict, detail) })
}

/// A violated condition. The operation began at `from`, and had certainly failed at `sure`.
struct Breach {
    from: Offset,
    sure: Offset,
    why: String,
}

/// The settings of `holdsUpTo`, if the suite has this assertion.
pub(crate) fn settings(timeline: &Timeline) -> Option<&HoldsUpTo> {
    timeline.plan.assertions.iter().find_map(|one| match one {
        Assertion::HoldsUpTo(settings) => Some(settings),
        _ => None,
    })
}

/// Judges each stage and returns the highest sustained load. Returns `None` if another fault may have caused
/// failures.
fn judge_stages(timeline: &Timeline, stages: &mut [LoadStage]) -> Option<Capacity> {
    let budget = settings(timeline).map(|settings| settings.convergence);
    let converge = timeline.series.iter().find(|s| matches!(s.stream.observation, Observation::Converge));
    for stage in stages.iter_mut() {
        let attempts = converge.into_iter().flat_map(|series| &series.attempts);
        let begun = attempts
            .filter(|a| a.due >= stage.from && a.due < stage.to && a.outcome != AttemptStatus::Lost)
            .collect::<Vec<_>>();
        stage.converged = begun.len() as u64;
        let ended = begun.iter().filter(|attempt| attempt.response().is_some());
        stage.slowest = ended.map(|attempt| Span(attempt.done.since(attempt.due))).max();
    }
    let mut breaches = Vec::new();
    if let (Some(budget), Some(series)) = (budget, converge) {
        breaches.extend(series.attempts.iter().filter_map(|attempt| late(attempt, budget)));
    }
    for (name, series) in leases(timeline) {
        lease_breaches(series, name, timeline.grace.get(name).copied().unwrap_or(LEASE), &mut breaches);
    }
    breaches.extend(stages.iter().filter_map(|stage| errors(timeline, stage)));
    breaches.sort_by_key(|breach| breach.sure);
    for n in 0..stages.len() {
        (stages[n].state, stages[n].because) = judge_stage(stages, n, budget.is_some(), &breaches);
    }
    let others = timeline.plan.steps.iter().any(Step::breaks);
    (!others).then(|| capacity(stages))
}

pub(crate) fn share(count: u64, of: u64) -> f64 {
    if of == 0 { 0.0 } else { count as f64 / of as f64 }
}

/// Reports a stage in which too many requests were throttled or failed. The breach is dated to the end of the
/// first second that exceeds the threshold.
fn errors(timeline: &Timeline, stage: &LoadStage) -> Option<Breach> {
    if share(stage.throttled + stage.failures(), stage.sent) <= MAX_ERROR_SHARE {
        return None;
    }
    let within = |slice: &&Slice| slice.from >= stage.from && slice.to <= stage.to;
    let erring = |slice: &&Slice| {
        let failed = slice.verbs.values().map(|verb| verb.throttled + verb.failures()).sum();
        share(failed, slice.sent) > MAX_ERROR_SHARE
    };
    let first = timeline.loads.values().flatten().filter(within).find(erring);
    let mut parts = vec![format!("{} of {} requests were throttled (HTTP 429)", stage.throttled, stage.sent)];
    parts.extend(stage.failed.iter().map(|(class, count)| format!("{count} failed ({class})")));
    let why = parts.into_iter().skip(usize::from(stage.throttled == 0)).collect::<Vec<_>>().join(", ");
    let from = first.map_or(stage.from, |slice| slice.from);
    // Stay within the stage, because its end is also the start of the next stage.
    let sure = first.map_or(stage.from, |slice| Offset(slice.to.0.min(stage.to.0.saturating_sub(1))));
    Some(Breach { from, sure, why })
}

fn judge_stage(stages: &[LoadStage], n: usize, converges: bool, breaches: &[Breach]) -> (StageState, String) {
    let stage = &stages[n];
    if share(stage.on_time, stage.due) < MIN_ON_TIME_SHARE {
        let why = format!(
            "only {} of {} requests were sent within {} of their scheduled time",
            stage.on_time,
            stage.due,
            Span(ON_TIME)
        );
        return (StageState::GaveOut, why);
    }
    // A failure after the end of the load counts for its last stage.
    let last = n + 1 == stages.len();
    let inside = |at: Offset| at >= stage.from && (at < stage.to || last);
    let exposed = |breach: &&Breach| breach.from < stage.to && breach.sure >= stage.from;
    let sure = breaches.iter().filter(exposed).filter(|breach| inside(breach.sure));
    let sure: Vec<&str> = sure.map(|breach| breach.why.as_str()).collect();
    if !sure.is_empty() {
        return (StageState::Ceased, sure.join("; then "));
    }
    if let Some(breach) = breaches.iter().find(exposed) {
        return (StageState::Unclear, format!("{}, but only in a later step of the ramp", breach.why));
    }
    if converges && stage.converged == 0 {
        return (StageState::Unclear, "recoup changed no Deployment at this rate".into());
    }
    (StageState::Held, String::new())
}

/// A change of a Deployment that missed its budget.
fn late(attempt: &Attempt, budget: Span) -> Option<Breach> {
    let from = attempt.due;
    let took = Span(attempt.done.since(attempt.due));
    let why = match &attempt.outcome {
        AttemptStatus::Lost => return None,
        AttemptStatus::Good(_) | AttemptStatus::Slow(_) if took <= budget => return None,
        AttemptStatus::Good(_) | AttemptStatus::Slow(_) => {
            format!("a changed Deployment took {took} to converge")
        }
        AttemptStatus::Bad(class) => format!("a changed Deployment had not converged after {took} ({class})"),
    };
    let sure = attempt.done.min(from.plus(budget.0));
    Some(Breach { from, sure, why: format!("{why}, and at most {budget} is allowed") })
}

/// Changes of a Lease's holder, and times without renewal.
fn lease_breaches(series: &Series, name: &str, limit: Span, found: &mut Vec<Breach>) {
    let all = renewals(responses(series));
    for (n, now) in all.iter().enumerate() {
        if now.age() > limit.0 {
            let why = format!("the Lease {name} was not renewed for more than {limit}");
            found.push(Breach { from: now.first, sure: now.first.plus(limit.0), why });
        }
        if let Some(next) = all.get(n + 1).filter(|next| next.holder != now.holder) {
            let why = format!("the Lease {name} changed its holder");
            found.push(Breach { from: now.last, sure: next.first, why });
        }
    }
}

fn capacity(stages: &[LoadStage]) -> Capacity {
    let end = stages.iter().position(|stage| stage.state != StageState::Held).unwrap_or(stages.len());
    let holds = end.checked_sub(1).map(|n| stages[n].rate);
    let rest = &stages[end..];
    let decided = rest.iter().find(|stage| stage.state != StageState::Unclear);
    let ceased = decided.filter(|stage| stage.state == StageState::Ceased);
    let held = holds.map_or_else(
        || "the cluster was not shown to sustain any rate".into(),
        |rate| format!("the cluster sustained {rate}"),
    );
    let words = if let Some(LoadStage { rate, because, .. }) = ceased {
        format!("{held}; it failed at {rate} because {because}")
    } else if let Some(LoadStage { rate, because, .. }) = decided {
        format!("{held}; higher rates could not be tested: at {rate}, {because}")
    } else if let Some(LoadStage { rate, because, .. }) = rest.first() {
        format!("{held}; the result at {rate} is inconclusive: {because}")
    } else {
        format!("{held}, the highest rate tested")
    };
    Capacity { holds, ceases: ceased.map(|stage| stage.rate), words }
}
