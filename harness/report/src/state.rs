//! Violations of rules about the state of objects, as text, Markdown and HTML.

use std::collections::BTreeSet;

use maud::{Markup, html};
use recoup_model::{
    humanize::count,
    result::{
        CaseCounts, ExcusedCases, ExperimentResult, HistoryGap, IssueRef, RunResult, StateResult, Transition,
        Violation,
    },
    time::{Offset, Span},
};

use crate::text::{clean, escape, wrap_at};

/// The ids of the known issues that some experiments have shown.
pub(crate) fn known_ids(experiments: &[ExperimentResult]) -> BTreeSet<&str> {
    let violations = experiments.iter().flat_map(ExperimentResult::violations);
    violations.filter_map(|one| Some(one.known_issue.as_ref()?.id.as_str())).collect()
}

/// Counts what was found but did not fail an experiment, for example `2 known issues`.
pub(crate) fn tolerated(experiments: &[ExperimentResult]) -> Option<String> {
    let violations = experiments.iter().flat_map(ExperimentResult::violations);
    let others = violations.filter(|one| !one.fails && one.known_issue.is_none()).count();
    let counts = [(known_ids(experiments).len(), "known issue"), (others, "unenforced rule violation")];
    let parts: Vec<String> =
        counts.iter().filter(|(number, _)| *number > 0).map(|(number, noun)| count(*number, noun)).collect();
    (!parts.is_empty()).then(|| parts.join(" and "))
}

/// What was checked, for example `21 rules checked in 148 cases, with 2 known issues`.
pub(crate) fn coverage(experiment: &ExperimentResult) -> Option<String> {
    let state = experiment.state.as_ref()?;
    let outcome = match tolerated(std::slice::from_ref(experiment)) {
        _ if state.violations.iter().any(|one| one.fails) => count(state.violations.len(), "violation"),
        tolerated => tolerated.unwrap_or_else(|| "no violation".to_owned()),
    };
    let rules = count(state.checked.len(), "rule");
    if state.cases.is_empty() {
        return Some(format!("{rules} checked on {}, with {outcome}", count(state.objects, "object")));
    }
    let sum = |field: fn(&CaseCounts) -> usize| state.cases.iter().map(field).sum::<usize>();
    let others = list_counts(&[
        (sum(|cases| cases.excused), "more excused"),
        (sum(|cases| cases.unobserved), "more unobserved"),
    ]);
    let others = if others.is_empty() { others } else { format!(" ({others})") };
    Some(format!(
        "{rules} checked in {}{others}, with {outcome}",
        count(sum(|cases| cases.held + cases.violated), "case")
    ))
}

/// The counts that are not zero, for example `4 held, 1 excused`.
fn list_counts(counts: &[(usize, &str)]) -> String {
    let counted = counts.iter().filter(|(number, _)| *number > 0);
    counted.map(|(number, outcome)| format!("{number} {outcome}")).collect::<Vec<String>>().join(", ")
}

/// A sentence with the cases of each rule, and a sentence with the rules that had none.
fn cases(state: &StateResult) -> Vec<String> {
    let (mut with_cases, mut without): (Vec<String>, Vec<String>) = Default::default();
    for CaseCounts { rule, held, excused, unobserved, violated } in state.cases.iter().copied() {
        let counts = list_counts(&[
            (held, "held"),
            (violated, "violated"),
            (excused, "excused"),
            (unobserved, "unobserved"),
        ]);
        if counts.is_empty() {
            without.push(rule.to_string());
        } else {
            with_cases.push(format!("{rule} ({counts})"));
        }
    }
    let lists = [("Cases", with_cases), ("Not exercised", without)]
        .into_iter()
        .filter(|(_, rules)| !rules.is_empty());
    lists.map(|(title, rules)| format!("{title}: {}.", rules.join(", "))).collect()
}

/// One sentence for each group of excused cases.
fn excused(experiment: &ExperimentResult) -> impl Iterator<Item = String> {
    let groups = experiment.state.iter().flat_map(|state| &state.excused);
    groups.map(|ExcusedCases { rule, objects, at, message, impact, .. }| {
        let mut named = objects.first().cloned().unwrap_or_default();
        if objects.len() > 1 {
            named += &format!(" and {} more", objects.len() - 1);
        }
        format!("Excused by {impact}. {named} at {} ({rule}): {message}.", moment(experiment, *at))
    })
}

/// The lines that `--verbose` adds. The cases are listed only if the verdict depends on them.
pub(crate) fn details(experiment: &ExperimentResult) -> impl Iterator<Item = String> {
    let enforced = experiment.state.iter().filter(|state| state.enforced);
    enforced.flat_map(cases).chain(excused(experiment)).chain(gaps(experiment))
}

/// The first line of a violation.
pub(crate) fn heading(violation: &Violation) -> String {
    let Violation { rule, symptom, .. } = violation;
    match (&violation.known_issue, violation.fails) {
        (Some(IssueRef { id, title, versions, .. }), _) => format!("KNOWN ISSUE {id} ({versions}): {title}"),
        (None, true) => format!("VIOLATION of {rule} (symptom: {symptom})"),
        (None, false) => {
            format!("VIOLATION of {rule} (symptom: {symptom}), not enforced; --strict would fail the run")
        }
    }
}

fn explanation(violation: &Violation) -> String {
    let mut text = format!("{}.", violation.describe());
    match &violation.other_objects[..] {
        [] => {}
        others @ ([_] | [_, _] | [_, _, _]) => text += &format!(" Also affected: {}.", others.join(", ")),
        others => {
            text += &format!(" Also affected: {} and {} more.", others[..3].join(", "), others.len() - 3)
        }
    }
    if let Some(IssueRef { id, versions, .. }) = &violation.regression_of {
        text += &format!(" This looks like {id} ({versions}), which this version should not have.");
    }
    text
}

/// The bug report, or else the source of the rule.
fn link(violation: &Violation) -> &str {
    violation
        .known_issue
        .as_ref()
        .or(violation.regression_of.as_ref())
        .map_or(&violation.source, |issue| &issue.link)
}

/// The time since the first fault, for example `+1.5 s`.
fn moment(experiment: &ExperimentResult, at: Offset) -> String {
    let origin = experiment.faults.first().map_or(experiment.started, |fault| fault.from);
    format!("{:+.1} s", at.seconds() - origin.seconds()).replace("-0.0", "+0.0")
}

fn transition(experiment: &ExperimentResult, Transition { at, text }: &Transition) -> String {
    format!("{:>9}  {}", moment(experiment, *at), clean(text))
}

/// One sentence for each known issue that did not reproduce.
fn not_reproduced(experiment: &ExperimentResult) -> impl Iterator<Item = String> {
    experiment.state.iter().flat_map(|state| &state.not_reproduced).map(|IssueRef { id, link, .. }| {
        format!(
            "NOT REPRODUCED {id}: this version is listed as affected, but did not show the issue. It \
            may be fixed: {link}"
        )
    })
}

/// One sentence for each gap in the history.
pub(crate) fn gaps(experiment: &ExperimentResult) -> impl Iterator<Item = String> {
    experiment.state.iter().flat_map(|state| &state.gaps).map(|HistoryGap { watches, from, to, reason }| {
        let which = if let [only] = &watches[..] {
            format!("the watch of {only}")
        } else {
            format!("{} watches", watches.len())
        };
        let length =
            to.map_or_else(|| "until the end".to_owned(), |to| format!("for {}", Span(to.since(*from))));
        format!(
            "Rules were not checked during a gap in {which} from {} {length}: {reason}",
            moment(experiment, *from)
        )
    })
}

/// The violations for a terminal. A known issue whose id is in `shown` gets only its heading.
pub(crate) fn text(
    experiment: &ExperimentResult,
    indent: &str,
    width: usize,
    shown: &mut BTreeSet<String>,
) -> String {
    let mut out = String::new();
    for violation in experiment.violations() {
        out += &wrap_at(&heading(violation), indent, width);
        if violation.known_issue.as_ref().is_none_or(|issue| shown.insert(issue.id.clone())) {
            out += &wrap_at(&explanation(violation), &format!("{indent}  "), width);
            for Transition { at, text } in &violation.transitions {
                let time = format!("{indent}  {:>9}  ", moment(experiment, *at));
                out += &format!("{time}{}", wrap_at(text, &" ".repeat(time.len()), width).trim_start());
            }
            out += &format!("{indent}  {}\n", clean(link(violation)));
        }
    }
    out + &not_reproduced(experiment).map(|line| wrap_at(&line, indent, width)).collect::<String>()
}

/// A Markdown list of the violations of all experiments.
pub(crate) fn markdown(run: &RunResult) -> String {
    let mut out = String::new();
    for experiment in &run.experiments {
        let id = escape(&experiment.id);
        for one in experiment.violations() {
            out += &format!(
                "- {id}: **{}** {} {}\n",
                escape(&heading(one)),
                escape(&explanation(one)),
                escape(link(one))
            );
        }
        out.extend(not_reproduced(experiment).map(|line| format!("- {id}: {}\n", escape(&line))));
    }
    out
}

/// Renders an HTTPS link. Records are untrusted, so a URL with any other scheme is not linked.
pub(crate) fn anchor(url: &str, text: &str) -> Markup {
    html! { @if url.starts_with("https://") { a href=(url) rel="noreferrer" { (text) } } @else { (text) } }
}

/// The part of an experiment's section in the HTML report.
pub(crate) fn html(experiment: &ExperimentResult) -> Markup {
    let Some(state) = &experiment.state else { return html! {} };
    html! {
        h3 { "State of the objects" }
        @for violation in &state.violations {
            p.warning { (heading(violation)) }
            p { (explanation(violation)) " " (anchor(link(violation), link(violation))) }
            div.log { @for one in &violation.transitions { div { (transition(experiment, one)) } } }
        }
        @for line in not_reproduced(experiment).chain(excused(experiment)).chain(gaps(experiment)) { p.note { (line) } }
        details {
            summary { (coverage(experiment).unwrap_or_default()) }
            @for line in cases(state) { p { (line) } }
            @if state.cases.is_empty() { p { @for rule in &state.checked { code { (rule) } " " } } }
        }
    }
}
