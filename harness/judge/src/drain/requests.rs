//! The requests that the user's Services and load balancers dropped during a drain.

use std::time::Duration;

use recoup_model::{
    cluster::{
        discovery::Backend,
        drain::{DrainLog, DrainedWorkload},
        function::ClusterFunction,
        observation::FailureClass,
        workloads::WorkloadClass,
    },
    humanize,
    result::{Verdict, drain::DrainCause},
    time::{Offset, Span},
    trials::repetition::{distinct, group},
};

use super::{
    Found,
    causes::{Explanation, Period, of_reboot, of_requests, server_error, stopping},
    verdict,
};
use crate::analysis::{
    attempt::{Attempt, AttemptStatus},
    timeline::Timeline,
};

/// Failed requests that are closer together have the same cause.
const SAME_PERIOD: Duration = Duration::from_secs(2);
/// Shorter failures without a cause also occur without a drain.
const BRIEF: Duration = Duration::from_secs(1);
/// A drop could hide in a longer time without a measured request.
const BLIND: Duration = Duration::from_secs(2);

/// The requests to one Service or load balancer, from the start of the drain.
pub(super) struct Traffic<'t> {
    pub backend: &'t Backend,
    /// The number of requests that recoup could measure.
    pub sent: usize,
    /// Whether recoup lost too many of the requests on new connections.
    pub is_blind: bool,
    /// The time between two requests on new connections.
    period: Duration,
    /// Whether a request had already failed in the baseline.
    is_noisy: bool,
    /// The failed requests in order, each with whether it used a keep-alive connection.
    failed: Vec<(&'t Attempt, bool)>,
}

impl<'t> Traffic<'t> {
    pub fn all(timeline: &'t Timeline, from: Offset) -> Vec<Traffic<'t>> {
        timeline
            .plan
            .discovery
            .backends
            .iter()
            .filter_map(|backend| Traffic::of(timeline, backend, from))
            .collect()
    }

    /// `None` without a stream of new connections.
    fn of(timeline: &'t Timeline, backend: &'t Backend, from: Offset) -> Option<Traffic<'t>> {
        let [new, keep_alive] =
            [ClusterFunction::NewConnections, ClusterFunction::KeepAlive].map(|function| {
                let tested = Some((function, Some(&*backend.offering)));
                timeline.series.iter().find(|series| series.stream.observation.tested_function() == tested)
            });
        let rate = new?.stream.rate;
        let last: Offset = timeline.ended().minus(rate.timeout.0);
        let mut all: Vec<(&Attempt, bool)> = Vec::new();
        for (series, is_keep_alive) in [(new, false), (keep_alive, true)] {
            let attempts = series.into_iter().flat_map(|series| &series.attempts);
            let measured = attempts.filter(|attempt| {
                attempt.sent >= timeline.started()
                    && attempt.outcome != AttemptStatus::Lost
                    && !attempt.cut_off(last)
            });
            all.extend(measured.map(|attempt| (attempt, is_keep_alive)));
        }
        all.sort_by_key(|(attempt, _)| attempt.sent);
        let (baseline, during): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|(attempt, _)| attempt.done < from);
        let times =
            during.iter().filter(|(_, is_keep_alive)| !is_keep_alive).map(|(attempt, _)| attempt.sent);
        let times: Vec<Offset> = [from].into_iter().chain(times).chain([last]).collect();
        // Such a Service may select pods that reject the request by design, such as standbys.
        let has_errors: bool = baseline.iter().any(|(attempt, _)| server_error(attempt).is_some());
        let has_failed = |attempt: &Attempt| {
            attempt.response().is_none() || !has_errors && server_error(attempt).is_some()
        };
        Some(Traffic {
            backend,
            sent: during.len(),
            is_blind: times.windows(2).any(|pair| pair[1].since(pair[0]) > BLIND),
            period: rate.period.0,
            is_noisy: baseline.iter().any(|(attempt, _)| attempt.response().is_none()),
            failed: during.into_iter().filter(|(attempt, _)| has_failed(attempt)).collect(),
        })
    }

    /// The failed requests that a client would have noticed. A server may close an idle keep-alive connection just as a
    /// request is sent, which clients retry. A killed server has not waited for its connections to be idle.
    pub fn dropped(&self, log: &DrainLog) -> Vec<&'t Attempt> {
        let own = log.workloads.iter().filter(|workload| workload.object == self.backend.workload);
        let is_retried = |attempt: &Attempt| {
            attempt.outcome == AttemptStatus::Bad(FailureClass::Reset)
                && !own
                    .clone()
                    .flat_map(|workload| stopping(workload, attempt.sent))
                    .any(|pod| pod.was_killed)
        };
        // A server that knows of its shutdown may fail its readiness probe on purpose, and still serve its clients.
        let is_deliberate = |attempt: &Attempt| {
            let knows = |workload: &DrainedWorkload| {
                let mut evictions = stopping(workload, attempt.sent).filter_map(|pod| pod.evicted);
                evictions.any(|evicted| attempt.done >= evicted.plus(workload.sleep.0))
            };
            server_error(attempt).is_some() && !self.backend.publishes_unready && own.clone().any(knows)
        };
        let noticed = (self.failed.iter()).filter(|(attempt, is_keep_alive)| {
            !(*is_keep_alive && is_retried(attempt) || is_deliberate(attempt))
        });
        noticed.map(|(attempt, _)| *attempt).collect()
    }

    /// Whether both lead to the same Service.
    fn is_twin(&self, other: &Traffic<'_>) -> bool {
        let [own, others] = [self, other].map(|traffic| traffic.backend.offering.split_once(' '));
        own.zip(others).is_some_and(|(own, other)| own.0 != other.0 && own.1 == other.1)
    }
}

/// One finding for each Service or load balancer, and each cause.
pub(super) fn findings(
    timeline: &Timeline,
    log: &DrainLog,
    traffic: &[Traffic<'_>],
    off: Option<Period>,
) -> Vec<Found> {
    let mut all: Vec<Found> = Vec::new();
    for own in traffic {
        let dropped: Vec<&Attempt> = own.dropped(log);
        let of_twin: Vec<&Attempt> =
            traffic.iter().filter(|other| own.is_twin(other)).flat_map(|twin| twin.dropped(log)).collect();
        let periods =
            dropped.chunk_by(|earlier, later| later.sent.since(earlier.sent) <= SAME_PERIOD).map(|failed| {
                let (first, last): (Offset, Offset) = (failed[0].sent, failed[failed.len() - 1].sent);
                let is_only_external: bool = of_twin.iter().all(|attempt| {
                    attempt.sent.plus(SAME_PERIOD / 2) < last || attempt.sent > last.plus(SAME_PERIOD)
                });
                let explanation: Explanation = match off {
                    Some((began, ended)) if (began..=ended.plus(SAME_PERIOD)).contains(&failed[0].done) => {
                        of_reboot(own.backend.is_external && is_only_external, (first, last))
                    }
                    _ => of_requests(log, own.backend, failed, is_only_external),
                };
                (explanation.cause, (failed, last.since(first) + own.period, explanation))
            });
        for (cause, mut periods) in group(periods) {
            let failed: Vec<&Attempt> =
                periods.iter().flat_map(|(failed, ..)| failed.iter().copied()).collect();
            let length = Span(periods.iter().map(|(_, length, _)| *length).sum());
            let classes = distinct(failed.iter().filter_map(|attempt| match attempt.outcome {
                AttemptStatus::Bad(class) => Some(class.to_string()),
                _ => server_error(attempt).map(|status| format!("status {status}")),
            }));
            let verdict: Verdict = match verdict(timeline, own.backend.class == WorkloadClass::MeantToSurvive)
            {
                // Nothing ties such failures to the drain.
                Verdict::Fail if cause == DrainCause::Unknown && (own.is_noisy || length.0 < BRIEF) => {
                    Verdict::Inconclusive
                }
                verdict => verdict,
            };
            let requests: String = humanize::count(failed.len(), "request");
            all.push(Found {
                workload: own.backend.workload.clone(),
                verdict,
                effect: format!(
                    "{} dropped {requests} within {length} ({})",
                    own.backend.offering,
                    classes.join(", ")
                ),
                outage: Some(length),
                explanation: periods.swap_remove(0).2,
            });
        }
    }
    all
}
