//! The availability of a cluster: the conclusion, what to fix, and a table with a row for each lost node and a column
//! for each function.

mod conclusion;
mod fixes;
mod grid;
mod names;

use std::collections::BTreeSet;

use maud::{Markup, html};
use recoup_model::{
    cluster::{function::ClusterFunction, topology::Fingerprint},
    humanize,
    result::{
        AssertionResult, ExperimentResult, Measure, ReasonKind, RunResult, Verdict,
        availability::{Availability, LossType, NodeLoss, Origin},
        coverage::{OutagePhase, RiskResult},
    },
};

pub(crate) use self::{
    conclusion::conclusion,
    fixes::{describe_outages, identity},
};
use self::{
    fixes::{Fix, fixes},
    grid::Grid,
};
use crate::text::{escape, head, prose, sentence, wrap_at};

const FIXES: &str = "What to fix, most severe first:";
/// The number of workloads in the terminal and in Markdown. report.html and results.json have all of them.
const LISTED_WORKLOADS: usize = 10;

/// Whether the experiment has a row, so that the causes of its failures are listed above the table.
pub(crate) fn has_row(result: &ExperimentResult) -> bool {
    NodeLoss::of(result).is_some()
}

/// Whether the list above a table has this risk.
pub(crate) fn lists(run: &RunResult, risk: &RiskResult) -> bool {
    run.availability.iter().any(|found| {
        found.accepted.contains(risk)
            || found
                .causes
                .iter()
                .any(|cause| matches!(&cause.origin, Origin::Risk { result } if **result == *risk))
    })
}

/// Summarizes an experiment that took a node away, unless something other than a function failed.
pub(crate) fn summary(result: &ExperimentResult) -> Option<String> {
    let loss: NodeLoss = NodeLoss::of(result)?;
    if result.verdict == Verdict::Pass {
        let unended = result
            .assertions
            .iter()
            .filter(|assertion| matches!(assertion.measure, Some(Measure::Censored { .. })));
        let accepted: BTreeSet<_> = unended.filter_map(AssertionResult::function).collect();
        if !accepted.is_empty() {
            return Some(format!(
                "{} failed as an accepted risk predicts; the rest worked",
                humanize::list(accepted)
            ));
        }
        let longest = result
            .assertions
            .iter()
            .filter(|assertion| {
                assertion.function().is_some_and(|function| function != ClusterFunction::Workloads)
            })
            .max_by_key(|assertion| assertion.duration())?;
        let Some(Measure::Measured { value, .. }) = longest.measure else {
            return Some("no function had an outage".to_owned());
        };
        let (topic, own) = (longest.topic(), longest.function()?);
        let column: ClusterFunction = loss.cell_of(own, topic.kind == ReasonKind::Recovers);
        let function: String =
            if column == own { topic.subject } else { format!("{}: {}", column.key(), topic.subject) };
        return Some(format!(
            "every tested function worked within its budget; the slowest needed {value} ({function})"
        ));
    }
    let phases =
        [(ReasonKind::Available, "while the node was away"), (ReasonKind::Recovers, "after the undo")];
    let clauses = phases.into_iter().filter_map(|(kind, when)| {
        let failed = result.failed_functions(kind);
        (!failed.is_empty()).then(|| format!("{} failed {when}", humanize::list(failed)))
    });
    let has_lost_data = result.invariants.iter().any(|invariant| invariant.verdict == Verdict::Fail);
    Some(clauses.collect::<Vec<String>>().join("; ")).filter(|text| !text.is_empty() && !has_lost_data)
}

/// A warning if an experiment on a real cluster passed without some of its optional functions. The table reports the
/// functions that recoup discovers.
pub(crate) fn untested(result: &ExperimentResult) -> Option<String> {
    let skipped = result.assertions.iter().filter(|assertion| assertion.verdict == Verdict::Skipped);
    let names: BTreeSet<&str> = skipped
        .filter_map(AssertionResult::function)
        .filter(|function| !function.is_discovered())
        .map(|function| function.key())
        .collect();
    (result.verdict == Verdict::Pass && !result.simulated && !names.is_empty())
        .then(|| format!("warning: recoup could not measure {}; report.html says why", humanize::list(names)))
}

/// The conclusion, which names the cluster if there are several.
fn headline(run: &RunResult, found: &Availability) -> String {
    match run.availability.len() {
        1 => conclusion(found),
        _ => format!("{} ({}): {}", found.cluster, found.kubernetes, conclusion(found)),
    }
}

/// The accepted outages, the workloads without a ready pod, and what was not tested.
fn notes(run: &RunResult, found: &Availability, max_workloads: usize) -> Vec<String> {
    let when = |experiment: &str, phase: OutagePhase| names::when(found, experiment, phase);
    let accepted = found.accepted.iter().map(|RiskResult { risk, outages, .. }| {
        let reason: &str = risk.accepted.as_deref().unwrap_or_default().trim_end_matches('.');
        format!(
            "Accepted outage: {}. {}. Reason: {reason}.",
            describe_outages(outages, when).join("; "),
            risk.evidence
        )
    });
    let mut notes: Vec<String> = accepted.collect();
    let mut workloads: Vec<String> = Vec::new();
    for coverage in &run.coverage {
        let is_of_another = |cluster: &Fingerprint| {
            cluster.instance == coverage.instance
                && (&cluster.cluster, &cluster.kubernetes) != (&found.cluster, &found.kubernetes)
        };
        let Some(row) =
            found.row_of(&coverage.experiment).filter(|_| !run.clusters.iter().any(is_of_another))
        else {
            continue;
        };
        // The row of the worker has the workloads that a reboot interrupts.
        let outages = coverage
            .workloads
            .iter()
            .filter(|outage| row.loss.r#type != LossType::Overlap || !outage.recovered);
        workloads.extend(outages.map(|outage| {
            sentence(&format!("{}, {outage}", when(&coverage.experiment, OutagePhase::DuringFault)))
        }));
    }
    if workloads.len() > max_workloads {
        let others: usize = workloads.drain(max_workloads..).count();
        workloads.push(format!(
            "report.html lists {}.",
            humanize::count(others, "further outage") + " of workloads"
        ));
    }
    notes.extend(workloads);
    notes.extend(found.gaps.iter().map(|gap| format!("Not tested: {gap}.")));
    notes
}

/// The tables as plain text. Only the sentences are wrapped at `width`.
pub(crate) fn terminal(run: &RunResult, width: usize) -> String {
    let mut out = String::new();
    for found in &run.availability {
        out += &(wrap_at(&headline(run, found), "", width) + "\n");
        let fixes: Vec<Fix> = fixes(found);
        if !fixes.is_empty() {
            out += &format!("{FIXES}\n");
            for (number, Fix { headline, details }) in (1..).zip(&fixes) {
                let mark = format!("[{number}]");
                out += &wrap_at(headline, "     ", width).replacen(&" ".repeat(mark.len()), &mark, 1);
                out.extend(details.iter().map(|detail| wrap_at(detail, "     ", width)));
            }
            out.push('\n');
        }
        if found.rows.is_empty() {
            continue;
        }
        let grids: Vec<Grid<'_>> = Grid::all(found);
        out.extend(grids.iter().map(|grid| grid.text() + "\n"));
        out += &(wrap_at(&grid::legend(found), "", width) + "\n");
        let notes: Vec<String> = notes(run, found, LISTED_WORKLOADS);
        out.extend(notes.iter().map(|note| wrap_at(note, "  ", width).replacen(' ', "-", 1)));
        out.extend((!notes.is_empty()).then_some("\n"));
    }
    out
}

pub(crate) fn markdown(run: &RunResult) -> String {
    let mut out = String::new();
    for found in &run.availability {
        out += &format!("**{}**\n\n", escape(&headline(run, found)));
        let fixes: Vec<Fix> = fixes(found);
        out.extend((!fixes.is_empty()).then(|| format!("{FIXES}\n\n")));
        for (number, Fix { headline, details }) in (1..).zip(&fixes) {
            out += &format!("{number}. {}\n", escape(headline));
            out.extend(details.iter().map(|detail| format!("    - {}\n", escape(detail))));
            out.push('\n');
        }
        if found.rows.is_empty() {
            continue;
        }
        let grids: Vec<Grid<'_>> = Grid::all(found);
        for grid in &grids {
            out += &head(&Vec::from_iter(grid.headings().iter().map(String::as_str)));
            for (label, cells) in &grid.rows {
                let texts = std::iter::once(label.clone()).chain(cells.iter().map(|cell| grid::text(cell)));
                out += &format!("| {} |\n", Vec::from_iter(texts.map(|text| escape(&text))).join(" | "));
            }
            out.push('\n');
        }
        out += &format!("{}\n\n", escape(&grid::legend(found).replace('`', "\"")));
        out.extend(notes(run, found, LISTED_WORKLOADS).iter().map(|note| format!("- {}\n\n", escape(note))));
    }
    out
}

pub(crate) fn html(run: &RunResult) -> Markup {
    html! {
        @for found in &run.availability {
            @let fixes = fixes(found);
            @let grids = Grid::all(found);
            h2 { (headline(run, found)) }
            @if !fixes.is_empty() {
                p { (FIXES) }
                ol {
                    @for fix in &fixes {
                        li { strong { (prose(&fix.headline)) } ul { @for detail in &fix.details { li { (prose(detail)) } } } }
                    }
                }
            }
            @for grid in &grids {
                div.wide {
                    table.figures {
                        tr { @for heading in grid.headings() { th { (heading) } } }
                        @for (label, cells) in &grid.rows {
                            tr {
                                td { (label) }
                                @for cell in cells {
                                    td title=(cell.detail) { span class=(grid::colour(cell).to_string().to_lowercase()) { (grid::text(cell)) } }
                                }
                            }
                        }
                    }
                }
            }
            p.quiet { (prose(&grid::legend(found))) }
            ul { @for note in notes(run, found, usize::MAX) { li { (prose(&note)) } } }
        }
    }
}
