//! The timeline: the faults, the clients' requests, and a row for each state that changed and each probe that saw an outage.

use std::time::Duration;

use maud::{Markup, html};
use recoup_model::{
    result::{
        ExperimentResult, FaultWindow, Outage, StateRow, StateSpan, StreamResult, VIOLATING_OBJECT,
        VIOLATING_STATE,
    },
    trials::repetition::group,
};

use super::{
    requests,
    scale::{LEFT, RIGHT, Scale, WIDTH},
    state_rows::{Names, arrange, is_drawn},
    svg::{NARROWEST, bar, fit, line, n, text, text_width},
};
use crate::wording::{duration, longest_outage};

const TOP: f64 = 30.0;
const FAULT: f64 = 24.0;
const HEADING: f64 = 26.0;
const ROW: f64 = 20.0;
/// Outages that are closer than this are drawn as one bar.
const APART: f64 = 2.0;
/// The number of colours for state values. Each value also has a text label.
const TONES: usize = 6;

/// The drawing, and a list of what it does not show.
pub(super) fn timeline(experiment: &ExperimentResult, scale: &Scale, names: &Names) -> Markup {
    let (groups, calm) = arrange(experiment, names);
    let mut values: Vec<&str> = Vec::new();
    for span in experiment.states.iter().flat_map(|row| &row.spans) {
        if !values.contains(&span.value.as_str()) {
            values.push(&span.value);
        }
    }
    let mut top = TOP + 4.0;
    let mut place = |height: f64| {
        top += height;
        top - height
    };
    let mut rows: Vec<Markup> = Vec::new();
    for (index, found) in experiment.faults.iter().enumerate() {
        rows.push(fault(index + 1, found, scale, names, place(FAULT)));
    }
    for kinds in experiment.requests.chunk_by(|one, next| one.client == next.client) {
        rows.extend(heading(&format!("Requests of {}", names.shorten(&kinds[0].client)), place(HEADING)));
        rows.extend(kinds.iter().map(|one| requests::row(one, scale, place(requests::ROW))));
    }
    for (group, found) in groups {
        rows.extend(heading(group.title(), place(HEADING)));
        rows.extend(found.states.iter().map(|one| state(one, scale, names, &values, place(ROW))));
        let streams = found.streams.iter();
        rows.extend(streams.map(|(label, stream)| outages(label, stream, experiment, scale, place(ROW))));
    }
    let bottom = top + 6.0;
    let label = format!("Timeline of {}: the table of streams lists the outages", experiment.id);
    html! {
        div.drawing {
            svg viewBox=(format!("0 0 {WIDTH} {}", n(bottom + 4.0))) role="img" aria-label=(label) data-axis=(scale.data()) {
                @for fault in &experiment.faults { (shade(fault, scale, TOP, bottom)) }
                (scale.draw(TOP, bottom))
                @for row in &rows { (row) }
            }
        }
        (not_drawn(experiment, &calm, scale))
    }
}

fn heading(title: &str, top: f64) -> [Markup; 2] {
    [line("rule", (0.0, top + 5.0), (WIDTH, top + 5.0)), text("heading", 4.0, top + 20.0, title)]
}

/// The time of a fault, behind all rows; a line if the fault has no duration.
fn shade(fault: &FaultWindow, scale: &Scale, top: f64, bottom: f64) -> Markup {
    let x = scale.x(fault.from);
    let Some(to) = fault.to else { return line("moment", (x, top), (x, bottom)) };
    let width = (scale.x(to) - x).max(1.0);
    html! { rect class="shade" x=(n(x)) y=(n(top)) width=(n(width)) height=(n(bottom - top)) {} }
}

/// How much wider bold text is.
const BOLD: f64 = 1.1;

fn fault(number: usize, fault: &FaultWindow, scale: &Scale, names: &Names, top: f64) -> Markup {
    let x = scale.x(fault.from);
    let end = fault.to.map_or(x, |to| scale.x(to));
    let lasted = fault.to.map(|to| format!(" ({})", duration(to.since(fault.from)))).unwrap_or_default();
    let label = format!("{}{lasted}", names.shorten(&fault.description));
    let title = format!("step {}: {} on {}", fault.step, fault.description, fault.targets.join(", "));
    // Inside the bar, after it or before it, depending on the space.
    let width = text_width(&label) * BOLD + 14.0;
    let (class, at, space) = if end - x > width {
        ("faulttext", x + 7.0, end - x - 14.0)
    } else if RIGHT + 180.0 - end > width || x - LEFT < width {
        let at = end.max(x + 8.0) + 7.0;
        ("faulttext outside", at, WIDTH - at - 20.0)
    } else {
        ("faulttext outside before", x - 7.0, x - LEFT)
    };
    html! {
        g {
            title { (title) }
            (text("rowlabel", LEFT - 10.0, top + 15.5, &format!("fault {number}")))
            @if fault.to.is_some() {
                (bar("faultbar", (x, end), (top + 3.0, FAULT - 6.0)))
            } @else {
                path class="faultbar" d=(format!("M{} {}l9 {}l-9 {}Z", n(x), n(top + 3.0), n(FAULT / 2.0 - 3.0), n(FAULT / 2.0 - 3.0))) {}
            }
            (text(class, at, top + 15.5, &fit(&label, space / BOLD)))
        }
    }
}

fn outages(
    label: &str,
    stream: &StreamResult,
    experiment: &ExperimentResult,
    scale: &Scale,
    top: f64,
) -> Markup {
    let longest = longest_outage(stream, experiment.ended).map(|longest| {
        let more = if longest.to.is_none() { "more than " } else { "" };
        let count = stream.outages.len();
        let of = if count > 1 { format!(", longest of {count}") } else { String::new() };
        format!("{more}{}{of}", duration(longest.length(experiment.ended)))
    });
    let class = if longest.is_none() { "figure calm" } else { "figure" };
    let figure = longest.unwrap_or_else(|| "no outage".into());
    let end = |one: &Outage| scale.x(one.to.unwrap_or(experiment.ended)).max(scale.x(one.from) + NARROWEST);
    let bars: Vec<&[Outage]> =
        stream.outages.chunk_by(|one, next| scale.x(next.from) - end(one) < APART).collect();
    html! {
        g {
            title { (stream.name) }
            (text("rowlabel", LEFT - 10.0, top + 14.0, &fit(label, LEFT - 16.0)))
            (line("calmline", (LEFT, top + 10.0), (scale.observed(), top + 10.0)))
            (text(class, RIGHT + 10.0, top + 14.0, &fit(&figure, WIDTH - RIGHT - 12.0)))
        }
        // Drawn first, so that no line crosses a bar or its label.
        @for first in bars.iter().filter_map(|found| found.first()) {
            (line("whisker", (scale.x(first.start_low), top + 10.0), (scale.x(first.from), top + 10.0)))
        }
        @for (index, found) in bars.iter().enumerate() {
            @let next = bars.get(index + 1).map_or(RIGHT, |next| scale.x(next[0].start_low));
            (outage(found, stream, experiment, scale, top, next))
        }
    }
}

/// A bar from the first failed attempt to the first successful one, or for several outages that are too close to be drawn separately.
fn outage(
    found: &[Outage],
    stream: &StreamResult,
    experiment: &ExperimentResult,
    scale: &Scale,
    top: f64,
    next: f64,
) -> Markup {
    let first = &found[0];
    let last = &found[found.len() - 1];
    let x = scale.x(first.from);
    let end = scale.x(last.to.unwrap_or(experiment.ended));
    let several = if found.len() > 1 { format!("{} outages, ", found.len()) } else { String::new() };
    let length: Duration = found.iter().map(|one| one.length(experiment.ended)).sum();
    let total = last.to.unwrap_or(experiment.ended).since(first.from);
    let failed: u64 = found.iter().map(|one| one.failed).sum();
    let until = last.to.map_or_else(|| "the end of observation".into(), |to| scale.moment(to));
    let reasons = group(found.iter().flat_map(|one| &one.reasons).map(|(why, count)| (why, count)));
    let reasons: Vec<String> = reasons
        .into_iter()
        .map(|(why, counts)| format!("{} × {why}", counts.into_iter().sum::<u64>()))
        .collect();
    let open = if last.to.is_none() { ", not over" } else { "" };
    // A single failed attempt has no measurable length.
    let attempts = if failed == 1 { "attempt" } else { "attempts" };
    let lasted = !length.is_zero();
    let size = if lasted { duration(length) } else { format!("{failed} failed") };
    let label = format!("{several}{size}{open}");
    let (class, inside) = match last.to {
        _ if found.len() > 1 && length < total / 2 => ("bad", "value"),
        Some(_) => ("outage", "length"),
        None => ("outage open", "length"),
    };
    let width = text_width(&label) + 8.0;
    html! {
        g {
            title {
                (stream.name) ": " (several) (failed) " failed " (attempts)
                @if lasted { " in " (size) }
                ", from " (scale.moment(first.from)) " to " (until) "\n" (reasons.join("\n"))
            }
            (bar(class, (x, end), (top + 3.0, ROW - 6.0)))
            @if last.to.is_none() { path class="outagehead" d=(format!("M{} {}l8 7l-8 7Z", n(end), n(top + 3.0))) {} }
            @if width < end - x {
                (text(inside, x + 5.0, top + 14.0, &label))
            } @else if end + width < next {
                (text("length beside", end + 5.0, top + 14.0, &label))
            }
        }
    }
}

/// The style class of a value. Values that everybody understands as good or bad always have the same colour.
fn tone(row: &StateRow, value: &str, values: &[&str]) -> String {
    if row.name.starts_with(VIOLATING_OBJECT) {
        return if value.starts_with(VIOLATING_STATE) { "state bad" } else { "state v0" }.into();
    }
    match value.to_lowercase().as_str() {
        "true" | "ready" => "state good".into(),
        // For example, `Ready=Unknown`.
        "false" | "unknown" => "state bad".into(),
        other if other.starts_with("ready") || other.starts_with("not") => "state bad".into(),
        other if other.starts_with("err") || other.ends_with("backoff") => "state bad".into(),
        "" | "none" | "no leader" | "nobody" | "absent" => "state void".into(),
        _ => format!("state v{}", values.iter().position(|v| *v == value).unwrap_or_default() % TONES),
    }
}

fn state(row: &StateRow, scale: &Scale, names: &Names, values: &[&str], top: f64) -> Markup {
    let mut course: Vec<String> = row.spans.iter().map(|span| names.shorten(&span.value)).collect();
    course.dedup();
    // All values if there is space, otherwise the last one.
    let mut figure = course.join(" → ");
    if text_width(&figure) > WIDTH - RIGHT - 12.0 {
        figure = format!("… → {}", course.last().map_or("", String::as_str));
    }
    // The violating state may be too short for a label of its own.
    if let Some(violating) = course.iter().find(|value| value.starts_with(VIOLATING_STATE)) {
        figure.clone_from(violating);
    }
    let ends = |span: &StateSpan| (scale.x(span.from), scale.x(span.to));
    // Spans outside the axis have no width.
    let drawn = row.spans.iter().map(|span| (span, ends(span))).filter(|(_, (x, end))| end - x > 0.05);
    html! {
        g {
            title { (row.name) }
            (text("rowlabel", LEFT - 10.0, top + 14.0, &fit(&names.shorten(&row.name), LEFT - 16.0)))
            (line("unknown", (LEFT, top + 10.0), (scale.observed(), top + 10.0)))
            @for (span, (x, end)) in drawn {
                g {
                    title { (row.name) ": " (span.value) " from " (scale.moment(span.from)) " to " (scale.moment(span.to)) }
                    (bar(&tone(row, &span.value, values), (x, end), (top + 2.0, ROW - 4.0)))
                    @if end - x > 26.0 { (text("value", x + 5.0, top + 14.0, &fit(&names.shorten(&span.value), end - x - 8.0))) }
                }
            }
            (text("figure", RIGHT + 10.0, top + 14.0, &fit(&figure, WIDTH - RIGHT - 12.0)))
        }
    }
}

/// Streams without an outage, states without a change, and the time outside the axis.
fn not_drawn(experiment: &ExperimentResult, calm: &[&StreamResult], scale: &Scale) -> Markup {
    let states: Vec<&StateRow> = experiment.states.iter().filter(|row| !is_drawn(row, experiment)).collect();
    html! {
        @if let Some(omitted) = scale.omitted() { p.note { (omitted) } }
        @if !calm.is_empty() || !states.is_empty() {
            details.calm {
                summary { (calm.len()) " more streams without an outage, " (states.len()) " states without a change" }
                ul.columns {
                    @for stream in calm { li { code { (stream.name) } " " span.quiet { (stream.attempts) " attempts" } } }
                    @for row in states {
                        li { (row.name) ": " @if let Some(span) = row.spans.first() { b { (span.value) } } @else { span.quiet { "unknown" } } }
                    }
                }
            }
        }
    }
}
