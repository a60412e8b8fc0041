//! States over time, as rows of a report's timeline.

use std::collections::{BTreeMap, BTreeSet};

use recoup_model::{
    cluster::observation::{ContainerState, NodeState, Observation, Observed, holder_node},
    result::{APPLICATION_POD, StateRow, StateSpan},
    time::Offset,
};

use super::{
    states::{
        container_lists, declared_leases, lease_holders, leases, member_node, member_nodes, member_statuses,
        node_lists,
    },
    timeline::{Timeline, responses},
};

/// The state of an item that is missing from one list but present in another.
const ABSENT: &str = "absent";

/// The rows of the raft leader, of each Lease's holder, of each node's condition and version, and of the control plane's
/// certificates and containers.
pub(crate) fn state_rows(timeline: &Timeline) -> Vec<StateRow> {
    let mut rows = vec![state_row("raft leader", leaders(timeline))];
    for (name, series) in leases(timeline).chain(declared_leases(timeline)) {
        let holders = lease_holders(series);
        if series.stream.name.starts_with("lease/apiserver-") {
            // A restarted API server holds the same Lease with a new random ID.
            let instance = |holder: &str| holder.rsplit(['_', '-']).next().unwrap_or_default().to_owned();
            let values = holders.map(|(_, done, holder)| (done, instance(holder)));
            rows.push(state_row(&format!("instance of {name}"), values.collect()));
            continue;
        }
        let values = holders.map(|(_, done, holder)| {
            (done, if holder.is_empty() { "nobody" } else { holder_node(holder) }.to_owned())
        });
        rows.push(state_row(&format!("holder of {name}"), values.collect()));
    }
    let lists = node_lists(timeline);
    let mut nodes: Vec<&str> = timeline.nodes.iter().map(String::as_str).collect();
    for state in lists.iter().flat_map(|(.., list)| *list) {
        if !nodes.contains(&&*state.name) {
            nodes.push(&state.name);
        }
    }
    for node in nodes {
        let states =
            lists.iter().map(|(_, done, list)| (*done, list.iter().find(|state| state.name == node)));
        let conditions = states.clone().map(|(done, state)| (done, condition(state)));
        rows.push(state_row(&format!("node {node}"), conditions.collect()));
        let versions = states.filter_map(|(done, state)| Some((done, state?.version.clone())));
        let versions = versions.filter(|(_, version)| !version.is_empty());
        rows.push(state_row(&format!("version of node {node}"), versions.collect()));
    }
    for series in &timeline.series {
        let Observation::ApiRead { via, .. } = &series.stream.observation else { continue };
        let certificates = responses(series).filter_map(|(_, done, response)| match response {
            Observed::Identified { certificate } => Some((done, certificate.clone())),
            _ => None,
        });
        rows.push(state_row(&format!("newest certificate of {via}"), certificates.collect()));
    }
    let lists = container_lists(timeline);
    let titles: BTreeSet<String> =
        lists.iter().flat_map(|(.., list)| list.iter().map(ContainerState::title)).collect();
    for title in titles {
        let ids = lists.iter().map(|(_, done, list)| {
            let container = list.iter().find(|container| container.title() == title);
            (*done, container.map_or(ABSENT, ContainerState::short_id).to_owned())
        });
        rows.push(state_row(&title, ids.collect()));
    }
    rows.extend(application_pods(timeline));
    rows.retain(|row| !row.spans.is_empty());
    rows
}

/// A row for each pod of the application, with gaps where the API did not respond.
fn application_pods(timeline: &Timeline) -> Vec<StateRow> {
    let history = &timeline.application;
    let started = timeline.started();
    let ended = timeline.ended();
    let titles: BTreeSet<String> = history.pods().map(|(_, pod)| pod.title()).collect();
    let row = |title: String| {
        let observed = history.states.iter().filter(|(at, _)| *at <= ended);
        let values = observed.map(|(at, state)| {
            let pod = state.as_ref().and_then(|state| state.pods.iter().find(|pod| pod.title() == title));
            (started.max(*at), pod.map_or(ABSENT, |pod| pod.status.word()).to_owned())
        });
        let mut row = state_row(
            &format!("{APPLICATION_POD}{title}"),
            values.chain([(ended, ABSENT.to_owned())]).collect(),
        );
        row.spans.retain(|span| span.value != ABSENT && span.from < span.to);
        row
    };
    titles.into_iter().map(row).collect()
}

/// The condition of a node, if the list contained it.
fn condition(state: Option<&NodeState>) -> String {
    match state.map(|state| (state.ready.as_str(), state.is_cordoned())) {
        None => ABSENT.to_owned(),
        Some(("True", true)) => "cordoned".to_owned(),
        Some(("True", false)) => "Ready".to_owned(),
        Some((other, _)) => format!("Ready={other}"),
    }
}

/// After each status response, the leader that most of the responding etcd members follow.
fn leaders(timeline: &Timeline) -> Vec<(Offset, String)> {
    let nodes = member_nodes(timeline);
    let (count, statuses) = member_statuses(timeline);
    let mut last: Vec<Option<Option<&str>>> = vec![None; count];
    let mut values = Vec::new();
    for status in &statuses {
        last[status.member] = status.response.map(|(leader, _)| leader);
        let mut votes: BTreeMap<Option<&str>, usize> = BTreeMap::new();
        last.iter().flatten().for_each(|vote| *votes.entry(*vote).or_default() += 1);
        // A member reports no leader while it waits for an election, so any reported leader takes precedence.
        let leader = votes.into_iter().max_by_key(|(leader, votes)| (leader.is_some(), *votes));
        values.extend(leader.map(|(leader, _)| {
            let name = leader.map_or("nobody", |id| member_node(&nodes, id));
            (status.done, name.to_owned())
        }));
    }
    values
}

fn state_row(name: &str, mut values: Vec<(Offset, String)>) -> StateRow {
    values.sort_by_key(|(at, _)| *at);
    let mut spans: Vec<StateSpan> = Vec::new();
    for (at, value) in values {
        if let Some(last) = spans.last_mut() {
            last.to = at;
        }
        if spans.last().is_none_or(|last| last.value != value) {
            spans.push(StateSpan { from: at, to: at, value });
        }
    }
    StateRow { name: name.to_owned(), spans }
}
