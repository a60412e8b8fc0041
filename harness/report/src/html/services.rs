//! How the time until a Service responds grows with the number of Services, per node and per variant.

use std::{cmp::Reverse, collections::BTreeSet, slice};

use maud::{Markup, html};
use recoup_model::{
    result::{ExperimentResult, Percentile, RunResult, ServiceGrowth, ServiceStage},
    time::Span,
};

use super::{
    load::{LEFT, RIGHT, WIDTH, curve, curve_names, grid, seconds},
    state_rows::Names,
    svg::{Axis, text},
    tables::table,
};
use crate::{percentile::percentile, tradeoff::variants};

const BOTTOM: f64 = 200.0;
/// Curves reuse the colours of the request verbs.
const COLOURS: [&str; 5] = ["get", "list", "create", "delete", "update"];
/// The highest number of labels on the horizontal axis.
const TICKS: usize = 12;
const HEADING: &str = "median time until a new Service responds, and response time of an existing one \
    (thin), by the number of Services";

/// The name of a node or of a variant, and its measurements.
type Series<'a> = (String, &'a ServiceGrowth);

/// The nodes of one experiment.
pub(super) fn services(experiment: &ExperimentResult, names: &Names) -> Markup {
    let nodes: Vec<Series> = experiment.services.iter().map(|one| (names.shorten(&one.node), one)).collect();
    html! {
        @if !nodes.is_empty() {
            h3 { "Services" }
            (plot(&nodes))
            (growths("node", &nodes))
            details { summary { "Measurements by node and number of Services" } (stages("node", &nodes)) }
        }
    }
}

/// A section for each experiment in which several variants created Services, for example in two modes of kube-proxy.
pub(super) fn compared_services(run: &RunResult) -> Markup {
    html! {
        @for (experiment, variants) in variants(run) {
            @let slowest = variants.iter().filter_map(|(name, trials)| Some(((*name).to_owned(), slowest_node(trials)?)));
            @let slowest = slowest.collect::<Vec<Series>>();
            @if slowest.len() > 1 {
                section {
                    h2 {
                        (experiment) ": variants side by side"
                        @if variants[0].1[0].simulated { " " span.chip.sim { "SIMULATED" } }
                    }
                    p.quiet { "For each variant, the worker on which new Services took longest at the end." }
                    (plot(&slowest))
                    (growths("variant", &slowest))
                    (stages("variant", &slowest))
                }
            }
        }
    }
}

/// Returns the slowest node. Workers are preferred, because only they also probe the existing Service.
fn slowest_node<'a>(trials: &[&'a ExperimentResult]) -> Option<&'a ServiceGrowth> {
    trials
        .iter()
        .flat_map(|trial| &trial.services)
        .max_by_key(|node| (node.stages.iter().any(|stage| !stage.old.is_empty()), last_time(node)))
}

fn last_time(node: &ServiceGrowth) -> Option<Span> {
    node.stages.last().map(|stage| stage.new.estimate.span())
}

/// Draws the slowest series, as many as there are colours.
fn plot(all: &[Series]) -> Markup {
    let mut drawn: Vec<&Series> = all.iter().collect();
    drawn.sort_by_key(|(_, one)| Reverse(last_time(one)));
    drawn.truncate(COLOURS.len());
    let stages = || drawn.iter().flat_map(|(_, one)| &one.stages);
    let counts: BTreeSet<u32> = stages().map(|stage| stage.services).collect();
    let across = Axis::new((0.0, counts.last().map_or(1, |most| 1.max(*most)).into()), (LEFT, RIGHT - 20.0));
    let medians = stages().flat_map(|stage| [Some(&stage.new), stage.old.first()]).flatten();
    let up = Axis::decades(medians.map(|median| seconds(median.estimate.span())), (BOTTOM, 24.0));
    let points = |one: &ServiceGrowth, of: fn(&ServiceStage) -> Option<&Percentile>| -> Vec<(f64, f64)> {
        let place = |stage: &ServiceStage| {
            Some((across.at(stage.services.into()), up.at(seconds(of(stage)?.estimate.span()))))
        };
        one.stages.iter().filter_map(place).collect()
    };
    let names = drawn.iter().filter_map(|(name, one)| Some((up.at(seconds(last_time(one)?)), name.clone())));
    html! {
        div.drawing {
            svg viewBox=(format!("0 0 {WIDTH} 260")) role="img" aria-label="Response times by the number of Services: the tables below list the values" {
                (text("heading", LEFT, 14.0, HEADING))
                (grid(&up))
                @for ((name, one), colour) in drawn.iter().zip(COLOURS) {
                    (curve(colour, &points(one, |stage| Some(&stage.new)), &format!("{name}, new Service")))
                    @let old = points(one, |stage| stage.old.first());
                    // Control plane nodes do not probe the existing Service.
                    @if !old.is_empty() { (curve(&format!("thin {colour}"), &old, &format!("{name}, existing Service"))) }
                }
                (curve_names(names.collect()))
                @for count in counts.iter().step_by(counts.len().div_ceil(TICKS).max(1)) {
                    (text("tick", across.at((*count).into()), BOTTOM + 18.0, &count.to_string()))
                }
            }
        }
        @if drawn.len() < all.len() { p.note { "The chart shows the slowest " (drawn.len()) " of " (all.len()) "." } }
    }
}

/// A table with a row for each series. `kind` is the heading of the first column.
fn growths(kind: &str, all: &[Series]) -> Markup {
    let rows = html! {
        @for (name, one) in all { tr { td { (name) } (cell(one.mode.as_ref())) (cell(one.describe())) } }
    };
    table("", &[kind, "mode of kube-proxy", "growth per 1,000 Services (95 % confidence interval)"], &rows)
}

/// A row for each series and number of Services.
fn stages(kind: &str, all: &[Series]) -> Markup {
    let rows = html! {
        @for (name, one) in all {
            @for ServiceStage { services, new, old, proxy } in &one.stages {
                tr {
                    td { (name) }
                    td { (services) }
                    td { (percentile(slice::from_ref(new), 50)) }
                    (cell(old.first().map(|median| median.estimate)))
                    (cell(proxy.and_then(|proxy| proxy.sync)))
                    (cell(proxy.and_then(|proxy| proxy.programming)))
                    (cell(proxy.map(|proxy| format!("{:.0} %", 100.0 * seconds(proxy.cpu) / seconds(proxy.during).max(1e-3)))))
                    (cell(proxy.and_then(|proxy| proxy.rules)))
                }
            }
        }
    };
    let columns =
        [kind, "Services", "new Service", "existing Service", "sync", "programming", "CPU", "rules"];
    html! {
        (table("figures", &columns, &rows))
        p.note {
            "The last four columns describe kube-proxy: the mean duration of a rule sync, the mean time \
             from an endpoint "
            "change until the rules reflect it, its CPU usage as a percentage of one core, and the number \
             of rules."
        }
    }
}

fn cell(value: Option<impl ToString>) -> Markup {
    html! { td { (value.map_or_else(|| "–".to_owned(), |value| value.to_string())) } }
}
