//! Finds side effects: changes of nodes, Leases, etcd members and containers that no fault targeted.
//!
//! Every such change after the first injection is reported. It fails the experiment, unless it is
//! [`by_design`] or the suite lists it under `expects`.
//!
//! These direct effects of a fault are not reported:
//!
//! - The readiness of a node whose kubelet, container runtime, network, API server or etcd member is a
//!   target. Since Kubernetes 1.33, the kubelet of a control plane node uses the local API server.
//! - The Leases and the leadership of a targeted process.
//! - The restart of a container that the fault terminates.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::{
    action::Process,
    cluster::observation::{ContainerState, Observation, Observed, holder_node},
    faults::Effect,
    result::{Cause, Change, SideEffect, Verdict},
    suite::{CONTAINERS, Expected, Side},
    time::{Offset, Span},
};

use super::{by_design, contention::Contention, invariants::leadership::acts_on_old_state};
use crate::analysis::{
    metrics::readings,
    outage::longest_since,
    states::{lease_holders, leases, member_node, member_nodes, members, node_lists, pod_lists},
    timeline::{BoundedTime, Series, StepTrace, Timeline, responses},
};

/// An observed change, before it is compared with the suite's `expects`.
struct ObservedChange {
    change: Change,
    who: String,
    node: String,
    container: Option<String>,
    from: Offset,
    to: Option<Offset>,
    description: String,
    /// Why the change is acceptable even if the suite does not expect it.
    justification: Option<&'static str>,
}

/// A healthy node is reported as ready again within this time. The kubelet checks its status every 10 s; see
/// `NodeStatusUpdateFrequency` in
/// <https://github.com/kubernetes/kubernetes/blob/master/pkg/kubelet/apis/config/v1beta1/defaults.go>.
const REPORTED: Duration = Duration::from_secs(15);

/// All side effects after the first injection, in chronological order.
pub(crate) fn side_effects(timeline: &Timeline, contention: Option<&Contention>) -> Vec<SideEffect> {
    // A plan without faults and without `expects` does not judge side effects.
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

impl ObservedChange {
    fn new(change: Change, who: &str, node: &str, from: Offset, description: String) -> ObservedChange {
        let who = who.to_owned();
        let node = node.to_owned();
        ObservedChange {
            change,
            who,
            node,
            container: None,
            from,
            to: None,
            description,
            justification: None,
        }
    }

    fn judge(self, timeline: &Timeline, targets: &[String], contention: Option<&Contention>) -> SideEffect {
        let side = if targets.contains(&self.node) { Side::Target } else { Side::Others };
        let expects = timeline.plan.expects.as_ref();
        let listed = expects.is_some_and(|all| all.iter().any(|one| self.matches(one, side)));
        let expected = listed || self.justification.is_some();
        let contention = contention.filter(|contention| contention.led_to(self.from));
        let (verdict, cause, why) = if expects.is_none() {
            (Verdict::Skipped, None, "the record does not say whether the suite expected this change")
        } else if expected {
            (Verdict::Pass, None, self.justification.filter(|_| !listed).unwrap_or("expected"))
        } else if let Some(contention) = contention {
            (Verdict::Inconclusive, Some(Cause::Spoiled), contention.description.as_str())
        } else if side == Side::Target {
            let why =
                "no fault targeted this component, and the suite does not list the change under `expects`";
            (Verdict::Fail, Some(Cause::Finding), why)
        } else {
            let why = "no fault targeted the node, and the suite does not list the change under `expects`";
            (Verdict::Fail, Some(Cause::Finding), why)
        };
        let detail = format!("{}; {why}", self.description);
        let ObservedChange { change, who, from, to, .. } = self;
        SideEffect { change, who, side, from, to, expected, verdict, cause, detail }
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

/// Whether a fault on `node` has an effect that matches the predicate.
fn is_targeted(timeline: &Timeline, node: &str, effect: impl Fn(&Effect) -> bool) -> bool {
    timeline.faults().any(|(number, step, trace)| {
        let is_matched =
            || timeline.requests.hits.iter().any(|(_, hit)| hit.step == number && hit.by.node == node);
        let is_target = |trace: &StepTrace| trace.targets.iter().any(|target| target == node) || is_matched();
        // A declared effect applies to the entire cluster.
        let is_declared = |one: &Effect| matches!(one, Effect::Declared(_));
        trace.is_some_and(|trace| step.has(|one| effect(one) && (is_target(trace) || is_declared(one))))
    })
}

/// Formats a time, for example `3.2 s after the fault`. In a plan without faults, `fault` is the start of
/// observation.
fn after(timeline: &Timeline, at: Offset, fault: BoundedTime) -> String {
    let what = if timeline.fault().is_some() { "the fault" } else { "the start of observation" };
    format!("{} after {what}", Span(at.since(fault.at)))
}

/// Nodes that became not ready, although no fault targeted their kubelet or its dependencies.
fn nodes(timeline: &Timeline, fault: BoundedTime) -> Vec<ObservedChange> {
    let depends =
        [Process::Kubelet, Process::Containerd, Process::KubeApiserver, Process::Etcd].map(Process::program);
    let hits = |effect: &Effect| depends.iter().any(|program| effect.hits(program));
    let lists = node_lists(timeline);
    let old_state = acts_on_old_state(timeline, fault);
    let is_operation = timeline.has_operation();
    let targets = timeline.targets();
    let mut all = Vec::new();
    for node in timeline.nodes.iter().filter(|node| !is_targeted(timeline, node, hits)) {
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
                || "and had not recovered when observation ended".to_owned(),
                |to| format!("and recovered {} later", Span(to.since(from))),
            );
            let description =
                format!("node {node} became not ready {} {lasted}", after(timeline, from, fault));
            let is_brief = to.is_some_and(|to| to.since(from) <= REPORTED);
            let justification = if is_operation && timeline.control_planes.contains(node) {
                Some("the vendor operation may restart the node")
            } else if has_left && to.is_none() && !is_operation && !targets.contains(node) {
                // An autoscaler may have removed the node. This invalidates the result, but a retry may reach
                // a verdict.
                Some("the node was removed from the cluster")
            } else {
                let thawed = old_state.as_ref().filter(|window| is_brief && window.contains(&from));
                thawed
                    .map(|_| "kube-controller-manager resumed from its freeze with stale node heartbeats")
                    .or_else(|| by_design::missed_heartbeats(timeline, from).filter(|_| is_brief))
            };
            ObservedChange {
                to,
                justification,
                ..ObservedChange::new(Change::NodeNotReady, node, node, from, description)
            }
        }));
    }
    all
}

/// Leases that changed their holder, although no fault targeted the previous holder.
fn lease_moves(timeline: &Timeline, fault: BoundedTime) -> Vec<ObservedChange> {
    let mut all = Vec::new();
    for (name, series) in leases(timeline) {
        let (mut last, mut moved): (Option<&str>, _) = (None, Offset::default());
        for (sent, done, holder) in lease_holders(series).filter(|(.., holder)| !holder.is_empty()) {
            if last.is_some_and(|before| before != holder) {
                // A request that was sent before the last change was observed may return the previous holder.
                if sent < moved {
                    continue;
                }
                moved = done;
            }
            let before = last.replace(holder).filter(|before| *before != holder && done > fault.low);
            let Some(before) = before.map(holder_node) else { continue };
            if !is_targeted(timeline, before, |effect| effect.hits(name)) {
                let now = holder_node(holder);
                let after = after(timeline, done, fault);
                let description = if now == before {
                    format!("another instance on {now} acquired the Lease {name} {after}")
                } else {
                    format!("the Lease {name} moved from {before} to {now} {after}")
                };
                let justification = by_design::lost_lease(timeline, name, before, Some(done));
                all.push(ObservedChange {
                    justification,
                    ..ObservedChange::new(Change::LeaseMoves, name, before, done, description)
                });
            }
        }
    }
    all
}

/// etcd elections that happened although no fault targeted the leader. Ignores late responses with an earlier
/// term.
fn elections(timeline: &Timeline, fault: BoundedTime) -> Vec<ObservedChange> {
    let nodes = member_nodes(timeline);
    let mut leaders: Vec<(Offset, &str, u64)> = members(timeline)
        .flat_map(|(_, series)| responses(series))
        .filter_map(|(_, done, response)| match response {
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
        if !is_targeted(timeline, before, |effect| effect.hits(Process::Etcd.program())) {
            let now = member_node(&nodes, leader);
            let after = after(timeline, at, fault);
            let description = format!(
                "etcd elected {now} as leader (term {term}) {after}; the previous leader was {before} \
                 (term {last})"
            );
            let justification = by_design::election(timeline, at);
            all.push(ObservedChange {
                justification,
                ..ObservedChange::new(Change::LeaderMoves, before, before, at, description)
            });
        }
    }
    all
}

/// Untargeted containers that restarted. The sources are the process start times in the metrics, the restart
/// counts of the canary pods, and the container IDs before and after the fault.
fn restarts(timeline: &Timeline, fault: BoundedTime) -> Vec<ObservedChange> {
    let restart = |container: &str, node: &str, at: Offset, description: String| {
        let who = format!("{container} on {node}");
        let seen = ObservedChange::new(Change::ContainerRestarts, &who, node, at, description);
        let affected = is_targeted(timeline, node, |effect| effect.hits(container));
        (!affected).then(|| ObservedChange {
            container: Some(container.to_owned()),
            justification: by_design::restart(timeline, container, node),
            ..seen
        })
    };
    let mut all: Vec<ObservedChange> = Vec::new();
    for (component, node, at) in readings::restarts(timeline).into_iter().filter(|(.., at)| *at > fault.low) {
        let program = component.process().program();
        let description = format!("{program} on {node} restarted (detected {})", after(timeline, at, fault));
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
                    "pod {} on {node} restarted (detected {})",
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
                let description = format!("container {name} of pod {pod} on {node} was replaced");
                // The default renew deadline is 10 s (`LeaderElectionConfig` in
                // <https://github.com/kubernetes/client-go/blob/v0.34.3/tools/leaderelection/leaderelection.go>),
                // and the last renewal may have been 5 s earlier (the retry period of CSI controllers).
                // kube-vip uses 3 s and 1 s.
                let may_exit = match name.as_str() {
                    "kube-vip" => silence.as_secs() >= 2,
                    // `by_design` covers the core components, and DaemonSet pods hold no Lease.
                    other => silence.as_secs() >= 5 && !CONTAINERS.contains(&other) && !is_everywhere(other),
                };
                let justification = may_exit
                    .then_some("controllers exit if an API outage prevents them from renewing their Leases");
                let seen = restart(name, node, timeline.ended(), description);
                all.extend(seen.map(|seen| ObservedChange {
                    justification: justification.or(seen.justification),
                    ..seen
                }));
            }
        }
    }
    all
}

/// The longest write outage of any API server or of the load balancer.
fn longest_without_writes(timeline: &Timeline, fault: BoundedTime) -> Duration {
    let writes = |series: &&Series| matches!(series.stream.observation, Observation::ApiWrite { .. });
    let all = timeline.series.iter().filter(writes);
    all.map(|series| longest_since(&series.attempts, fault.low, timeline.ended())).max().unwrap_or_default()
}
