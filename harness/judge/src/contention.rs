//! Detects CPU contention on the cluster's host. A missed time limit that contention explains is Inconclusive
//! instead of Fail.

use std::time::Duration;

use recoup_model::{
    record::processors::Processors,
    result::{Cause, HostCpuUsage, Measure, MilestoneResult, Verdict},
    streams::is_declared,
    suite::{Assertion, MeshChange},
    time::{Offset, Span},
};

use super::outcome::AssertionOutcome;
use crate::analysis::{timeline::Timeline, windows::windows};

/// The CPU usage, start and end of each interval between two readings that overlaps `from..to`.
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

/// The host's CPU usage and contention since the fault, or since the start of the baseline if there was no
/// fault. Both are `None` if there are too few readings.
pub(crate) fn host_use(timeline: &Timeline) -> (Option<HostCpuUsage>, Option<Contention>) {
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
    let used = (sum.all_ms() > 0).then(|| HostCpuUsage {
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

/// Whether the cluster and recoup alone saturated the host's CPUs before the fault, or left too little to boot a
/// node, to compare response times, or for an observation without faults. Otherwise, saturation after the fault does
/// not count as contention, because the fault may have caused it.
fn too_small(timeline: &Timeline) -> bool {
    let used = baseline_usage(timeline);
    let lacks_half_a_cpu = used.idle_ms.saturating_mul(2 * u64::from(used.count)) < used.all_ms();
    let needs_idle_cpu =
        || timeline.observation().is_some() || timeline.powers_off_node() || has_saturated_slowdown(timeline);
    (used.exhausted() || (lacks_half_a_cpu && needs_idle_cpu())) && !used.contended()
}

/// Whether the host was saturated on average in the window of a `slowdown` assertion. Near saturation, a
/// little more load multiplies the response times.
fn has_saturated_slowdown(timeline: &Timeline) -> bool {
    windows(timeline).iter().any(|window| {
        let compares = |one: &Assertion| matches!(one, Assertion::Slowdown(it) if it.during == window.part);
        timeline.plan.assertions.iter().any(compares)
            && total_usage(timeline, window.from, window.to).exhausted()
    })
}

fn baseline_usage(timeline: &Timeline) -> Processors {
    total_usage(timeline, timeline.started(), timeline.baseline_end())
}

fn total_usage(timeline: &Timeline, from: Offset, to: Offset) -> Processors {
    usage(timeline, from, to).fold(Processors::default(), |sum, (between, ..)| sum.plus(&between))
}

/// Contention since the fault, which may have delayed the cluster.
pub(crate) struct Contention {
    /// The periods of contention. Their total duration is the longest delay that contention can explain.
    spans: Vec<(Offset, Offset)>,
    /// The time of the fault. `spans` omits earlier contention.
    since: Offset,
    /// Whether contention covered at least half of the time since the fault. Shorter contention does not
    /// explain a cluster that is still unhealthy after minutes.
    pub(crate) sustained: bool,
    pub(crate) description: String,
}

/// Slightly less than the 10 s after which a leader that cannot renew its Lease exits. See `RenewDeadline` in
/// <https://github.com/kubernetes/client-go/blob/v0.34.3/tools/leaderelection/leaderelection.go>.
pub(crate) const RENEWING: Duration = Duration::from_secs(9);
/// How far back contention counts as a possible cause of a side effect. This exceeds both a node's grace
/// period and a Lease's duration.
const LEAD: Duration = Duration::from_secs(60);

/// How long requests may keep failing after contention. In this time, an expired Lease is taken over and a
/// load balancer marks its backends as healthy again.
const AFTERMATH: Duration = Duration::from_secs(15);

/// The longest time for which contention is assumed to prevent a running process from responding.
const LONGEST_STALL: Duration = Duration::from_secs(5);

/// The contention since the fault, or throughout an observation, if there was any.
fn contention(
    used: Option<&HostCpuUsage>,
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
        let idle = if baseline_usage(timeline).exhausted() {
            "less than 10 % of its CPU time was idle in the baseline, and"
        } else {
            "less than half a CPU was idle in the baseline, and less than 10 % of the CPU time"
        };
        format!(
            "this host is too small or too slow for the cluster and its probes: {idle} for {} of the {} \
             {since}; the experiment may pass on a larger host",
            contended,
            Span(observed),
        )
    } else {
        format!(
            "{} of this host's CPU time for {} of the {} {since}, and left less than one CPU idle; the \
             experiment may pass on a less busy host",
            contenders(under_contention),
            contended,
            Span(observed),
        )
    };
    let readings = usage(timeline, fault, ended).filter(|(one, ..)| one.delays_cluster(used.too_small));
    let spans = readings.map(|(_, began, ended)| (began, ended)).collect();
    Some(Contention { spans, since: fault, sustained: used.contended.0 * 2 >= observed, description })
}

/// Describes what competed for CPU time. Mentions steal time if it dominates, because a process list does not
/// show it.
fn contenders(used: &Processors) -> String {
    let percent = |ms| HostCpuUsage::percent(used.permille(ms));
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
    /// Whether contention covered at least half of the [`LEAD`] before `moment`. Soon after the fault, half of the
    /// time since then suffices, if that is at least [`RENEWING`].
    pub(crate) fn led_to(&self, moment: Offset) -> bool {
        let lead = moment.since(self.since).clamp(RENEWING * 2, LEAD);
        self.during(moment.minus(LEAD), moment) * 2 >= lead
    }

    /// Whether contention or its [`AFTERMATH`] overlaps `from..to`.
    pub(crate) fn touches(&self, from: Offset, to: Offset) -> bool {
        !self.during(from.minus(AFTERMATH), to).is_zero()
    }

    /// The duration of contention between `from` and `to`. Intervals that overlap partly count in full,
    /// because the readings do not show when in an interval the contention occurred.
    pub(crate) fn during(&self, from: Offset, to: Offset) -> Duration {
        let inside = self.spans.iter().filter(|(began, ended)| *began < to && *ended > from);
        inside.map(|(began, ended)| ended.since(*began)).sum()
    }

    /// Like [`Contention::explains`], but for the user's application. The allowance is at most `limit` itself
    /// or [`LONGEST_STALL`], whichever is longer. For example, with a limit of 20 s, contention can explain
    /// 35 s but not 45 s.
    pub(crate) fn explains_application(&self, measure: Measure, limit: Span, time: (Offset, Offset)) -> bool {
        let (Measure::Measured { low: least, .. } | Measure::Censored { more_than: least }) = measure else {
            return false;
        };
        least.0 <= limit.0 + limit.0.max(LONGEST_STALL) && self.explains(measure, limit, time)
    }

    /// Whether a measurement might have stayed within `limit` without contention. If the awaited event never
    /// happened, contention must also cover at least half of the wait.
    pub(crate) fn explains(&self, measure: Measure, limit: Span, (from, to): (Offset, Offset)) -> bool {
        let time = self.during(from, to);
        match measure {
            _ if time.is_zero() => false,
            Measure::Measured { low, .. } => low.0.saturating_sub(time) <= limit.0,
            // Observation stops soon after the limit, so even brief contention would otherwise explain the
            // excess.
            Measure::Censored { more_than } => {
                time * 2 >= more_than.0 && more_than.0.saturating_sub(time) <= limit.0
            }
            Measure::NotSeen { .. } | Measure::Unknown => false,
        }
    }
}

/// Makes a late milestone inconclusive if it might have been in time without contention.
pub(crate) fn attribute_milestone_to_contention(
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

/// Makes the result of an assertion inconclusive if contention may have caused it. Incorrect behaviour, such
/// as lost writes or writes by a former leader, is a failure on any host.
pub(crate) fn attribute_to_contention(
    mut outcome: AssertionOutcome,
    assertion: &Assertion,
    contention: Option<&Contention>,
) -> AssertionOutcome {
    // A result that is too close to its limit to decide is retried like a failure.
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
        Assertion::Gap(gap) => explained(outcome.limit.unwrap_or(gap.max)),
        Assertion::Available(settings) | Assertion::Recovers(settings) => explained(settings.within),
        Assertion::ComesBack(back) => explained(back.within),
        Assertion::WatchesReturn(back) => explained(back.within),
        // Contention does not affect whether nodes can reach each other at all.
        Assertion::Mesh(mesh) => mesh.expect != MeshChange::OnlyZones,
        // Even a short delay can fail these assertions, if it falls into the period that they measure.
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
