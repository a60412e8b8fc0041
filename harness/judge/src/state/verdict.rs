//! Turns the rulings on all cases into the result and the reasons of an experiment.

use std::collections::{BTreeMap, BTreeSet};

use recoup_model::{
    action::Process,
    history::Ownership,
    result::{
        CaseCounts, ExcusedCases, IssueRef, Reason, ReasonKind, StateResult, StateRow, Verdict, Violation,
    },
    time::Offset,
    trials::repetition::group,
};

use super::{
    RULES,
    case::{Case, Deviation},
    gaps,
    known_issues::{self, Match},
    rule::Rule,
    ruling::{Ruling, StateJudge},
    track::Track,
    transitions,
};
use crate::{
    analysis::timeline::Timeline,
    host::{Attribution, Failure, Host},
    impacts::{ImpactType, Impacts, Origin},
    outcome::AssertionOutcome,
    parties,
};

/// The judgement of the state.
#[derive(Default)]
pub(crate) struct Judgement {
    /// `None` if the record has no history.
    pub result: Option<StateResult>,
    /// The conditions on which the verdict depends.
    pub reasons: Vec<Reason>,
    /// The timeline rows of the objects that violate a rule.
    pub rows: Vec<StateRow>,
    /// The components that have exited because of a known issue, each with its node and the time.
    pub known_exits: Vec<(Process, String, Offset)>,
}

/// Judges the history of an experiment.
pub(crate) fn judge(
    timeline: &Timeline,
    impacts: &Impacts<'_>,
    attribution: &mut Attribution<'_>,
) -> Judgement {
    let judge = StateJudge::new(timeline, impacts, attribution.host, timeline.ended());
    let checks = &timeline.plan.state;
    let party = parties::cluster(&timeline.plan);
    let unknown = |subject: &str, why: String| {
        AssertionOutcome::unknown(why).named(ReasonKind::State.of(subject)).reason().against(party)
    };
    let mut judgement = Judgement::default();
    if judge.cx.gaps.is_empty() {
        judgement.reasons.extend(
            checks.is_enforced().then(|| unknown("", "the record has no history of objects".to_owned())),
        );
        return judgement;
    }
    let mut result = StateResult {
        enforced: checks.is_enforced(),
        objects: judge.cx.tracks.len(),
        gaps: gaps::merged(timeline),
        ..StateResult::default()
    };
    for rule in RULES {
        let mut cases = judge.evaluate(rule, timeline.started());
        // Canaries come first, because they are the same in every run.
        cases.sort_by_key(|(case, _)| (case.track.meta().ownership() != Ownership::Canary, case.at));
        let counts = count(rule, &cases);
        let mut problem = undecided(&judge, rule, &cases);
        if counts.held + counts.violated > 0 {
            result.checked.push(rule.name);
        } else if checks.rules.contains(&rule.name) {
            problem.get_or_insert_with(|| (not_exercised(timeline, rule, counts), Failure::WrongResult));
        }
        let reason = problem.map(|(why, failure)| (unknown(&rule.name.to_string(), why), failure));
        judgement.reasons.extend(reason.map(|reason| attribution.apply(reason)));
        result.cases.push(counts);
        result.excused.extend(excused(timeline, rule, &cases));
        result.violations.extend(judgement.add_violations(&judge, rule, &cases));
    }
    let blind = gaps::unobserved(timeline, timeline.ended()).or_else(|| gaps::unexplained(&judge));
    judgement.reasons.extend(blind.map(|why| unknown("", why)));
    if judgement.reasons.is_empty() && timeline.aborted.is_none() && timeline.undo().is_some() {
        result.not_reproduced = known_issues::not_reproduced(timeline, &result.checked, &result.violations);
    }
    result
        .violations
        .sort_by_key(|violation| (!violation.fails, violation.known_issue.is_some(), violation.at));
    let failures = result.violations.iter().filter(|violation| violation.fails);
    judgement.reasons.splice(
        ..0,
        failures.map(|violation| {
            ReasonKind::State.of(violation.rule.to_string()).failed(violation.describe()).against(party)
        }),
    );
    if result.enforced && judgement.reasons.is_empty() {
        judgement
            .reasons
            .push(ReasonKind::State.of("").reason(Verdict::Pass, None, "no rule failed").against(party));
    }
    Judgement { result: Some(result), ..judgement }
}

/// The violations in a trial that has stopped waiting at the time `now`.
pub(super) fn final_violations(timeline: &Timeline, now: Offset) -> Vec<Violation> {
    let (host, impacts) = (Host::default(), Impacts::of(timeline));
    let mut judge = StateJudge::new(timeline, &impacts, &host, now);
    judge.is_final = true;
    RULES
        .iter()
        .flat_map(|rule| Judgement::default().add_violations(&judge, rule, &judge.evaluate(rule, now)))
        .collect()
}

/// Counts each object once, with its worst ruling.
fn count(rule: &Rule, cases: &[(Case<'_>, Ruling<'_>)]) -> CaseCounts {
    let mut worst: BTreeMap<*const Track, usize> = BTreeMap::new();
    for (case, ruling) in cases {
        let rank = match ruling {
            Ruling::Held => 0,
            // The object has converged in time once its components could work.
            Ruling::Excused(impact)
                if impact.impact_type == ImpactType::Delay && case.deviation != Deviation::Outdated =>
            {
                0
            }
            Ruling::Excused(_) => 1,
            Ruling::Pending | Ruling::Unobserved(_) | Ruling::ExplainedByHost(_) => 2,
            Ruling::Violated(_) => 3,
        };
        worst.entry(case.track).and_modify(|worst| *worst = rank.max(*worst)).or_insert(rank);
    }
    let [held, excused, unobserved, violated] =
        [0, 1, 2, 3].map(|rank| worst.values().filter(|own| **own == rank).count());
    CaseCounts { rule: rule.name, held, excused, unobserved, violated }
}

/// Describes the first enforced case that is neither held, excused nor certainly violated.
fn undecided(
    judge: &StateJudge<'_>,
    rule: &Rule,
    cases: &[(Case<'_>, Ruling<'_>)],
) -> Option<(String, Failure)> {
    cases.iter().filter(|(case, _)| judge.is_enforced(rule, case)).find_map(|(case, ruling)| match ruling {
        Ruling::Unobserved(why) => Some((why.clone(), Failure::WrongResult)),
        Ruling::ExplainedByHost(failure) => Some((case.describe(), failure.clone())),
        // An observation stops at a fixed time, when a live cluster always has some changes in progress.
        _ if judge.needs_time(case, ruling) && !judge.cx.is_observation => {
            let object: String = case.track.meta().title();
            Some((
                format!("the experiment ended before {object} converged: {}", case.message),
                Failure::WrongResult,
            ))
        }
        _ => None,
    })
}

fn not_exercised(timeline: &Timeline, rule: &Rule, counts: CaseCounts) -> String {
    let why = match rule.missing_canary(&timeline.plan.state) {
        Some(missing) => missing,
        None if counts.excused > 0 => "the faults excuse all its cases".to_owned(),
        None => {
            let requirement = rule.requirement().map(|what| format!(" (with {what})")).unwrap_or_default();
            format!(
                "it needs {}{requirement}; add that to the experiment, or remove the rule from `rules`",
                rule.case
            )
        }
    };
    format!("not exercised, because {why}")
}

/// The names of the objects, without duplicates.
fn objects(cases: &[&Case<'_>]) -> Vec<String> {
    let mut seen: BTreeSet<String> = BTreeSet::new();
    cases.iter().map(|case| case.track.meta().title()).filter(|title| seen.insert(title.clone())).collect()
}

fn excused(timeline: &Timeline, rule: &Rule, cases: &[(Case<'_>, Ruling<'_>)]) -> Vec<ExcusedCases> {
    let keyed = cases.iter().filter_map(|(case, ruling)| {
        let Ruling::Excused(impact) = ruling else { return None };
        let cause = match impact.origin {
            Origin::Step(number) | Origin::Consequence(number, _) => {
                format!("step {number} ({})", timeline.plan.steps[number as usize - 1].key())
            }
            Origin::Expected => "the suite's `expects`".to_owned(),
            Origin::KnownIssue => "a known issue".to_owned(),
            Origin::Observation => "unknown operations on the cluster".to_owned(),
        };
        Some(((case.symptom, impact.origin.step(), format!("{cause}: {impact}")), case))
    });
    let groups = group(keyed).into_iter().map(|((_, step, impact), alike)| ExcusedCases {
        rule: rule.name,
        objects: objects(&alike),
        at: alike[0].at,
        message: alike[0].message.clone(),
        step,
        impact,
    });
    groups.collect()
}

impl Judgement {
    /// Groups the violated cases, and adds their timeline rows and exits.
    fn add_violations(
        &mut self,
        judge: &StateJudge<'_>,
        rule: &Rule,
        cases: &[(Case<'_>, Ruling<'_>)],
    ) -> Vec<Violation> {
        let keyed = cases.iter().filter_map(|(case, ruling)| {
            let Ruling::Violated(matched) = *ruling else { return None };
            let known: Option<IssueRef> =
                if let Match::Known(issue) = matched { Some(issue.into()) } else { None };
            let regression: Option<IssueRef> =
                if let Match::OtherVersion(issue) = matched { Some(issue.into()) } else { None };
            let fails = if known.is_some() {
                judge.timeline.plan.state.strict
            } else {
                judge.is_enforced(rule, case)
            };
            Some(((case.symptom, known, regression, fails), case))
        });
        let mut violations: Vec<Violation> = Vec::new();
        for ((symptom, known_issue, regression_of, fails), alike) in group(keyed) {
            if known_issue.is_some() {
                self.known_exits.extend(
                    alike
                        .iter()
                        .filter_map(|case| Some((case.exited_process()?, case.node.to_owned(), case.at))),
                );
            }
            let row = transitions::timeline_row(judge.timeline, alike[0]);
            if !self.rows.contains(&row) {
                self.rows.push(row);
            }
            let mut other_objects = objects(&alike);
            violations.push(Violation {
                rule: rule.name,
                level: rule.level,
                source: rule.source.to_owned(),
                symptom: symptom.to_owned(),
                object: other_objects.remove(0),
                other_objects,
                at: alike[0].at,
                message: alike[0].message.clone(),
                fails,
                known_issue,
                regression_of,
                transitions: transitions::around(judge.timeline, alike[0]),
            });
        }
        violations
    }
}
