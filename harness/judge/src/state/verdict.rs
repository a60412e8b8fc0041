//! Applies all rules, and decides what their findings mean for the experiment.

use std::collections::BTreeSet;

use recoup_model::{
    history::{Ownership, Resource, WatchTarget},
    result::{
        AssertionResult, HistoryGap, Party, Reason, ReasonKind, StateResult, StateRow, Verdict, Violation,
    },
    state::canaries::NAMESPACES,
    time::Offset,
    trials::repetition::group,
};

use super::{
    RULES,
    convergence::Sampler,
    faults::ActiveFault,
    history::INSPECTION_LIFETIME,
    known_issues::{self, Match},
    rule::{Check, Context, Finding, Rule, SKEW},
    transitions,
};
use crate::{analysis::timeline::Timeline, contention::Contention, outcome::AssertionOutcome, parties};

/// The judgement of the state.
#[derive(Default)]
pub(crate) struct Judgement {
    /// `None` if the record has no history.
    pub result: Option<StateResult>,
    /// The conditions on which the verdict depends.
    pub reasons: Vec<Reason>,
    /// The timeline rows of the objects that violate a rule.
    pub rows: Vec<StateRow>,
}

/// Whether a finding fails the experiment, unless it is a known issue.
pub(super) fn is_enforced(cx: &Context<'_>, rule: &Rule, finding: &Finding<'_>) -> bool {
    let checks = &cx.timeline.plan.state;
    let is_own = cx.has_canaries() && finding.track.meta().ownership() != Ownership::Other;
    checks.strict || is_own || checks.rules.contains(&rule.name)
}

/// Whether the verdict depends on a watch.
fn is_needed(cx: &Context<'_>, target: &WatchTarget) -> bool {
    let checks = &cx.timeline.plan.state;
    let is_own =
        target.namespace.as_deref().is_none_or(|name| name == "kube-system" || NAMESPACES.contains(&name));
    let mut named = RULES.iter().filter(|rule| checks.rules.contains(&rule.name));
    checks.strict || (cx.has_canaries() && is_own) || named.any(|rule| rule.reads.contains(&target.resource))
}

/// Describes a watch or node inspection that the verdict needs, but that is unavailable at the time `at`.
pub(super) fn unobserved(cx: &Context<'_>, at: Offset) -> Option<String> {
    let needed = cx.gaps.iter().filter(|(target, _)| is_needed(cx, target));
    let open = needed.filter_map(|(target, gaps)| {
        let gap = gaps.iter().find(|gap| gap.from <= at && gap.to.is_none_or(|to| to > at))?;
        Some(format!("recoup cannot watch {target}: {}", gap.reason))
    });
    let silent = cx.inspections.iter().filter_map(|(node, all)| {
        all.last()
            .filter(|(latest, _)| at.since(*latest) > INSPECTION_LIFETIME)
            .map(|_| format!("recoup cannot inspect the canaries on {node}"))
    });
    open.chain(silent).next()
}

/// A gap in the watch of pods that no fault explains. It may hide the transitions that the experiment looks for.
fn unexplained_gap(cx: &Context<'_>) -> Option<String> {
    let first_fault = cx.faults.first()?.from;
    let mut watches =
        cx.gaps.iter().filter(|(target, _)| target.resource == Resource::Pod && is_needed(cx, target));
    watches.find_map(|(target, gaps)| {
        let gap = gaps.iter().find(|gap| {
            gap.to
                .is_some_and(|to| to > first_fault && !cx.faults_before(to).any(ActiveFault::may_affect_api))
        })?;
        Some(format!("the watch of {target} was interrupted, so transitions may be missing: {}", gap.reason))
    })
}

/// The violations of a rule, and the differences that have neither converged nor become overdue.
fn apply<'h>(cx: &Context<'h>, rule: &Rule) -> (Vec<Finding<'h>>, Vec<Finding<'h>>) {
    let is_certain = |finding: &Finding<'_>| {
        let (from, to) = (finding.at.minus(SKEW), finding.at.plus(SKEW));
        let is_synced =
            |resource: &Resource| cx.is_synced(*resource, &finding.track.meta().namespace, from, to);
        let is_comparable =
            rule.reads.len() == 1 || (to <= cx.timeline.span.1 && rule.reads.iter().all(is_synced));
        // After a restore, objects and the caches of components disagree until they have converged.
        is_comparable && !cx.faults_before(finding.at).any(ActiveFault::may_roll_back)
    };
    let (mut violations, mut pending) = (Vec::new(), Vec::new());
    for check in rule.checks {
        match check {
            Check::Never(find) => {
                violations
                    .extend(find(cx).into_iter().filter(|one| rule.judges(cx, one.track) && is_certain(one)));
            }
            Check::Converges(convergence) => {
                let differences =
                    Sampler::new(cx, rule, convergence).judge(cx.timeline.started(), cx.timeline.ended());
                violations.extend(differences.overdue);
                pending.extend(differences.pending);
            }
        }
    }
    // Canaries come first, because they are the same in every run.
    violations.sort_by_key(|one| (one.track.meta().ownership() != Ownership::Canary, one.at));
    (violations, pending)
}

fn violation(cx: &Context<'_>, rule: &Rule, matched: Match<'_>, findings: &[&Finding<'_>]) -> Violation {
    let first = findings[0];
    let object = first.track.meta().title();
    let others: BTreeSet<String> = findings.iter().map(|one| one.track.meta().title()).collect();
    let is_tolerated = matches!(matched, Match::Known(_)) && !cx.timeline.plan.state.strict;
    Violation {
        rule: rule.name,
        level: rule.level,
        source: rule.source.to_owned(),
        symptom: first.symptom.to_owned(),
        other_objects: others.into_iter().filter(|other| *other != object).collect(),
        object,
        at: first.at,
        message: first.message.clone(),
        fails: is_enforced(cx, rule, first) && !is_tolerated,
        known_issue: if let Match::Known(issue) = matched { Some(issue.into()) } else { None },
        regression_of: if let Match::OtherVersion(issue) = matched { Some(issue.into()) } else { None },
        transitions: transitions::around(cx, first),
    }
}

/// The gaps after the first list. Overlapping gaps of several watches are merged.
fn gaps(cx: &Context<'_>) -> Vec<HistoryGap> {
    let mut all =
        Vec::from_iter(cx.gaps.iter().flat_map(|(target, gaps)| gaps.iter().map(move |gap| (target, gap))));
    all.retain(|(_, gap)| !gap.reason.is_empty() && gap.to.is_none_or(|to| to > cx.timeline.started()));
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
                from: gap.from.max(cx.timeline.started()),
                to: gap.to,
                reason: gap.reason.clone(),
            }),
        }
    }
    merged
}

/// Judges the history of an experiment.
pub(crate) fn judge(timeline: &Timeline, contention: Option<&Contention>) -> Judgement {
    let cx = Context::new(timeline, contention);
    let checks = &timeline.plan.state;
    let party: Option<Party> = parties::cluster(&timeline.plan);
    let reason = |condition: AssertionResult| condition.reason().against(party);
    let unknown = |subject: String, why: String| {
        reason(AssertionOutcome::unknown(why).named(ReasonKind::State.of(subject)))
    };
    let mut judgement = Judgement::default();
    if cx.gaps.is_empty() {
        let missing = || unknown(String::new(), "the record has no history of objects".to_owned());
        judgement.reasons.extend(checks.is_enforced().then(missing));
        return judgement;
    }
    let mut result = StateResult {
        enforced: checks.is_enforced(),
        objects: cx.tracks.len(),
        gaps: gaps(&cx),
        ..StateResult::default()
    };
    for rule in RULES {
        let name = rule.name.to_string();
        if !rule.applies(&cx) {
            let needs = rule.requirement().map(|what| format!(", and {what}")).unwrap_or_default();
            let why =
                format!("nothing was checked, because the rule needs {}{needs}", rule.reads[0].names().2);
            judgement.reasons.extend(checks.rules.contains(&rule.name).then(|| unknown(name, why)));
            continue;
        }
        result.checked.push(rule.name);
        let (findings, pending) = apply(&cx, rule);
        let keyed = findings.iter().map(|one| {
            let matched = known_issues::find(&cx, rule.name, one);
            // A known issue is listed once. Other violations may fail for a canary, but not for the user's objects.
            let is_enforced = !matches!(matched, Match::Known(_)) && is_enforced(&cx, rule, one);
            ((one.symptom, matched, is_enforced), one)
        });
        for ((_, matched, _), alike) in group(keyed) {
            result.violations.push(violation(&cx, rule, matched, &alike));
            let row = transitions::timeline_row(&cx, alike[0].track);
            judgement.rows.extend((!judgement.rows.contains(&row)).then_some(row));
        }
        // An observation stops at a fixed time, when a live cluster always has some changes in progress.
        if let Some(open) = pending.iter().find(|one| is_enforced(&cx, rule, one) && !cx.is_observation()) {
            let object = open.track.meta().title();
            judgement.reasons.push(unknown(
                name,
                format!("the experiment ended before {object} converged: {}", open.message),
            ));
        }
    }
    let blind = unobserved(&cx, timeline.ended()).or_else(|| unexplained_gap(&cx));
    judgement.reasons.extend(blind.map(|why| unknown(String::new(), why)));
    if judgement.reasons.is_empty() && timeline.aborted.is_none() && timeline.undo().is_some() {
        result.not_reproduced = known_issues::not_reproduced(&cx, &result.checked, &result.violations);
    }
    result.violations.sort_by_key(|one| (!one.fails, one.known_issue.is_some(), one.at));
    let failures = result.violations.iter().filter(|one| one.fails);
    judgement.reasons.splice(
        ..0,
        failures.map(|one| ReasonKind::State.of(one.rule.to_string()).failed(one.describe()).against(party)),
    );
    if result.enforced && judgement.reasons.is_empty() {
        judgement
            .reasons
            .push(ReasonKind::State.of("").reason(Verdict::Pass, None, "no rule failed").against(party));
    }
    Judgement { result: Some(result), ..judgement }
}
