//! The availability table: a row for each lost node, and a column for each function of the cluster.

mod table;

use std::collections::BTreeSet;

use maud::{Markup, html};
use recoup_model::{
    cluster::function::ClusterFunction,
    humanize,
    result::{AssertionResult, ExperimentResult, Measure, ReasonKind, RunResult, Verdict},
};

use self::table::Table;
use crate::{
    summary::head,
    text::{clean, escape, prose, wrap_at},
};

const FIRST_COLUMN: &str = "lost node";

/// Summarizes an experiment that took a node away, unless something other than a function failed.
pub(crate) fn summary(result: &ExperimentResult) -> Option<String> {
    table::lost_nodes(result)?;
    if result.verdict == Verdict::Pass {
        let longest = result
            .assertions
            .iter()
            .filter(|assertion| is_function(assertion))
            .max_by(|a, b| table::seconds(a).total_cmp(&table::seconds(b)))?;
        let Some(Measure::Measured { value, .. }) = longest.measure else {
            return Some("no function had an outage".to_owned());
        };
        let function = longest.topic().subject;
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

fn is_function(assertion: &AssertionResult) -> bool {
    matches!(assertion.kind(), ReasonKind::Available | ReasonKind::Recovers)
}

/// A warning if an experiment on a real cluster passed without some of its optional functions.
pub(crate) fn untested(result: &ExperimentResult) -> Option<String> {
    let skipped = result
        .assertions
        .iter()
        .filter(|assertion| is_function(assertion) && assertion.verdict == Verdict::Skipped);
    let names: BTreeSet<String> = skipped.map(|assertion| assertion.topic().subject).collect();
    (result.verdict == Verdict::Pass && !result.simulated && !names.is_empty())
        .then(|| format!("warning: recoup could not measure {}; report.html says why", humanize::list(names)))
}

/// The heading of a column, in two lines.
fn heading(function: ClusterFunction) -> [&'static str; 2] {
    match function {
        ClusterFunction::Api => ["", "API"],
        ClusterFunction::InClusterApi => ["in-cluster", "API"],
        ClusterFunction::Controllers => ["", "controllers"],
        ClusterFunction::Scheduler => ["", "scheduler"],
        ClusterFunction::Heartbeats => ["", "heartbeats"],
        ClusterFunction::NewPods => ["new", "pods"],
        ClusterFunction::ServiceRouting => ["Service", "routing"],
        ClusterFunction::Dns => ["", "DNS"],
        ClusterFunction::NewNames => ["new", "names"],
        ClusterFunction::Applications => ["", "apps"],
        ClusterFunction::Rejoin => ["", "rejoin"],
    }
}

/// The headings in one line each.
fn headings() -> Vec<String> {
    let functions = ClusterFunction::ALL.map(|function| heading(function).join(" ").trim().to_owned());
    std::iter::once(FIRST_COLUMN.to_owned()).chain(functions).collect()
}

fn cells(table: &Table<'_>) -> Vec<Vec<String>> {
    let rows = table.rows.iter();
    rows.map(|row| {
        std::iter::once(clean(&row.label))
            .chain(ClusterFunction::ALL.map(|function| row.cell(function).text))
            .collect()
    })
    .collect()
}

fn legend(table: &Table<'_>) -> String {
    let start = if table.has_isolated() {
        "For `rejoin`, they count from the reconnection."
    } else {
        "For `rejoin` and the power cut, they count from power-on."
    };
    let mut text = format!("Times are outages, including partial ones. {start}");
    for (sign, meaning) in [("?", "inconclusive"), ("-", "not tested")] {
        if cells(table).iter().flatten().any(|cell| cell == sign) {
            text += &format!(" `{sign}` means {meaning}.");
        }
    }
    if !table.not_run.is_empty() {
        text += &format!(" Not run: {}.", table.not_run.join(", "));
    }
    text
}

/// The conclusion, which names the cluster if there are several.
fn conclusion(table: &Table<'_>, tables: usize) -> String {
    let cluster = table.cluster;
    let name =
        if tables > 1 { format!("{} ({}): ", cluster.cluster, cluster.kubernetes) } else { String::new() };
    name + &table.conclusion()
}

fn causes(table: &Table<'_>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let causes = table.rows.iter().flat_map(|row| &row.results).flat_map(|result| result.causes());
    causes.filter(|cause| seen.insert(cause.clone())).collect()
}

/// The tables as plain text. Only the sentences are wrapped at `width`.
pub(crate) fn terminal(run: &RunResult, width: usize) -> String {
    let tables = Table::all(run);
    let mut out = String::new();
    for table in &tables {
        let line = |first: &'static str, index: usize| {
            std::iter::once(first)
                .chain(ClusterFunction::ALL.map(|function| heading(function)[index]))
                .map(str::to_owned)
                .collect()
        };
        let lines: Vec<Vec<String>> = [vec![line("", 0), line(FIRST_COLUMN, 1)], cells(table)].concat();
        let column_width =
            |column: usize| lines.iter().map(|cells| cells[column].chars().count()).max().unwrap_or_default();
        out += &(wrap_at(&conclusion(table, tables.len()), "", width) + "\n");
        if table.rows.is_empty() {
            continue;
        }
        for cells in &lines {
            let padded: Vec<String> = cells
                .iter()
                .enumerate()
                .map(|(column, cell)| format!("{cell:<0$}", column_width(column)))
                .collect();
            out += &format!("{}\n", padded.join("  ").trim_end());
        }
        out += &format!("\n{}\n", wrap_at(&legend(table), "", width));
    }
    out
}

pub(crate) fn markdown(run: &RunResult) -> String {
    let tables = Table::all(run);
    let mut out = String::new();
    for table in &tables {
        out += &format!("**{}**\n\n", escape(&conclusion(table, tables.len())));
        if table.rows.is_empty() {
            continue;
        }
        out += &head(&Vec::from_iter(headings().iter().map(String::as_str)));
        for row in cells(table) {
            out += &format!("| {} |\n", Vec::from_iter(row.iter().map(|cell| escape(cell))).join(" | "));
        }
        out += &format!("\n{}\n\n", escape(&legend(table).replace('`', "\"")));
        out.extend(causes(table).iter().map(|cause| format!("- {}\n\n", escape(cause))));
    }
    out
}

pub(crate) fn html(run: &RunResult) -> Markup {
    let tables = Table::all(run);
    html! {
        @for table in &tables {
            h2 { (conclusion(table, tables.len())) }
            div.wide {
                table.figures {
                    tr { @for heading in headings() { th { (heading) } } }
                    @for row in &table.rows {
                        tr {
                            td { (row.label) }
                            @for cell in ClusterFunction::ALL.map(|function| row.cell(function)) {
                                td title=(cell.detail) { span class=(cell.verdict.to_string().to_lowercase()) { (cell.text) } }
                            }
                        }
                    }
                }
            }
            p.quiet { (prose(&legend(table))) }
            ul { @for cause in causes(table) { li { (prose(&cause)) } } }
        }
    }
}
