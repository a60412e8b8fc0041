//! Request load: rates and response times over time, and response times by rate.

use std::collections::BTreeSet;

use maud::{Markup, html};
use recoup_model::{
    faults::LoadVerb,
    result::{ExperimentResult, LoadResult, LoadSecond, LoadStage, VerbTimes},
    time::{Offset, Span},
};

use super::{
    svg::{Axis, fit, line, n, text, text_width},
    tables::table,
};
use crate::load::{COLUMNS, NOTE, capacity, measured, rate, row, state};

pub(super) const WIDTH: f64 = 1180.0;
pub(super) const LEFT: f64 = 70.0;
/// Right edge of the plot; the names of the curves are after it.
pub(super) const RIGHT: f64 = 1040.0;
/// Minimum distance between names of curves.
const APART: f64 = 13.0;

/// Renders each load with its charts and a table row per rate.
pub(super) fn loads(experiment: &ExperimentResult) -> Markup {
    let mut columns = COLUMNS.to_vec();
    columns.push("result");
    let rows = |load: &LoadResult| {
        html! {
            @for stage in &load.stages {
                tr {
                    @for cell in row(stage) { td { (cell) } }
                    td { (state(stage)) @if !stage.because.is_empty() { span.quiet { ": " (stage.because) } } }
                }
            }
        }
    };
    html! {
        @for load in measured(experiment) {
            h3 { "Request load" }
            p { (capacity(load)) }
            div.drawing { (over_time(load)) }
            @if load.stages.len() > 1 { div.drawing { (by_rate(load)) } }
            (table("figures", &columns, &rows(load)))
            p.note { (NOTE) }
        }
    }
}

pub(super) fn seconds(span: Span) -> f64 {
    span.0.as_secs_f64()
}

fn times_axis<'l>(all: impl Iterator<Item = &'l VerbTimes>, coordinates: (f64, f64)) -> Axis {
    Axis::decades(all.flat_map(|times| [times.p50, times.p99]).map(seconds), coordinates)
}

/// A line with a label for each power of ten.
pub(super) fn grid(axis: &Axis) -> Markup {
    html! {
        @for (y, label) in axis.ticks() {
            (line("grid", (LEFT, y), (RIGHT, y)))
            (text("tick", LEFT - 30.0, y + 4.0, &label))
        }
    }
}

pub(super) fn curve(class: &str, points: &[(f64, f64)], title: &str) -> Markup {
    let step = |(index, (x, y)): (usize, &(f64, f64))| {
        format!("{}{} {}", if index == 0 { 'M' } else { 'L' }, n(*x), n(*y))
    };
    let path: String = points.iter().enumerate().map(step).collect();
    html! { path class=(format!("curve {class}")) d=(path) { title { (title) } } }
}

/// The names of curves, as close to the heights of their ends as possible without overlapping.
pub(super) fn curve_names(mut names: Vec<(f64, String)>) -> Markup {
    names.sort_by(|a, b| a.0.total_cmp(&b.0));
    for index in 1..names.len() {
        names[index].0 = names[index].0.max(names[index - 1].0 + APART);
    }
    html! { @for (y, name) in &names { (text("curvename", RIGHT + 8.0, y + 4.0, &fit(name, WIDTH - RIGHT - 8.0))) } }
}

fn verbs(load: &LoadResult) -> BTreeSet<LoadVerb> {
    load.stages.iter().flat_map(|stage| stage.verbs.keys().copied()).collect()
}

/// Curves of p99 and p50 for each kind of request.
fn times(
    up: &Axis,
    verbs: &BTreeSet<LoadVerb>,
    of: impl Fn(LoadVerb) -> Vec<(f64, VerbTimes)>,
    dots: bool,
) -> Markup {
    let curves: Vec<(LoadVerb, Vec<(f64, VerbTimes)>)> =
        verbs.iter().map(|verb| (*verb, of(*verb))).collect();
    let at = |points: &[(f64, VerbTimes)], of: fn(&VerbTimes) -> Span| -> Vec<(f64, f64)> {
        points.iter().map(|(x, times)| (*x, up.at(seconds(of(times))))).collect()
    };
    let names = curves
        .iter()
        .filter_map(|(verb, points)| Some((up.at(seconds(points.last()?.1.p99)), verb.to_string())));
    html! {
        @for (verb, points) in &curves {
            (curve(&format!("thin {verb}"), &at(points, |t| t.p50), &format!("p50 of {verb}")))
            (curve(&verb.to_string(), &at(points, |t| t.p99), &format!("p99 of {verb}")))
            @if dots {
                @for (x, y) in at(points, |t| t.p99) {
                    circle class=(format!("curvedot {verb}")) cx=(n(x)) cy=(n(y)) r="3" {}
                }
            }
        }
        (curve_names(names.collect()))
    }
}

fn over_time(load: &LoadResult) -> Markup {
    let length = load.to.since(load.from).as_secs_f64().max(1.0);
    let x = |at: Offset| LEFT + at.since(load.from).as_secs_f64() / length * (RIGHT - LEFT);
    let offered = |second: &LoadSecond| f64::from(second.rate.0) / 1e3;
    let most = load.seconds.iter().map(offered).fold(1.0, f64::max);
    let zero = 124.0;
    let bottom = 330.0;
    let rates = Axis::new((0.0, most * 1.08), (zero, 24.0));
    let up = times_axis(load.seconds.iter().flat_map(|second| second.verbs.values()), (bottom, 158.0));
    let step: Vec<(f64, f64)> = load
        .seconds
        .iter()
        .flat_map(|s| [(x(s.from), rates.at(offered(s))), (x(s.to), rates.at(offered(s)))])
        .collect();
    let middle = |s: &LoadSecond| (x(s.from) + x(s.to)) / 2.0;
    let answered: Vec<(f64, f64)> =
        load.seconds.iter().map(|s| (middle(s), rates.at(rate(s.answered, s.from, s.to)))).collect();
    let of = |verb| load.seconds.iter().filter_map(|s| Some((middle(s), *s.verbs.get(&verb)?))).collect();
    let every = [1.0, 2.0, 5.0, 10.0, 20.0, 60.0, 120.0, 300.0]
        .into_iter()
        .find(|e| length / e <= 14.0)
        .unwrap_or(600.0);
    let marks = (0..=(length / every) as u32).map(|n| f64::from(n) * every);
    html! {
        svg viewBox=(format!("0 0 {WIDTH} 356")) role="img" aria-label="Rate and response times of the load by second: the table below lists the values" {
            (text("heading", LEFT, 14.0, "requests per second: offered (line), served (bold), rejected or failed (bars)"))
            @for at in [most, 0.0] {
                (line("grid", (LEFT, rates.at(at)), (RIGHT, rates.at(at))))
                (text("tick", LEFT - 30.0, rates.at(at) + 4.0, &format!("{at:.0}")))
            }
            @for second in load.seconds.iter().filter(|s| s.throttled + s.failed > 0) {
                @let top = rates.at(rate(second.throttled + second.failed, second.from, second.to));
                @let width = (x(second.to) - x(second.from) - 0.5).max(0.5);
                rect class="outage" x=(n(x(second.from))) y=(n(top)) width=(n(width)) height=(n((zero - top).max(1.0))) {
                    title { (second.throttled) " rejected (429), " (second.failed) " failed otherwise" }
                }
            }
            (curve("offered", &step, "offered"))
            (curve("served", &answered, "served"))
            (text("heading", LEFT, 148.0, "response time: p99, and p50 (thin)"))
            (grid(&up))
            (times(&up, &verbs(load), of, false))
            @for at in marks {
                @let at_x = LEFT + at / length * (RIGHT - LEFT);
                (line("grid", (at_x, bottom), (at_x, bottom + 4.0)))
                (text("tick", at_x, bottom + 18.0, &(if at > 0.0 { format!("{at} s") } else { "0".to_owned() })))
            }
        }
    }
}

fn by_rate(load: &LoadResult) -> Markup {
    let of = |stage: &LoadStage| f64::from(stage.rate.0) / 1e3;
    let across = Axis::new((0.0, load.stages.iter().map(of).fold(1.0, f64::max) * 1.04), (LEFT, RIGHT));
    let x = |rate: f64| across.at(rate);
    let top = 24.0;
    let bottom = 220.0;
    let up = times_axis(load.stages.iter().flat_map(|stage| stage.verbs.values()), (bottom, top));
    let points = |verb| load.stages.iter().filter_map(|s| Some((x(of(s)), *s.verbs.get(&verb)?))).collect();
    let capacity = load.capacity.as_ref();
    let holds = capacity.and_then(|c| c.holds).map(|rate| f64::from(rate.0) / 1e3);
    let ceases = capacity.and_then(|c| c.ceases).map(|rate| f64::from(rate.0) / 1e3);
    // Label from the highest rate down: the low rates of a geometric ramp are too close for a label each.
    let mut free = f64::INFINITY;
    let labels = load.stages.iter().rev().map(|stage| (x(of(stage)), stage.rate.to_string()));
    let labels = labels.filter(|(at, label)| {
        let half = text_width(label) / 2.0;
        let fits = at + half < free;
        if fits {
            free = at - half;
        }
        fits
    });
    html! {
        svg viewBox=(format!("0 0 {WIDTH} 250")) role="img" aria-label="Response times by offered rate: the table below lists the values" {
            (text("heading", LEFT, 14.0, "response time by offered rate: p99, and p50 (thin)"))
            @if let Some(rate) = holds {
                rect class="holds" x=(n(LEFT)) y=(n(top)) width=(n(x(rate) - LEFT)) height=(n(bottom - top)) {
                    title { "served" }
                }
            }
            (grid(&up))
            (times(&up, &verbs(load), points, true))
            @for (at, label) in labels { (text("tick", at, bottom + 16.0, &label)) }
            @if let Some(rate) = ceases {
                (line("knee", (x(rate), top), (x(rate), bottom)))
                (text("kneename", x(rate) - 5.0, top + 12.0, "not served"))
            }
        }
    }
}
