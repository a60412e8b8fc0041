//! Judges the function `workloads`, by the [class](WorkloadClass) of each workload.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::{
    cluster::{
        discovery::{ExposedWorkload, Placement},
        function::ClusterFunction,
        observation::{Observation, Observed},
        workloads::WorkloadClass,
    },
    humanize,
    result::{
        Measure, Verdict,
        coverage::{OutagePhase, WorkloadOutage},
    },
    suite::Availability,
    time::{Offset, Span},
};

use super::{placement::is_off, window::Window};
use crate::{
    analysis::timeline::{Series, Timeline, responses},
    host::{Failure, Host},
    outcome::AssertionOutcome,
    risk_prediction::{forecast_for, is_accepted},
};

/// A replica has returned once it has been ready for this long. A container that keeps crashing is ready in between.
const STEADY: Duration = Duration::from_secs(8);

/// What the samples of a period show about a workload that had no ready pod, or lacked a replica.
struct Course<'t> {
    /// The last such sample.
    state: &'t ExposedWorkload,
    /// When that sample was taken.
    last: Offset,
    /// Since when the workload had been like that, without a steady period in between.
    since: Offset,
    /// The first and the last time without a ready pod.
    down: Option<(Offset, Offset)>,
    outage: Duration,
    /// Whether a node was off on which the workload had its only ready pods.
    was_on_lost_node: bool,
    why: Option<&'t String>,
}

/// The courses of the workloads between two times.
struct Courses<'t> {
    all: Vec<Course<'t>>,
    /// The time of the last sample.
    last: Offset,
}

impl<'t> Courses<'t> {
    /// `None` if the workloads were not observed.
    fn between(timeline: &'t Timeline, from: Offset, to: Offset) -> Option<Courses<'t>> {
        let series: &Series = timeline.series.iter().find(|series| is_of_workloads(series))?;
        let targets: Vec<String> = timeline.targets();
        let mut all: BTreeMap<&String, Course<'t>> = BTreeMap::new();
        let mut previous: Offset = from;
        for (sent, _, response) in responses(series).filter(|(sent, ..)| (from..=to).contains(sent)) {
            let Observed::Workloads(exposed) = response else { continue };
            let off: Vec<&String> = targets.iter().filter(|node| is_off(timeline, node, sent)).collect();
            for state in exposed {
                let is_down: bool = match state.class() {
                    WorkloadClass::PerNode => state.unready_on.iter().any(|node| !targets.contains(node)),
                    _ => !state.is_spread && state.node.as_ref().is_none_or(|node| off.contains(&node)),
                };
                if !is_down && state.missing == 0 {
                    continue;
                }
                let course: &mut Course<'t> = all.entry(&state.object).or_insert(Course {
                    state,
                    last: sent,
                    since: sent,
                    down: None,
                    outage: Duration::ZERO,
                    was_on_lost_node: false,
                    why: None,
                });
                if course.last < previous && sent.since(course.last) > STEADY {
                    course.since = sent;
                }
                (course.state, course.last, course.why) =
                    (state, sent, state.why.as_ref().or(course.why.filter(|_| !off.is_empty())));
                if is_down {
                    course.down = Some((course.down.map_or(previous, |(first, _)| first), sent));
                    course.outage += sent.since(previous);
                    course.was_on_lost_node |= state.node.is_some();
                }
            }
            previous = sent;
        }
        Some(Courses { all: all.into_values().collect(), last: previous })
    }

    fn is_down(&self, course: &Course<'_>) -> bool {
        course.down.is_some_and(|(_, last)| last == self.last)
    }

    /// The verdict on one workload.
    fn verdict(
        &self,
        timeline: &Timeline,
        window: Window,
        settings: &Availability,
        course: &Course<'_>,
    ) -> Verdict {
        let deadline: Offset = window.from.plus(window.injection + settings.within.0);
        let (has_failed, is_open): (bool, bool) = if window.phase == OutagePhase::AfterUndo {
            // What begins much later, such as a rollout, is not a result of the fault.
            let is_of_fault: bool = course.since <= window.from.plus(settings.within.0 / 2);
            let is_unsteady: bool = self.last.since(course.last) < STEADY && timeline.after.is_none();
            (is_of_fault && course.last > deadline, is_of_fault && (course.last == self.last || is_unsteady))
        } else if is_accepted(timeline, &course.state.object) {
            (false, false)
        } else if !settings.advisory || course.state.class() != WorkloadClass::Single {
            (course.down.is_some_and(|(_, last)| last > deadline), self.is_down(course))
        } else {
            let is_outage: bool = if window.phase == OutagePhase::DuringFault {
                course.down.is_some()
            } else {
                self.is_down(course)
            };
            (timeline.plan.state.strict && is_outage, false)
        };
        match (has_failed, is_open) {
            (true, _) => Verdict::Fail,
            (false, true) => Verdict::Inconclusive,
            (false, false) => Verdict::Pass,
        }
    }
}

impl Course<'_> {
    /// The placement that explains an outage.
    fn placement(&self) -> Placement {
        match self.state.placement {
            Placement::OneReplica | Placement::OneNode | Placement::LocalVolume
                if self.down.is_some() && !self.was_on_lost_node =>
            {
                Placement::Elsewhere
            }
            placement => placement,
        }
    }

    /// How a workload has failed. Its pods may only have been slow, unless their status or their placement says otherwise.
    fn failure(&self, window: Window, settings: &Availability) -> Failure {
        let is_on_lost_node: bool = window.phase != OutagePhase::AfterUndo
            && !matches!(self.placement(), Placement::Spread | Placement::PerNode | Placement::Elsewhere);
        if self.state.is_stuck || is_on_lost_node {
            return Failure::WrongResult;
        }
        let time = Span(self.last.since(window.from));
        let measure: Measure = if window.to.since(self.last) < STEADY {
            Measure::Censored { more_than: time }
        } else {
            Measure::Measured { value: time, low: time, high: time }
        };
        Failure::over_limit(measure, Span(settings.within.0 + window.injection), (window.from, self.last))
    }
}

/// Omits the failed workloads that CPU contention on the host explains, unless it explains all of them.
fn unexplained<'c, 't>(
    timeline: &Timeline,
    window: Window,
    settings: &Availability,
    failed: Vec<&'c Course<'t>>,
) -> Vec<&'c Course<'t>> {
    let host: Host = Host::of(timeline);
    let (explained, others): (Vec<_>, Vec<_>) =
        failed.into_iter().partition(|course| host.explains(&course.failure(window, settings)));
    if others.is_empty() { explained } else { others }
}

/// Whether a workload was followed. One without a ready pod before the fault is not.
pub(crate) fn was_followed(timeline: &Timeline, object: &str) -> bool {
    let mut samples = timeline.series.iter().filter(|series| is_of_workloads(series)).flat_map(responses);
    samples.any(|(.., response)| matches!(response, Observed::Workloads(all) if all.iter().any(|state| state.object == object)))
}

fn is_of_workloads(series: &Series) -> bool {
    series.stream.observation == Observation::Function { function: ClusterFunction::Workloads, node: None }
}

/// The workloads that fail an assertion.
pub(super) fn failed<'t>(timeline: &'t Timeline, window: Window, settings: &Availability) -> Vec<&'t String> {
    let Some(courses) = Courses::between(timeline, window.from, window.to) else { return Vec::new() };
    let failed = courses
        .all
        .iter()
        .filter(|course| courses.verdict(timeline, window, settings, course) == Verdict::Fail);
    unexplained(timeline, window, settings, failed.collect())
        .into_iter()
        .map(|course| &course.state.object)
        .collect()
}

/// The workloads that had no ready pod, or that have `failed`, with the longest outage first. If all nodes were off, all
/// workloads had an outage, so only those that did not recover count.
pub(crate) fn outages(timeline: &Timeline, failed: &[&String]) -> Vec<WorkloadOutage> {
    let Some(courses) =
        timeline.fault().and_then(|fault| Courses::between(timeline, fault.low, timeline.ended()))
    else {
        return Vec::new();
    };
    let has_lost_all: bool = timeline.targets().len() >= timeline.nodes.len();
    let outages = courses.all.iter().map(|course @ Course { state, .. }| WorkloadOutage {
        object: state.object.clone(),
        from: course.down.map_or(course.since, |(first, _)| first),
        duration: Span(course.outage),
        recovered: !courses.is_down(course),
        missing: if courses.last.since(course.last) < STEADY { state.missing } else { 0 },
        placement: course.placement(),
        why: course.why.cloned(),
        forecast: course.down.and(forecast_for(timeline, &state.object)).map(ToString::to_string),
        failed: failed.contains(&&state.object),
    });
    let is_news = |outage: &WorkloadOutage| {
        outage.failed || !outage.recovered || !(outage.duration.0.is_zero() || has_lost_all)
    };
    let mut outages: Vec<WorkloadOutage> = outages.filter(is_news).collect();
    outages.sort_by_key(|outage| (outage.recovered, std::cmp::Reverse(outage.duration)));
    outages
}

/// Judges one assertion. `None` if the workloads were not observed.
pub(super) fn judge(
    timeline: &Timeline,
    window: Window,
    settings: &Availability,
) -> Option<AssertionOutcome> {
    let courses: Courses<'_> = Courses::between(timeline, window.from, window.to)?;
    if courses.last <= window.from {
        return Some(AssertionOutcome::new(
            Verdict::Inconclusive,
            "not tested: recoup could not list the pods",
        ));
    }
    let verdicts: Vec<(Verdict, &Course<'_>)> = courses
        .all
        .iter()
        .map(|course| (courses.verdict(timeline, window, settings, course), course))
        .collect();
    let verdict: Verdict = verdicts.iter().map(|(verdict, _)| *verdict).max().unwrap_or(Verdict::Pass);
    let is_after_undo: bool = window.phase == OutagePhase::AfterUndo;
    let worst = verdicts.into_iter().filter(|(own, _)| *own == verdict).map(|(_, course)| course);
    let named: Vec<&Course<'_>> = match verdict {
        Verdict::Fail => unexplained(timeline, window, settings, worst.collect()),
        Verdict::Pass => worst.filter(|course| !is_after_undo && course.down.is_some()).collect(),
        _ => worst.collect(),
    };
    let failure: Failure = Failure::all(named.iter().map(|course| course.failure(window, settings)));
    let names: Vec<String> = named
        .iter()
        .map(|course| match course.why.filter(|_| is_after_undo) {
            Some(why) => format!("{} ({why})", course.state.object),
            None if is_after_undo => course.state.object.clone(),
            None => format!("{} ({})", course.state.object, course.placement()),
        })
        .collect();
    let detail: String = match humanize::some(names) {
        names if names.is_empty() && is_after_undo => "every workload has its replicas".to_owned(),
        names if names.is_empty() => "every workload kept a ready pod".to_owned(),
        names if is_after_undo => format!("replicas did not return within {}: {names}", settings.within),
        names => format!("no pod was ready of {names}"),
    };
    let longest: Option<Span> =
        courses.all.iter().map(|course| Span(course.outage)).max().filter(|outage| !outage.0.is_zero());
    let measure: Option<Measure> = longest.map(|value| Measure::Measured { value, low: value, high: value });
    Some(AssertionOutcome { measure, failure, ..AssertionOutcome::new(verdict, detail) })
}
