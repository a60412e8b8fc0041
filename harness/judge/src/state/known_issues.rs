//! Matches violations with known issues.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use recoup_model::{
    action::Process,
    canary::ContainerEvent,
    history::{Pod, Resource},
    plan::selects,
    result::{IssueRef, Violation},
    state::{
        RuleName,
        known_issues::{DEFAULT_WITHIN, KnownIssue, Trigger},
        version::Version,
    },
    time::Offset,
};

use super::{case::Case, context::SKEW, history::History};
use crate::{
    analysis::timeline::Timeline,
    impacts::{Component, ImpactType, Impacts, Subject, runs_on_each_node},
};

/// How a violation relates to the known issues.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Match<'h> {
    /// The violation matches this issue.
    Known(&'h KnownIssue),
    /// The violation matches this issue, but the issue should not affect this Kubernetes version.
    OtherVersion(&'h KnownIssue),
    Unknown,
}

impl Match<'_> {
    /// Whether the case may still last too long for its known issue.
    pub fn is_provisional(self, case: &Case<'_>) -> bool {
        matches!(self, Match::Known(issue) if issue.max_duration.is_some()) && case.until.is_none()
    }
}

/// A violation with its times.
pub(super) struct Occurrence<'a> {
    pub rule: RuleName,
    pub case: &'a Case<'a>,
    /// The earliest time at which the violation may have begun.
    pub earliest: Offset,
    /// How long the violation has lasted while the responsible components could work.
    pub lasted: Duration,
}

pub(super) fn find<'h>(
    timeline: &'h Timeline,
    impacts: &Impacts<'_>,
    occurrence: &Occurrence<'_>,
) -> Match<'h> {
    let case = occurrence.case;
    let object = case.track.meta().title();
    let mut matched = Match::Unknown;
    let mut ruled_out: Vec<&String> = Vec::new();
    for issue in &timeline.plan.state.known_issues {
        let within = issue.within.unwrap_or(DEFAULT_WITHIN).0;
        let is_similar = issue.rule == occurrence.rule
            && issue.symptom.as_ref().is_none_or(|symptom| symptom == case.symptom)
            && issue.affects(&object)
            && !ruled_out.contains(&&issue.id);
        if !is_similar {
            continue;
        }
        let is_recent = |(from, to): &(Offset, Offset)| {
            *from <= case.at.plus(SKEW) && occurrence.earliest <= to.plus(within)
        };
        let is_in_limits = issue.max_duration.is_none_or(|limit| occurrence.lasted <= limit.0)
            && issue
                .trigger
                .iter()
                .all(|trigger| periods(timeline, impacts, trigger, case).iter().any(is_recent));
        if !is_in_limits {
            // An entry for certain objects takes precedence over later entries of the same issue.
            ruled_out.extend(issue.object.as_ref().map(|_| &issue.id));
        } else if version(timeline, issue, case).is_some_and(|version| issue.versions.contains(version)) {
            return Match::Known(issue);
        } else if matched == Match::Unknown {
            matched = Match::OtherVersion(issue);
        }
    }
    matched
}

/// When a trigger has occurred for the object of a case.
fn periods(
    timeline: &Timeline,
    impacts: &Impacts<'_>,
    trigger: &Trigger,
    case: &Case<'_>,
) -> Vec<(Offset, Offset)> {
    let (subject, impact_type) = match *trigger {
        Trigger::RequestFault(ref kind) => {
            let matches = timeline
                .requests
                .hits
                .iter()
                .filter(|(_, hit)| hit.request.iter().any(|request| request.kind() == *kind));
            // The state may have begun to differ before the component sent the request that should correct it.
            return matches
                .filter_map(|(at, hit)| Some((timeline.steps.get(&hit.step)?.started, *at)))
                .collect();
        }
        Trigger::Restart(process) => (Subject::processes(&[process], case.node), ImpactType::Restart),
        Trigger::StaleCache(process) => (Subject::processes(&[process], case.node), ImpactType::StaleCache),
        Trigger::NodeReboot => (Subject::new(Component::Node, case.node), ImpactType::Restart),
        Trigger::ContainerRestart => return container_restarts(&timeline.history, case),
        Trigger::Recreated => return recreations(&timeline.history, case),
        Trigger::PodMoved => return moved_pods(&timeline.history, impacts, case.at),
    };
    let mut causes = impacts.on(&subject, &[impact_type]);
    // recoup cannot see what happens during a vendor operation or an observation.
    causes.extend(impacts.on(&Subject::new(Component::Objects, ""), &[ImpactType::UnseenRollback]));
    // A component that has restarted since the fault has a new cache.
    if impact_type == ImpactType::StaleCache && case.exited_process().is_some() {
        let restarts = container_restarts(&timeline.history, case);
        causes.retain(|cause| !restarts.iter().any(|(at, _)| (cause.ended..case.at).contains(at)));
    }
    causes.iter().map(|impact| (impact.from, impact.ended)).collect()
}

fn recreations(history: &History, case: &Case<'_>) -> Vec<(Offset, Offset)> {
    let object = case.track.meta();
    let namesakes = history.tracks_of(object.resource).filter(|track| track.meta().title() == object.title());
    namesakes.skip(1).map(|track| (track.versions[0].at, track.versions[0].at)).collect()
}

fn container_restarts(history: &History, case: &Case<'_>) -> Vec<(Offset, Offset)> {
    let count = |pod: &Pod| pod.containers.iter().map(|container| container.restarts).sum::<u32>();
    let pairs = case.track.all::<Pod>().zip(case.track.all::<Pod>().skip(1));
    let reported = pairs.filter(|(before, after)| count(after) > count(before)).map(|(_, after)| after.at);
    // The journal also has the restarts that the kubelet could not report in time.
    let mut started: BTreeSet<&str> = BTreeSet::new();
    let journal = case.track.all::<Pod>().take(1).flat_map(|pod| history.journal(pod));
    let logged = journal
        .filter(|entry| entry.event == ContainerEvent::Started && !started.insert(&entry.source.container));
    reported.chain(logged.map(|entry| entry.at)).map(|at| (at, at)).collect()
}

/// A component with a stale cache learns of a move only after its fault. A replacement that is still
/// unscheduled at the time `at` has also left its node.
fn moved_pods(history: &History, impacts: &Impacts<'_>, at: Offset) -> Vec<(Offset, Offset)> {
    let mut nodes: BTreeMap<String, &str> = BTreeMap::new();
    let placements = history.tracks_of(Resource::Pod).filter_map(|track| {
        let unscheduled = track.at::<Pod>(at).filter(|pod| pod.node.is_empty());
        unscheduled.or_else(|| track.all::<Pod>().find(|pod| !pod.node.is_empty()))
    });
    let moved = placements.filter(|pod| {
        nodes.insert(pod.meta.title(), &pod.fields.node).is_some_and(|earlier| earlier != pod.node)
    });
    let clients = Subject::processes(&Process::ALL, "");
    let noticed = |at: Offset| {
        impacts.covering(&clients, &[ImpactType::StaleCache], at, at).map_or(at, |stale| stale.ended.max(at))
    };
    moved.map(|pod| (pod.at, noticed(pod.at))).collect()
}

/// The Kubernetes version to compare with the issue. This is the kubelet's version if only node faults
/// trigger the issue, because a node may be older than the control plane.
fn version(timeline: &Timeline, issue: &KnownIssue, case: &Case<'_>) -> Option<Version> {
    let is_of_node = |trigger: &Trigger| match trigger {
        Trigger::NodeReboot | Trigger::ContainerRestart => true,
        Trigger::PodMoved | Trigger::Recreated | Trigger::RequestFault(_) => false,
        Trigger::Restart(process) | Trigger::StaleCache(process) => runs_on_each_node(*process),
    };
    let node = timeline
        .history
        .node(case.node, case.at)
        .filter(|_| !issue.trigger.is_empty() && issue.trigger.iter().all(is_of_node));
    node.and_then(|node| node.kubelet_version.parse().ok()).or_else(|| timeline.kubernetes.parse().ok())
}

/// The issues that this experiment should have shown on this version, but did not.
pub(super) fn not_reproduced(
    timeline: &Timeline,
    checked: &[RuleName],
    violations: &[Violation],
) -> Vec<IssueRef> {
    let plan = &timeline.plan;
    let Ok(version) = timeline.kubernetes.parse::<Version>() else { return Vec::new() };
    let is_missing = |issue: &&KnownIssue| {
        issue.reproduced_by.iter().any(|id| selects(id, &plan.id))
            && issue.versions.contains(version)
            && checked.contains(&issue.rule)
            && !violations.iter().filter_map(|one| one.known_issue.as_ref()).any(|seen| seen.id == issue.id)
    };
    plan.state.known_issues.iter().filter(is_missing).map(IssueRef::from).collect()
}
