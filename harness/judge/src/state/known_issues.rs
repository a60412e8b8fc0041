//! Matches findings with known issues.

use recoup_model::{
    acceptance::selects,
    result::{IssueRef, Violation},
    state::{
        RuleName,
        known_issues::{KnownIssue, Trigger},
        version::Version,
    },
};

use super::{
    faults::is_node_component,
    rule::{Context, Finding, SKEW},
};

/// How a finding relates to the known issues.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Match<'h> {
    /// The finding matches this issue.
    Known(&'h KnownIssue),
    /// The finding matches this issue, but the issue should not affect this Kubernetes version.
    OtherVersion(&'h KnownIssue),
    Unknown,
}

pub(super) fn find<'h>(cx: &Context<'h>, rule: RuleName, finding: &Finding<'_>) -> Match<'h> {
    // recoup cannot see what a provider restarts.
    let are_faults_hidden = cx.is_observation() || cx.timeline.has_operation();
    let has_begun = |trigger: &Trigger| {
        are_faults_hidden
            || cx.faults_before(finding.at.plus(SKEW)).any(|fault| fault.is(*trigger, finding.node))
    };
    let mut similar = cx.timeline.plan.state.known_issues.iter().filter(|issue| {
        issue.rule == rule
            && issue.symptom.as_ref().is_none_or(|symptom| symptom == finding.symptom)
            && issue.trigger.iter().all(has_begun)
    });
    let is_affected =
        |issue: &&KnownIssue| version(cx, issue, finding).is_some_and(|one| issue.versions.contains(one));
    match similar.clone().find(is_affected) {
        Some(issue) => Match::Known(issue),
        None => similar.next().map_or(Match::Unknown, Match::OtherVersion),
    }
}

/// The Kubernetes version to compare with the issue. This is the kubelet's version if only node faults
/// trigger the issue, because a node may be older than the control plane.
fn version(cx: &Context<'_>, issue: &KnownIssue, finding: &Finding<'_>) -> Option<Version> {
    let is_of_node = |trigger: &Trigger| match trigger {
        Trigger::NodeReboot => true,
        Trigger::Restart(process) | Trigger::StaleCache(process) => is_node_component(*process),
    };
    let node = cx
        .node(finding.node, finding.at)
        .filter(|_| !issue.trigger.is_empty() && issue.trigger.iter().all(is_of_node));
    node.and_then(|node| node.kubelet_version.parse().ok()).or_else(|| cx.timeline.kubernetes.parse().ok())
}

/// The issues that this experiment should have shown on this version, but did not.
pub(super) fn not_reproduced(
    cx: &Context<'_>,
    checked: &[RuleName],
    violations: &[Violation],
) -> Vec<IssueRef> {
    let plan = &cx.timeline.plan;
    let Ok(version) = cx.timeline.kubernetes.parse::<Version>() else { return Vec::new() };
    let is_missing = |issue: &&KnownIssue| {
        issue.reproduced_by.iter().any(|id| selects(id, &plan.id))
            && issue.versions.contains(version)
            && checked.contains(&issue.rule)
            && !violations.iter().filter_map(|one| one.known_issue.as_ref()).any(|seen| seen.id == issue.id)
    };
    plan.state.known_issues.iter().filter(is_missing).map(IssueRef::from).collect()
}
