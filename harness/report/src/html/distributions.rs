//! Response times before, during and after the fault.

use maud::{Markup, html};
use recoup_model::{
    result::{ExperimentResult, Length, StreamResult, WindowResult},
    suite::Window,
};

use super::{
    scale::{LEFT, RIGHT, WIDTH},
    state_rows::Names,
    svg::{Axis, bar, fit, line, n, text},
    tables::table,
};
use crate::{
    distributions::{NOTE, attempts, decisive, name},
    percentile::{self, percentile},
};

const TOP: f64 = 26.0;
const NAME: f64 = 22.0;
const ROW: f64 = 18.0;
/// The maximum number of streams in the chart. The table lists all streams.
const DRAWN: usize = 10;

fn seconds(length: Length) -> f64 {
    length.span().0.as_secs_f64()
}

/// A chart of the streams that the verdict depends on, and a table of all streams.
pub(super) fn distributions(experiment: &ExperimentResult, names: &Names) -> Markup {
    let all: Vec<&StreamResult> =
        experiment.streams.iter().filter(|stream| stream.windows.len() > 1).collect();
    let streams = decisive(experiment);
    let drawn = &streams[..streams.len().min(DRAWN)];
    let rows = html! {
        @for stream in &all {
            @for (row, part) in stream.windows.iter().enumerate() {
                tr {
                    td { @if row == 0 { code { (stream.name) } } }
                    td { (name(part.part)) }
                    td { (attempts(part)) }
                    @for percent in [50, 90, 99] { td { (percentile(&part.percentiles, percent)) } }
                }
            }
        }
    };
    html! {
        @if !all.is_empty() {
            h3 { "Response times before, during and after the fault" }
            @if !drawn.is_empty() {
                (drawing(experiment, drawn, names))
                p.note {
                    "Boxes span p50 to p99 with a tick at p90; lines show the 95 % confidence intervals. \
                     The axis is logarithmic. The numbers are p50 · p90 · p99."
                    // Keep the order of these numbers: `verify` compares it with the reports of older releases.
                    @if streams.len() > drawn.len() {
                        " These " (drawn.len()) " slowed down most, of the " (streams.len())
                        " streams that the verdict depends on."
                    }
                }
            }
            details {
                summary { "Response times of all " (all.len()) " streams" }
                (table("figures", &["stream", "phase", "attempts", "p50", "p90", "p99"], &rows))
                p.note { (NOTE) " " (percentile::NOTE) }
            }
        }
    }
}

fn drawing(experiment: &ExperimentResult, streams: &[&StreamResult], names: &Names) -> Markup {
    let percentiles = streams.iter().flat_map(|stream| &stream.windows).flat_map(|part| &part.percentiles);
    let times = percentiles.flat_map(|found| [Some(found.estimate), found.low, found.high]);
    let axis = Axis::decades(times.flatten().map(seconds), (LEFT, RIGHT));
    let height = |stream: &&StreamResult| NAME + ROW * stream.windows.len() as f64;
    let bottom = TOP + streams.iter().map(height).sum::<f64>() + 4.0;
    let label = format!("Response times of {}: the table below lists the values", experiment.id);
    let mut top = TOP;
    let placed: Vec<(f64, &&StreamResult)> = streams
        .iter()
        .map(|stream| {
            let at = top;
            top += height(stream);
            (at, stream)
        })
        .collect();
    html! {
        div.drawing {
            svg viewBox=(format!("0 0 {WIDTH} {}", n(bottom + 4.0))) role="img" aria-label=(label) {
                @for (x, label) in axis.ticks() {
                    (line("grid", (x, TOP), (x, bottom)))
                    (text("tick", x, TOP - 6.0, &label))
                }
                (line("frame", (LEFT, TOP), (RIGHT, TOP)))
                @for (top, stream) in &placed {
                    (line("rule", (0.0, *top), (WIDTH, *top)))
                    (text("heading", 4.0, top + 16.0, &fit(&names.shorten(&stream.name), LEFT + 300.0)))
                    @for (row, part) in stream.windows.iter().enumerate() {
                        (boxed(part, &axis, top + NAME + ROW * row as f64))
                    }
                }
            }
        }
    }
}

/// A box from p50 to p99 with a tick at p90, and lines to the ends of their confidence intervals.
fn boxed(part: &WindowResult, axis: &Axis, top: f64) -> Markup {
    let middle = top + ROW / 2.0;
    let height = 10.0;
    let class = match part.part {
        Window::Before => "part before",
        Window::During => "part during",
        Window::After => "part after",
    };
    let label = name(part.part);
    let [p50, p90, p99] = [50, 90, 99].map(|percent| percentile(&part.percentiles, percent));
    let title = format!("{label}: p50 {p50}, p90 {p90}, p99 {p99}, of {} attempts", attempts(part));
    let percent = |percent| part.percent(percent);
    let (Some(p50), Some(p90), Some(p99)) = (percent(50), percent(90), percent(99)) else {
        return html! {
            (text("rowlabel", LEFT - 10.0, middle + 4.0, label))
            (text("aside", LEFT + 8.0, middle + 4.0, "no attempts"))
        };
    };
    let measurements =
        [p50, p90, p99].map(|found| found.estimate.to_string().replace("more than ", ">")).join(" · ");
    let failed = if part.failed > 0 { format!(", {} failed", part.failed) } else { String::new() };
    let x = |found: Length| axis.at(seconds(found));
    let ends = (x(p50.estimate), x(p99.estimate));
    let open = matches!(p99.estimate, Length::MoreThan { .. });
    html! {
        g {
            title { (title) }
            (text("rowlabel", LEFT - 10.0, middle + 4.0, label))
            (bar(class, ends, (middle - height / 2.0, height)))
            @let (low, high) = (x(p50.low.unwrap_or(p50.estimate)), x(p99.high.unwrap_or(p99.estimate)));
            (line("whisker", (low, middle), (high, middle)))
            @if p50.low.is_some() { (line("whisker", (low, middle - 4.0), (low, middle + 4.0))) }
            @if p99.high.is_some() && !open { (line("whisker", (high, middle - 4.0), (high, middle + 4.0))) }
            @let tick = x(p90.estimate);
            (line("p90", (tick, middle - 7.0), (tick, middle + 7.0)))
            @if open {
                @let end = ends.1.max(ends.0 + 2.5);
                path class=(class) d=(format!("M{} {}l8 6l-8 6Z", n(end), n(middle - 6.0))) {}
            }
            (text("figure", RIGHT + 10.0, middle + 4.0, &fit(&format!("{measurements}{failed}"), WIDTH - RIGHT - 12.0)))
        }
    }
}
