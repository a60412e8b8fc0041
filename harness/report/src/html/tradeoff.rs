//! Variants with different flags: recovery time and Lease writes.

use maud::{Markup, html};
use recoup_model::result::RunResult;

use super::{
    svg::{Axis, line, n, text},
    tables::table,
};
use crate::{
    repetition::{percentile, size},
    tradeoff::{NOTE, Point, Tradeoff, median, rate, row, tradeoffs},
};

const WIDTH: f64 = 640.0;
const HEIGHT: f64 = 260.0;
const LEFT: f64 = 70.0;
const RIGHT: f64 = WIDTH - 150.0;
const TOP: f64 = 14.0;
const BOTTOM: f64 = HEIGHT - 44.0;

/// A section for each experiment that ran with different flags.
pub(super) fn compared(run: &RunResult) -> Markup {
    html! {
        @for one in &tradeoffs(run) {
            section {
                h2 {
                    (one.experiment) ": " (one.milestone) " and Lease writes by flags"
                    @if one.simulated { " " span.chip.sim { "SIMULATED" } }
                }
                div.dots { figure { figcaption { "Lower is faster, further left has fewer writes." } (plot(one)) } }
                (measurements(one))
                p.note { (NOTE) }
            }
        }
    }
}

fn measurements(of: &Tradeoff<'_>) -> Markup {
    let rows = html! {
        @for point in &of.points {
            tr { @for cell in row(point) { td { (cell) } } }
        }
    };
    let p50 = format!("{}, p50", of.milestone);
    table("", &["variant", "flags", "repetitions", &p50, "p90", "Lease writes"], &rows)
}

fn plot(of: &Tradeoff<'_>) -> Markup {
    let drawn: Vec<(&Point<'_>, f64)> =
        of.points.iter().filter_map(|point| Some((point, point.renewals?.0))).collect();
    if drawn.is_empty() {
        return html! { p.note { "There is no chart, because the rates of Lease writes are unknown." } };
    }
    let most = |values: &mut dyn Iterator<Item = f64>| values.fold(0.01, f64::max);
    let rates = &mut of.points.iter().filter_map(|point| Some(point.renewals?.2));
    let times =
        &mut of.points.iter().filter_map(median).map(|(middle, _, high)| high.unwrap_or(middle).max(middle));
    let most_rate = most(rates);
    let longest = most(times);
    let x = Axis::new((0.0, most_rate * 1.12), (LEFT, RIGHT));
    let y = Axis::new((0.0, longest * 1.12), (BOTTOM, TOP));
    let label = format!("{} and Lease writes per second: the table below lists the values", of.milestone);
    html! {
        svg viewBox=(format!("0 0 {WIDTH} {HEIGHT}")) role="img" aria-label=(label) {
            (line("frame", (LEFT, BOTTOM), (RIGHT, BOTTOM)))
            (line("frame", (LEFT, TOP), (LEFT, BOTTOM)))
            @for part in [0.25, 0.5, 0.75, 1.0] {
                @let (rate, seconds) = (most_rate * part, longest * part);
                (line("grid", (x.at(rate), TOP), (x.at(rate), BOTTOM)))
                (line("grid", (LEFT, y.at(seconds)), (RIGHT, y.at(seconds))))
                (text("tick", x.at(rate), BOTTOM + 15.0, &format!("{rate:.2}/s")))
                (text("tick", LEFT - 28.0, y.at(seconds) + 4.0, &size(seconds)))
            }
            (text("tick", f64::midpoint(LEFT, RIGHT), BOTTOM + 34.0, "Lease writes per second"))
            @for (point, rate) in &drawn { (dot(x.at(*rate), &y, point)) }
        }
    }
}

fn dot(x: f64, up: &Axis, point: &Point<'_>) -> Markup {
    let Some((middle, low, high)) = median(point) else { return html! {} };
    let y = up.at(middle);
    let title = format!("{}: {} at {}", point.variant, percentile(&point.recovery, 50), rate(point.renewals));
    let cap = |at: Option<f64>| {
        html! { @if let Some(at) = at { (line("whisker", (x - 4.0, up.at(at)), (x + 4.0, up.at(at)))) } }
    };
    html! {
        g {
            title { (title) }
            (line("whisker", (x, up.at(low.unwrap_or(middle))), (x, up.at(high.unwrap_or(middle)))))
            (cap(low))
            (cap(high))
            circle class="dot" cx=(n(x)) cy=(n(y)) r="4.5" {}
            (text("value", x + 9.0, y + 4.0, point.variant))
        }
    }
}
