//! The rows of the timeline with the requests of the clients behind the proxy.

use maud::{Markup, html};
use recoup_model::{
    humanize::count,
    result::{RequestOutcome, RequestRow, RequestSpan},
};

use super::{
    scale::{LEFT, RIGHT, Scale, WIDTH},
    svg::{bar, fit, line, text},
};

/// The height of a row.
pub(super) const ROW: f64 = 16.0;

fn style(outcome: RequestOutcome) -> (&'static str, &'static str) {
    match outcome {
        RequestOutcome::Answered => ("request", "served"),
        RequestOutcome::Failed => ("outage", "failed"),
        RequestOutcome::Hit => ("faultbar", "with injected fault"),
    }
}

/// Draws the row for one type of request from one client instance.
pub(super) fn row(row: &RequestRow, scale: &Scale, top: f64) -> Markup {
    let outcomes = [RequestOutcome::Hit, RequestOutcome::Failed, RequestOutcome::Answered];
    let sums = outcomes.into_iter().filter_map(|outcome| {
        let sum: u32 = row.spans.iter().filter(|span| span.outcome == outcome).map(|span| span.count).sum();
        (sum > 0).then(|| format!("{sum} {}", style(outcome).1))
    });
    let figure = sums.collect::<Vec<_>>().join(", ");
    let is_calm = row.spans.iter().all(|span| span.outcome == RequestOutcome::Answered);
    html! {
        g {
            title { (row.client) ": " (row.kind) ": " (figure) }
            (text("rowlabel", LEFT - 10.0, top + 12.0, &fit(&row.kind, LEFT - 16.0)))
            (line("unknown", (LEFT, top + 8.0), (scale.observed(), top + 8.0)))
            @for one in &row.spans { (span(one, scale, top)) }
            (text(if is_calm { "figure calm" } else { "figure" }, RIGHT + 10.0, top + 12.0, &fit(&figure, WIDTH - RIGHT - 12.0)))
        }
    }
}

/// Draws a span of requests. Served requests have a thinner bar, so that colour is not the only difference.
fn span(span: &RequestSpan, scale: &Scale, top: f64) -> Markup {
    let (class, word) = style(span.outcome);
    let height = if span.outcome == RequestOutcome::Answered { 5.0 } else { ROW - 4.0 };
    let drawn = bar(class, (scale.x(span.from), scale.x(span.to)), (top + (ROW - height) / 2.0, height));
    if span.outcome == RequestOutcome::Answered {
        return drawn;
    }
    html! {
        g {
            title { (count(span.count as usize, "request")) " " (word) ", from " (scale.moment(span.from)) " to " (scale.moment(span.to)) }
            (drawn)
        }
    }
}
