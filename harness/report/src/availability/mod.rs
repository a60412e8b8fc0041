//! The availability of a cluster: the conclusion, what to fix, and a table with a row for each lost node and a column
//! for each function.

mod conclusion;
mod fixes;
mod grid;
mod row;
mod table;

use std::collections::BTreeSet;

use maud::{Markup, html};
use recoup_model::{
    cluster::discovery::GapState,
    humanize,
    result::{
        ExperimentResult, Measure, ReasonKind, RunResult, Verdict,
        coverage::{OutagePhase, RiskResult, RiskStatus},
    },
};

pub(crate) use self::fixes::{describe_outages, identity};
use self::{
    fixes::Fix,
    grid::Grid,
    row::{Loss, function_of},
    table::Table,
};
use crate::text::{escape, head, prose, sentence, wrap_at};

const FIXES: &str = "What to fix, most severe first:";
/// The number of workloads in the terminal and in Markdown. report.html and results.json have all of them.
const LISTED_WORKLOADS: usize = 10;

/// Whether the experiment has a row, so that the causes of its failures are listed above the table.
pub(crate) fn has_row(result: &ExperimentResult) -> bool {
    row::lost_nodes(result).is_some()
}

/// Whether the list above a table has this risk.
pub(crate) fn lists(run: &RunResult, risk: &RiskResult) -> bool {
    risk.status == RiskStatus::Confirmed && Table::all(run).iter().any(|table| table.risks.contains(&risk))
}

/// Summarizes an experiment that took a node away, unless something other than a function failed.
pub(crate) fn summary(result: &ExperimentResult) -> Option<String> {
    use recoup_model::cluster::function::ClusterFunction::{self, Workloads};
    row::lost_nodes(result)?;
    if result.verdict == Verdict::Pass {
        let unended = result
            .assertions
            .iter()
            .filter(|assertion| matches!(assertion.measure, Some(Measure::Censored { .. })));
        let accepted: BTreeSet<_> = unended.filter_map(function_of).collect();
        if !accepted.is_empty() {
            return Some(format!(
                "{} failed as an accepted risk predicts; the rest worked",
                humanize::list(accepted)
            ));
        }
        let longest = result
            .assertions
            .iter()
            .filter(|assertion| function_of(assertion).is_some_and(|function| function != Workloads))
            .max_by(|a, b| row::seconds(a).total_cmp(&row::seconds(b)))?;
        let Some(Measure::Measured { value, .. }) = longest.measure else {
            return Some("no function had an outage".to_owned());
        };
        let (topic, own) = (longest.topic(), function_of(longest)?);
        let column: ClusterFunction = row::Loss::of(result).column(own, topic.kind == ReasonKind::Recovers);
        let function: String =
            if column == own { topic.subject } else { format!("{}: {}", column.key(), topic.subject) };
        return Some(format!(
            "every tested function worked within its budget; the longest outage was {value} ({function})"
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
        .filter_map(function_of)
        .filter(|function| !function.is_discovered())
        .map(|function| function.key())
        .collect();
    (result.verdict == Verdict::Pass && !result.simulated && !names.is_empty())
        .then(|| format!("warning: recoup could not measure {}; report.html says why", humanize::list(names)))
}

/// The conclusion, which names the cluster if there are several.
fn conclusion(table: &Table<'_>, tables: usize) -> String {
    let cluster = table.cluster;
    let name =
        if tables > 1 { format!("{} ({}): ", cluster.cluster, cluster.kubernetes) } else { String::new() };
    name + &table.conclusion()
}

/// The accepted outages, the workloads without a ready pod, and what was not tested.
fn notes(table: &Table<'_>, max_workloads: usize) -> Vec<String> {
    let mut notes: Vec<String> = Vec::new();
    for RiskResult { risk, outages, .. } in
        table.risks.iter().filter(|risk| risk.status == RiskStatus::Confirmed)
    {
        if let Some(reason) = &risk.accepted {
            let outages: Vec<String> =
                describe_outages(outages, |experiment, phase| table.when(experiment, phase));
            notes.push(format!(
                "Accepted outage: {}. {}. Reason: {}.",
                outages.join("; "),
                risk.evidence,
                reason.trim_end_matches('.')
            ));
        }
    }
    let mut workloads: Vec<String> = Vec::new();
    for coverage in &table.coverage {
        let Some(row) = table.row_of(&coverage.experiment) else { continue };
        // The row of the worker has the workloads that a reboot interrupts.
        let outages =
            coverage.workloads.iter().filter(|outage| row.loss != Loss::Overlap || !outage.recovered);
        workloads.extend(
            outages.map(|outage| sentence(&format!("{}, {outage}", row.when(OutagePhase::DuringFault)))),
        );
    }
    if workloads.len() > max_workloads {
        let others: usize = workloads.drain(max_workloads..).count();
        workloads.push(format!(
            "report.html lists {}.",
            humanize::count(others, "further outage") + " of workloads"
        ));
    }
    notes.extend(workloads);
    let untested = [GapState::Broken, GapState::Unmeasurable].into_iter().flat_map(|state| table.gaps(state));
    notes.extend(untested.map(|gap| format!("Not tested: {gap}.")));
    notes
}

/// The tables as plain text. Only the sentences are wrapped at `width`.
pub(crate) fn terminal(run: &RunResult, width: usize) -> String {
    let tables = Table::all(run);
    let mut out = String::new();
    for table in &tables {
        out += &(wrap_at(&conclusion(table, tables.len()), "", width) + "\n");
        let fixes: Vec<Fix<'_>> = table.fixes();
        if !fixes.is_empty() {
            out += &format!("{FIXES}\n");
            for (number, Fix { headline, details, .. }) in (1..).zip(&fixes) {
                let mark = format!("[{number}]");
                out += &wrap_at(headline, "     ", width).replacen(&" ".repeat(mark.len()), &mark, 1);
                out.extend(details.iter().map(|detail| wrap_at(detail, "     ", width)));
            }
            out.push('\n');
        }
        if table.rows.is_empty() {
            continue;
        }
        let grids: Vec<Grid<'_>> = Grid::all(table, &fixes);
        out.extend(grids.iter().map(|grid| grid.text() + "\n"));
        out += &(wrap_at(&grid::legend(table, &grids), "", width) + "\n");
        let notes: Vec<String> = notes(table, LISTED_WORKLOADS);
        out.extend(notes.iter().map(|note| wrap_at(note, "  ", width).replacen(' ', "-", 1)));
        out.extend((!notes.is_empty()).then_some("\n"));
    }
    out
}

pub(crate) fn markdown(run: &RunResult) -> String {
    let tables = Table::all(run);
    let mut out = String::new();
    for table in &tables {
        out += &format!("**{}**\n\n", escape(&conclusion(table, tables.len())));
        let fixes: Vec<Fix<'_>> = table.fixes();
        out.extend((!fixes.is_empty()).then(|| format!("{FIXES}\n\n")));
        for (number, Fix { headline, details, .. }) in (1..).zip(&fixes) {
            out += &format!("{number}. {}\n", escape(headline));
            out.extend(details.iter().map(|detail| format!("    - {}\n", escape(detail))));
            out.push('\n');
        }
        if table.rows.is_empty() {
            continue;
        }
        let grids: Vec<Grid<'_>> = Grid::all(table, &fixes);
        for grid in &grids {
            out += &head(&Vec::from_iter(grid.headings().iter().map(String::as_str)));
            for (label, cells) in &grid.rows {
                let texts = std::iter::once(&**label).chain(cells.iter().map(|cell| &*cell.text));
                out += &format!("| {} |\n", Vec::from_iter(texts.map(escape)).join(" | "));
            }
            out.push('\n');
        }
        out += &format!("{}\n\n", escape(&grid::legend(table, &grids).replace('`', "\"")));
        out.extend(notes(table, LISTED_WORKLOADS).iter().map(|note| format!("- {}\n\n", escape(note))));
    }
    out
}

pub(crate) fn html(run: &RunResult) -> Markup {
    let tables = Table::all(run);
    html! {
        @for table in &tables {
            @let fixes = table.fixes();
            @let grids = Grid::all(table, &fixes);
            h2 { (conclusion(table, tables.len())) }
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
                                    td title=(cell.detail) { span class=(cell.verdict.to_string().to_lowercase()) { (cell.text) } }
                                }
                            }
                        }
                    }
                }
            }
            p.quiet { (prose(&grid::legend(table, &grids))) }
            ul { @for note in notes(table, usize::MAX) { li { (prose(&note)) } } }
        }
    }
}
