//! The rows of the timeline, with their groups and names.

use std::collections::BTreeMap;

use recoup_model::{
    result::{APPLICATION_POD, ExperimentResult, RunResult, StateRow, StreamResult, VIOLATING_OBJECT},
    suite::When,
};

/// The groups, in the order in which they are drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Group {
    Violations,
    Declared,
    Application,
    LoadBalancer,
    Server,
    Etcd,
    Leases,
    Controllers,
    Nodes,
    Workload,
    Health,
    Other,
}

impl Group {
    pub(super) fn title(self) -> &'static str {
        match self {
            Group::Violations => "Objects that violated a rule",
            Group::Declared => "Your streams",
            Group::Application => "Your pods, as the API showed them",
            Group::LoadBalancer => "API through the load balancer",
            Group::Server => "Each API server",
            Group::Etcd => "etcd members",
            Group::Leases => "Leases",
            Group::Controllers => "Controllers and scheduler",
            Group::Nodes => "Nodes and pods in the API",
            Group::Workload => "Echo pods, probed from each node",
            Group::Health => "Health checks on the nodes",
            Group::Other => "Other streams",
        }
    }
}

/// Removes the cluster name prefix from node names.
#[derive(Clone, Debug, Default)]
pub(super) struct Names {
    prefixes: Vec<String>,
}

impl Names {
    pub(super) fn of(run: &RunResult) -> Names {
        Names { prefixes: run.clusters.iter().map(|cluster| format!("{}-", cluster.cluster)).collect() }
    }

    /// Shortens the names of all nodes in a text.
    pub(super) fn shorten(&self, text: &str) -> String {
        let word = |c: char| c.is_alphanumeric() || c == '-';
        let mut out = text.to_owned();
        for prefix in &self.prefixes {
            let mut parts = out.split(prefix.as_str());
            let mut shorter = parts.next().unwrap_or_default().to_owned();
            for part in parts {
                // Only at the start of a word, and only if a name is left.
                if shorter.ends_with(word) || !part.starts_with(word) {
                    shorter += prefix;
                }
                shorter += part;
            }
            out = shorter;
        }
        out
    }
}

/// The group of a stream, and its name in the group.
pub(super) fn place(stream: &str, names: &Names) -> (Group, String) {
    let request = |kind: &str, conn: &str| {
        let kind = if kind == "cached" { "read from cache" } else { kind };
        if conn == "new" { format!("{kind}, new connection") } else { kind.to_owned() }
    };
    let parts: Vec<&str> = stream.split('/').collect();
    match parts.as_slice() {
        ["api", kind, "lb", conn] => (Group::LoadBalancer, request(kind, conn)),
        ["api", kind, node, conn] => {
            (Group::Server, format!("{}: {}", names.shorten(node), request(kind, conn)))
        }
        ["etcd", what, node] => (Group::Etcd, format!("{}: {what}", names.shorten(node))),
        ["lease", name] => (Group::Leases, format!("read of {name}")),
        ["nodelease", node] => (Group::Nodes, format!("{}: lease", names.shorten(node))),
        ["converge"] => (Group::Controllers, "scale a Deployment".into()),
        ["schedule"] => (Group::Controllers, "schedule a pod".into()),
        ["nodes"] => (Group::Nodes, "list of nodes".into()),
        ["control-plane"] => (Group::Nodes, "list of the control plane's pods".into()),
        ["pods"] => (Group::Nodes, "list of pods".into()),
        ["workload", "service", node] => (Group::Workload, format!("{}: Service", names.shorten(node))),
        ["workload", "pod", node] => (Group::Workload, format!("{}: local pod", names.shorten(node))),
        ["ingress", "new", node] => (Group::Workload, format!("{}: Ingress", names.shorten(node))),
        ["ingress", "keep-alive", node] => {
            (Group::Workload, format!("{}: Ingress, keep-alive connection", names.shorten(node)))
        }
        ["ingress", _, node] => (Group::Workload, format!("{}: Ingress, WebSocket", names.shorten(node))),
        ["health", component, node] => (Group::Health, format!("{}: {component}", names.shorten(node))),
        _ => (Group::Other, names.shorten(stream)),
    }
}

/// The group of a state, found by its name.
fn place_state(row: &StateRow) -> Group {
    let name = row.name.to_lowercase();
    let has = |word: &str| name.contains(word);
    if name.starts_with(VIOLATING_OBJECT) {
        Group::Violations
    } else if name.starts_with(APPLICATION_POD) {
        Group::Application
    } else if has("instance of apiserver") || has("container kube-apiserver") || has("certificate") {
        Group::Server
    } else if has("container kube-") {
        Group::Controllers
    } else if has("holder") || has("lease") {
        Group::Leases
    } else if has("leader") || has("raft") || has("etcd") {
        Group::Etcd
    } else if has("ready") || has("node") || has("taint") {
        Group::Nodes
    } else if has("pod") || has("workload") {
        Group::Workload
    } else {
        Group::Other
    }
}

#[derive(Debug, Default)]
pub(super) struct Rows<'a> {
    pub(super) states: Vec<&'a StateRow>,
    pub(super) streams: Vec<(String, &'a StreamResult)>,
}

/// True for a state that changed or that a milestone waited for.
pub(super) fn is_drawn(row: &StateRow, experiment: &ExperimentResult) -> bool {
    let awaited = |when: &When| match when {
        When::NewHolder(lease) => row.name.contains(lease.as_str()),
        When::NewLeader | When::NoLeader => place_state(row) == Group::Etcd,
        _ => false,
    };
    let came_or_went =
        row.spans.iter().any(|span| span.from > experiment.started || span.to < experiment.ended);
    row.spans.len() > 1
        || place_state(row) == Group::Violations
        || (came_or_went && place_state(row) == Group::Application)
        || (!row.spans.is_empty() && experiment.milestones.iter().any(|i| awaited(&i.milestone.when)))
}

/// The rows to draw, and the streams without an outage, which are only listed. Declared streams and writes through the load
/// balancer are always drawn.
pub(super) fn arrange<'a>(
    experiment: &'a ExperimentResult,
    names: &Names,
) -> (BTreeMap<Group, Rows<'a>>, Vec<&'a StreamResult>) {
    let mut groups: BTreeMap<Group, Rows<'a>> = BTreeMap::new();
    let mut calm = Vec::new();
    for row in experiment.states.iter().filter(|row| is_drawn(row, experiment)) {
        groups.entry(place_state(row)).or_default().states.push(row);
    }
    // Metrics have their own table.
    for stream in experiment.streams.iter().filter(|stream| !stream.name.starts_with("metrics/")) {
        let (group, label) = place(&stream.name, names);
        let group = if stream.outage_means.is_some() { Group::Declared } else { group };
        if stream.outages.is_empty() && group != Group::Declared && stream.name != "api/write/lb/reused" {
            calm.push(stream);
        } else {
            groups.entry(group).or_default().streams.push((label, stream));
        }
    }
    groups.values_mut().for_each(|rows| rows.streams.sort_by(|a, b| a.0.cmp(&b.0)));
    (groups, calm)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_have_a_group_and_a_short_name() {
        let names = Names { prefixes: vec!["recoup-ha-".into()] };
        let placed = |stream: &str| place(stream, &names);
        assert_eq!(placed("api/write/lb/reused"), (Group::LoadBalancer, "write".into()));
        assert_eq!(
            placed("api/read/recoup-ha-control-plane2/new"),
            (Group::Server, "control-plane2: read, new connection".into())
        );
        assert_eq!(placed("workload/service/recoup-ha-worker"), (Group::Workload, "worker: Service".into()));
        assert_eq!(
            placed("ingress/websocket/recoup-ha-worker"),
            (Group::Workload, "worker: Ingress, WebSocket".into())
        );
        assert_eq!(
            placed("ingress/keep-alive/recoup-ha-worker"),
            (Group::Workload, "worker: Ingress, keep-alive connection".into())
        );
        assert_eq!(placed("something/else"), (Group::Other, "something/else".into()));
        assert_eq!(names.shorten("held by recoup-ha-control-plane now"), "held by control-plane now");
        assert_eq!(names.shorten("(recoup-ha-worker, my-recoup-ha-worker)"), "(worker, my-recoup-ha-worker)");
    }
}
