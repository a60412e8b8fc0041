//! What one stream shows about a function in a window. The *last* failure decides, so a function that loses every
//! second request has not recovered.

use std::time::Duration;

use recoup_model::{
    cluster::{function::ClusterFunction, observation::Observation},
    result::{Measure, Verdict},
    suite::Availability,
    time::{Offset, Span},
};

use super::{
    node_of,
    window::{HEARTBEAT_LAG, Window},
};
use crate::{
    analysis::{
        attempt::{Attempt, AttemptStatus},
        timeline::{Series, Timeline},
    },
    host::Failure,
    stays_down,
};

/// Failed requests that are closer together belong to one period of failures.
const SAME_PERIOD: Duration = Duration::from_secs(5);
/// Failures within this time, with no others nearby, are tolerated. A lost datagram or an etcd election
/// causes them in a healthy cluster.
const BRIEF: Duration = Duration::from_secs(2);
/// The limit for an operation of the user's own stream.
const SLOW_OPERATION: Duration = Duration::from_secs(6);

/// Whether an operation took so long that it counts as an outage, even if it succeeded.
fn is_slow(observation: &Observation, attempt: &Attempt) -> bool {
    let limit =
        observation.tested_function().and_then(|(function, _)| function.properties().attempts.slow_after);
    attempt.response_time() > limit.unwrap_or(SLOW_OPERATION)
}

/// What one stream shows about a function.
pub(super) struct Course<'t> {
    pub series: &'t Series,
    pub verdict: Verdict,
    /// When the function began to work without further failures. `None` if it was not seen to work.
    pub recovered: Option<Offset>,
    /// Whether the function then worked for long enough.
    pub is_proven: bool,
    /// The total duration of the periods of failures.
    pub outage: Duration,
    /// Whether the stream had more than brief failures.
    pub has_failed: bool,
    failed: Vec<&'t Attempt>,
    attempts: usize,
}

impl<'t> Course<'t> {
    pub fn of(series: &'t Series, window: Window, budget: Span) -> Course<'t> {
        let rate = series.stream.rate;
        let is_operation = series.stream.observation.is_sequential();
        let inside =
            series.attempts.iter().filter(|attempt| attempt.done > window.from && attempt.done <= window.to);
        let measured: Vec<&Attempt> =
            inside.filter(|attempt| attempt.outcome != AttemptStatus::Lost).collect();
        let failed: Vec<&Attempt> =
            measured.iter().copied().filter(|attempt| attempt.response().is_none()).collect();

        let mut outage = Duration::ZERO;
        let mut last_failure = None;
        if is_operation {
            let delayed = measured.iter().filter(|attempt| {
                attempt.response().is_none() || is_slow(&series.stream.observation, attempt)
            });
            outage = delayed.map(|attempt| attempt.done.since(attempt.sent.max(window.from))).sum();
            last_failure = failed.last().map(|attempt| attempt.done);
        } else {
            let nearby = SAME_PERIOD.max(rate.period.0 * 5);
            for period in failed.chunk_by(|earlier, later| later.sent.since(earlier.sent) < nearby) {
                let last = period[period.len() - 1].sent;
                let length = last.since(period[0].sent);
                outage += length + series.stream.shortest_period().0;
                if length > BRIEF {
                    last_failure = Some(last);
                }
            }
        }

        let since = last_failure.unwrap_or_default().max(window.from);
        let good: Vec<&Attempt> = measured
            .iter()
            .copied()
            .filter(|attempt| attempt.sent >= since && attempt.response().is_some())
            .collect();
        let recovered = good.first().map(|attempt| attempt.up_until());
        let proof: Vec<&Attempt> =
            good.into_iter().filter(|attempt| attempt.sent >= window.proof_from).collect();
        let is_long_enough = match proof[..] {
            [] => false,
            _ if is_operation => true,
            [first, .., last] => last.sent.since(first.sent) + rate.period.0 * 2 >= window.proof,
            [_] => rate.period.0 >= window.proof,
        };
        // Without recent attempts, for example of a dead sender pod, the function's state is unknown.
        let cycle = rate.timeout.0 + rate.period.0 * 3;
        let is_proven = is_long_enough && proof.last().is_some_and(|last| last.done.plus(cycle) >= window.to);

        let deadline = window.from.plus(window.injection + budget.0);
        // A failure after the deadline could hide in a period without measurements.
        let has_blind_period = measured
            .windows(2)
            .any(|pair| pair[1].sent.since(pair[0].done.max(deadline)) > cycle.max(Availability::PROOF.0));
        let is_late = recovered.unwrap_or(window.to) > deadline;
        let verdict = if is_late && last_failure.is_some_and(|last| last.plus(cycle) > deadline) {
            Verdict::Fail
        } else if is_proven && !has_blind_period && recovered.is_some_and(|at| at <= deadline.plus(cycle)) {
            Verdict::Pass
        } else {
            Verdict::Inconclusive
        };
        Course {
            series,
            verdict,
            recovered,
            is_proven,
            outage,
            has_failed: last_failure.is_some(),
            failed,
            attempts: measured.len(),
        }
    }

    /// Whether a function that has missed its budget was late, or stayed down.
    pub fn failure(&self, timeline: &Timeline, window: Window, budget: Span) -> Failure {
        // A node that is still booting is slower than the rest of the cluster.
        let is_booting: bool =
            node_of(self.series).is_some_and(|node| timeline.targets().iter().any(|target| target == node));
        let is_broken: bool =
            stays_down::etcd(timeline, self.series, window.from.plus(HEARTBEAT_LAG), window.to)
                || control_plane_works_since(timeline, window)
                    .is_some_and(|since| !is_booting && stays_down::function(self.series, since, window.to));
        if is_broken {
            return Failure::WrongResult;
        }
        let recovered: Option<Offset> = self.recovered.filter(|_| self.is_proven);
        if let Some(relapses) = recovered.and(self.relapses(window.from.plus(window.injection + budget.0))) {
            return relapses;
        }
        let end: Offset = recovered.unwrap_or(window.to);
        let time = Span(end.since(window.from));
        let measure = match recovered {
            Some(_) => Measure::Measured { value: time, low: time, high: time },
            None => Measure::Censored { more_than: time },
        };
        Failure::over_limit(measure, Span(budget.0 + window.injection), (window.from, end))
    }

    /// The periods of failures after the `deadline`, if the function was working at that time. Each is late by its own
    /// length, and not by the time since the fault.
    fn relapses(&self, deadline: Offset) -> Option<Failure> {
        let periods =
            self.failed.chunk_by(|earlier, later| later.sent.since(earlier.done) < Availability::PROOF.0);
        let periods = periods.map(|period| (period[0].sent, period[period.len() - 1].done));
        let late: Vec<(Offset, Offset)> = periods.filter(|(_, end)| *end > deadline).collect();
        (late.first()?.0 > deadline).then(|| {
            Failure::all(
                late.into_iter()
                    .map(|(from, to)| Failure::delayed_by(to.since(from), (from.minus(SAME_PERIOD), to))),
            )
        })
    }

    /// When the first and the last failed attempt were sent.
    pub fn failing(&self) -> Option<(Offset, Offset)> {
        Some((self.failed.first()?.sent, self.failed.last()?.sent))
    }

    /// The number of failures, and the last error.
    pub fn failures(&self) -> String {
        let error: String = self.typical_error().map(|error| format!(": {error}")).unwrap_or_default();
        format!(
            "{} of {} attempts of {} failed{error}",
            self.failed.len(),
            self.attempts,
            self.series.stream.name
        )
    }

    pub fn typical_error(&self) -> Option<String> {
        // The last attempt may have been cancelled when probing stopped, which explains nothing.
        match self.failed.iter().rev().nth(1).or(self.failed.last())? {
            Attempt { error: Some(error), .. } => Some(error.to_string()),
            Attempt { outcome: AttemptStatus::Bad(class), .. } => Some(class.to_string()),
            _ => None,
        }
    }
}

/// Since when the API and the controllers have worked without failures, if they did until the end of the window.
fn control_plane_works_since(timeline: &Timeline, window: Window) -> Option<Offset> {
    let [api, controllers] = [ClusterFunction::Api, ClusterFunction::Controllers].map(|function| {
        let observation = Observation::Function { function, node: None };
        let series: &Series =
            timeline.series.iter().find(|series| series.stream.observation == observation)?;
        let course = Course::of(series, window, Span::default());
        course.recovered.filter(|_| course.is_proven)
    });
    Some(api?.max(controllers?))
}
