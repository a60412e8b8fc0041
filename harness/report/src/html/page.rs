//! The page: the run, a table of the experiments, then a section for each experiment.

use maud::{DOCTYPE, Markup, PreEscaped, html};
use recoup_model::{
    cluster::{configuration::Certificate, topology::Fingerprint},
    result::{ExperimentResult, RunResult, Verdict},
};

use super::{
    application,
    distributions::distributions,
    load::loads,
    mesh::mesh,
    repetition::{DETAILED, trials},
    scale::Scale,
    services::{compared_services, services},
    state_rows::Names,
    tables::{bystanders, changes, chip, class, conditions, evidence, metrics, predictions, streams, table},
    timeline::timeline,
    tradeoff::compared,
    waterfall::waterfall,
};
use crate::{
    acceptance::{answers_html, conclusion},
    debrief::{debrief_html, headline},
    parties,
    repetition::{self, Group},
    text::{prose, sentence},
    wording::{self, INCOMPLETE, SIMULATED},
};

const STYLE: &str = include_str!("style.css");
const SCRIPT: &str = concat!(include_str!("hover.js"), include_str!("filter.js"));
/// With more experiments than this, the page has a search box and filters.
const FEW: usize = 8;

/// The Content Security Policy, which keeps text from a record from loading any resource.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'";

pub(super) fn page(run: &RunResult) -> Markup {
    let simulated = wording::simulated(run);
    let names = Names::of(run);
    let prefix = if simulated { "SIMULATED " } else { "" };
    let counts = run.check.as_ref().map_or_else(|| wording::counts(run), crate::check::counts);
    let counts = run.exploration.as_ref().map_or(counts, crate::exploration::counts);
    html! {
        (DOCTYPE)
        html lang="en" {
            (document_head(&format!("{prefix}recoup: {} ({counts})", crate::check::verdict_word(run))))
            body class=(if simulated { "simulated" } else { "real" }) {
                @if simulated {
                    div.banner role="alert" { (SIMULATED) }
                    div.watermark aria-hidden="true" { "SIMULATED" }
                }
                main {
                    (head(run, &names))
                    @if !run.answers.is_empty() { (answers_html(run)) }
                    @for debrief in run.experiments.iter().filter_map(|one| one.debrief.as_ref()) { (debrief_html(debrief)) }
                    @if let Some(check) = &run.check {
                        @for place in super::check::detailed(run, check) {
                            div.experiment { (section(place + 1, &run.experiments[place], "", &names)) }
                        }
                    } @else if let Some(search) = &run.exploration {
                        @for place in crate::exploration::detailed(run, search) {
                            div.experiment { (section(place + 1, &run.experiments[place], "", &names)) }
                        }
                    } @else {
                        (experiments(run, &names))
                    }
                    @if run.experiments.len() < 2 { (about(run)) }
                    (foot())
                }
                script { (PreEscaped(SCRIPT)) }
            }
        }
    }
}

/// The comparisons, and a section for each experiment.
fn experiments(run: &RunResult, names: &Names) -> Markup {
    html! {
        (compared(run))
        (compared_services(run))
        @for group in &Group::all(run) {
            div.experiment {
                @if let Some(repetition) = group.repetition { (trials(run, group, repetition)) }
                @for (place, experiment) in group.reported().take(DETAILED) {
                    (section(place + 1, experiment, &repetition::trial_number(run, experiment), names))
                }
            }
        }
    }
}

/// The element `head` of a page.
pub(super) fn document_head(title: &str) -> Markup {
    html! {
        head {
            meta charset="utf-8";
            meta http-equiv="Content-Security-Policy" content=(POLICY);
            meta name="viewport" content="width=device-width, initial-scale=1";
            meta name="color-scheme" content="light dark";
            title { (title) }
            style { (PreEscaped(STYLE)) }
        }
    }
}

/// The first screen: the verdict, and a table of the experiments if there are several.
fn head(run: &RunResult, names: &Names) -> Markup {
    let total = run.experiments.len();
    if let Some(search) = &run.exploration {
        return html! { (crate::exploration::html(run, search)) @if total > 1 { (about(run)) } };
    }
    if let Some(check) = &run.check {
        return html! { (super::check::head(run, check)) @if total > 1 { (about(run)) } };
    }
    let experiments = Group::all(run).len();
    let of_experiments =
        if experiments < total { format!(" repetitions of {experiments}") } else { String::new() };
    let noun = if experiments == 1 { "experiment" } else { "experiments" };
    let has_app = parties::has_app(run);
    let has_failed =
        |party: usize| Group::all(run).iter().any(|group| parties::verdicts(group)[party] == Verdict::Fail);
    let summary = match run.verdict {
        Verdict::Fail if has_app && !has_failed(0) => "the application did not behave as expected",
        Verdict::Fail if has_failed(1) => "the cluster and the application did not behave as expected",
        Verdict::Pass if crate::state::tolerated(&run.experiments).is_some() => {
            "the cluster recovered, but some objects violated rules"
        }
        Verdict::Pass => "the cluster behaved as expected",
        Verdict::Fail => "the cluster did not behave as expected",
        Verdict::Inconclusive => "a part of the run has no result",
        Verdict::Skipped => "no experiment ran",
    };
    let debrief = run.experiments.iter().find_map(|one| one.debrief.as_ref());
    let summary = debrief.map_or(summary, |debrief| headline(run.verdict, debrief));
    html! {
        header {
            @if !run.answers.is_empty() { p.warning { (conclusion(run)) } }
            h1 { (chip(run.verdict)) " " (sentence(summary)) }
            p.counts { (total) (of_experiments) " " (noun) ": " (wording::counts(run)) "." }
            @if run.incomplete { p.warning { (INCOMPLETE) } }
            (crate::untested::html(run))
        }
        (crate::availability::html(run))
        (crate::drain::html(run))
        @if total > 1 || has_app { (matrix(run, names)) }
        (crate::inspection::html(run))
        @if total > 1 { (about(run)) }
    }
}

/// The clusters and the run.
fn about(run: &RunResult) -> Markup {
    html! {
        @for cluster in &run.clusters { (fingerprint(cluster)) }
        (certificates(&run.certificates))
        p.quiet {
            "recoup " (run.recoup) ", run " code { (run.run) } ", started " time datetime=(run.started) { (run.started) }
            ", seed " (run.seed)
            @if let Some(overhead) = wording::overhead(run) { "; " (overhead) }
            "."
        }
    }
}

fn fingerprint(cluster: &Fingerprint) -> Markup {
    let version = if cluster.provider.simulated() { "simulation" } else { "kind" };
    let cpus = if cluster.cpus > 0 { format!("{} CPUs, ", cluster.cpus) } else { String::new() };
    let facts = [
        ("cluster", format!("{} ({})", cluster.cluster, cluster.origin())),
        ("UID", cluster.instance.clone()),
        ("Kubernetes", cluster.kubernetes.clone()),
        ("nodes", cluster.size()),
        ("etcd", cluster.etcd.clone()),
        ("load balancer", cluster.load_balancer.clone()),
        ("runtime", cluster.runtime.clone()),
        (version, cluster.kind.clone()),
        ("image", cluster.image.clone()),
        ("host", format!("{cpus}kernel {}", cluster.kernel)),
    ];
    html! {
        dl.fingerprint {
            @for (name, value) in facts.iter().filter(|(_, value)| !["", "unknown"].contains(&&**value)) {
                div { dt { (name) } dd { (value) } }
            }
        }
    }
}

/// Lists when the certificates on the nodes expire. The earliest expiry is always visible.
fn certificates(all: &[Certificate]) -> Markup {
    let groups = Certificate::by_expiry(all);
    html! {
        @if let Some((first, _)) = groups.first() {
            details {
                summary.warning[first.expires_soon()] {
                    "First certificate to expire: " (first.time_left())
                }
                ul {
                    @for (one, nodes) in &groups {
                        li { (one.file) " on " (nodes.join(", ")) ": " (one.time_left()) }
                    }
                }
            }
        }
    }
}

fn matrix(run: &RunResult, names: &Names) -> Markup {
    let groups = Group::all(run);
    let rows = html! {
        @for group in &groups {
            @let worst = group.worst;
            tr {
                td { (chip(worst.verdict)) }
                td {
                    (link(group))
                    @if let Some(found) = group.repetition { br; span.quiet { (repetition::trials(found)) } }
                }
                td {
                    @if group.repetition.is_some() { span.quiet { "Repetition " (worst.trial) ": " } }
                    @for fault in &worst.faults {
                        span.quiet { (sentence(&names.shorten(&fault.description))) } " "
                    }
                    (prose(&names.shorten(&wording::summarize(worst))))
                }
                td { (used_budget(group)) }
            }
        }
    };
    let failed = groups.iter().filter(|group| group.worst.verdict == Verdict::Fail).collect::<Vec<_>>();
    html! {
        @if groups.len() > FEW {
            @if !failed.is_empty() {
                p { "Failed: " @for (n, group) in failed.iter().enumerate() { @if n > 0 { ", " } (link(group)) } "." }
            }
            (filter(&groups))
        }
        @if parties::has_app(run) {
            (table("matrix", &parties::COLUMNS, &rows_of_parties(&groups, names)))
        } @else {
            (table("matrix", &["verdict", "experiment", "what happened", "time budget used"], &rows))
        }
    }
}

fn rows_of_parties(groups: &[Group], names: &Names) -> Markup {
    html! {
        @for group in groups {
            tr {
                td.short { (link(group)) }
                @for verdict in parties::verdicts(group) { td.short { (chip(verdict)) } }
                td { (names.shorten(&parties::reason(group))) }
            }
        }
    }
}

/// A link to the section of an experiment.
fn link(group: &Group) -> Markup {
    let kind = if group.repetition.is_some() { "r" } else { "e" };
    html! { a href=(format!("#{kind}{}", group.trials[0].0 + 1)) { (group.worst.id) } }
}

/// A search field and a checkbox per verdict. They stay hidden until the script that they need has run.
fn filter(groups: &[Group]) -> Markup {
    let count = |verdict| groups.iter().filter(|group| group.worst.verdict == verdict).count();
    html! {
        div.filter role="search" hidden {
            label { "Search " input type="search" autocomplete="off"; }
            "Only"
            @for verdict in [Verdict::Fail, Verdict::Inconclusive, Verdict::Pass, Verdict::Skipped] {
                @if count(verdict) > 0 {
                    label {
                        input type="checkbox" value=(class(verdict)) autocomplete="off";
                        " " (chip(verdict)) " " (count(verdict))
                    }
                }
            }
            output {}
        }
    }
}

/// A bar for the milestone that used most of its budget.
fn used_budget(group: &Group) -> Markup {
    let Some((used, one)) = wording::tightest_budget(group.trials.iter().map(|(_, trial)| *trial)) else {
        return html! { span.quiet { "–" } };
    };
    let percent = (used * 100.0).round();
    // The bar ends at twice the budget.
    let width = (used * 50.0).clamp(1.0, 100.0);
    html! {
        svg.used viewBox="0 0 100 10" preserveAspectRatio="none" aria-hidden="true" {
            rect class="usedbox" x="0" y="2" width="100" height="6" {}
            rect class=(format!("bar {}", class(one.verdict))) x="0" y="2" width=(format!("{width:.1}")) height="6" {}
            line class="budget" x1="50" x2="50" y1="0" y2="10" {}
        }
        " " (percent) " % " span.quiet { "(" (one.milestone.name) ")" }
    }
}

/// The section for an experiment, or for one repetition of it.
fn section(number: usize, experiment: &ExperimentResult, trial: &str, names: &Names) -> Markup {
    let scale = Scale::of(experiment);
    let reasons = wording::further_reasons(experiment);
    html! {
        section class=(class(experiment.verdict)) id=(format!("e{number}")) {
            h2 {
                (chip(experiment.verdict)) " " (experiment.id) (trial)
                @if experiment.simulated { " " span.chip.sim { "SIMULATED" } }
            }
            p.synopsis { (prose(&names.shorten(&wording::summarize(experiment)))) }
            p.hypothesis { span.quiet { "Hypothesis: " } (prose(&sentence(&experiment.hypothesis))) }
            @if !reasons.is_empty() {
                ul.reasons { @for reason in reasons { li { (prose(&reason.text)) } } }
            }
            @for line in wording::earlier_attempts(experiment) { p.note { (sentence(&line)) } }
            @if experiment.verdict != Verdict::Skipped {
                @if !experiment.milestones.is_empty() {
                    h3 { "Milestones" }
                    (waterfall(experiment, &scale))
                }
                @if !experiment.streams.is_empty() || !experiment.states.is_empty() || !experiment.faults.is_empty() {
                    h3 { "Timeline: faults, states and outages" }
                    (timeline(experiment, &scale, names))
                }
                (crate::state::html(experiment))
                (application::pods(experiment, names))
                (application::logs(experiment, &scale, names))
                (mesh(experiment, names))
                (distributions(experiment, names))
                (metrics(experiment, names))
                (loads(experiment))
                (services(experiment, names))
                (evidence(experiment, &scale))
                (conditions(experiment))
                (predictions(experiment))
                (bystanders(experiment, &scale))
                (changes(experiment, &scale))
                (streams(experiment))
                @if let Some(machine) = &experiment.machine {
                    p.quiet { "CPU time" @if !experiment.faults.is_empty() { " after the fault" } ": " (machine) }
                }
            }
            @for line in crate::wording::cures(experiment) { p.note { (sentence(&line)) } }
            @for note in &experiment.notes { p.note { "Note: " (note) } }
        }
    }
}

fn foot() -> Markup {
    html! {
        footer {
            h3 { "How to read this report" }
            ul {
                li { "Times count from when the first fault took effect, or “after undo” from when the \
                    last fault was undone." }
                li { "Milestones: a bar ends when the milestone was reached. The thin line at its end \
                    shows the possible error, because streams send requests at intervals. The vertical tick \
                    is the budget, and the shaded area the predicted time. A bar with an arrow means that \
                    the milestone was not reached." }
                li { "Timeline: a red bar is a period in which every attempt of that stream failed. Hover \
                    over it to see the errors; the table of all streams lists the most frequent error. A \
                    pale bar represents several short outages with longer gaps between them." }
                li { "Streams are named after their requests: " code { "api/write/lb/reused" } " writes to the API through the load balancer (" code { "lb" } ") on a keep-alive connection (" code { "reused" } "), " code { "workload/service/NODE" } " sends a request from that node to the Service of recoup's echo pods." }
                li { "Inconclusive means that nothing can be said about the cluster, for example because \
                    there is no evidence that the fault took effect." }
            }
        }
    }
}
