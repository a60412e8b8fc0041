//! The first screen of a check's report: its findings, and a table of its trials.

use maud::{Markup, html};
use recoup_model::result::{CheckResult, RunResult, TrialOutcome, Verdict};

use super::tables::{chip, prose, table};
use crate::{
    check::{also, counts, notes},
    figures::{INCOMPLETE, sentence},
};

/// The most experiments with a section, beside those of findings. A section has about 20 kB.
const MOST_SECTIONS: usize = 100;

/// The places of the experiments that have a section: those of findings, and the first others that have not passed.
pub(super) fn detailed(run: &RunResult, check: &CheckResult) -> Vec<usize> {
    let mut of_findings = Vec::new();
    let mut others = Vec::new();
    for (place, experiment) in run.experiments.iter().enumerate() {
        if check.findings.iter().any(|finding| finding.experiment == experiment.id) {
            of_findings.push(place);
        } else if experiment.verdict > Verdict::Skipped && others.len() < MOST_SECTIONS {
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
            h1 { (chip(run.verdict())) " " (counts(check)) "." }
            @if run.incomplete { p.warning { (INCOMPLETE) } }
        }
        @for finding in &check.findings {
            section class=(if finding.accepted { "skipped" } else { "fail" }) {
                h2 { (finding.name) @if finding.accepted { " " span.quiet { "(accepted)" } } }
                p.counts { (prose(&finding.sentence)) }
                p { (link(&finding.experiment, "Evidence")) ": " (prose(&finding.evidence)) ". " (prose(&also(finding).unwrap_or_default())) }
                @if !finding.replay.is_empty() { p { code { (finding.replay) } } }
            }
        }
        @for (label, text) in notes(check) { p { b { (label) ": " } (prose(&text)) } }
        @if untried < check.trials.len() {
            h2 { "Trials" }
            (table("matrix", &["outcome", "fault", "details"], &rows(true)))
        }
        @if untried > 0 {
            details { summary { "Not tried (" (untried) ")" } (table("matrix", &["outcome", "fault", "details"], &rows(false))) }
        }
        p.quiet {
            "This page shows the experiments of findings, and up to " (MOST_SECTIONS) " others that have not passed; "
            "results.json has all. One that is " (chip(Verdict::Fail))
            " is a finding if the same harm comes again on a fresh installation."
        }
    }
}

fn word(outcome: TrialOutcome) -> &'static str {
    match outcome {
        TrialOutcome::Harmless => "harmless",
        TrialOutcome::Harmful => "harmful",
        TrialOutcome::NotRepeated => "dropped",
        TrialOutcome::Undecided => "undecided",
        TrialOutcome::Unmeasured => "no result",
        TrialOutcome::NotTried => "not tried",
    }
}
