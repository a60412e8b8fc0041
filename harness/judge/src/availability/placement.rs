//! Decides from the nodes of their pods whether add-ons and workloads were running. The API reports the pods of a lost
//! node as ready for about 50 s, but the judge knows when the node was off.

use std::{borrow::Cow, collections::BTreeMap, time::Duration};

use recoup_model::{
    cluster::{
        discovery::Placement,
        function::ClusterFunction,
        observation::{FailureClass, Observation, Observed},
    },
    humanize,
    result::{
        Measure, Verdict,
        coverage::{OutagePhase, WorkloadOutage},
    },
    suite::Availability,
    time::{Offset, Span},
};

use super::window::Window;
use crate::{
    analysis::{
        attempt::AttemptStatus,
        timeline::{Series, Timeline, responses},
    },
    outcome::AssertionOutcome,
};

/// The number of workloads that the detail of a result names.
const NAMED: usize = 3;

/// Whether the node is off at a time. Its pods count as running again once the API says so.
fn is_off(timeline: &Timeline, node: &str, at: Offset) -> bool {
    timeline
        .stops()
        .any(|stop| stop.node == node && stop.started <= at && stop.undone.is_none_or(|undone| at <= undone))
}

/// Returns the series with a failure for each attempt in which its add-on did not work. A DaemonSet need not work on
/// the nodes that are `away`.
pub(super) fn of_add_on<'t>(timeline: &Timeline, series: &'t Series, away: &[String]) -> Cow<'t, Series> {
    let Observation::Offering { function: ClusterFunction::AddOns, object } = &series.stream.observation
    else {
        return Cow::Borrowed(series);
    };
    let mut judged: Series = series.clone();
    for attempt in &mut judged.attempts {
        let error: String = match attempt.response() {
            Some(Observed::ReadyOn(nodes))
                if nodes.iter().all(|node| is_off(timeline, node, attempt.sent)) =>
            {
                format!("{object} has ready pods only on {}", humanize::list(nodes))
            }
            Some(Observed::UnreadyOn(nodes)) if nodes.iter().any(|node| !away.contains(node)) => {
                format!(
                    "{object} is not ready on {}",
                    humanize::list(nodes.iter().filter(|node| !away.contains(node)))
                )
            }
            _ => continue,
        };
        (attempt.outcome, attempt.error) =
            (AttemptStatus::Bad(FailureClass::Unavailable), Some(error.into()));
    }
    Cow::Owned(judged)
}

fn workload_series(timeline: &Timeline) -> Option<&Series> {
    let observation = Observation::Function { function: ClusterFunction::Workloads, node: None };
    timeline.series.iter().find(|series| series.stream.observation == observation)
}

/// The workloads that had no ready pod between two times, with the longest outage first.
fn outages_between(timeline: &Timeline, from: Offset, to: Offset) -> Vec<WorkloadOutage> {
    let mut all: BTreeMap<&String, (Duration, Offset, Placement)> = BTreeMap::new();
    let mut previous: Offset = from;
    let inside = workload_series(timeline)
        .into_iter()
        .flat_map(responses)
        .filter(|(sent, ..)| (from..=to).contains(sent));
    for (sent, _, response) in inside {
        let Observed::Workloads(exposed) = response else { continue };
        let off: Vec<&String> = timeline.nodes.iter().filter(|node| is_off(timeline, node, sent)).collect();
        for workload in
            exposed.iter().filter(|workload| workload.node.as_ref().is_none_or(|node| off.contains(&node)))
        {
            let (duration, last, _) =
                all.entry(&workload.object).or_insert((Duration::ZERO, sent, workload.placement));
            (*duration, *last) = (*duration + sent.since(previous), sent);
        }
        previous = sent;
    }
    let outages = all.into_iter().map(|(object, (duration, last, placement))| WorkloadOutage {
        object: object.clone(),
        duration: Span(duration),
        recovered: last < previous,
        placement,
    });
    let mut outages: Vec<WorkloadOutage> = outages.collect();
    outages.sort_by_key(|outage| (outage.recovered, std::cmp::Reverse(outage.duration)));
    outages
}

/// The workloads that an experiment has left without a ready pod. If all nodes were off, that is true of all
/// workloads, so only those that did not recover count.
pub(crate) fn workload_outages(timeline: &Timeline) -> Vec<WorkloadOutage> {
    let Some(fault) = timeline.fault() else { return Vec::new() };
    let mut outages: Vec<WorkloadOutage> = outages_between(timeline, fault.low, timeline.ended());
    outages.retain(|outage| !outage.recovered || timeline.targets().len() < timeline.nodes.len());
    outages
}

/// Judges the function `workloads`: every workload has a ready pod from the end of the budget. An advisory assertion
/// fails only with `--strict`, and then allows no outage during a fault. `None` if the workloads were not observed.
pub(super) fn judge_workloads(
    timeline: &Timeline,
    window: Window,
    settings: &Availability,
) -> Option<AssertionOutcome> {
    let is_enforced: bool = timeline.plan.state.strict || !settings.advisory;
    let deadline: Offset = window.from.plus(settings.within.0);
    let last: Option<Offset> =
        responses(workload_series(timeline)?).map(|(sent, ..)| sent).rfind(|sent| *sent <= window.to);
    let Some(last) = last.filter(|last| *last > window.from) else {
        let verdict: Verdict = if is_enforced { Verdict::Inconclusive } else { Verdict::Skipped };
        return Some(AssertionOutcome::new(verdict, "not tested: recoup could not list the pods"));
    };
    let mut outages: Vec<WorkloadOutage> = outages_between(timeline, window.from, window.to);
    let measure: Option<Measure> = outages
        .iter()
        .map(|outage| outage.duration)
        .max()
        .map(|value| Measure::Measured { value, low: value, high: value });
    let allows_no_outage: bool = settings.advisory && window.phase == OutagePhase::DuringFault;
    let late: Vec<WorkloadOutage> =
        if settings.advisory { Vec::new() } else { outages_between(timeline, deadline, window.to) };
    outages.retain(|outage| {
        allows_no_outage || !outage.recovered || late.iter().any(|other| other.object == outage.object)
    });
    let is_starting: bool = !allows_no_outage && last < deadline;
    let verdict: Verdict = match outages.is_empty() {
        true => Verdict::Pass,
        // Observation goes on while the result is open.
        false if is_starting && timeline.after.is_none() => Verdict::Inconclusive,
        false if is_enforced && is_starting => Verdict::Inconclusive,
        false if is_enforced => Verdict::Fail,
        false => Verdict::Pass,
    };
    let named = outages.iter().take(NAMED).map(|outage| format!("{} ({})", outage.object, outage.placement));
    let more = (outages.len() > NAMED).then(|| format!("{} more", outages.len() - NAMED));
    let detail: String = match window.phase {
        _ if verdict == Verdict::Fail && !allows_no_outage => {
            format!(
                "no pod was ready of {} after the budget of {}",
                humanize::list(named.chain(more)),
                settings.within
            )
        }
        _ if !outages.is_empty() => format!("no pod was ready of {}", humanize::list(named.chain(more))),
        OutagePhase::DuringFault if measure.is_none() => "every workload kept a ready pod".to_owned(),
        _ => "every workload has a ready pod".to_owned(),
    };
    Some(AssertionOutcome { measure, ..AssertionOutcome::new(verdict, detail) })
}
