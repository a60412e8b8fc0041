//! One picture of a run that took nodes away: a column for each loss, and a row for whatever had an outage.

use std::collections::BTreeMap;

use maud::{Markup, html};
use recoup_model::{
    cluster::function::ClusterFunction,
    result::{
        ExperimentResult, RunResult,
        availability::{Availability, CellState, Row},
    },
    time::{Offset, Span},
};

use super::svg::{Axis, bar, fit, line, n, text};
use crate::availability::{covered, label};

const WIDTH: f64 = 1180.0;
const LABELS: f64 = 250.0;
const GAP: f64 = 10.0;
const ROW: f64 = 18.0;
/// The maximum number of rows for the user's applications.
const APPLICATIONS: usize = 30;

/// An experiment, from its first fault to its end.
struct Column<'r> {
    row: &'r Row,
    result: &'r ExperimentResult,
    from: Offset,
    axis: Axis,
}

impl Column<'_> {
    fn x(&self, time: Offset) -> f64 {
        self.axis.at(time.since(self.from).as_secs_f64())
    }
}

/// An outage: its horizontal extent, whether it has failed the run, and its description.
type Mark = ((f64, f64), bool, String);

fn columns<'r>(run: &'r RunResult, found: &'r Availability) -> Vec<Column<'r>> {
    let last = |id: &String| {
        run.experiments.iter().rfind(|result| {
            result.id == *id
                && run.cluster_of(result).is_none_or(|cluster| {
                    (&cluster.cluster, &cluster.kubernetes) == (&found.cluster, &found.kubernetes)
                })
        })
    };
    let results =
        found.rows.iter().flat_map(|row| row.experiments.iter().filter_map(move |id| Some((row, last(id)?))));
    let timed = results.filter_map(|(row, result)| {
        let from: Offset = result.faults.first()?.from;
        Some((row, result, from, result.ended.since(from).as_secs_f64().max(1.0)))
    });
    let timed: Vec<(&Row, &ExperimentResult, Offset, f64)> = timed.collect();
    let scale: f64 =
        (WIDTH - LABELS - GAP * timed.len() as f64) / timed.iter().map(|(.., seconds)| seconds).sum::<f64>();
    let mut right: f64 = LABELS;
    let columns = timed.into_iter().map(|(row, result, from, seconds)| {
        let left: f64 = right + GAP;
        right = left + seconds * scale;
        Column { row, result, from, axis: Axis::new((0.0, seconds), (left, right)) }
    });
    columns.collect()
}

/// The outages of a function's streams, except for those of the lost nodes.
fn of_function(columns: &[Column<'_>], function: ClusterFunction) -> Vec<Mark> {
    let prefix: String = if function == ClusterFunction::Applications {
        "workload/service".to_owned()
    } else {
        format!("health/{}", function.key())
    };
    let mut marks: Vec<Mark> = Vec::new();
    for column @ Column { row, result, .. } in columns {
        let is_target =
            |node: &str| result.faults.iter().flat_map(|fault| &fault.targets).any(|target| target == node);
        let is_own = |name: &str| {
            name.strip_prefix(&prefix).is_some_and(|rest| {
                rest.is_empty() || rest.strip_prefix('/').is_some_and(|node| !is_target(node))
            })
        };
        let failed: bool =
            row.cells.iter().any(|cell| cell.function == function && cell.state == CellState::Failed);
        for stream in result.streams.iter().filter(|stream| is_own(&stream.name)) {
            for outage in stream.outages.iter().filter(|outage| outage.to.is_none_or(|to| to > column.from)) {
                let to: Offset = outage.to.unwrap_or(result.ended);
                marks.push((
                    (column.x(outage.from), column.x(to)),
                    failed,
                    format!("{}: {}", stream.name, Span(to.since(outage.from))),
                ));
            }
        }
    }
    marks
}

/// The rows of the user's workloads, Services and load balancers, with those that have failed first.
fn of_applications(
    run: &RunResult,
    found: &Availability,
    columns: &[Column<'_>],
) -> Vec<(String, Vec<Mark>)> {
    let mut rows: BTreeMap<String, Vec<Mark>> = BTreeMap::new();
    for (_, coverage) in covered(run, found) {
        let Some(column) = columns.iter().find(|column| column.result.id == coverage.experiment) else {
            continue;
        };
        let extent = |from: Offset, duration: Span| (column.x(from), column.x(from.plus(duration.0)));
        for outage in &coverage.workloads {
            let (duration, what) = match outage.duration.0.is_zero() {
                true => (Span(column.result.ended.since(outage.from)), "a replica is missing"),
                false => (outage.duration, "no ready pod"),
            };
            rows.entry(outage.object.clone()).or_default().push((
                extent(outage.from, duration),
                outage.failed,
                format!("{what}: {duration}"),
            ));
        }
        for loss in &coverage.requests {
            rows.entry(loss.object.clone()).or_default().push((
                extent(loss.from, loss.duration),
                loss.failed,
                loss.to_string(),
            ));
        }
    }
    let mut rows: Vec<(String, Vec<Mark>)> = rows.into_iter().collect();
    rows.sort_by_key(|(_, marks)| marks.iter().all(|(_, failed, _)| !failed));
    rows.truncate(APPLICATIONS);
    rows
}

pub(crate) fn overview(run: &RunResult, found: &Availability) -> Markup {
    let columns: Vec<Column<'_>> = columns(run, found);
    let functions = ClusterFunction::all()
        .filter(|function| !function.is_of_user() && *function != ClusterFunction::Rejoin);
    let mut rows: Vec<(String, Vec<Mark>)> = of_applications(run, found, &columns);
    rows.extend(
        functions
            .map(|function| (function.to_string(), of_function(&columns, function)))
            .filter(|(_, marks)| !marks.is_empty()),
    );
    let top = |row: usize| ROW * (row + 2) as f64;
    let height: f64 = top(rows.len());
    html! {
        @if !rows.is_empty() {
            div.drawing {
                svg role="img" aria-label="The outages of the run" viewBox=(format!("0 0 {WIDTH} {}", n(height + ROW))) {
                    (text("rowlabel", LABELS, top(0) - 5.0, "node away"))
                    @for column in &columns {
                        @let (left, right) = (column.x(column.from), column.x(column.result.ended));
                        @for fault in &column.result.faults {
                            @let extent = (column.x(fault.from), column.x(fault.to.unwrap_or(column.result.ended)));
                            (bar("shade", extent, (ROW, height - ROW)))
                            (bar("faultbar", extent, (ROW + 6.0, 6.0)))
                        }
                        (text("heading", left, ROW - 5.0, &fit(&label(found, &column.row.loss), right - left)))
                        (text("beyond", right, height + 13.0, &Span(column.result.ended.since(column.from)).to_string()))
                        (line("frame", (left, height), (right, height)))
                    }
                    @for (index, (name, marks)) in rows.iter().enumerate() {
                        (line("rule", (LABELS + GAP, top(index)), (WIDTH, top(index))))
                        (text("rowlabel", LABELS, top(index) + 13.0, &fit(name, LABELS)))
                        @for (extent, failed, description) in marks {
                            g { title { (description) } (bar(if *failed { "bar fail" } else { "bar inconclusive" }, *extent, (top(index) + 3.0, ROW - 6.0))) }
                        }
                    }
                }
            }
            p.note { "Red outages have failed the run; amber ones have not. Whatever had no outage is omitted." }
        }
    }
}
