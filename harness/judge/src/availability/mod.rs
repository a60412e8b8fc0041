//! Judges `available` and `recovers`: a function works again within its budget, and then keeps working.

mod applications;
mod course;
mod discovery;
mod placement;
mod window;
mod workloads;

use std::{borrow::Cow, time::Duration};

use recoup_model::{
    cluster::{
        discovery::{FunctionGap, GapState},
        function::ClusterFunction,
        risk::Risk,
    },
    faults::Effect,
    humanize,
    result::{Cause, Measure, Reason, ReasonKind, Verdict, coverage::OutagePhase},
    suite::{Assertion, Availability},
    time::{Offset, Span},
};

pub(crate) use self::{
    applications::losses,
    workloads::{outages as workload_outages, was_followed},
};
use self::{
    course::Course,
    window::{HEARTBEAT_LAG, Window},
};
use crate::{
    analysis::{
        leftovers::lost_etcd_data,
        observer_stall::sender_pod_node,
        timeline::{Series, Timeline},
    },
    host::Failure,
    outcome::{AssertionOutcome, Judged},
    risk_prediction::{StreamOutage, accepting, named_in},
};

pub(crate) fn available(timeline: &Timeline, settings: &Availability) -> Judged {
    judge(timeline, settings, Window::during_fault(timeline, settings)?)
}

pub(crate) fn recovers(timeline: &Timeline, settings: &Availability) -> Judged {
    judge(timeline, settings, Window::after_undo(timeline)?)
}

/// The node for which a stream tests a function.
fn node_of(series: &Series) -> Option<&str> {
    match series.stream.observation.tested_function() {
        Some((function, node)) => node.filter(|_| !function.is_per_object()),
        None => sender_pod_node(&series.stream.observation),
    }
}

/// Whether the function needs two nodes, and the faults leave only one. For example, a cluster with two workers and a
/// hidden control plane has no pod network to test while a worker is off.
fn lacks_second_node(timeline: &Timeline, settings: &Availability, window: Window) -> bool {
    let away: Vec<String> = window.away(timeline, settings);
    settings.function() == ClusterFunction::PodNetwork
        && timeline.plan.causes(Effect::takes_node)
        && timeline.nodes.iter().filter(|node| !away.contains(node)).count() < 2
}

/// The streams to judge. Empty if the function's own streams are missing, and `None` if it lacks a second node.
fn tested<'t>(
    timeline: &'t Timeline,
    settings: &Availability,
    window: Window,
) -> Option<Vec<Cow<'t, Series>>> {
    if lacks_second_node(timeline, settings, window) {
        return None;
    }
    let returned: Vec<String> = window.returned(timeline, settings);
    let away: Vec<String> = window.away(timeline, settings);
    // The kubelet of a control plane node uses the local API server, so it shares the fate of any target there.
    let takes_node: bool = timeline.plan.causes(Effect::halts_node);
    let is_away = |node: &str| {
        away.iter().any(|target| target == node)
            && (takes_node || timeline.control_planes.iter().any(|plane| plane == node))
    };
    let mut all: Vec<Cow<'t, Series>> = Vec::new();
    for pattern in settings.patterns() {
        let matching = timeline
            .series
            .iter()
            .filter(|series| pattern.fits(&series.stream.name, &returned, &timeline.nodes));
        let present = matching.filter(|series| !node_of(series).is_some_and(is_away));
        all.extend(present.map(|series| placement::of_add_on(timeline, series, &away)));
        if all.is_empty() {
            break;
        }
    }
    Some(all)
}

/// Moves the start of the proof past the time in which a function could work only by accident.
fn with_proof(timeline: &Timeline, settings: &Availability, window: Window) -> Window {
    use ClusterFunction::*;
    let proof_from: Option<Offset> = match settings.function() {
        Heartbeats if window.phase == OutagePhase::BetweenUndos => Some(window.from.plus(HEARTBEAT_LAG)),
        Heartbeats => timeline.fault().map(|fault| fault.at.plus(HEARTBEAT_LAG)),
        // These streams skip an API server that is down, so they must also work once it is back.
        AggregatedApis | Webhooks | LogsAndExec if window.phase == OutagePhase::AfterUndo => {
            let returned: Vec<String> = window.returned(timeline, settings);
            let writes = timeline.series.iter().filter(|series| {
                returned.iter().any(|node| series.stream.name == format!("api/write/{node}/reused"))
            });
            writes.filter_map(|series| Course::of(series, window, settings.within).recovered).max()
        }
        _ => None,
    };
    Window { proof_from: window.proof_from.max(proof_from.unwrap_or_default()), ..window }
}

fn courses<'s>(
    timeline: &Timeline,
    settings: &Availability,
    streams: &'s [Cow<'_, Series>],
    window: Window,
) -> Vec<Course<'s>> {
    let mut courses: Vec<Course<'s>> =
        streams.iter().map(|series| Course::of(series, window, settings.within)).collect();
    // A booting node's sender pod records no failures until it runs, so the outage counts from power-on.
    let booted: Vec<String> =
        if timeline.powers_off_node() { window.returned(timeline, settings) } else { Vec::new() };
    for course in &mut courses {
        if let (Some(node), Some(recovered)) = (node_of(course.series), course.recovered)
            && booted.iter().any(|target| target == node)
        {
            course.outage = recovered.since(window.from);
        }
    }
    courses
}

/// The outage of a stream that has missed its budget, or is failing during a fault.
fn outage_of(
    timeline: &Timeline,
    course: &Course<'_>,
    settings: &Availability,
    window: Window,
) -> Option<StreamOutage> {
    let is_failing: bool = course.verdict == Verdict::Inconclusive
        && course.has_failed
        && !course.is_proven
        && window.phase == OutagePhase::DuringFault;
    let recovered: Option<Offset> = course.recovered.filter(|_| course.is_proven);
    let function: ClusterFunction = settings.function();
    let subject: Option<&str> =
        course.series.stream.observation.tested_function().and_then(|(_, subject)| subject);
    (course.verdict == Verdict::Fail || is_failing).then(|| StreamOutage {
        function,
        phase: window.phase,
        node: node_of(course.series).map(str::to_owned),
        object: subject.filter(|_| function.is_per_object()).map(str::to_owned),
        from: window.from,
        duration: Span(recovered.unwrap_or(window.to).since(window.from)),
        recovered: recovered.is_some(),
        failing: course.failing().map(|(first, last)| (first.minus(window.injection), last)),
        blamed: (course.typical_error().filter(|_| !function.is_per_object()))
            .map(|error| named_in(timeline, &error))
            .unwrap_or_default(),
        is_advisory: settings.advisory,
    })
}

/// Whether a stream's outage is only reported, although no risk predicts it.
fn is_tolerated(timeline: &Timeline, settings: &Availability, window: Window, course: &Course<'_>) -> bool {
    applications::is_tolerated(timeline, settings, window, course.series)
        || discovery::awaits_refresh(timeline, settings, window, course)
}

/// An outage of `rejoin` for each etcd member that has lost its data. A new leader sends such a member a snapshot, so
/// the streams may see nothing. Under the same leader, the member would keep crashing.
fn lost_data(timeline: &Timeline, settings: &Availability, window: Window) -> Vec<StreamOutage> {
    let (function, phase) = (settings.function(), window.phase);
    if (function, phase) != (ClusterFunction::Rejoin, OutagePhase::AfterUndo) {
        return Vec::new();
    }
    let outage = |node: &String| StreamOutage {
        node: Some(node.clone()),
        ..StreamOutage::throughout(function, phase, window.from, window.to)
    };
    lost_etcd_data(&timeline.snapshots).into_iter().map(outage).collect()
}

/// Says which machine has missed the time limit for its boot, if the assertion is about its return.
fn missing_machine(timeline: &Timeline, settings: &Availability, window: Window) -> Option<String> {
    let mut boots = timeline.steps.values().flat_map(|trace| &trace.boots);
    let (boot, _) = boots.find(|(boot, _)| !boot.responded)?;
    (settings.function() == ClusterFunction::Rejoin && window.phase == OutagePhase::AfterUndo).then(|| {
        format!(
            "{} did not respond within {} of power-on. Read its console; if it only needs longer, raise bootTimeout in \
             the driver file",
            boot.node, boot.duration
        )
    })
}

/// The outages in an assertion that an accepted risk predicts and, if the assertion `has_failed`, those that fail it.
pub(crate) fn outages(timeline: &Timeline, assertion: &Assertion, has_failed: bool) -> Vec<StreamOutage> {
    let Some((settings, window)) = Window::of(timeline, assertion) else { return Vec::new() };
    let window: Window = with_proof(timeline, settings, window);
    let streams: Vec<Cow<'_, Series>> = tested(timeline, settings, window).unwrap_or_default();
    let found = courses(timeline, settings, &streams, window).into_iter().filter_map(|course| {
        let outage: StreamOutage = outage_of(timeline, &course, settings, window)?;
        let counts: bool =
            course.verdict == Verdict::Fail && !is_tolerated(timeline, settings, window, &course);
        (has_failed && counts || accepting(timeline, &outage).is_some()).then_some(outage)
    });
    let lost = lost_data(timeline, settings, window).into_iter();
    found.chain(lost.filter(|outage| has_failed || accepting(timeline, outage).is_some())).collect()
}

/// A reason for each required function that did not work, or could not be measured, on some node before the fault,
/// and for each function whose objects recoup could not list.
pub(crate) fn untested_parts(timeline: &Timeline) -> Vec<Reason> {
    let gaps = timeline.plan.required_gaps();
    let reason = |gap: &FunctionGap| {
        let cause: Cause = if gap.state == GapState::Unmeasurable { Cause::Spoiled } else { Cause::Finding };
        ReasonKind::Unmeasured.of(gap.function.key()).reason(
            Verdict::Inconclusive,
            Some(cause),
            gap.to_string(),
        )
    };
    gaps.map(reason).collect()
}

fn without_streams(timeline: &Timeline, settings: &Availability) -> AssertionOutcome {
    let gap: Option<&FunctionGap> = timeline.plan.discovery.gaps_of(settings.function()).next();
    // `untested_parts` keeps an experiment with a gap on a node from passing.
    let is_skipped: bool =
        settings.optional || gap.is_some_and(|gap| gap.subject.is_some() || gap.state == GapState::Unread);
    let why: String = gap.map_or_else(
        || format!("recoup cannot measure {} on this cluster", settings.title()),
        ToString::to_string,
    );
    AssertionOutcome::new(
        if is_skipped { Verdict::Skipped } else { Verdict::Inconclusive },
        format!("not tested: {why}"),
    )
}

fn judge(timeline: &Timeline, settings: &Availability, window: Window) -> Judged {
    let window: Window = with_proof(timeline, settings, window);
    if settings.function() == ClusterFunction::Workloads {
        let judged: Option<AssertionOutcome> = workloads::judge(timeline, window, settings);
        return Ok(judged.unwrap_or_else(|| without_streams(timeline, settings)));
    }
    let Some(streams) = tested(timeline, settings, window) else {
        let verdict: Verdict = if settings.optional { Verdict::Skipped } else { Verdict::Inconclusive };
        return Ok(AssertionOutcome::new(verdict, "not tested: no second node remained for the pod network"));
    };
    let mut accepted: Option<(&Risk, Span)> = None;
    let mut courses: Vec<Course<'_>> = courses(timeline, settings, &streams, window);
    let is_excused = |course: &mut Course<'_>| {
        course.verdict != Verdict::Pass && is_tolerated(timeline, settings, window, course)
    };
    let tolerated: Option<Duration> = courses.extract_if(.., is_excused).map(|course| course.outage).max();
    courses.retain(|course| {
        let outage: Option<StreamOutage> = outage_of(timeline, course, settings, window);
        let excuse = outage.and_then(|outage| Some((accepting(timeline, &outage)?, outage.duration)));
        accepted = accepted.or(excuse);
        excuse.is_none()
    });
    let lost: Vec<String> = (lost_data(timeline, settings, window).into_iter())
        .filter(|outage| accepting(timeline, outage).is_none())
        .filter_map(|outage| outage.node)
        .collect();
    if let Some(error) = missing_machine(timeline, settings, window) {
        let detail = format!("{} failed: {error}", settings.title());
        let measure = Some(Measure::Censored { more_than: Span(window.to.since(window.from)) });
        return Ok(AssertionOutcome {
            error: Some(error),
            measure,
            ..AssertionOutcome::new(Verdict::Fail, detail)
        });
    }
    let of_streams: Option<AssertionOutcome> = describe(timeline, settings, window, &courses);
    let has_failed: bool = of_streams.as_ref().is_some_and(|outcome| outcome.verdict == Verdict::Fail);
    if !lost.is_empty() && !has_failed {
        let error = format!(
            "etcd on {} started without its data; such a member rejoins only if the leader has changed",
            humanize::list(lost)
        );
        let detail = format!("{} failed: {error}", settings.title());
        return Ok(AssertionOutcome { error: Some(error), ..AssertionOutcome::new(Verdict::Fail, detail) });
    }
    Ok(match (of_streams, accepted) {
        (Some(outcome), _) if outcome.verdict != Verdict::Pass => outcome,
        (_, Some((risk, value))) => {
            let detail = format!(
                "{} failed for at least {value}, as the {} risk predicts: {}",
                settings.title(),
                if risk.accepted.is_some() { "accepted" } else { "minor" },
                risk.evidence
            );
            // No other result passes without an end of its outage.
            let measure = Some(Measure::Censored { more_than: value });
            AssertionOutcome { measure, ..AssertionOutcome::new(Verdict::Pass, detail) }
        }
        (_, None) if let Some(value) = tolerated.map(Span) => {
            let why: &str = match settings.function().is_of_user() {
                true => "for single pods or accepted risks",
                false => "because the API servers refresh the discovery of an aggregated API once a minute",
            };
            let detail = format!("{} failed for {value}, but only {why}", settings.title());
            AssertionOutcome {
                measure: Some(Measure::Measured { value, low: value, high: value }),
                ..AssertionOutcome::new(Verdict::Pass, detail)
            }
        }
        (outcome, None) => outcome.unwrap_or_else(|| without_streams(timeline, settings)),
    })
}

/// The result of the worst stream. `None` without streams.
fn describe(
    timeline: &Timeline,
    settings: &Availability,
    window: Window,
    courses: &[Course<'_>],
) -> Option<AssertionOutcome> {
    let (function, what, budget) = (settings.function(), settings.title(), settings.within);
    // Of equally bad streams, prefer the first, which is the function's own and has the clearest errors.
    let severity = |course: &&Course<'_>| {
        (course.verdict, !course.is_proven, if course.is_proven { course.outage } else { Duration::ZERO })
    };
    let worst: &Course<'_> = courses.iter().rev().max_by_key(severity)?;
    let start: &str = match window.phase {
        OutagePhase::BetweenUndos => "the first undo",
        OutagePhase::AfterUndo if timeline.has_sustained_fault() => "the undo",
        _ => "the fault",
    };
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
            return Some(AssertionOutcome::unknown(why).late(Failure::throughout((window.from, window.to))));
        }
    };
    let failed = courses.iter().filter(|course| course.verdict == Verdict::Fail);
    let failure = Failure::all(failed.map(|course| course.failure(timeline, window, budget)));
    let error: Option<String> = worst.typical_error().filter(|_| worst.verdict == Verdict::Fail);
    Some(AssertionOutcome {
        measure: Some(measure),
        failure,
        error,
        ..AssertionOutcome::new(worst.verdict, detail)
    })
}
