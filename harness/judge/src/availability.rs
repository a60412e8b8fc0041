//! Judges `available` and `recovers`: a function works again within its budget, and then keeps working.
//!
//! The *last* failure decides, so a function that loses every second request has not recovered.

use std::time::Duration;

use recoup_model::{
    cluster::{function::ClusterFunction, observation::Observation},
    faults::Effect,
    humanize,
    result::{Measure, Verdict},
    suite::Availability,
    time::{Offset, Span},
};

use crate::{
    analysis::{
        attempt::{Attempt, AttemptStatus},
        observer_stall::sender_pod_node,
        timeline::{Series, Timeline},
    },
    error::MissingData,
    host::Failure,
    outcome::{AssertionOutcome, Judged},
    stays_down,
};

/// Failed requests that are closer together belong to one period of failures.
const SAME_PERIOD: Duration = Duration::from_secs(5);
/// Failures within this time, with no others nearby, are tolerated. A lost datagram or an etcd election
/// causes them in a healthy cluster.
const BRIEF: Duration = Duration::from_secs(2);
/// An operation that takes longer counts as an outage, even if it succeeds.
const SLOW_OPERATION: Duration = Duration::from_secs(6);
/// A missing heartbeat is noticed only after half of the node Lease's duration, which is 40 s by default.
const HEARTBEAT_LAG: Duration = Duration::from_secs(20);

/// The part of an experiment in which a function must work.
#[derive(Clone, Copy)]
struct Window {
    from: Offset,
    to: Offset,
    /// Successes prove nothing before this time.
    proof_from: Offset,
    /// For how long requests must succeed at the end.
    proof: Duration,
    is_during_fault: bool,
    /// How long the injection took. A driver may need a minute to cut the power, which is not part of a budget.
    injection: Duration,
}

/// Judges `available`, up to the first undo or, while the fault is in effect, up to the last record.
pub(crate) fn available(timeline: &Timeline, settings: &Availability) -> Judged {
    let fault = timeline.fault().ok_or(MissingData::NoFault)?;
    let from = fault.low;
    let injection = if timeline.powers_off_node() { fault.at.since(from) } else { Duration::ZERO };
    let to = timeline.first_undo().unwrap_or(timeline.ended());
    judge(
        timeline,
        settings,
        Window {
            from,
            to,
            proof_from: from.plus(injection),
            proof: Availability::PROOF.0,
            is_during_fault: true,
            injection,
        },
    )
}

/// Judges `recovers`.
pub(crate) fn recovers(timeline: &Timeline, settings: &Availability) -> Judged {
    let from = timeline.undo().ok_or(MissingData::NoFaultEnd)?.at;
    let proof = timeline.plan.stable.0;
    judge(
        timeline,
        settings,
        Window {
            from,
            to: timeline.ended(),
            proof_from: from,
            proof,
            is_during_fault: false,
            injection: Duration::ZERO,
        },
    )
}

/// The node for which a stream tests a function.
fn node_of(series: &Series) -> Option<&str> {
    match &series.stream.observation {
        Observation::Function { node, .. } => node.as_deref(),
        other => sender_pod_node(other),
    }
}

/// The streams to judge. Empty if the function's own streams are missing.
fn tested<'t>(timeline: &'t Timeline, settings: &Availability, window: Window) -> Vec<&'t Series> {
    let targets = timeline.targets();
    // The kubelet of a control plane node uses the local API server, so it shares the fate of any target there.
    let takes_node: bool =
        timeline.plan.causes(|effect| matches!(effect, Effect::NodeHangs | Effect::NodeStops));
    let is_away = |node: &str| {
        window.is_during_fault
            && targets.iter().any(|target| target == node)
            && (takes_node || timeline.control_planes.iter().any(|plane| plane == node))
    };
    let mut all = Vec::new();
    for pattern in settings.patterns() {
        let matching = timeline
            .series
            .iter()
            .filter(|series| pattern.fits(&series.stream.name, &targets, &timeline.nodes));
        all.extend(matching.filter(|series| !node_of(series).is_some_and(is_away)));
        if all.is_empty() {
            break;
        }
    }
    all
}

/// What one stream shows about a function.
struct Course<'t> {
    series: &'t Series,
    verdict: Verdict,
    /// When the function began to work without further failures. `None` if it was not seen to work.
    recovered: Option<Offset>,
    /// Whether the function then worked for long enough.
    is_proven: bool,
    /// The total duration of the periods of failures.
    outage: Duration,
    failed: Vec<&'t Attempt>,
    attempts: usize,
}

impl<'t> Course<'t> {
    fn of(series: &'t Series, window: Window, budget: Span) -> Course<'t> {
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
            let delayed = measured
                .iter()
                .filter(|attempt| attempt.response().is_none() || attempt.response_time() > SLOW_OPERATION);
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
        Course { series, verdict, recovered, is_proven, outage, failed, attempts: measured.len() }
    }

    /// Whether a function that has missed its budget was late, or stayed down.
    fn failure(&self, timeline: &Timeline, window: Window, budget: Span) -> Failure {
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
        let end: Offset = recovered.unwrap_or(window.to);
        let time = Span(end.since(window.from));
        let measure = match recovered {
            Some(_) => Measure::Measured { value: time, low: time, high: time },
            None => Measure::Censored { more_than: time },
        };
        Failure::over_limit(measure, Span(budget.0 + window.injection), (window.from, end))
    }

    /// The number of failures, and the last error.
    fn failures(&self) -> String {
        // The last attempt may have been cancelled when probing stopped, which explains nothing.
        let typical = self.failed.iter().rev().nth(1).or(self.failed.last());
        let error = match typical {
            Some(Attempt { error: Some(error), .. }) => format!(": {error}"),
            Some(Attempt { outcome: AttemptStatus::Bad(class), .. }) => format!(": {class}"),
            _ => String::new(),
        };
        format!(
            "{} of {} attempts of {} failed{error}",
            self.failed.len(),
            self.attempts,
            self.series.stream.name
        )
    }
}

fn judge(timeline: &Timeline, settings: &Availability, mut window: Window) -> Judged {
    let function = settings.function();
    let what = settings.title();
    if function == ClusterFunction::Heartbeats {
        window.proof_from =
            window.from.max(timeline.fault().map_or(window.from, |fault| fault.at).plus(HEARTBEAT_LAG));
    }
    let budget = settings.within;
    let mut courses: Vec<Course<'_>> = tested(timeline, settings, window)
        .into_iter()
        .map(|series| Course::of(series, window, budget))
        .collect();
    // A booting node's sender pod records no failures until it runs, so the outage counts from power-on.
    if !window.is_during_fault && timeline.powers_off_node() {
        let booted = timeline.targets();
        for course in &mut courses {
            if let (Some(node), Some(recovered)) = (node_of(course.series), course.recovered)
                && booted.iter().any(|target| target == node)
            {
                course.outage = recovered.since(window.from);
            }
        }
    }
    // Of equally bad streams, prefer the first, which is the function's own and has the clearest errors.
    let severity = |course: &&Course<'_>| {
        (course.verdict, !course.is_proven, if course.is_proven { course.outage } else { Duration::ZERO })
    };
    let Some(worst) = courses.iter().rev().max_by_key(severity) else {
        let verdict = if settings.optional { Verdict::Skipped } else { Verdict::Inconclusive };
        return Ok(AssertionOutcome::new(
            verdict,
            format!("not tested: recoup cannot measure {what} on this cluster"),
        ));
    };

    let start =
        if window.is_during_fault || !timeline.has_sustained_fault() { "the fault" } else { "the undo" };
    let elapsed = Span(window.to.since(window.from));
    // The start of an outage is seen at the stream's slow rate.
    let period = worst.series.stream.rate.period;
    let about = |value: Duration| Measure::Measured {
        value: Span(value),
        low: Span(value.saturating_sub(period.0)),
        high: Span(value + period.0),
    };
    let alike = courses.iter().filter(|course| course.verdict == worst.verdict);
    let nodes: Vec<&str> = alike.filter_map(|course| node_of(course.series)).collect();
    let on = if nodes.is_empty() || function == ClusterFunction::Rejoin {
        String::new()
    } else {
        format!(" on {}", humanize::list(nodes))
    };
    let (measure, detail) = match (worst.verdict, worst.recovered) {
        (Verdict::Pass, _) if worst.outage.is_zero() => {
            (Measure::NotSeen { resolution: period }, format!("{what} kept working{on}"))
        }
        (Verdict::Pass, _) => (
            about(worst.outage),
            format!("{what} worked{on} after an outage of {} (budget {budget})", Span(worst.outage)),
        ),
        (Verdict::Fail, Some(at)) if worst.is_proven => {
            let took = Span(at.since(window.from));
            (
                about(took.0),
                format!(
                    "{what} failed{on} until {took} after {start} (budget {budget}); {}",
                    worst.failures()
                ),
            )
        }
        (Verdict::Fail, _) => (
            Measure::Censored { more_than: elapsed },
            format!(
                "{what} still failed{on} {elapsed} after {start} (budget {budget}); {}",
                worst.failures()
            ),
        ),
        _ => {
            let why = format!(
                "recoup could not measure {what}{on} for long enough in the {elapsed} after {start}; {}",
                worst.failures()
            );
            return Ok(AssertionOutcome::unknown(why).late(Failure::throughout((window.from, window.to))));
        }
    };
    let failed = courses.iter().filter(|course| course.verdict == Verdict::Fail);
    let failure = Failure::all(failed.map(|course| course.failure(timeline, window, budget)));
    Ok(AssertionOutcome { measure: Some(measure), failure, ..AssertionOutcome::new(worst.verdict, detail) })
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
