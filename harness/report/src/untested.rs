//! Lists what the user asked for and a run did not test.

use maud::{Markup, html};
use recoup_model::{
    result::{RunResult, Untested, UntestedKind},
    trials::repetition::group,
};

use crate::text::{escape, prose, section, sentence, wrap_at};

const TITLE: &str = "Not tested, so the run cannot pass:";
/// The number of entries in the terminal.
const LISTED: usize = 8;
/// The number of subjects that one entry names.
const NAMED: usize = 3;

/// One entry for each reason.
pub(crate) fn entries(run: &RunResult) -> Vec<String> {
    let required = run.untested.iter().filter(|untested| untested.required);
    let reasons = group(required.map(|Untested { kind, subject, why, .. }| ((*kind, why), &**subject)));
    let entries = reasons.into_iter().map(|((kind, why), subjects)| {
        let others: String = if subjects.len() > NAMED {
            format!(" and {} more", subjects.len() - NAMED)
        } else {
            String::new()
        };
        let names: String = subjects[..NAMED.min(subjects.len())].join(", ") + &others;
        match kind {
            UntestedKind::Risk => sentence(&format!("the risk {names}: {why}")),
            UntestedKind::Inspection => {
                sentence(&format!("the risks of {names}, because recoup could not read {why}"))
            }
            _ => format!("{names}: {why}."),
        }
    });
    entries.collect()
}

/// The list as plain text; empty if nothing that the user asked for is missing.
pub fn untested_terminal(run: &RunResult) -> String {
    terminal(run, 120)
}

pub(crate) fn terminal(run: &RunResult, width: usize) -> String {
    let mut entries: Vec<String> = entries(run);
    if entries.len() > LISTED {
        let others: usize = entries.drain(LISTED - 1..).count();
        entries.push(format!("report.html lists {others} further reasons."));
    }
    section(
        &format!("{TITLE}\n"),
        entries.iter().map(|entry| wrap_at(entry, "  ", width).replacen(' ', "-", 1)),
        "",
    )
}

pub(crate) fn markdown(run: &RunResult) -> String {
    section(
        &format!("**{TITLE}**\n\n"),
        entries(run).iter().map(|entry| format!("- {}\n", escape(entry))),
        "\n",
    )
}

pub(crate) fn html(run: &RunResult) -> Markup {
    let entries: Vec<String> = entries(run);
    html! {
        @if !entries.is_empty() {
            p.warning { (TITLE) }
            ul { @for entry in entries { li { (prose(&entry)) } } }
        }
    }
}
