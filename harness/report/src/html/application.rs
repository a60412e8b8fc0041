//! The user's application: its pods, and the logs of an experiment that did not pass.

use maud::{Markup, html};
use recoup_model::{result::ExperimentResult, time::Offset};

use super::{
    scale::Scale,
    state_rows::Names,
    tables::{chip, table},
};
use crate::{printable, text::sentence};

/// The number of application logs that are expanded initially.
const OPEN: usize = 4;

pub(super) fn pods(experiment: &ExperimentResult, names: &Names) -> Markup {
    let Some(application) = &experiment.application else { return html! {} };
    let rows = html! {
        @for pod in &application.pods {
            tr {
                td { (pod.name) }
                td { (names.shorten(&pod.node)) }
                td { (pod.restarts) }
                td { @if pod.not_ready.0.is_zero() { "–" } @else { (pod.not_ready) } }
                td { (pod.status) }
            }
        }
    };
    html! {
        h3 { "Your application" }
        p { (chip(application.whole.verdict)) " " (sentence(&application.whole.detail)) }
        @if !application.pods.is_empty() {
            (table("", &["pod", "node", "restarts", "time not ready", "final status"], &rows))
        }
    }
}

pub(super) fn logs(experiment: &ExperimentResult, scale: &Scale, names: &Names) -> Markup {
    let Some(kept) = &experiment.diagnostics else { return html! {} };
    let time = |at: Offset| format!("{:>+8.1} s  ", scale.seconds(at));
    let lines = |lines: &[(Offset, String)]| {
        html! {
            @for (at, text) in lines { div { span.quiet { (time(*at)) } (printable(text)) } }
        }
    };
    html! {
        h3 { "Logs from when " (names.shorten(&kept.moment)) }
        @for (number, log) in kept.excerpts.iter().enumerate() {
            @let (before, after) = log.lines.split_at(log.lines.partition_point(|(at, _)| *at < kept.around));
            details open[log.is_application && number < OPEN] {
                summary { (names.shorten(&log.of)) }
                div.log {
                    (lines(before))
                    div.moment { (time(kept.around)) (names.shorten(&kept.moment)) }
                    (lines(after))
                }
            }
        }
        p.quiet { "The logs, events and statuses are in " code { (kept.folder) } " in the run's directory." }
        @for why in &kept.missing { p.note { "Note: " (why) } }
    }
}
