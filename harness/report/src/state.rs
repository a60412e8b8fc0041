//! Violations of rules about the state of objects, as text, Markdown and HTML.

use std::collections::BTreeSet;

use maud::{Markup, html};
use recoup_model::{
    humanize::count,
    result::{ExperimentResult, HistoryGap, IssueRef, RunResult, Transition, Violation},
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

/// What was checked, for example `21 rules checked on 48 objects, with 2 known issues`.
pub(crate) fn coverage(experiment: &ExperimentResult) -> Option<String> {
    let state = experiment.state.as_ref()?;
    let outcome = match tolerated(std::slice::from_ref(experiment)) {
        _ if state.violations.iter().any(|one| one.fails) => count(state.violations.len(), "violation"),
        tolerated => tolerated.unwrap_or_else(|| "no violation".to_owned()),
    };
    Some(format!(
        "{} checked on {}, with {outcome}",
        count(state.checked.len(), "rule"),
        count(state.objects, "object")
    ))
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
        @for line in not_reproduced(experiment).chain(gaps(experiment)) { p.note { (line) } }
        details {
            summary { (coverage(experiment).unwrap_or_default()) }
            p { @for rule in &state.checked { code { (rule) } " " } }
        }
    }
}
