//! `versions.html`: recovery times by version of Kubernetes, as a table and a chart.

use maud::{DOCTYPE, Markup, html};
use recoup_model::{
    result::Length,
    trials::{
        issues::IssueStatus,
        versions::{Cell, Difference, Experiment, Versions},
    },
};

use super::{
    page::document_head,
    scale::WIDTH,
    svg::{Axis, fit, line, n, text},
    tables::table,
};
use crate::{
    state::anchor,
    versions::{ISSUES, LEGEND, cautions, cell, mark, time, verdicts},
};

const TITLE: &str = "Recovery times by Kubernetes version";
/// The edges of the plot. Names of milestones are left of it, and those of versions right.
const LEFT: f64 = 330.0;
const RIGHT: f64 = 1080.0;
const TOP: f64 = 26.0;
const NAME: f64 = 24.0;
/// The height of one version in a milestone's row, and the space around them.
const LANE: f64 = 13.0;
const GAP: f64 = 8.0;
/// The classes `series0` and so on in the style sheet.
const COLOURS: usize = 6;

pub(super) fn page(all: &Versions) -> Markup {
    let columns = ["experiment, milestone"].into_iter().chain(all.versions.iter().map(String::as_str));
    let rows = html! {
        @if !all.issues.is_empty() { tr.group { td colspan=(all.versions.len() + 1) { (ISSUES) } } }
        @for row in &all.issues {
            tr {
                td { @if let Some(issue) = &row.issue { (anchor(&issue.link, &issue.id)) " " (issue.title) } @else { (row.name) } }
                @for status in &row.cells { td { span.fail[*status == IssueStatus::Violated] { (status) } } }
            }
        }
        @for experiment in &all.experiments {
            tr.group {
                td { (experiment.id) }
                @for one in &experiment.verdicts {
                    td { span.fail[one.fail > 0] { (verdicts(*one)) } }
                }
            }
            @for row in &experiment.milestones {
                tr {
                    td { (row.name) }
                    @for one in &row.cells {
                        td class=[class(one.as_ref().and_then(|one| one.difference))] { (cell(one.as_ref())) }
                    }
                }
            }
        }
    };
    html! {
        (DOCTYPE)
        html lang="en" {
            (document_head(&format!("{}recoup: {TITLE}", if all.simulated { "SIMULATED " } else { "" })))
            body {
                main {
                    h1 { (TITLE) }
                    @for caution in cautions(all) { p.warning { (caution) } }
                    p.note { (LEGEND) }
                    (table("figures", &Vec::from_iter(columns), &rows))
                    h3 { "Every repetition" }
                    p.note { "A dot is a repetition, and a bar the median. A hollow dot is only a bound. \
                        The axis is logarithmic." }
                    (chart(all))
                }
            }
        }
    }
}

fn class(difference: Option<Difference>) -> Option<&'static str> {
    difference.filter(|one| one.confirmed).map(|one| if one.slower { "slower" } else { "faster" })
}

/// Shorter times are drawn at the left edge.
fn seconds(length: Length) -> f64 {
    length.span().0.as_secs_f64().max(0.1)
}

fn chart(all: &Versions) -> Markup {
    let drawn: Vec<&Experiment> = all.experiments.iter().filter(|one| !one.milestones.is_empty()).collect();
    let cells = drawn.iter().flat_map(|one| &one.milestones).flat_map(|row| row.cells.iter().flatten());
    let axis = Axis::decades(cells.flat_map(|cell| &cell.times).copied().map(seconds), (LEFT, RIGHT));
    let height = LANE * all.versions.len() as f64 + GAP;
    let mut top = TOP;
    let mut parts = Vec::new();
    for experiment in drawn {
        parts.push(line("frame", (0.0, top), (WIDTH, top)));
        parts.push(text("heading", 4.0, top + 17.0, &fit(&experiment.id, LEFT)));
        parts.extend(axis.ticks().map(|(x, label)| text("tick", x, top + 17.0, &label)));
        top += NAME;
        for row in &experiment.milestones {
            parts.push(line("rule", (0.0, top), (WIDTH, top)));
            parts.extend(axis.ticks().map(|(x, _)| line("grid", (x, top), (x, top + height))));
            parts.push(text("rowlabel", LEFT - 10.0, top + height / 2.0 + 4.0, &fit(&row.name, LEFT - 14.0)));
            for (place, (version, cell)) in all.versions.iter().zip(&row.cells).enumerate() {
                let middle = top + GAP / 2.0 + LANE * (place as f64 + 0.5);
                parts.extend(cell.as_ref().map(|cell| lane(version, place, cell, &axis, middle)));
            }
            top += height;
        }
    }
    html! {
        div.drawing {
            svg viewBox=(format!("0 0 {WIDTH} {}", n(top + 4.0))) role="img" aria-label="The times of the table above" {
                @for part in parts { (part) }
            }
        }
    }
}

/// Draws the repetitions of one milestone on one version.
fn lane(version: &str, place: usize, cell: &Cell, axis: &Axis, middle: f64) -> Markup {
    let median = axis.at(seconds(cell.median));
    let label = format!("{}: {}{}", fit(version, 90.0), time(cell.median), mark(cell.difference));
    html! {
        g class=(format!("series{}", place % COLOURS)) {
            @for trial in &cell.times {
                circle.trial.bound[!matches!(trial, Length::Exactly { .. })] cx=(n(axis.at(seconds(*trial)))) cy=(n(middle)) r="3.5" {
                    title { (version) ": " (trial) }
                }
            }
            (line("p90", (median, middle - 6.0), (median, middle + 6.0)))
            (text("series", RIGHT + 14.0, middle + 4.0, &label))
        }
    }
}
