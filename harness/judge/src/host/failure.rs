//! What a failed condition states about itself, so that the host can be ruled in or out as its cause.

use std::time::Duration;

use recoup_model::{
    action::Process,
    result::Measure,
    time::{Offset, Span},
};

use crate::{
    analysis::timeline::Timeline,
    impacts::{STATUS_REPORT, leaderless},
};

/// How long requests may keep failing after contention. In this time, an expired Lease is taken over and a
/// load balancer marks its backends as healthy again.
const AFTERMATH: Duration = Duration::from_secs(15);
/// The longest time for which contention is assumed to prevent a running process from responding.
const LONGEST_STALL: Duration = Duration::from_secs(5);
/// Slightly less than the 10 s after which a leader that cannot renew its Lease exits. See `RenewDeadline` in
/// <https://github.com/kubernetes/client-go/blob/v0.34.3/tools/leaderelection/leaderelection.go>.
const RENEWING: Duration = Duration::from_secs(9);

/// The start and the end of an interval.
pub(crate) type Interval = (Offset, Offset);

/// How a condition failed.
#[derive(Clone, Debug, Default)]
pub(crate) enum Failure {
    /// Something incorrect happened, such as a lost write. That is a failure on any host.
    #[default]
    WrongResult,
    /// Something happened too late, or had not happened by the end of `interval`.
    Late {
        /// When a delay would have caused the failure.
        interval: Interval,
        /// The shortest delay that would have caused the failure.
        delay: Duration,
        /// Whether the failure continued at the end of `interval`.
        is_ongoing: bool,
    },
    /// The condition failed several times, and would have held with only `tolerated` of these failures.
    Several { failures: Vec<Failure>, tolerated: usize },
    /// One failure that has several possible causes.
    AnyOf(Vec<Failure>),
}

impl Failure {
    /// A condition that each of `failures` violates.
    pub(crate) fn all(failures: impl IntoIterator<Item = Failure>) -> Failure {
        Failure::Several { failures: failures.into_iter().collect(), tolerated: 0 }
    }

    /// A failure that a delay of at least `delay` during `interval` would cause.
    pub(crate) fn delayed_by(delay: Duration, interval: Interval) -> Failure {
        Failure::Late { interval, delay, is_ongoing: false }
    }

    /// A failure that even a short delay in or just before `interval` would cause, such as the timeout of a request.
    pub(crate) fn timeout((from, to): Interval) -> Failure {
        Failure::delayed_by(Duration::ZERO, (from.minus(AFTERMATH), to))
    }

    /// Too few measurements, or too many failed ones, throughout `interval`.
    pub(crate) fn throughout((from, to): Interval) -> Failure {
        Failure::delayed_by(to.since(from) / 2, (from, to))
    }

    /// A recovery without a time limit that had not happened by the end of `interval`.
    pub(crate) fn unrecovered((from, to): Interval) -> Failure {
        Failure::Late { interval: (from, to), delay: to.since(from) / 2, is_ongoing: true }
    }

    /// A time above `limit`, which was measured during `interval`.
    pub(crate) fn over_limit(measure: Measure, limit: Span, interval: Interval) -> Failure {
        match measure {
            Measure::Measured { low, .. } => Failure::delayed_by(low.0.saturating_sub(limit.0), interval),
            // Observation stops soon after the limit, so the excess alone would make any short delay a cause.
            Measure::Censored { more_than } => {
                let delay: Duration = more_than.0.saturating_sub(limit.0).max(more_than.0 / 2);
                Failure::Late { interval, delay, is_ongoing: true }
            }
            Measure::NotSeen { .. } | Measure::Unknown => Failure::WrongResult,
        }
    }

    /// Like [`Failure::over_limit`], for a controller that has missed a generous limit. The controller counts as
    /// stuck once the excess reaches both `limit` and [`LONGEST_STALL`]. For example, with a limit of 20 s, 35 s
    /// is late, and 45 s is a wrong result.
    pub(crate) fn late_or_stuck(measure: Measure, limit: Span, interval: Interval) -> Failure {
        match measure {
            Measure::Measured { low: least, .. } | Measure::Censored { more_than: least }
                if least.0 < limit.0 + limit.0.max(LONGEST_STALL) =>
            {
                Failure::over_limit(measure, limit, interval)
            }
            _ => Failure::WrongResult,
        }
    }

    /// [`Failure::late_or_stuck`] for something that a controller has not done by the end of the interval.
    pub(crate) fn awaited(limit: Span, (from, to): Interval) -> Failure {
        Failure::late_or_stuck(Measure::Censored { more_than: Span(to.since(from)) }, limit, (from, to))
    }

    /// The exit of a leader, or the loss of its Lease, that recoup saw at the time `at`. It is lateness only if the
    /// leader had not renewed its Lease until its renew deadline.
    pub(crate) fn of_leader(timeline: &Timeline, process: Process, at: Offset) -> Failure {
        let unrenewed = leaderless(timeline, process)
            .into_iter()
            .filter(|(from, to)| (from.plus(RENEWING)..to.plus(STATUS_REPORT)).contains(&at));
        Failure::AnyOf(
            unrenewed.map(|(from, to)| Failure::delayed_by(RENEWING, (from, to.min(at)))).collect(),
        )
    }
}
