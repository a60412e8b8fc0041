//! CPU contention on the machine that the cluster runs on, which excuses a late cluster.

use std::time::Duration;

use recoup_model::{
    record::processors::Processors,
    result::{Cause, MachineUse, Measure, MilestoneResult, Verdict},
    streams::is_declared,
    suite::{Assertion, MeshChange},
    time::{Offset, Span},
};

use super::outcome::AssertionOutcome;
use crate::analysis::timeline::Timeline;

/// The CPU usage between each two readings that overlap the time, and when these readings were made.
fn usage(
    timeline: &Timeline,
    from: Offset,
    to: Offset,
) -> impl Iterator<Item = (Processors, Offset, Offset)> {
    let pairs = timeline.processors.iter().zip(timeline.processors.iter().skip(1));
    let usage =
        pairs.filter_map(|((began, earlier), (ended, later))| Some((later.since(earlier)?, *began, *ended)));
    usage.filter(move |(_, began, ended)| *ended > from && *began < to)
}

/// The CPU usage since the fault, or since the start of the baseline if nothing was broken, and the contention in it; none if
/// there are too few readings.
pub(crate) fn machine_use(timeline: &Timeline) -> (Option<MachineUse>, Option<Contention>) {
    let mut sum = Processors::default();
    let mut under_contention = Processors::default();
    let mut contended = Span::default();
    let too_small = too_small(timeline);
    let from = timeline.fault().map_or(timeline.started(), |fault| fault.low);
    for (between, began, ended) in usage(timeline, from, timeline.ended()) {
        sum = sum.plus(&between);
        if between.delays_cluster(too_small) {
            under_contention = under_contention.plus(&between);
            contended.0 += ended.since(began);
        }
    }
    let used = (sum.all_ms() > 0).then(|| MachineUse {
        processors: sum.count,
        cluster_permille: sum.permille(sum.cluster_ms),
        harness_permille: sum.permille(sum.harness_ms),
        runtime_permille: sum.runtime_ms.map(|ms| sum.permille(ms)),
        others_permille: sum.permille(sum.others_ms()),
        idle_permille: sum.permille(sum.idle_ms),
        contended,
        contention_permille: under_contention.permille(under_contention.others_ms()),
        too_small,
    });
    (used, contention(used.as_ref(), &under_contention, timeline))
}

/// True if the cluster and recoup alone used up the machine before the fault. A cluster that uses it up only after the fault
/// is not excused.
fn too_small(timeline: &Timeline) -> bool {
    let baseline = usage(timeline, timeline.started(), timeline.baseline_end());
    let used = baseline.fold(Processors::default(), |sum, (between, ..)| sum.plus(&between));
    used.exhausted() && !used.contended()
}

/// Contention since the fault, which may have delayed the cluster.
pub(crate) struct Contention {
    /// When there was contention: the longest time by which it can have delayed anything.
    spans: Vec<(Offset, Offset)>,
    /// It lasted for at least half of the time since the fault. Shorter contention does not excuse a cluster that is still
    /// unhealthy after minutes.
    pub(crate) lasting: bool,
    pub(crate) description: String,
}

/// The time before a change in which contention may have caused it. It is longer than a node's grace period and a Lease's
/// duration.
const LEAD: Duration = Duration::from_secs(60);

/// For how long requests may still fail after contention: a Lease that expired in it is taken over, and a load balancer
/// takes its servers back.
const AFTERMATH: Duration = Duration::from_secs(15);

/// The longest time for which contention keeps a running program from answering.
const LONGEST_STALL: Duration = Duration::from_secs(5);

/// The contention since the fault, or throughout an observation, if there was any.
fn contention(
    used: Option<&MachineUse>,
    under_contention: &Processors,
    timeline: &Timeline,
) -> Option<Contention> {
    let used = used.filter(|used| used.was_contended())?;
    let since = if timeline.fault().is_some() { "since the fault" } else { "of observation" };
    let fault = timeline.origin()?.low;
    let ended = timeline.ended();
    let observed = ended.since(fault);
    // The first and last readings extend beyond the observed time.
    let contended = used.contended.min(Span(observed));
    let description = if used.too_small {
        format!(
            "this machine is too small or too slow for the cluster and its probes: less than a tenth of it \
             was idle in the baseline, and for {} of the {} {since}: it may pass on a larger machine",
            contended,
            Span(observed),
        )
    } else {
        format!(
            "{} of this machine's CPU time for {} of the {} {since}, and left less \
             than one processor idle: it may pass on a less busy machine",
            contenders(under_contention),
            contended,
            Span(observed),
        )
    };
    let readings = usage(timeline, fault, ended).filter(|(one, ..)| one.delays_cluster(used.too_small));
    let spans = readings.map(|(_, began, ended)| (began, ended)).collect();
    Some(Contention { spans, lasting: used.contended.0 * 2 >= observed, description })
}

/// Who took how much of the CPU time. Steal time is named if it is the larger part, because no list of processes shows it.
fn contenders(used: &Processors) -> String {
    let percent = |ms| MachineUse::percent(used.permille(ms));
    let stolen = used.stolen_ms;
    let processes = used.others_ms().saturating_sub(used.stolen_ms);
    if stolen <= processes {
        return format!("other processes used {} %", percent(used.others_ms()));
    }
    let stolen = percent(stolen);
    let processes = percent(processes);
    format!("other virtual machines (steal time) used {stolen} % and other processes {processes} %")
}

impl Contention {
    /// True if it lasted for at least half of the [`LEAD`] before a moment.
    pub(crate) fn led_to(&self, moment: Offset) -> bool {
        self.during(moment.minus(LEAD), moment) * 2 >= LEAD
    }

    /// True if it or its [`AFTERMATH`] overlaps that time.
    pub(crate) fn touches(&self, from: Offset, to: Offset) -> bool {
        !self.during(from.minus(AFTERMATH), to).is_zero()
    }

    /// How long it lasted between two moments. Readings that overlap the time count in full, because it is unknown in which
    /// part of them the contention was.
    fn during(&self, from: Offset, to: Offset) -> Duration {
        let inside = self.spans.iter().filter(|(began, ended)| *began < to && *ended > from);
        inside.map(|(began, ended)| ended.since(*began)).sum()
    }

    /// As [`Contention::explains`], for the user's application: contention at most doubles its limit, or adds
    /// [`LONGEST_STALL`] to a short one.
    pub(crate) fn explains_application(&self, measure: Measure, limit: Span, time: (Offset, Offset)) -> bool {
        let (Measure::Measured { low: least, .. } | Measure::Censored { more_than: least }) = measure else {
            return false;
        };
        least.0 <= limit.0 + limit.0.max(LONGEST_STALL) && self.explains(measure, limit, time)
    }

    /// True if a measurement might have stayed within its limit without contention. What never came is explained
    /// only by contention for at least half of the wait.
    pub(crate) fn explains(&self, measure: Measure, limit: Span, (from, to): (Offset, Offset)) -> bool {
        let time = self.during(from, to);
        match measure {
            _ if time.is_zero() => false,
            Measure::Measured { low, .. } => low.0.saturating_sub(time) <= limit.0,
            // Observation ends soon after the limit, so any short contention would make up the difference.
            Measure::Censored { more_than } => {
                time * 2 >= more_than.0 && more_than.0.saturating_sub(time) <= limit.0
            }
            Measure::NotSeen { .. } | Measure::Unknown => false,
        }
    }
}

/// Makes a late milestone inconclusive if it might have been in time without contention.
pub(crate) fn excuse_milestone(
    mut result: MilestoneResult,
    contention: Option<&Contention>,
) -> MilestoneResult {
    let (Some(contention), Some(budget)) = (contention, result.budget()) else { return result };
    let (late, until) = match result.measure {
        Measure::Measured { value, .. } => (value > budget, result.from.plus(value.0)),
        Measure::Censored { .. } => (result.verdict == Verdict::Fail, Offset(u64::MAX)),
        Measure::NotSeen { .. } | Measure::Unknown => (false, Offset(0)),
    };
    if late && contention.explains(result.measure, budget, (result.from, until)) {
        result.verdict = Verdict::Inconclusive;
        result.cause = Some(Cause::Spoiled);
        result.detail += &format!("; {}", contention.description);
    }
    result
}

/// Makes the result of an assertion inconclusive if a delayed cluster may have caused it. Lost writes or an old lease holder
/// that acts are failures on any machine.
pub(crate) fn excuse(
    mut outcome: AssertionOutcome,
    assertion: &Assertion,
    contention: Option<&Contention>,
) -> AssertionOutcome {
    // A result that is too close to a limit is retried like a worse one.
    let against = match outcome.verdict {
        Verdict::Fail => true,
        Verdict::Inconclusive => outcome.cause == Cause::Finding,
        Verdict::Pass | Verdict::Skipped => false,
    };
    let Some(contention) = contention.filter(|_| against) else { return outcome };
    let lasted = outcome.lasted.unwrap_or((Offset(0), Offset(u64::MAX)));
    let explained =
        |limit| outcome.measure.is_some_and(|measure| contention.explains(measure, limit, lasted));
    let explained_for_application = |limit| {
        outcome.measure.is_some_and(|measure| contention.explains_application(measure, limit, lasted))
    };
    let late = match assertion {
        _ if outcome.is_wrong => false,
        Assertion::Gap(gap) if is_declared(&gap.of.0) => {
            explained_for_application(outcome.limit.unwrap_or(gap.max))
        }
        Assertion::Resumes(resumes) => explained_for_application(resumes.within),
        Assertion::Gap(gap) => explained(gap.max),
        Assertion::ComesBack(back) => explained(back.within),
        Assertion::WatchesReturn(back) => explained(back.within),
        // Whether nodes reach each other at all does not depend on the machine.
        Assertion::Mesh(mesh) => mesh.expect != MeshChange::OnlyZones,
        // Even a short delay can make these fail, if it comes at the time that they are about.
        Assertion::Succeeds(_)
        | Assertion::SameLeader(_)
        | Assertion::SameHolder(_)
        | Assertion::OldProcessGone(_)
        | Assertion::Slowdown(_)
        | Assertion::HoldsUpTo(_)
        | Assertion::Drained(_)
        | Assertion::Growth(_) => contention.touches(lasted.0, lasted.1),
        Assertion::Fails(_)
        | Assertion::NoLostWrites(_)
        | Assertion::OldHolderStaysOut(_)
        | Assertion::NoReplacementDuringFault(_)
        | Assertion::MetricMoves(_)
        | Assertion::NoRetries(_)
        | Assertion::NoRetryStorm(_)
        | Assertion::Unchanged(_)
        | Assertion::AtMost(_)
        | Assertion::NoPanic(_)
        | Assertion::NoWritesWithoutLease(_)
        | Assertion::Balance(_) => false,
    };
    if late {
        outcome.verdict = Verdict::Inconclusive;
        outcome.cause = Cause::Spoiled;
        outcome.detail += &format!("; {}", contention.description);
    }
    outcome
}
