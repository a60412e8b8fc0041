//! Bystanders: nodes, Leases, etcd members and containers that changed although no fault affected them.
//!
//! Direct effects of a fault are left out: the readiness of a node whose kubelet, runtime, network or own control plane
//! is a target (since Kubernetes 1.33, a control plane's kubelet uses the local API server), the Leases and leadership
//! of a target process, and containers that the fault ends. Every other change after the first injection is reported,
//! and fails the experiment unless Kubernetes makes it [`by_design`] or its suite expects it.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::{
    action::Process,
    cluster::observation::{ContainerState, Observation, Observed, holder_node},
    faults::Effect,
    result::{Bystander, Cause, Change, Verdict},
    suite::{CONTAINERS, Expected, Side},
    time::{Offset, Span},
};

use super::{by_design, contention::Contention, invariants::leadership::acts_on_old_state};
use crate::analysis::{
    metrics::readings,
    outage::longest_since,
    states::{lease_holders, leases, member_node, member_nodes, members, node_lists, pod_lists},
    timeline::{BoundedTime, Series, Timeline, Trace, answers},
};

/// An observed change, before it is compared with the suite's `expects`.
struct Seen {
    change: Change,
    who: String,
    node: String,
    container: Option<String>,
    from: Offset,
    to: Option<Offset>,
    description: String,
    /// Why it is expected whatever the suite says.
    excuse: Option<&'static str>,
}

/// A kubelet reports the state of its node every 10 s (nodeStatusUpdateFrequency).
const REPORTED: Duration = Duration::from_secs(15);

/// All unaffected things that changed after the first injection, in the order of time.
pub(crate) fn bystanders(timeline: &Timeline, contention: Option<&Contention>) -> Vec<Bystander> {
    // A plan that breaks nothing and expects nothing only observes.
    let observation = timeline.observation().filter(|_| timeline.plan.expects.is_some());
    let Some(fault) = timeline.fault().or(observation) else { return Vec::new() };
    let mut seen = nodes(timeline, fault);
    seen.extend(lease_moves(timeline, fault));
    seen.extend(elections(timeline, fault));
    seen.extend(restarts(timeline, fault));
    seen.sort_by_key(|one| one.from);
    let targets = timeline.targets();
    seen.into_iter().map(|one| one.judge(timeline, &targets, contention)).collect()
}

impl Seen {
    fn new(change: Change, who: &str, node: &str, from: Offset, description: String) -> Seen {
        let who = who.to_owned();
        let node = node.to_owned();
        Seen { change, who, node, container: None, from, to: None, description, excuse: None }
    }

    fn judge(self, timeline: &Timeline, targets: &[String], contention: Option<&Contention>) -> Bystander {
        let side = if targets.contains(&self.node) { Side::Target } else { Side::Others };
        let expects = timeline.plan.expects.as_ref();
        let listed = expects.is_some_and(|all| all.iter().any(|one| self.matches(one, side)));
        let expected = listed || self.excuse.is_some();
        let contention = contention.filter(|contention| contention.led_to(self.from));
        let (verdict, cause, why) = if expects.is_none() {
            (Verdict::Skipped, None, "the record does not say whether it was expected")
        } else if expected {
            (Verdict::Pass, None, self.excuse.filter(|_| !listed).unwrap_or("expected"))
        } else if let Some(contention) = contention {
            (Verdict::Inconclusive, Some(Cause::Spoiled), contention.description.as_str())
        } else if side == Side::Target {
            let why = "no fault hit it itself, and the suite does not expect it";
            (Verdict::Fail, Some(Cause::Finding), why)
        } else {
            let why = "no fault hit its node, and the suite does not expect it";
            (Verdict::Fail, Some(Cause::Finding), why)
        };
        let detail = format!("{}; {why}", self.description);
        let Seen { change, who, from, to, .. } = self;
        Bystander { change, who, side, from, to, expected, verdict, cause, detail }
    }

    fn matches(&self, expected: &Expected, side: Side) -> bool {
        match (self.change, expected) {
            (Change::NodeNotReady, Expected::NodeNotReady(on))
            | (Change::LeaseMoves, Expected::LeaseMoves(on))
            | (Change::LeaderMoves, Expected::LeaderMoves(on)) => on.covers(side),
            (Change::ContainerRestarts, Expected::ContainerRestarts(settings)) => {
                let named = self.container.as_ref().is_some_and(|container| settings.of.contains(container));
                (settings.of.is_empty() || named) && settings.on.covers(side)
            }
            _ => false,
        }
    }
}

/// True if an effect of a fault on the node matches.
fn affected(timeline: &Timeline, node: &str, effect: impl Fn(&Effect) -> bool) -> bool {
    timeline.faults().any(|(number, step, trace)| {
        let is_hit =
            || timeline.requests.hits.iter().any(|(_, hit)| hit.step == number && hit.by.node == node);
        let is_target = |trace: &Trace| trace.targets.iter().any(|target| target == node) || is_hit();
        // A declared effect concerns the cluster as a whole.
        let is_declared = |one: &Effect| matches!(one, Effect::Declared(_));
        trace.is_some_and(|trace| step.has(|one| effect(one) && (is_target(trace) || is_declared(one))))
    })
}

/// `3.2 s after the fault`; `fault` is the beginning of an observation that has none.
fn after(timeline: &Timeline, at: Offset, fault: BoundedTime) -> String {
    let what = if timeline.fault().is_some() { "the fault" } else { "the beginning" };
    format!("{} after {what}", Span(at.since(fault.at)))
}

/// Nodes that became not ready although neither their kubelet nor what it depends on was a target.
fn nodes(timeline: &Timeline, fault: BoundedTime) -> Vec<Seen> {
    let depends =
        [Process::Kubelet, Process::Containerd, Process::KubeApiserver, Process::Etcd].map(Process::program);
    let hits = |effect: &Effect| depends.iter().any(|program| effect.hits(program));
    let lists = node_lists(timeline);
    let old_state = acts_on_old_state(timeline, fault);
    let is_operation = timeline.has_operation();
    let targets = timeline.targets();
    let mut all = Vec::new();
    for node in timeline.nodes.iter().filter(|node| !affected(timeline, node, hits)) {
        let states = lists.iter().filter(|(_, done, _)| *done > fault.low);
        let states = states.filter_map(|(_, done, list)| {
            Some((*done, list.iter().find(|state| state.name == *node)?.ready == "True"))
        });
        let mut spans: Vec<(Offset, Option<Offset>)> = Vec::new();
        for (at, ready) in states {
            match (ready, spans.last_mut().filter(|(_, to)| to.is_none())) {
                (false, None) => spans.push((at, None)),
                (true, Some((_, to))) => *to = Some(at),
                _ => {}
            }
        }
        let has_left = lists.last().is_some_and(|(.., list)| list.iter().all(|state| state.name != *node));
        all.extend(spans.into_iter().map(|(from, to)| {
            let lasted = to.map_or_else(
                || "and had not come back when observation ended".to_owned(),
                |to| format!("for {}", Span(to.since(from))),
            );
            let description =
                format!("node {node} was not ready from {} {lasted}", after(timeline, from, fault));
            let is_brief = to.is_some_and(|to| to.since(from) <= REPORTED);
            let excuse = if is_operation && timeline.control_planes.contains(node) {
                Some("the vendor's operation may restart it")
            } else if has_left && to.is_none() && !is_operation && !targets.contains(node) {
                // For example by an autoscaler. This spoils the experiment, but a retry may reach a verdict.
                Some("it was removed from the cluster")
            } else {
                let thawed = old_state.as_ref().filter(|window| is_brief && window.contains(&from));
                thawed
                    .map(|_| "the thawed controller-manager still knew only old reports of the node")
                    .or_else(|| by_design::missed_heartbeats(timeline, from).filter(|_| is_brief))
            };
            Seen { to, excuse, ..Seen::new(Change::NodeNotReady, node, node, from, description) }
        }));
    }
    all
}

/// Leases that another holder took although the process of the old one was not a target.
fn lease_moves(timeline: &Timeline, fault: BoundedTime) -> Vec<Seen> {
    let mut all = Vec::new();
    for (name, series) in leases(timeline) {
        let (mut last, mut moved): (Option<&str>, _) = (None, Offset::default());
        for (sent, done, holder) in lease_holders(series).filter(|(.., holder)| !holder.is_empty()) {
            if last.is_some_and(|before| before != holder) {
                // A request sent before the last change was known may have been answered with the old holder.
                if sent < moved {
                    continue;
                }
                moved = done;
            }
            let before = last.replace(holder).filter(|before| *before != holder && done > fault.low);
            let Some(before) = before.map(holder_node) else { continue };
            if !affected(timeline, before, |effect| effect.hits(name)) {
                let now = holder_node(holder);
                let after = after(timeline, done, fault);
                let description = if now == before {
                    format!("another instance on {now} took the lease {name} {after}")
                } else {
                    format!("the lease {name} moved from {before} to {now} {after}")
                };
                let excuse = by_design::lost_lease(timeline, name, before, Some(done));
                all.push(Seen { excuse, ..Seen::new(Change::LeaseMoves, name, before, done, description) });
            }
        }
    }
    all
}

/// Elections although the leader's process was not a target. Answers with an earlier term are only late.
fn elections(timeline: &Timeline, fault: BoundedTime) -> Vec<Seen> {
    let nodes = member_nodes(timeline);
    let mut leaders: Vec<(Offset, &str, u64)> = members(timeline)
        .flat_map(|(_, series)| answers(series))
        .filter_map(|(_, done, answer)| match answer {
            Observed::Member { leader, term, .. } => Some((done, leader.as_deref()?, *term)),
            _ => None,
        })
        .collect();
    leaders.sort_unstable();
    let mut known: Option<(&str, u64)> = None;
    let mut all = Vec::new();
    for (at, leader, term) in leaders {
        if known.is_some_and(|(_, last)| last >= term) {
            continue;
        }
        let before = known.replace((leader, term)).filter(|_| at > fault.low);
        let Some((before, last)) = before.map(|(before, last)| (member_node(&nodes, before), last)) else {
            continue;
        };
        if !affected(timeline, before, |effect| effect.hits(Process::Etcd.program())) {
            let now = member_node(&nodes, leader);
            let after = after(timeline, at, fault);
            let description =
                format!("etcd elected {now} (term {term}) after {before} (term {last}), {after}");
            let excuse = by_design::election(timeline, at);
            all.push(Seen { excuse, ..Seen::new(Change::LeaderMoves, before, before, at, description) });
        }
    }
    all
}

/// Containers that restarted: by the start times of their processes, the restart counts of the workload, and the containers
/// before and after the fault.
fn restarts(timeline: &Timeline, fault: BoundedTime) -> Vec<Seen> {
    let restart = |container: &str, node: &str, at: Offset, description: String| {
        let who = format!("{container} on {node}");
        let seen = Seen::new(Change::ContainerRestarts, &who, node, at, description);
        let affected = affected(timeline, node, |effect| effect.hits(container));
        (!affected).then(|| Seen {
            container: Some(container.to_owned()),
            excuse: by_design::restart(timeline, container, node),
            ..seen
        })
    };
    let mut all: Vec<Seen> = Vec::new();
    for (component, node, at) in readings::restarts(timeline).into_iter().filter(|(.., at)| *at > fault.low) {
        let program = component.process().program();
        let description = format!("{program} on {node} had restarted by {}", after(timeline, at, fault));
        all.extend(restart(program, node, at, description));
    }
    let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
    for (_, done, pods) in pod_lists(timeline) {
        for pod in pods {
            let Some(node) = pod.node.as_ref().filter(|_| !timeline.signalled.contains(&pod.name)) else {
                continue;
            };
            let before = counts.insert(&pod.name, pod.restarts);
            if before.is_some_and(|before| pod.restarts > before) && done > fault.low {
                let description = format!(
                    "the pod {} on {node} was restarted by {}",
                    pod.name,
                    after(timeline, done, fault)
                );
                all.extend(restart("workload", node, done, description));
            }
        }
    }
    if let (Some(before), Some(after)) = (&timeline.containers.0, &timeline.containers.1) {
        let is_everywhere = |name: &str| {
            timeline.nodes.iter().all(|node| before.iter().any(|one| one.node == *node && one.name == name))
        };
        let silence = longest_without_writes(timeline, fault);
        for ContainerState { node, pod, name, id } in after {
            let old = before.iter().find(|old| old.pod == *pod && old.name == *name);
            let known = all.iter().any(|one| one.node == *node && one.container.as_ref() == Some(name));
            if old.is_some_and(|old| old.id != *id) && !known && !timeline.signalled.contains(pod) {
                let description = format!("the container {name} of {pod} on {node} was replaced");
                // client-go's default renew deadline is 10 s, and the last renewal may have been 5 s earlier (the retry
                // period of CSI's controllers). For kube-vip, it is 3 s and 1 s.
                let may_exit = match name.as_str() {
                    "kube-vip" => silence.as_secs() >= 2,
                    // Kubernetes' own components have rules of their own, and daemons hold no Lease.
                    other => silence.as_secs() >= 5 && !CONTAINERS.contains(&other) && !is_everywhere(other),
                };
                let excuse = may_exit
                    .then_some("controllers exit if an API server does not let them renew their Leases");
                let seen = restart(name, node, timeline.ended(), description);
                all.extend(seen.map(|seen| Seen { excuse: excuse.or(seen.excuse), ..seen }));
            }
        }
    }
    all
}

/// The longest time in which an API server, or all of them, accepted no write.
fn longest_without_writes(timeline: &Timeline, fault: BoundedTime) -> Duration {
    let writes = |series: &&Series| matches!(series.stream.observation, Observation::ApiWrite { .. });
    let all = timeline.series.iter().filter(writes);
    all.map(|series| longest_since(&series.attempts, fault.low, timeline.ended())).max().unwrap_or_default()
}
