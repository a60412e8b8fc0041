//! Lays out the cells of a table: one grid for the functions of every cluster, and one for those that recoup has
//! discovered.

use recoup_model::{cluster::function::ClusterFunction, result::Verdict};

use super::{
    fixes::{Fix, is_in_cell},
    row::{Cell, Loss, Row},
    table::Table,
};
use crate::text::clean;

const FIRST_COLUMN: &str = "lost node";
const ACCEPTED: &str = "accepted";
const BROKEN: &str = "broken";

pub(super) struct Grid<'t> {
    columns: Vec<ClusterFunction>,
    /// The label and the cells of each row.
    pub rows: Vec<(String, Vec<Cell<'t>>)>,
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
        ClusterFunction::PodNetwork => ["pod", "network"],
        ClusterFunction::AddOns => ["", "add-ons"],
        ClusterFunction::AggregatedApis => ["aggregated", "APIs"],
        ClusterFunction::Webhooks => ["", "webhooks"],
        ClusterFunction::CertificateSigning => ["certificate", "signing"],
        ClusterFunction::LogsAndExec => ["logs,", "exec"],
        ClusterFunction::NamespaceDeletion => ["namespace", "deletion"],
        ClusterFunction::NodePorts => ["node", "ports"],
        ClusterFunction::Volumes => ["", "volumes"],
        ClusterFunction::Ingress => ["", "ingress"],
        ClusterFunction::Workloads => ["", "workloads"],
        ClusterFunction::Rejoin => ["", "rejoin"],
    }
}

/// A cell with the numbers of the entries that explain its failure.
fn cell<'t>(table: &Table<'t>, row: &Row<'t>, column: ClusterFunction, fixes: &[Fix<'_>]) -> Cell<'t> {
    let mut cell: Cell<'t> = row.cell(column);
    let mut accepted =
        table.risks.iter().filter(|risk| risk.risk.accepted.is_some()).flat_map(|risk| &risk.outages);
    match cell.verdict {
        Verdict::Fail => {
            let causes = (1..).zip(fixes).filter(|(_, fix)| fix.explains(row, column));
            let numbers: Vec<String> = causes.map(|(number, _): (usize, _)| number.to_string()).collect();
            cell.text.extend((!numbers.is_empty()).then(|| format!("[{}]", numbers.join(","))));
        }
        Verdict::Pass
            if accepted
                .any(|outage| is_in_cell(row, column, &outage.experiment, outage.function, outage.phase)) =>
        {
            cell.text = ACCEPTED.to_owned();
        }
        Verdict::Pass | Verdict::Skipped
            if column != ClusterFunction::Rejoin && table.was_broken(row, column) =>
        {
            let is_partial: bool = cell.verdict == Verdict::Pass && column.is_per_object();
            if !is_partial {
                (cell.verdict, cell.text) = (Verdict::Skipped, BROKEN.to_owned());
            }
        }
        _ => {}
    }
    cell
}

impl<'t> Grid<'t> {
    /// A discovered function has a column only if some row has tested it.
    pub fn all(table: &'t Table<'t>, fixes: &[Fix<'_>]) -> Vec<Grid<'t>> {
        let is_tested = |function: &ClusterFunction| {
            table.rows.iter().any(|row| row.cell(*function).verdict != Verdict::Skipped)
        };
        let discovered: Vec<ClusterFunction> =
            ClusterFunction::DISCOVERED.into_iter().filter(is_tested).collect();
        let grids =
            [ClusterFunction::CORE.to_vec(), discovered].into_iter().filter(|columns| !columns.is_empty());
        let grid = |columns: Vec<ClusterFunction>| {
            let cells =
                |row: &Row<'t>| columns.iter().map(|column| cell(table, row, *column, fixes)).collect();
            Grid { rows: table.rows.iter().map(|row| (row.label(), cells(row))).collect(), columns }
        };
        grids.map(grid).collect()
    }

    /// The headings in one line each.
    pub fn headings(&self) -> Vec<String> {
        let functions = self.columns.iter().map(|function| heading(*function).join(" ").trim().to_owned());
        std::iter::once(FIRST_COLUMN.to_owned()).chain(functions).collect()
    }

    /// The grid as plain text.
    pub fn text(&self) -> String {
        let head = |first: &str, index: usize| -> Vec<String> {
            std::iter::once(first)
                .chain(self.columns.iter().map(|function| heading(*function)[index]))
                .map(str::to_owned)
                .collect()
        };
        let rows = self.rows.iter().map(|(label, cells)| {
            std::iter::once(clean(label)).chain(cells.iter().map(|cell| cell.text.clone())).collect()
        });
        let lines: Vec<Vec<String>> = [head("", 0), head(FIRST_COLUMN, 1)].into_iter().chain(rows).collect();
        let width =
            |column: usize| lines.iter().map(|cells| cells[column].chars().count()).max().unwrap_or_default();
        let line = |cells: &Vec<String>| {
            let padded: Vec<String> =
                cells.iter().enumerate().map(|(column, cell)| format!("{cell:<0$}", width(column))).collect();
            format!("{}\n", padded.join("  ").trim_end())
        };
        lines.iter().map(line).collect()
    }
}

pub(super) fn legend(table: &Table<'_>, grids: &[Grid<'_>]) -> String {
    let start: &str = match table.has_isolated() {
        true => "For `rejoin`, they count from the reconnection.",
        false => "For `rejoin` and the power cut, they count from power-on.",
    };
    let mut text = format!("Times are outages, including partial ones. {start}");
    if table.rows.iter().any(|row| row.loss == Loss::Overlap) {
        text += " In the row `A + B`, A rebooted while B was off.";
    }
    let cells = || grids.iter().flat_map(|grid| &grid.rows).flat_map(|(_, cells)| cells);
    for (sign, meaning) in [
        ("?", "inconclusive"),
        ("-", "not tested"),
        (ACCEPTED, "an outage that an accepted risk predicts"),
        (BROKEN, "that the function already failed before that fault"),
    ] {
        if cells().any(|cell| cell.text == sign) {
            text += &format!(" `{sign}` means {meaning}.");
        }
    }
    if !table.not_run.is_empty() {
        text += &format!(" Not run: {}.", table.not_run.join(", "));
    }
    text
}
