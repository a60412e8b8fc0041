//! Finds the periods in which recoup could not observe the state.

use recoup_model::{
    history::{Resource, WatchTarget},
    result::HistoryGap,
    state::canaries::NAMESPACES,
    time::Offset,
};

use super::{RULES, history::INSPECTION_LIFETIME, ruling::StateJudge};
use crate::analysis::timeline::Timeline;

/// Whether the verdict depends on a watch.
fn is_needed(timeline: &Timeline, target: &WatchTarget) -> bool {
    let checks = &timeline.plan.state;
    let is_own =
        target.namespace.as_deref().is_none_or(|name| name == "kube-system" || NAMESPACES.contains(&name));
    let mut named = RULES.iter().filter(|rule| checks.rules.contains(&rule.name));
    checks.strict
        || (!checks.canaries.is_empty() && is_own)
        || named.any(|rule| rule.reads.contains(&target.resource))
}

/// Describes a watch or node inspection that the verdict needs, but that is unavailable at the time `at`.
pub(super) fn unobserved(timeline: &Timeline, at: Offset) -> Option<String> {
    let needed = timeline.history.gaps.iter().filter(|(target, _)| is_needed(timeline, target));
    let open = needed.filter_map(|(target, gaps)| {
        let gap = gaps.iter().find(|gap| gap.overlaps(at, at))?;
        Some(format!("recoup cannot watch {target}: {}", gap.reason))
    });
    let silent = timeline.history.inspections.iter().filter_map(|(node, all)| {
        all.last()
            .filter(|(latest, _)| at.since(*latest) > INSPECTION_LIFETIME)
            .map(|_| format!("recoup cannot inspect the canaries on {node}"))
    });
    open.chain(silent).next()
}

/// A gap in the watch of pods that no fault explains. It may hide the transitions that the experiment looks for.
pub(super) fn unexplained(judge: &StateJudge<'_>) -> Option<String> {
    let StateJudge { cx, timeline, .. } = judge;
    let mut watches =
        cx.gaps.iter().filter(|(target, _)| target.resource == Resource::Pod && is_needed(timeline, target));
    watches.find_map(|(target, gaps)| {
        let gap = gaps
            .iter()
            .find(|gap| gap.overlaps(cx.baseline_end, cx.ended) && judge.cause_of(gap).is_none())?;
        Some(format!("the watch of {target} was interrupted, so transitions may be missing: {}", gap.reason))
    })
}

/// The gaps after the first list. Overlapping gaps of several watches are merged.
pub(super) fn merged(timeline: &Timeline) -> Vec<HistoryGap> {
    let mut all = Vec::from_iter(
        timeline.history.gaps.iter().flat_map(|(target, gaps)| gaps.iter().map(move |gap| (target, gap))),
    );
    all.retain(|(_, gap)| !gap.reason.is_empty() && gap.to.is_none_or(|to| to > timeline.started()));
    all.sort_by_key(|(_, gap)| (gap.to.is_none(), gap.from));
    let mut merged: Vec<HistoryGap> = Vec::new();
    for (target, gap) in all {
        let watch = target.to_string();
        match merged
            .last_mut()
            .filter(|last| last.to.is_none() || (gap.to.is_some() && last.to >= Some(gap.from)))
        {
            Some(last) => {
                last.to = last.to.max(gap.to);
                last.watches.extend((!last.watches.contains(&watch)).then_some(watch));
            }
            None => merged.push(HistoryGap {
                watches: vec![watch],
                from: gap.from.max(timeline.started()),
                to: gap.to,
                reason: gap.reason.clone(),
            }),
        }
    }
    merged
}
