//! The waterfall: a bar for each milestone.

use maud::{Markup, html};
use recoup_model::{
    result::{ExperimentResult, Measure, MilestoneResult},
    suite::Since,
};

use super::{
    scale::{LEFT, RIGHT, Scale, WIDTH},
    svg::{bar, fit, line, n, text, text_width},
    tables::tone,
};
use crate::wording;

const TOP: f64 = 30.0;
const ROW: f64 = 30.0;
/// The label of a milestone that was not reached.
const MISSING: &str = "not reached when observation ended";

pub(super) fn waterfall(experiment: &ExperimentResult, scale: &Scale) -> Markup {
    let bottom = TOP + ROW * experiment.milestones.len() as f64 + 4.0;
    let label = format!("Waterfall of {}: the table below lists the values", experiment.id);
    html! {
        div.drawing {
            svg viewBox=(format!("0 0 {WIDTH} {}", n(bottom + 4.0))) role="img" aria-label=(label) data-axis=(scale.data()) {
                (scale.draw(TOP, bottom))
                @for (row, one) in experiment.milestones.iter().enumerate() {
                    (milestone(one, scale, TOP + ROW * row as f64))
                }
            }
        }
    }
}

fn milestone(one: &MilestoneResult, scale: &Scale, top: f64) -> Markup {
    let bar_top = top + 7.0;
    let height = 16.0;
    let middle = top + 15.0;
    let start = scale.x(one.from);
    let since = match one.milestone.since {
        Since::Fault => String::new(),
        Since::Undo => " (after undo)".to_owned(),
        step @ Since::Step(_) => format!(" (after {step})"),
    };
    let name = format!("{}{since}", one.milestone.name);
    let limit = wording::budget(one);
    let verdict = if limit.is_some() { wording::sign(one.verdict) } else { "" };
    let tone = tone(one);
    let time = wording::time(&one.measure);
    let bounded_time = wording::bounded_time(&one.measure);
    let (title, figure) = match limit {
        Some(limit) => (format!("{name}: {bounded_time}; {limit}"), format!("{time} · {limit}")),
        None => (format!("{name}: {bounded_time}"), time),
    };
    html! {
        g {
            title { (title) }
            (line("rule", (0.0, top), (WIDTH, top)))
            (text("rowlabel", LEFT - 10.0, middle + 4.5, &fit(&name, LEFT - 16.0)))
            (draw_prediction(one, scale, bar_top, height))
            @match one.measure {
                Measure::Measured { value, low, high } => {
                    @let end = scale.x(one.from.plus(value.0));
                    @let (low, high) = (scale.x(one.from.plus(low.0)), scale.x(one.from.plus(high.0)));
                    (bar(&format!("bar {tone}"), (start, end), (bar_top, height)))
                    (line("whisker", (low, middle), (high, middle)))
                    (line("whisker", (low, middle - 5.0), (low, middle + 5.0)))
                    (line("whisker", (high, middle - 5.0), (high, middle + 5.0)))
                }
                Measure::Censored { more_than } => {
                    @let end = scale.x(one.from.plus(more_than.0)).max(start + 14.0);
                    (bar(&format!("bar open {tone}"), (start, end - 10.0), (bar_top, height)))
                    path class=(format!("arrow {tone}") ) d=(arrow(end, bar_top, height)) {}
                    (text("inside", clear(one, scale, start, end), middle + 4.5, &fit(MISSING, end - start - 20.0)))
                }
                Measure::NotSeen { .. } | Measure::Unknown => {}
            }
            (limits(one, scale, bar_top, height))
            (text(&format!("sign {tone}"), RIGHT + 10.0, middle + 4.5, verdict))
            (text("figure", RIGHT + 26.0, middle + 4.5, &fit(&figure, WIDTH - RIGHT - 28.0)))
        }
    }
}

/// Draws the predicted interval behind the bar.
fn draw_prediction(one: &MilestoneResult, scale: &Scale, top: f64, height: f64) -> Markup {
    let Some(prediction) = &one.prediction else { return html! {} };
    let ends = (scale.x(one.from.plus(prediction.low.0)), scale.x(one.from.plus(prediction.high.0)));
    html! {
        g {
            title { "predicted " (prediction) }
            (bar("predicted", ends, (top - 5.0, height + 10.0)))
        }
    }
}

/// The position of a text in an open bar, next to the budget's tick.
fn clear(one: &MilestoneResult, scale: &Scale, start: f64, end: f64) -> f64 {
    let wide = text_width(MISSING) + 10.0;
    let tick = one.budget().map_or(start, |within| scale.x(one.from.plus(within.0)));
    if tick < start + wide && tick + wide < end - 10.0 { tick + 8.0 } else { start + 8.0 }
}

/// Ticks for the budget; an arrow at the edge if it is outside the plot.
fn limits(one: &MilestoneResult, scale: &Scale, top: f64, height: f64) -> Markup {
    let tick = |at, class: &str, what: &str| {
        let x = scale.x(at);
        html! {
            g {
                title { (what) }
                (line(class, (x, top - 4.0), (x, top + height + 4.0)))
            }
        }
    };
    html! {
        @if let Some(least) = one.milestone.at_least {
            (tick(one.from.plus(least.0), "budget least", &format!("not before {least}")))
        }
        @if let Some(within) = one.budget() {
            @let at = one.from.plus(within.0);
            @if scale.beyond(at) {
                (text("beyond", RIGHT - 4.0, top + height - 4.0, "▸"))
            } @else {
                (tick(at, "budget", &format!("budget {within}")))
            }
        }
    }
}

fn arrow(end: f64, top: f64, height: f64) -> String {
    let base = end - 10.0;
    let middle = top + height / 2.0;
    format!("M{} {}L{} {}L{} {}Z", n(base), n(top - 3.0), n(end), n(middle), n(base), n(top + height + 3.0))
}
