//! The tables of an experiment.

use maud::{Markup, html};
use recoup_model::result::{ExperimentResult, MetricMove, MilestoneResult, StateRow, Verdict};

use super::{scale::Scale, state_rows::Names};
use crate::{
    metrics, predicted,
    text::prose,
    wording::{self, bounded_time},
};

/// A table; `rows` are its `tr` elements.
pub(super) fn table(class: &str, columns: &[&str], rows: &Markup) -> Markup {
    html! {
        div.wide {
            table class=(class) {
                thead { tr { @for column in columns { th { (column) } } } }
                tbody { (rows) }
            }
        }
    }
}

pub(crate) fn chip(verdict: Verdict) -> Markup {
    html! {
        span class=(format!("chip {}", class(verdict))) {
            span aria-hidden="true" { (wording::sign(verdict)) } " " (verdict)
        }
    }
}

pub(super) fn class(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Pass => "pass",
        Verdict::Skipped => "skipped",
        Verdict::Inconclusive => "inconclusive",
        Verdict::Fail => "fail",
    }
}

/// The style class of a milestone.
pub(super) fn tone(one: &MilestoneResult) -> &'static str {
    if wording::budget(one).is_some() { class(one.verdict) } else { "plain" }
}

pub(super) fn evidence(experiment: &ExperimentResult, scale: &Scale) -> Markup {
    html! {
        @if !experiment.faults.is_empty() {
            h3 { "Faults, with evidence that they took effect" }
            ul.evidence {
                @for fault in &experiment.faults {
                    li {
                        (fault.description)
                        " " span.quiet {
                            "at " (scale.moment(fault.from))
                            @if let Some(to) = fault.to { ", undone at " (scale.moment(to)) }
                        }
                        ul {
                            @for (check, effective, seen) in &fault.evidence {
                                @let (class, response) = if *effective { ("pass", "✓ yes") } else { ("fail", "✗ no") };
                                li { span class=(class) { (response) } ": " (check) " " span.quiet { (seen) } }
                            }
                            // Steps that break nothing need no evidence.
                            @if fault.evidence.is_empty() && experiment.verdict == Verdict::Inconclusive {
                                li { "? no evidence" }
                            }
                        }
                    }
                }
            }
        }
    }
}

pub(super) fn conditions(experiment: &ExperimentResult) -> Markup {
    let rows = html! {
        @for one in &experiment.milestones {
            @let budget = wording::budget(one);
            tr {
                td { @if budget.is_some() { (chip(one.verdict)) } @else { span.quiet { "for information" } } }
                td { (one.milestone.name) }
                td { (bounded_time(&one.measure)) }
                td.short { (budget.unwrap_or_else(|| "–".into())) }
                td { (prose(wording::without_time(&one.detail, Some(&one.measure)))) }
            }
        }
        @for one in experiment.assertions.iter().chain(&experiment.invariants) {
            tr {
                td { @if one.verdict == Verdict::Skipped { span.quiet { "– not checked" } } @else { (chip(one.verdict)) } }
                td { (one.name) }
                td { (one.measure.as_ref().map_or_else(|| "–".into(), bounded_time)) }
                td { "–" }
                td { (prose(wording::without_time(&one.detail, one.measure.as_ref()))) }
            }
        }
    };
    html! {
        @if !(experiment.milestones.is_empty() && experiment.assertions.is_empty() && experiment.invariants.is_empty()) {
            h3 { "Milestones, assertions and invariants" }
            (table("", &["verdict", "condition", "measured (with bounds)", "allowed", "details"], &rows))
        }
    }
}

pub(super) fn predictions(experiment: &ExperimentResult) -> Markup {
    let predicted = || experiment.milestones.iter().filter_map(|one| Some((one, one.prediction.as_ref()?)));
    html! {
        @if predicted().next().is_some() {
            details {
                summary { "How the " (predicted().count()) " predictions follow from the cluster's settings" }
                @for (one, prediction) in predicted() {
                    p {
                        b { (one.milestone.name) } ": predicted " (prediction)
                        ", measured " (bounded_time(&one.measure)) "."
                    }
                    ul {
                        @for (bound, addends) in predicted::sums(prediction) {
                            li { (bound) ul { @for addend in addends { li.quiet { (addend) } } } }
                        }
                    }
                }
            }
        }
    }
}

pub(super) fn bystanders(experiment: &ExperimentResult, scale: &Scale) -> Markup {
    let rows = html! {
        @for one in &experiment.bystanders {
            tr {
                td { @if one.verdict == Verdict::Skipped { span.quiet { "– not judged" } } @else { (chip(one.verdict)) } }
                td { (one.who) }
                td { (if one.expected { "yes" } else { "no" }) }
                td { (scale.moment(one.from)) }
                td { (one.to.map_or_else(|| "–".into(), |to| scale.moment(to))) }
                td { (one.detail) }
            }
        }
    };
    html! {
        @if !experiment.bystanders.is_empty() {
            h3 { "Side effects" }
            (table("", &["verdict", "component", "expected", "from", "to", "details"], &rows))
        }
    }
}

pub(super) fn metrics(experiment: &ExperimentResult, names: &Names) -> Markup {
    let (increased, others): (Vec<&MetricMove>, Vec<&MetricMove>) =
        experiment.metrics.iter().partition(|one| one.moved);
    let columns = ["instance", "metric", "before", "during", "after", "increase", "meaning"];
    let rows = |metrics: &[&MetricMove]| {
        html! {
            @for one in metrics {
                tr {
                    td { (names.shorten(&metrics::instance(one))) }
                    td { (metrics::name(one)) }
                    @for value in [one.before, one.during, one.after] { td { (metrics::value(one, value)) } }
                    td { (metrics::ratio(one)) }
                    td.quiet { (metrics::meaning(one)) }
                }
            }
        }
    };
    html! {
        @if !experiment.metrics.is_empty() {
            h3 { "Metrics that increased" }
            @if increased.is_empty() { p { "None." } } @else { (table("", &columns, &rows(&increased))) }
            @if !others.is_empty() {
                details {
                    summary { (others.len()) " other metrics" }
                    (table("", &columns, &rows(&others)))
                }
            }
            p.note { (metrics::NOTE) }
        }
    }
}

pub(super) fn streams(experiment: &ExperimentResult) -> Markup {
    let dash = || "–".to_owned();
    let columns =
        ["stream", "every", "p50", "p99", "attempts", "failed", "missed", "outages", "longest outage"];
    let rows = html! {
        @for stream in &experiment.streams {
            @let longest = wording::longest_outage(stream, experiment.ended);
            tr {
                td { code { (stream.name) } }
                td { (stream.period) }
                @for time in [stream.p50, stream.p99] { td { (time.map_or_else(dash, |time| time.to_string())) } }
                @for count in [stream.attempts, stream.failed, stream.lost] { td { (count) } }
                td { (stream.outages.len()) }
                td.longest {
                    (longest.map_or_else(dash, |outage| wording::duration(outage.length(experiment.ended))))
                    @if let Some((why, _)) = longest.and_then(|outage| outage.reasons.first()) { " " span.quiet { (why) } }
                }
            }
        }
    };
    html! {
        @if !experiment.streams.is_empty() {
            details.probes {
                summary { "All " (experiment.streams.len()) " streams" }
                (table("figures", &columns, &rows))
                p.note {
                    "p50 and p99 are response times in the baseline. Missed attempts are recoup's own failures and do not count. \
                     The last column also shows the most frequent error of the longest outage."
                }
            }
        }
    }
}

/// Changes of state as text, because the drawing has no room for some of them.
pub(super) fn changes(experiment: &ExperimentResult, scale: &Scale) -> Markup {
    let changed = || experiment.states.iter().filter(|row: &&StateRow| row.spans.len() > 1);
    html! {
        @if changed().next().is_some() {
            details {
                summary { "Changes of leaders, lease holders and nodes" }
                ul {
                    @for row in changed() {
                        li {
                            b { (row.name) } ": "
                            @for (index, span) in row.spans.iter().enumerate() {
                                @if index > 0 { " → " }
                                (span.value) " "
                                span.quiet { (scale.moment(span.from)) " to " (scale.moment(span.to)) }
                            }
                        }
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::prose;

    #[test]
    fn backticks_in_pairs_become_code_and_the_rest_is_escaped() {
        assert_eq!(prose("one 403 to `get <pods>`.").0, "one 403 to <code>get &lt;pods&gt;</code>.");
        assert_eq!(prose("a ` in <b>").0, "a ` in &lt;b&gt;");
    }
}
