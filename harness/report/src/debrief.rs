//! The debrief of a game day.

use std::time::Duration;

use maud::{Markup, html};
use recoup_model::{
    humanize,
    result::{Debrief, RemarkKind, Verdict},
    time::Span,
};

use crate::text::prose;

/// Formats a duration as minutes and seconds, for example `4:07`.
pub fn stopwatch(length: Duration) -> String {
    let seconds = length.as_secs_f64().round() as u64;
    format!("{}:{:02}", seconds / 60, seconds % 60)
}

/// What the verdict says about the team.
pub(crate) fn headline(verdict: Verdict, debrief: &Debrief) -> &'static str {
    match (verdict, debrief.repaired) {
        (Verdict::Pass, _) => "the team fixed the cluster",
        (Verdict::Fail, Some(_)) => "the team fixed the cluster, but broke a guarantee",
        (Verdict::Fail, None) => "the team did not fix the cluster",
        (Verdict::Inconclusive | Verdict::Skipped, _) => "the game day was not completed",
    }
}

fn figures(debrief: &Debrief) -> [(&'static str, String); 5] {
    let time = |span: Option<Span>, or: &str| span.map_or_else(|| or.to_owned(), |span| stopwatch(span.0));
    let hints = debrief.remarks.iter().filter(|remark| remark.kind == RemarkKind::Hint).count();
    [
        ("time to notice", time(debrief.noticed, "not recorded")),
        ("time to diagnose", time(debrief.diagnosed, "not recorded")),
        ("time to repair", time(debrief.repaired, "not repaired")),
        ("user outage", stopwatch(debrief.outage.0)),
        ("hints", format!("{hints} of {}", debrief.scenario.hints.len())),
    ]
}

/// The debrief in one sentence.
pub(crate) fn summary(verdict: Verdict, debrief: &Debrief) -> String {
    format!("{}; users saw an outage of {}", headline(verdict, debrief), humanize::duration(debrief.outage.0))
}

/// The debrief for a terminal. Times are minutes and seconds since the fault.
pub fn debrief_text(verdict: Verdict, debrief: &Debrief) -> String {
    let told =
        [("the fault", debrief.scenario.cause.clone()), ("possible repair", debrief.scenario.repair.clone())];
    let lines =
        figures(debrief).into_iter().chain(told).map(|(name, value)| format!("  {name:<17} {value}\n"));
    format!("{verdict}  {}\n{}", headline(verdict, debrief), lines.collect::<String>())
}

pub(crate) fn debrief_html(debrief: &Debrief) -> Markup {
    let scenario = &debrief.scenario;
    html! {
        section.debrief {
            h2 { "Debrief" }
            dl.figures { @for (name, value) in figures(debrief) { div { dt { (name) } dd { (value) } } } }
            p.quiet { "Times are minutes and seconds since the fault. The times to notice and diagnose \
                come from the team's notes; recoup measured the others." }
            @for (name, text) in [("Symptom", &scenario.symptom), ("The fault", &scenario.cause), ("Possible repair", &scenario.repair)] {
                p { strong { (name) ": " } (prose(text)) }
            }
            @if !debrief.remarks.is_empty() {
                table {
                    thead { tr { th { "time" } th { "type" } th { "text" } } }
                    tbody {
                        @for remark in &debrief.remarks {
                            tr { td { (stopwatch(remark.after.0)) } td { (remark.kind) } td { (remark.text) } }
                        }
                    }
                }
            }
        }
    }
}
