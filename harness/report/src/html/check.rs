//! The first screen of a check's report: its findings, a grid of requests and faults, and a table of its trials.

use maud::{Markup, html};
use recoup_model::{
    result::{CheckResult, CheckTrial, Finding, RunResult, TrialOutcome, Verdict},
    trials::repetition::group,
};

use super::tables::{chip, table};
use crate::{
    check::{Detail, WITH_FAULT, WITHOUT_FAULT, also, counts, fix, heading, is_partial, notes, other_names},
    text::{prose, sentence},
    wording::INCOMPLETE,
};

/// The maximum number of experiment sections, in addition to those of findings. A section takes about 20 kB.
const MAX_SECTIONS: usize = 100;

/// Returns the indices of the experiments that have a section: those of findings, then others that did not
/// pass.
pub(super) fn detailed(run: &RunResult, check: &CheckResult) -> Vec<usize> {
    let mut of_findings = Vec::new();
    let mut others = Vec::new();
    for (place, experiment) in run.experiments.iter().enumerate() {
        if check.findings.iter().any(|finding| finding.experiment == experiment.id) {
            of_findings.push(place);
        } else if experiment.verdict > Verdict::Skipped && others.len() < MAX_SECTIONS {
            others.push(place);
        }
    }
    [of_findings, others].concat()
}

pub(super) fn head(run: &RunResult, check: &CheckResult) -> Markup {
    let detailed = detailed(run, check);
    let link = |id: &str, text: &str| match detailed.iter().find(|place| run.experiments[**place].id == id) {
        Some(place) => html! { a href=(format!("#e{}", place + 1)) { (prose(text)) } },
        None => prose(text),
    };
    let rows = |is_tried: bool| {
        html! {
            @for trial in check.trials.iter().filter(|one| (one.outcome != TrialOutcome::NotTried) == is_tried) {
                tr {
                    td.short { (word(trial.outcome)) }
                    td { (link(&trial.id, &sentence(&trial.fault))) }
                    td.quiet { (prose(&trial.detail)) }
                }
            }
        }
    };
    let untried = check.with(TrialOutcome::NotTried).count();
    html! {
        header {
            h1 { @if is_partial(run, check) { "PARTIAL:" } @else { (chip(run.verdict)) } " " (counts(check)) "." }
            @if run.incomplete { p.warning { (INCOMPLETE) } }
        }
        @for finding in &check.findings {
            section class=(if finding.accepted { "skipped" } else { "fail" }) {
                h2 { (heading(finding)) @if finding.accepted { " " span.quiet { "(accepted)" } } }
                p.counts { (prose(&finding.sentence)) }
                @if !finding.steps.is_empty() { ol { @for step in &finding.steps { li { (prose(step)) } } } }
                @if let Some(names) = other_names(finding) { p { (prose(&names)) } }
                p { (link(&finding.experiment, "Evidence")) ": " (prose(&finding.evidence)) ". " (prose(&also(finding).unwrap_or_default())) }
                (explanation(finding))
                @if !finding.replay.is_empty() { p { code { (finding.replay) } } }
            }
        }
        (grids(check))
        @for (label, text) in notes(check, Detail::Full) { p { b { (label) ": " } (prose(&text)) } }
        @if let Some(next) = &check.next { p { b { "Next: " } (prose(&next.purpose)) " " code { (prose(&next.command)) } } }
        @if untried < check.trials.len() {
            h2 { "Trials" }
            (table("matrix", &["outcome", "fault", "details"], &rows(true)))
        }
        @if untried > 0 {
            details { summary { "Not run (" (untried) ")" } (table("matrix", &["outcome", "fault", "details"], &rows(false))) }
        }
        p.quiet {
            "This page shows the experiment of each finding, and up to " (MAX_SECTIONS) " others that did not pass; "
            "results.json contains all experiments. An experiment marked " (chip(Verdict::Fail))
            " becomes a finding only if the same symptom appears again on a fresh installation."
        }
    }
}

fn explanation(finding: &Finding) -> Markup {
    html! {
        @for of_action in finding.writes.chunk_by(|pair, next| pair.action == next.action) {
            p { "API writes after " (of_action[0].action) ":" }
            (table("", &[WITHOUT_FAULT, WITH_FAULT], &html! {
                @for pair in of_action { tr { td { (pair.without_fault) } td { (pair.with_fault) } } }
            }))
        }
        @if !finding.log.is_empty() {
            p { "Application log:" }
            div.wide { pre { (finding.log.join("\n")) } }
        }
        @if let Some(fix) = fix(finding) { p { (prose(&fix)) } }
    }
}

/// Renders one grid for watches and one for other requests, because they have different fault types.
fn grids(check: &CheckResult) -> Markup {
    let of_requests = check.trials.iter().filter(|trial| !trial.request.is_empty());
    let (watches, others): (Vec<&CheckTrial>, Vec<&CheckTrial>) =
        of_requests.partition(|trial| trial.request.starts_with("watch "));
    html! {
        @for (title, trials) in [("Requests and faults", others), ("Watches and faults", watches)] {
            @if !trials.is_empty() {
                section {
                    h2 { (title) }
                    (grid(&trials))
                    p.quiet { "Each cell shows the worst outcome of its trials, and how many trials had \
                        that outcome." }
                }
            }
        }
    }
}

fn grid(trials: &[&CheckTrial]) -> Markup {
    let mut columns = vec!["request"];
    columns.extend(
        group(trials.iter().map(|trial| (trial.fault_type(), ()))).into_iter().map(|(fault, _)| fault),
    );
    let rows = html! {
        @for (request, of_request) in group(trials.iter().map(|trial| (trial.request.as_str(), *trial))) {
            tr {
                td.short { code { (request) } }
                @for fault in &columns[1..] { td.short { (cell(&of_request, fault)) } }
            }
        }
    };
    table("", &columns, &rows)
}

fn cell(trials: &[&CheckTrial], fault: &str) -> Markup {
    const WORST_FIRST: [(TrialOutcome, &str); 6] = [
        (TrialOutcome::Failed, "chip fail"),
        (TrialOutcome::Undecided, "chip inconclusive"),
        (TrialOutcome::Unmeasured, "chip inconclusive"),
        (TrialOutcome::NotRepeated, "chip inconclusive"),
        (TrialOutcome::Passed, "pass"),
        (TrialOutcome::NotTried, "quiet"),
    ];
    let outcomes: Vec<TrialOutcome> =
        trials.iter().filter(|trial| trial.fault_type() == fault).map(|trial| trial.outcome).collect();
    let Some((worst, class)) = WORST_FIRST.into_iter().find(|(outcome, _)| outcomes.contains(outcome)) else {
        return html! {};
    };
    let number = outcomes.iter().filter(|outcome| **outcome == worst).count();
    html! { span class=(class) { (word(worst)) " " (number) "/" (outcomes.len()) } }
}

fn word(outcome: TrialOutcome) -> &'static str {
    match outcome {
        TrialOutcome::Passed => "passed",
        TrialOutcome::Failed => "failed",
        TrialOutcome::NotRepeated => "flaky",
        TrialOutcome::Undecided => "undecided",
        TrialOutcome::Unmeasured => "no result",
        TrialOutcome::NotTried => "not run",
    }
}
