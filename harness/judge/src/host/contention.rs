//! Finds the periods of CPU contention on the cluster's host, and decides which failures they explain.

use std::time::Duration;

use recoup_model::{
    cluster::capacity::HostLoad, record::processors::Processors, result::HostCpuUsage, suite::Assertion,
    time::Span,
};

use super::failure::{Failure, Interval};
use crate::analysis::timeline::Timeline;

/// A function that is still down this long after contention has ended stays down for another reason. The takeover of
/// an expired Lease takes up to 25 s.
const RECOVERY_AFTER_CONTENTION: Duration = Duration::from_secs(30);

/// The host of the cluster during one experiment. The default is a host without contention.
#[derive(Default)]
pub(crate) struct Host {
    /// The CPU usage since the fault, or since the start of the baseline if there was no fault. `None` if there are
    /// too few readings.
    pub(crate) usage: Option<HostCpuUsage>,
    /// The intervals between two readings in which there was contention, each with its CPU usage.
    contended: Vec<(Processors, Interval)>,
    /// From the start of the baseline to the end of observation.
    observed: Interval,
}

/// The CPU usage in each interval between two readings that overlaps `from..to`.
fn readings(timeline: &Timeline, (from, to): Interval) -> impl Iterator<Item = (Processors, Interval)> {
    let pairs = timeline.processors.iter().zip(timeline.processors.iter().skip(1));
    let usage = pairs
        .filter_map(|((began, earlier), (ended, later))| Some((later.since(earlier)?, (*began, *ended))));
    usage.filter(move |(_, (began, ended))| *ended > from && *began < to)
}

/// The total CPU usage and duration of some intervals.
fn total(readings: impl Iterator<Item = (Processors, Interval)>) -> (Processors, Span) {
    readings.fold(Default::default(), |(sum, Span(time)), (used, (began, ended))| {
        (sum.plus(&used), Span(time + ended.since(began)))
    })
}

/// Whether a sound cluster needs more CPU time during the experiment than in its baseline: to boot a node, for
/// the work that a step adds, for the unknown work during an observation, or to keep its response times, which
/// multiply near saturation.
fn needs_spare_cpu(timeline: &Timeline) -> bool {
    timeline.powers_off_node()
        || timeline.plan.needs_spare_cpu()
        || timeline.observation().is_some()
        || timeline.plan.assertions.iter().any(|assertion| matches!(assertion, Assertion::Slowdown(_)))
}

impl Host {
    pub(crate) fn of(timeline: &Timeline) -> Host {
        let observed: Interval = (timeline.started(), timeline.ended());
        let (baseline, _) = total(readings(timeline, (observed.0, timeline.baseline_end())));
        // On a host that is large enough, the fault itself may have saturated the CPUs, which excuses nothing.
        let too_small: bool = HostLoad::measured(&baseline)
            .is_some_and(|load| load.with_burst(needs_spare_cpu(timeline)).saturates());
        let is_contended = |(used, _): &(Processors, Interval)| used.delays_cluster(too_small);

        let since_fault: Interval = (timeline.fault().map_or(observed.0, |fault| fault.low), observed.1);
        let (sum, _) = total(readings(timeline, since_fault));
        let (under_contention, contended) = total(readings(timeline, since_fault).filter(is_contended));
        let usage = (sum.all_ms() > 0).then(|| HostCpuUsage {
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
        Host { usage, contended: readings(timeline, observed).filter(is_contended).collect(), observed }
    }

    /// Whether the failure might not have happened without CPU contention.
    pub(crate) fn explains(&self, failure: &Failure) -> bool {
        match *failure {
            Failure::WrongResult => false,
            Failure::Late { interval: (from, to), delay, is_ongoing } => {
                // A reading that overlaps partly counts in full, because it does not show when the contention was.
                let inside = self.contended.iter().filter(|(_, (began, ended))| *began < to && *ended > from);
                let Some((_, (_, last))) = inside.clone().next_back() else { return false };
                let stays_down: bool = is_ongoing && to.since(*last) > RECOVERY_AFTER_CONTENTION;
                total(inside.copied()).1.0 >= delay && !stays_down
            }
            Failure::Several { ref failures, tolerated } => {
                let unexplained: usize = failures.iter().filter(|failure| !self.explains(failure)).count();
                unexplained <= tolerated && unexplained < failures.len()
            }
            Failure::AnyOf(ref causes) => causes.iter().any(|cause| self.explains(cause)),
        }
    }

    /// Says what was wrong with the host, and what to do about it.
    pub(super) fn describe(&self) -> String {
        let observed: Span = Span(self.observed.1.since(self.observed.0));
        // The first and last readings extend beyond the observed time.
        let when = |time: Span| format!("for {} of the experiment's {observed}", time.min(observed));
        let (used, time) = total(self.contended.iter().copied().filter(|(used, _)| used.contended()));
        let (_, all) = total(self.contended.iter().copied());
        if time.0 * 2 < all.0 {
            return format!(
                "the host is too small or too slow: the cluster and recoup left less than 10 % of its CPU time idle \
                 {}; run the experiment on a host with more CPUs",
                when(all)
            );
        }
        let percent = |ms: u64| HostCpuUsage::percent(used.permille(ms));
        // A process list does not show steal time.
        let (who, advice) = match used.stolen_ms * 2 > used.others_ms() {
            true => (
                "mostly other virtual machines (steal time)",
                "run the experiment again later, or on another host",
            ),
            false => ("other processes", "stop them, and run the experiment again"),
        };
        format!(
            "the host was busy: {who} used {} % of its CPU time {}; {advice}",
            percent(used.others_ms()),
            when(time)
        )
    }
}
