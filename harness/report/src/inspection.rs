//! The risks that the inspection of a cluster found.

use std::collections::BTreeSet;

use maud::{Markup, html};
use recoup_model::{cluster::risk::Inspection, humanize::count, result::RunResult};

use crate::{
    summary::section,
    text::{escape, prose, wrap_at},
};

const TITLE: &str = "Inspection of the configuration";

fn entries(inspection: &Inspection) -> impl Iterator<Item = String> {
    let risks = inspection.risks.iter().map(|risk| format!("risk: {risk}"));
    risks.chain(inspection.uninspected.iter().map(|what| format!("not inspected: {what}")))
}

/// A summary, followed by a line for each risk and for each part that recoup could not inspect.
pub fn inspection_lines(inspection: &Inspection) -> Vec<String> {
    let Inspection { cluster, risks, duration, .. } = inspection;
    let summary =
        format!("inspected the configuration of {cluster} in {duration}: {}", count(risks.len(), "risk"));
    std::iter::once(summary).chain(entries(inspection)).collect()
}

/// The entries of all inspections. The shards of a run have the same entries.
fn of_run(run: &RunResult) -> Vec<String> {
    let mut seen = BTreeSet::new();
    run.inspections.iter().flat_map(entries).filter(|entry| seen.insert(entry.clone())).collect()
}

/// The risks that no experiment has already printed as the cause of its failure.
pub(crate) fn terminal(run: &RunResult, width: usize) -> String {
    let mut printed: BTreeSet<&String> =
        run.experiments.iter().flat_map(|result| &result.cures).map(|fix| &fix.outage).collect();
    let risks = run
        .inspections
        .iter()
        .flat_map(|inspection| &inspection.risks)
        .filter(|risk| printed.insert(&risk.evidence));
    section(
        "",
        risks.map(|risk| wrap_at(&risk.to_string(), "      ", width).replacen("     ", "risk:", 1)),
        "\n",
    )
}

pub(crate) fn markdown(run: &RunResult) -> String {
    section(
        &format!("\n### {TITLE}\n\n"),
        of_run(run).iter().map(|entry| format!("- {}\n", escape(entry))),
        "\n",
    )
}

pub(crate) fn html(run: &RunResult) -> Markup {
    let entries = of_run(run);
    html! {
        @if !entries.is_empty() {
            h2 { (TITLE) }
            p.quiet { "recoup read the configuration before the first fault. A risk alone fails no experiment." }
            ul { @for entry in entries { li { (prose(&entry)) } } }
        }
    }
}
