//! Lays out the cells of a table: one grid for the functions of every cluster, and one for those that recoup has
//! discovered.

use recoup_model::{
    cluster::function::ClusterFunction,
    result::availability::{Availability, Cell, CellState, LossType, Row},
};

use super::names;
use crate::text::clean;

const FIRST_COLUMN: &str = "lost node";
const ACCEPTED: &str = "accepted";
const DELAYED: &str = "waits";
const BROKEN: &str = "broken";

pub(super) struct Grid<'t> {
    columns: Vec<ClusterFunction>,
    /// The label and the cells of each row.
    pub rows: Vec<(String, Vec<&'t Cell>)>,
}

/// The text of a cell. A failure has the numbers of the entries that explain it.
pub(super) fn text(cell: &Cell) -> String {
    let causes: Vec<String> = cell.causes.iter().map(|index| (index + 1).to_string()).collect();
    match cell.state {
        CellState::Worked if cell.outage.0.is_zero() => "ok".to_owned(),
        CellState::Worked => format!("{:.0} s", cell.outage.0.as_secs_f64().ceil()),
        CellState::Accepted => ACCEPTED.to_owned(),
        CellState::Delayed => DELAYED.to_owned(),
        CellState::Failed if causes.is_empty() => "FAIL".to_owned(),
        CellState::Failed => format!("FAIL[{}]", causes.join(",")),
        CellState::Inconclusive => "?".to_owned(),
        CellState::Broken => BROKEN.to_owned(),
        CellState::NotTested => "-".to_owned(),
    }
}

/// The CSS class of a cell.
pub(super) fn class(cell: &Cell) -> &'static str {
    match cell.state {
        CellState::Worked if cell.outage.0.is_zero() => "pass",
        CellState::Worked | CellState::Accepted | CellState::Delayed => "interrupted",
        CellState::Failed => "fail",
        CellState::Inconclusive => "inconclusive",
        CellState::Broken | CellState::NotTested => "skipped",
    }
}

impl<'t> Grid<'t> {
    pub fn all(found: &'t Availability) -> Vec<Grid<'t>> {
        let grid = |is_discovered: bool| {
            let cells = |row: &'t Row| {
                Vec::from_iter(row.cells.iter().filter(|cell| cell.function.is_discovered() == is_discovered))
            };
            let columns: Vec<ClusterFunction> =
                cells(found.rows.first()?).iter().map(|cell| cell.function).collect();
            let rows = found.rows.iter().map(|row| (names::label(found, &row.loss), cells(row)));
            (!columns.is_empty()).then(|| Grid { columns, rows: rows.collect() })
        };
        [false, true].into_iter().filter_map(grid).collect()
    }

    /// The headings in one line each.
    pub fn headings(&self) -> Vec<String> {
        let functions =
            self.columns.iter().map(|function| function.properties().heading.join(" ").trim().to_owned());
        std::iter::once(FIRST_COLUMN.to_owned()).chain(functions).collect()
    }

    /// The grid as plain text.
    pub fn text(&self) -> String {
        let head = |first: &str, index: usize| -> Vec<String> {
            std::iter::once(first)
                .chain(self.columns.iter().map(|function| function.properties().heading[index]))
                .map(str::to_owned)
                .collect()
        };
        let rows = self.rows.iter().map(|(label, cells)| {
            std::iter::once(clean(label)).chain(cells.iter().map(|cell| text(cell))).collect()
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

pub(super) fn legend(found: &Availability) -> String {
    let start: &str = match found.isolated {
        true => "For `rejoin`, they count from the reconnection.",
        false => "For `rejoin` and the power cut, they count from the start of the node.",
    };
    let mut text = format!("Times are outages, including partial ones. {start}");
    if found.rows.iter().any(|row| row.loss.r#type == LossType::Overlap) {
        text += " In the row `A + B`, A rebooted while B was off.";
    }
    let signs: Vec<String> = found.rows.iter().flat_map(|row| &row.cells).map(self::text).collect();
    for (sign, meaning) in [
        ("?", "inconclusive"),
        ("-", "not tested"),
        (ACCEPTED, "an outage that an accepted risk predicts"),
        (DELAYED, "that only changes had to wait, as a note below explains"),
        (BROKEN, "that the function already failed before that fault"),
    ] {
        if signs.iter().any(|shown| shown == sign) {
            text += &format!(" `{sign}` means {meaning}.");
        }
    }
    if !found.not_run.is_empty() {
        text += &format!(" Not run: {}.", found.not_run.join(", "));
    }
    text
}
