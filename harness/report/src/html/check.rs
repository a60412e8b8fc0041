//! The first screen of a check's report: its findings, and a table of its trials.

use maud::{Markup, html};
use recoup_model::result::{CheckResult, RunResult, TrialOutcome, Verdict};

use super::tables::{chip, prose, table};
use crate::{
    check::{also, counts, notes},
    figures::{INCOMPLETE, sentence},
};

pub(super) fn head(run: &RunResult, check: &CheckResult) -> Markup {
    let link = |id: &str, text: &str| match run.experiments.iter().position(|one| one.id == id) {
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
            "The experiments below are the trials and their repetitions. One that is " (chip(Verdict::Fail))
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
