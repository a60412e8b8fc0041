//! Describes the state transitions of an object for reports.

use std::collections::BTreeSet;

use recoup_model::{
    history::{Container, Fields, GroupFields, ObjectState, RunState},
    humanize::count,
    result::{StateRow, StateSpan, Transition, VIOLATING_OBJECT, VIOLATING_STATE},
    time::Offset,
};

use super::{case::Case, track::Track};
use crate::analysis::timeline::Timeline;

/// The number of transitions that are shown up to a violation, and after it.
const SHOWN: (usize, usize) = (4, 3);

/// A flag as a word, for example `not ready`.
fn flag(is_set: bool, word: &str) -> String {
    if is_set { word.to_owned() } else { format!("not {word}") }
}

fn describe_container(container: &Container) -> String {
    let state = match &container.state {
        RunState::Unreported => return String::new(),
        RunState::Waiting(reason) => format!("waiting ({reason})"),
        RunState::Running if container.started || !container.has_startup_probe => "running".to_owned(),
        RunState::Running => "running (started: false)".to_owned(),
        RunState::Terminated(code) => format!("exited with {code}"),
    };
    let restarts =
        if container.restarts > 0 { format!(" (restart {})", container.restarts) } else { String::new() };
    format!("container {} {state}{restarts}", container.name)
}

/// The state as short phrases, the most important first.
fn phrases(state: &ObjectState) -> Vec<String> {
    let list =
        |all: &BTreeSet<String>| format!("[{}]", Vec::from_iter(all.iter().take(8).cloned()).join(" "));
    let mut phrases = match &state.fields {
        Fields::None | Fields::CronJob(_) => vec!["exists".to_owned()],
        Fields::Pod(pod) => {
            let node =
                if pod.node.is_empty() { "unscheduled".to_owned() } else { format!("on {}", pod.node) };
            let own = [format!("{:?}", pod.phase), flag(pod.ready, "ready"), pod.reason.clone(), node];
            own.into_iter().chain(pod.containers.iter().map(describe_container)).collect()
        }
        Fields::Node(node) => {
            vec![format!("Ready={}", node.ready), format!("taints [{}]", node.taints.join(" "))]
        }
        Fields::Service(service) => vec![format!("ClusterIP {:?}", service.cluster_ip)],
        Fields::Endpoints(all) => {
            vec![format!("ready {}", list(&all.ready)), format!("not ready {}", list(&all.not_ready))]
        }
        Fields::Controller(one) => {
            vec![count(one.replicas as usize, "replica"), format!("{} ready", one.ready_replicas)]
        }
        Fields::Job(job) => {
            let counters = format!("{} succeeded, {} failed", job.succeeded, job.failed);
            vec![flag(job.is_complete, "Complete"), flag(job.is_failed, "Failed"), counters]
        }
        Fields::GroupFields(group) => group
            .0
            .iter()
            .map(|(path, value)| format!("{path} is {}", GroupFields::display(path, value)))
            .collect(),
        Fields::Budget(budget) => vec![format!("{} disruptions allowed", budget.disruptions_allowed)],
        Fields::Quota(quota) => {
            quota.used.iter().map(|(of, used)| format!("{used} {} used", of.names().2)).collect()
        }
    };
    phrases.extend(state.deletion.map(|_| "terminating".to_owned()));
    phrases.retain(|phrase| !phrase.is_empty());
    phrases
}

/// The states of an object since `start`, without consecutive duplicates.
fn states(track: &Track, start: Offset) -> Vec<(Offset, Vec<String>)> {
    let versions = track.during::<()>(start, Offset(u64::MAX));
    let mut states: Vec<(Offset, Vec<String>)> =
        versions.map(|one| (one.at.max(start), phrases(one.meta))).collect();
    states.dedup_by(|later, earlier| later.1 == earlier.1);
    states.extend(track.removed.map(|at| (at, vec!["removed".to_owned()])));
    states
}

/// The phrases that are new. If phrases only disappeared, returns the remaining ones.
fn changes(previous: &[String], phrases: &[String]) -> String {
    let new: Vec<String> = phrases.iter().filter(|phrase| !previous.contains(phrase)).cloned().collect();
    if new.is_empty() { phrases } else { &new }.join(", ")
}

/// The transitions of the object around a case, merged with the experiment's steps.
pub(super) fn around(timeline: &Timeline, case: &Case<'_>) -> Vec<Transition> {
    let states = states(case.track, timeline.started().min(case.at));
    let index = states.partition_point(|(at, _)| *at <= case.at);
    let mut all: Vec<Transition> = Vec::new();
    let mut previous: &[String] = &[];
    for (at, phrases) in &states[index.saturating_sub(SHOWN.0)..states.len().min(index + SHOWN.1)] {
        all.push(Transition { at: *at, text: changes(previous, phrases) });
        previous = phrases;
    }
    for (number, trace) in &timeline.steps {
        all.push(Transition { at: trace.started, text: format!("step {number}: {}", trace.description) });
        let undone = trace.undone_at().filter(|at| *at < timeline.ended());
        all.extend(undone.map(|at| Transition { at, text: format!("step {number} is undone") }));
    }
    if all.iter().all(|transition| transition.at != case.at) {
        all.push(Transition { at: case.at, text: "the violation begins".to_owned() });
    }
    all.sort_by_key(|transition| transition.at);
    all
}

/// The object's row in the timeline of the HTML report.
pub(super) fn timeline_row(timeline: &Timeline, case: &Case<'_>) -> StateRow {
    let track = case.track;
    let states = states(track, timeline.started());
    let ends = states.iter().skip(1).map(|(at, _)| *at).chain([timeline.ended()]);
    let violating = states.partition_point(|(at, _)| *at <= case.at).saturating_sub(1);
    let spans = states.iter().zip(ends).enumerate().map(|(index, ((from, phrases), to))| {
        let previous: &[String] = states[..index].last().map_or(&[], |(_, phrases)| phrases);
        let mark = if index == violating { VIOLATING_STATE } else { "" };
        StateSpan { from: *from, to: to.max(*from), value: format!("{mark}{}", changes(previous, phrases)) }
    });
    let ObjectState { resource, name, .. } = track.meta();
    StateRow { name: format!("{VIOLATING_OBJECT}{resource:?} {name}"), spans: spans.collect() }
}
