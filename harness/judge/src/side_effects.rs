//! Finds side effects: changes of nodes, Leases, etcd members and containers that no fault targeted.
//!
//! A change that the table of impacts declares is not reported. A change that another impact covers is reported as
//! expected. Any other change after the first injection fails the experiment.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::{
    action::Process,
    cluster::observation::{ContainerState, Observed, holder_node},
    result::{Cause, Change, SideEffect, Verdict},
    suite::{CONTAINERS, Side},
    time::{Offset, Span},
};

use crate::{
    analysis::{
        metrics::readings,
        states::{
            lease_holders, leases, member_node, member_nodes, members, node_lists, pod_lists, renewals,
        },
        timeline::{BoundedTime, Timeline, responses},
    },
    host::Failure,
    impacts::{Component, ImpactType, Impacts, Origin, STATUS_REPORT, Subject},
};

/// How far back a delay counts as a possible cause of a side effect. This exceeds both a node's grace period and a
/// Lease's duration.
const LEAD: Duration = Duration::from_secs(60);
/// No timer of Kubernetes expires after a shorter delay, except that of an etcd election.
const SHORTEST_DELAY: Duration = Duration::from_secs(9);
/// An etcd member starts an election after at most twice its `--election-timeout` of 1 s without a heartbeat. See
/// <https://etcd.io/docs/v3.6/tuning/#time-parameters>.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(2);

/// An observed change, before it is compared with the impacts.
struct ObservedChange<'t> {
    change: Change,
    who: String,
    node: String,
    subject: Subject<'t>,
    time: BoundedTime,
    /// When a node was ready again.
    to: Option<Offset>,
    description: String,
}

/// All side effects after the first injection, in chronological order.
pub(crate) fn side_effects(timeline: &Timeline, impacts: &Impacts<'_>) -> Vec<(SideEffect, Failure)> {
    // A plan without faults and without `expects` does not judge side effects.
    let observation = timeline.observation().filter(|_| timeline.plan.expects.is_some());
    let Some(fault) = timeline.fault().or(observation) else { return Vec::new() };
    let mut seen = nodes(timeline, fault);
    seen.extend(lease_moves(timeline, fault));
    seen.extend(elections(timeline, fault));
    seen.extend(restarts(timeline, impacts, fault));
    seen.sort_by_key(|change| change.time.at);
    let judged = seen.into_iter().filter_map(|change| {
        let failure: Failure = change.failure(timeline, fault);
        Some((change.judge(timeline, impacts)?, failure))
    });
    judged.collect()
}

impl<'t> ObservedChange<'t> {
    /// The delays that can cause this change. Each change follows the expiry of a timer, such as a grace period.
    fn failure(&self, timeline: &Timeline, fault: BoundedTime) -> Failure {
        let BoundedTime { low, at } = self.time;
        let from: Offset = at.minus(LEAD).max(fault.low);
        let mut causes = vec![Failure::delayed_by((at.since(from) / 2).max(SHORTEST_DELAY), (from, at))];
        if self.change == Change::LeaderMoves {
            causes.push(Failure::delayed_by(Duration::ZERO, (low.minus(ELECTION_TIMEOUT), at)));
        }
        let leaders = [Process::KubeControllerManager, Process::KubeScheduler]
            .into_iter()
            .filter(|process| self.subject.includes(Component::Process(*process)));
        causes.extend(leaders.map(|process| Failure::of_leader(timeline, process, at)));
        Failure::AnyOf(causes)
    }

    fn new(
        change: Change,
        who: &str,
        node: &str,
        subject: Subject<'t>,
        time: BoundedTime,
        description: String,
    ) -> ObservedChange<'t> {
        ObservedChange {
            change,
            who: who.to_owned(),
            node: node.to_owned(),
            subject,
            time,
            to: None,
            description,
        }
    }

    /// The origin of the impact that covers the change.
    fn origin(&self, impacts: &Impacts<'_>) -> Option<Origin> {
        use ImpactType::{BrieflyNotReady, LeaderChange, MissedHeartbeats, NotReady, Restart};
        let is_brief = self.to.is_some_and(|to| to.since(self.time.at) <= STATUS_REPORT);
        let types: &[ImpactType] = match self.change {
            Change::NodeNotReady if is_brief => &[NotReady, MissedHeartbeats, BrieflyNotReady],
            Change::NodeNotReady => &[NotReady, MissedHeartbeats],
            Change::LeaseMoves | Change::LeaderMoves => &[LeaderChange],
            Change::ContainerRestarts => &[Restart],
        };
        impacts.covering(&self.subject, types, self.time.low, self.time.at).map(|impact| impact.origin)
    }

    fn judge(self, timeline: &Timeline, impacts: &Impacts<'_>) -> Option<SideEffect> {
        let side = if timeline.targets().contains(&self.node) { Side::Target } else { Side::Others };
        let justification = match self.origin(impacts) {
            Some(Origin::Step(_)) => return None,
            Some(Origin::Expected) => Some("expected"),
            Some(Origin::Consequence(_, reason)) => Some(reason),
            Some(Origin::KnownIssue) => Some("the component exited because of a known issue"),
            // An autoscaler may have removed the node. This invalidates the result, but a retry may reach a verdict.
            None if side == Side::Others && self.is_removal(timeline) => {
                Some("the node was removed from the cluster")
            }
            Some(Origin::Observation) | None => None,
        };
        let (verdict, cause, why) = if timeline.plan.expects.is_none() {
            (Verdict::Skipped, None, "the record does not say whether the suite expected this change")
        } else if let Some(justification) = justification {
            (Verdict::Pass, None, justification)
        } else {
            (
                Verdict::Fail,
                Some(Cause::Finding),
                "no fault explains the change, and the suite does not list it under `expects`",
            )
        };
        let detail = format!("{}; {why}", self.description);
        let ObservedChange { change, who, time, to, .. } = self;
        Some(SideEffect {
            change,
            who,
            side,
            from: time.at,
            to,
            expected: justification.is_some(),
            verdict,
            cause,
            detail,
        })
    }

    fn is_removal(&self, timeline: &Timeline) -> bool {
        self.change == Change::NodeNotReady
            && self.to.is_none()
            && !timeline.plan.has_operation()
            && node_lists(timeline)
                .last()
                .is_some_and(|(.., list)| list.iter().all(|state| state.name != self.node))
    }
}

/// Formats a time, for example `3.2 s after the fault`. In a plan without faults, `fault` is the start of
/// observation.
fn after(timeline: &Timeline, at: Offset, fault: BoundedTime) -> String {
    let what = if timeline.fault().is_some() { "the fault" } else { "the start of observation" };
    format!("{} after {what}", Span(at.since(fault.at)))
}

/// Nodes that became not ready.
fn nodes(timeline: &Timeline, fault: BoundedTime) -> Vec<ObservedChange<'_>> {
    let lists = node_lists(timeline);
    let mut all = Vec::new();
    for node in &timeline.nodes {
        let states = lists.iter().filter(|(_, done, _)| *done > fault.low);
        let states = states.filter_map(|(_, done, list)| {
            Some((*done, list.iter().find(|state| state.name == *node)?.ready == "True"))
        });
        let mut spans: Vec<(BoundedTime, Option<Offset>)> = Vec::new();
        let mut low = fault.low;
        for (at, ready) in states {
            match (ready, spans.last_mut().filter(|(_, to)| to.is_none())) {
                (false, None) => spans.push((BoundedTime { low, at }, None)),
                (true, Some((_, to))) => *to = Some(at),
                _ => {}
            }
            low = at;
        }
        all.extend(spans.into_iter().map(|(time, to)| {
            let lasted = to.map_or_else(
                || "and had not recovered when observation ended".to_owned(),
                |to| format!("and recovered {} later", Span(to.since(time.at))),
            );
            let description =
                format!("node {node} became not ready {} {lasted}", after(timeline, time.at, fault));
            let subject = Subject::new(Component::Node, node);
            ObservedChange {
                to,
                ..ObservedChange::new(Change::NodeNotReady, node, node, subject, time, description)
            }
        }));
    }
    all
}

/// Leases that changed their holder.
fn lease_moves(timeline: &Timeline, fault: BoundedTime) -> Vec<ObservedChange<'_>> {
    let mut all = Vec::new();
    for (name, series) in leases(timeline) {
        let Some(process) = Process::ALL.into_iter().find(|process| process.is_named(name)) else { continue };
        let renewals = renewals(responses(series));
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
            let Some(before) = before else { continue };
            let Some(renewal) =
                renewals.iter().rfind(|renewal| renewal.holder == before && renewal.first <= done)
            else {
                continue;
            };
            let (before, now) = (holder_node(renewal.holder), holder_node(holder));
            let after = after(timeline, done, fault);
            let description = if now == before {
                format!("another instance on {now} acquired the Lease {name} {after}")
            } else {
                format!("the Lease {name} moved from {before} to {now} {after}")
            };
            let (subject, time) = (
                Subject::new(Component::Process(process), before),
                BoundedTime { low: renewal.first, at: done },
            );
            all.push(ObservedChange::new(Change::LeaseMoves, name, before, subject, time, description));
        }
    }
    all
}

/// etcd elections. Ignores late responses with an earlier term.
fn elections(timeline: &Timeline, fault: BoundedTime) -> Vec<ObservedChange<'_>> {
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
    let mut previous = fault.low;
    for (at, leader, term) in leaders {
        let low = std::mem::replace(&mut previous, at);
        if known.is_some_and(|(_, last)| last >= term) {
            continue;
        }
        let before = known.replace((leader, term)).filter(|_| at > fault.low);
        let Some((before, last)) = before.map(|(before, last)| (member_node(&nodes, before), last)) else {
            continue;
        };
        let now = member_node(&nodes, leader);
        let after = after(timeline, at, fault);
        let description = format!(
            "etcd elected {now} as leader (term {term}) {after}; the previous leader was {before} (term {last})"
        );
        let subject = Subject::new(Component::Process(Process::Etcd), before);
        all.push(ObservedChange::new(
            Change::LeaderMoves,
            before,
            before,
            subject,
            BoundedTime { low, at },
            description,
        ));
    }
    all
}

/// Containers that restarted. The sources are the process start times in the metrics, the restart
/// counts of the echo pods, and the container IDs before and after the fault.
fn restarts<'t>(
    timeline: &'t Timeline,
    impacts: &Impacts<'_>,
    fault: BoundedTime,
) -> Vec<ObservedChange<'t>> {
    let restart =
        |pod: &'t str, container: &'t str, node: &'t str, time: BoundedTime, description: String| {
            let subject = Subject::system_container(pod, container, node);
            ObservedChange::new(
                Change::ContainerRestarts,
                &format!("{container} on {node}"),
                node,
                subject,
                time,
                description,
            )
        };
    let mut all: Vec<ObservedChange<'t>> = Vec::new();
    for (component, node, low, at) in
        readings::restarts(timeline).into_iter().filter(|(.., at)| *at > fault.low)
    {
        let program = component.process().program();
        let description = format!("{program} on {node} restarted (detected {})", after(timeline, at, fault));
        all.push(restart("", program, node, BoundedTime { low, at }, description));
    }
    // The restart count of each pod, when it was first reported, and when the pod was last ready.
    let mut known: BTreeMap<&str, (u32, Offset, Offset)> = BTreeMap::new();
    for (_, at, pods) in pod_lists(timeline) {
        for pod in pods {
            let Some(node) = &pod.node else { continue };
            let (count, since, ready) = known.entry(&pod.name).or_insert((pod.restarts, at, at));
            if pod.restarts > *count && at > fault.low {
                let description =
                    format!("pod {} on {node} restarted (detected {})", pod.name, after(timeline, at, fault));
                let running = impacts.power_off(node, *since, at).map_or(*ready, |off| off.from.min(*ready));
                let time = BoundedTime { low: impacts.earliest(node, running), at };
                all.push(restart(&pod.name, "workload", node, time, description));
            }
            if pod.restarts != *count {
                (*count, *since) = (pod.restarts, at);
            }
            if pod.ready {
                *ready = at;
            }
        }
    }
    let (Some(before), Some(after)) = &timeline.containers else { return all };
    let is_everywhere = |name: &str| {
        timeline
            .nodes
            .iter()
            .all(|node| before.iter().any(|container| container.node == *node && container.name == name))
    };
    for ContainerState { node, pod, name, id } in after {
        let description = format!("container {name} of pod {pod} on {node} was replaced");
        let mut replaced =
            restart(pod, name, node, BoundedTime { low: fault.low, at: timeline.ended() }, description);
        let old = before.iter().find(|old| old.pod == *pod && old.name == *name);
        if old.is_some_and(|old| old.id != *id) && all.iter().all(|known| known.who != replaced.who) {
            if !CONTAINERS.contains(&name.as_str()) && !is_everywhere(name) {
                replaced.subject = replaced.subject.and(Component::AddOnControllers, node);
            }
            all.push(replaced);
        }
    }
    all
}
