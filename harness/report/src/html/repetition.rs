//! All repetitions of an experiment: percentiles, and a dot for each repetition.

use maud::{Markup, html};
use recoup_model::{
    result::{Distribution, ExperimentResult, Measure, MilestoneResult, Repetition, RunResult},
    trials::repetition::milestones,
};

use super::{
    svg::{Axis, line, n, text},
    tables::{chip, class, table, tone},
};
use crate::{
    repetition::{self, Group},
    text::sentence,
    wording,
};

const WIDTH: f64 = 480.0;
const HEIGHT: f64 = 150.0;
/// Leaves room for a label such as "12 min 41 s".
const LEFT: f64 = 76.0;
const RIGHT: f64 = WIDTH - 10.0;
const TOP: f64 = 10.0;
const BOTTOM: f64 = HEIGHT - 22.0;
/// Budgets and predictions are drawn up to this multiple of the longest measured time.
const REACH: f64 = 1.6;

/// The maximum number of repetitions per experiment that have a section. A hundred failed ones would take 10
/// MB.
pub(super) const DETAILED: usize = 10;

/// The section that summarizes all repetitions. Sections for individual repetitions follow it.
pub(super) fn trials(run: &RunResult, group: &Group, found: &Repetition) -> Markup {
    let verdict = group.worst.verdict;
    let reported: Vec<(usize, &ExperimentResult)> = group.reported().take(DETAILED).collect();
    html! {
        section class=(class(verdict)) id=(format!("r{}", group.trials[0].0 + 1)) {
            h2 {
                (chip(verdict)) " " (found.id) ", " (found.trials) " repetitions"
                @if found.simulated { " " span.chip.sim { "SIMULATED" } }
            }
            p.synopsis { (sentence(&found.verdicts.to_string())) }
            @for line in [repetition::elsewhere(found), repetition::omitted(found)].iter().flatten() { p.warning { (line) } }
            @if found.times().next().is_some() {
                h3 { "Milestones and outages in all repetitions" }
                (statistics(found))
                @if !found.milestones.is_empty() {
                    div.dots {
                        @for milestone in found.milestones.iter().filter(|m| m.n > 0) { (drawing(group, milestone)) }
                    }
                    p.note { "Each dot is a repetition; the dashed line is their median, the thick line \
                        the budget, and the shaded area the predicted time." }
                }
                p.note { (repetition::note([found])) }
            }
            p.note {
                "Details below: "
                @for (n, (place, trial)) in reported.iter().enumerate() {
                    @if n > 0 { ", " }
                    a href=(format!("#e{}", place + 1)) { "repetition " (trial.trial) } " (" (trial.verdict) ")"
                }
                ". The others are in results.json of run " code { (run.run) } "."
            }
        }
    }
}

fn statistics(found: &Repetition) -> Markup {
    let rows = html! {
        @for milestone in found.times() {
            @let drift = repetition::drift(milestone.drift.as_ref(), milestone.n);
            tr {
                td { (milestone.name) }
                td { (repetition::counted(milestone)) }
                @for percent in [50, 90, 99] { td { (repetition::percentile(milestone, percent)) } }
                td { (repetition::extremes(milestone)) }
                td { @if milestone.drift.is_some_and(|drift| drift.flagged) { b { "! " (drift) } } @else { (drift) } }
            }
        }
    };
    table(
        "",
        &["milestone or outage", "repetitions", "p50", "p90", "p99", "shortest to longest", "drift"],
        &rows,
    )
}

/// The measured time or its bound, in seconds.
fn seconds(measure: &Measure) -> Option<f64> {
    match measure {
        Measure::Measured { value: time, .. }
        | Measure::NotSeen { resolution: time }
        | Measure::Censored { more_than: time } => Some(time.0.as_secs_f64()),
        Measure::Unknown => None,
    }
}

/// A dot for each repetition, or an arrow if only a bound is known.
fn drawing(group: &Group, milestone: &Distribution) -> Markup {
    let trials: Vec<&ExperimentResult> = group.trials.iter().map(|(_, trial)| *trial).collect();
    let found = milestones(&trials).into_iter().find(|(name, _)| *name == milestone.name);
    let points = found.map(|(_, results)| results).unwrap_or_default();
    let longest = points.iter().filter_map(|(_, i)| seconds(&i.measure)).fold(0.001, f64::max);
    let prediction = points.iter().find_map(|(_, i)| i.prediction.as_ref());
    let predicted = prediction.map(|p| (p.low.0.as_secs_f64(), p.high.0.as_secs_f64()));
    let budget = points.iter().find_map(|(_, i)| i.budget()).map(|budget| budget.0.as_secs_f64());
    let limits = [predicted.map(|(_, high)| high), budget];
    let drawn =
        limits.iter().flatten().filter(|limit| **limit <= longest * REACH).fold(longest, |a, b| a.max(*b));
    let last = group.trials.iter().map(|(_, trial)| trial.trial).max().unwrap_or(1);
    let x = Axis::new((1.0, f64::from(last.max(2))), (LEFT + 10.0, RIGHT - 10.0));
    let y = Axis::new((0.0, drawn * 1.08), (BOTTOM, TOP));
    let middle =
        milestone.percentiles.iter().find(|p| p.percent == 50).map(|p| p.estimate.span().0.as_secs_f64());
    let label = format!("{} by repetition: the table above lists the values", milestone.name);
    html! {
        figure {
            figcaption { (milestone.name) }
            svg viewBox=(format!("0 0 {WIDTH} {HEIGHT}")) role="img" aria-label=(label) {
                @if let Some((low, high)) = predicted {
                    @let (top, bottom) = (y.at(high), y.at(low));
                    rect class="predicted" x=(n(LEFT)) y=(n(top)) width=(n(RIGHT - LEFT)) height=(n(bottom - top)) {
                        title { "predicted " (repetition::size(low)) " to " (repetition::size(high)) }
                    }
                }
                (line("frame", (LEFT, BOTTOM), (RIGHT, BOTTOM)))
                (line("frame", (LEFT, TOP), (LEFT, BOTTOM)))
                (text("tick", LEFT - 18.0, BOTTOM + 4.0, "0"))
                (text("tick", LEFT / 2.0, y.at(longest) + 4.0, &repetition::size(longest)))
                (text("tick", x.at(1.0), BOTTOM + 16.0, "1"))
                @if last > 1 { (text("tick", x.at(f64::from(last)), BOTTOM + 16.0, &last.to_string())) }
                @if let Some(at) = budget.filter(|at| *at <= drawn * 1.08) {
                    g { title { "budget " (repetition::size(at)) } (line("budget", (LEFT, y.at(at)), (RIGHT, y.at(at)))) }
                }
                @if let Some(at) = middle { (line("middle", (LEFT, y.at(at)), (RIGHT, y.at(at)))) }
                @for (trial, one) in &points {
                    @if let Some(at) = seconds(&one.measure) { (point(x.at(f64::from(*trial)), y.at(at), *trial, one)) }
                }
            }
        }
    }
}

fn point(x: f64, y: f64, trial: u32, one: &MilestoneResult) -> Markup {
    let style = format!("dot {}", tone(one));
    let title = format!("repetition {trial}: {}", wording::bounded_time(&one.measure));
    // Points towards the true value.
    let arrow = |up: f64| format!("M{} {}L{} {}L{} {}Z", n(x - 4.5), n(y), n(x + 4.5), n(y), n(x), n(y - up));
    match one.measure {
        Measure::Censored { .. } => html! { path class=(style) d=(arrow(9.0)) { title { (title) } } },
        Measure::NotSeen { .. } => html! { path class=(style) d=(arrow(-9.0)) { title { (title) } } },
        _ => html! { circle class=(style) cx=(n(x)) cy=(n(y)) r="3.6" { title { (title) } } },
    }
}
