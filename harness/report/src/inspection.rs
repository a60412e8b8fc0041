//! The risks that the inspection of a cluster found, and whether the experiments have confirmed them.

use std::collections::BTreeSet;

use maud::{Markup, html};
use quick_junit::{NonSuccessKind, TestCase, TestCaseStatus, TestSuite};
use recoup_model::{
    cluster::risk::{Inspection, Risk, RiskTrigger},
    humanize::count,
    result::{
        RunResult,
        coverage::{RiskResult, RiskStatus},
    },
    trials::repetition::group,
};

use crate::{
    availability::{describe_outages, identity, lists},
    text::{escape, prose, section, wrap_at},
};

const TITLE: &str = "Inspection of the configuration";
const WIDTH: usize = 120;
/// The number of risks of one rule that `recoup plan` prints.
const LISTED: usize = 8;

/// The status of a risk, with its outages or the reason.
fn status(result: &RiskResult) -> String {
    let why: String = match result.status {
        RiskStatus::Confirmed if result.risk.trigger == RiskTrigger::Drain => {
            format!("{} hung", result.risk.event_on(&result.tested_on))
        }
        RiskStatus::Confirmed => {
            describe_outages(&result.outages, |experiment, _| format!("in {experiment}")).join("; ")
        }
        RiskStatus::NotTested => result.why_untested(),
        RiskStatus::NotConfirmed if result.risk.is_forecast() => {
            format!("the workload served despite {}", result.risk.event_on(&result.tested_on))
        }
        RiskStatus::NotConfirmed => {
            format!("{} broke nothing that the risk predicts", result.risk.event_on(&result.tested_on))
        }
    };
    format!("{} ({why})", result.status)
}

fn entry(result: &RiskResult) -> String {
    format!("risk, {}: {} {}", status(result), result.risk, identity(&result.risk))
}

fn uninspected(inspection: &Inspection) -> impl Iterator<Item = String> {
    inspection.uninspected.iter().map(|what| format!("not inspected: {what}")).chain(unmatched(inspection))
}

fn unmatched(inspection: &Inspection) -> impl Iterator<Item = String> {
    inspection
        .unmatched
        .iter()
        .map(|entry| format!("warning: an entry of --accept-risks matches no risk: {entry}"))
}

/// The progress of a run: a summary, and what recoup could not inspect. The risks follow with the results.
pub fn inspection_lines(inspection: &Inspection) -> Vec<String> {
    let Inspection { cluster, risks, unread, duration, .. } = inspection;
    let summary: String = match (unread.len(), risks.len()) {
        (0, risks) => {
            format!("inspected the configuration of {cluster} in {duration}: {}", count(risks, "risk"))
        }
        (failed, 0) => {
            format!("the risks of {cluster} are unknown, because {} failed", count(failed, "read"))
        }
        (failed, risks) => format!(
            "{cluster} has at least {}; more are possible, because {} failed",
            count(risks, "risk"),
            count(failed, "read")
        ),
    };
    std::iter::once(summary).chain(uninspected(inspection)).collect()
}

/// An inspection without a run: each risk with its hypothesis, except for the [forecasts](crate::forecast_text).
/// Unless it `lists_all`, it has only the first risks of each rule.
pub fn inspection_text(inspection: &Inspection, lists_all: bool) -> String {
    let mut lines: Vec<String> = inspection_lines(inspection);
    let limit: usize = if lists_all { usize::MAX } else { LISTED };
    let describe = |risk: &Risk| {
        let hypothesis: String =
            risk.hypothesis().map(|text| format!("Hypothesis: {text}. ")).unwrap_or_default();
        let label: &str = if risk.minor { "minor risk" } else { "risk" };
        format!("{label}: {risk}\n{}", wrap_at(&(hypothesis + &identity(risk)), "      ", WIDTH).trim_end())
    };
    let mut shown: Vec<&Risk> = inspection.risks.iter().filter(|risk| !risk.is_forecast()).collect();
    shown.sort_by_key(|risk| risk.minor);
    let risks =
        group(shown.into_iter().map(|risk| (&risk.rule, risk))).into_iter().flat_map(|(rule, own)| {
            let more: Option<String> = (own.len() > limit)
                .then(|| format!("and {} more of the rule {rule}; --verbose lists all", own.len() - limit));
            own.into_iter().take(limit).map(describe).chain(more)
        });
    lines.splice(1..1, risks);
    lines.join("\n") + "\n\n"
}

/// The entries of the risks that the availability table does not list, and for which `is_shown` is true.
fn risks(run: &RunResult, is_shown: impl Fn(&RiskResult) -> bool) -> Vec<String> {
    let mut shown: Vec<&RiskResult> =
        run.risks.iter().filter(|result| is_shown(result) && !lists(run, result)).collect();
    shown.sort_by_key(|result| result.status);
    let mut seen: BTreeSet<String> = BTreeSet::new();
    shown.into_iter().map(entry).filter(|entry| seen.insert(entry.clone())).collect()
}

/// The entries of a report file, without the risks that the availability table lists.
fn entries(run: &RunResult) -> Vec<String> {
    let unread: BTreeSet<String> = run.inspections.iter().flat_map(uninspected).collect();
    risks(run, |_| true).into_iter().chain(unread).collect()
}

/// The risks that are not already printed as the cause of a failure. Of those of workloads, only the refuted ones are
/// news. Risks that have nothing to do with the experiments are only counted.
pub(crate) fn terminal(run: &RunResult, width: usize) -> String {
    let printed: BTreeSet<&String> =
        run.experiments.iter().flat_map(|result| &result.cures).map(|fix| &fix.outage).collect();
    let is_news = |RiskResult { risk, status, .. }: &RiskResult| {
        !printed.contains(&risk.evidence) && (!risk.is_of_workload() || *status == RiskStatus::NotConfirmed)
    };
    let is_unrelated = |result: &RiskResult| {
        result.status == RiskStatus::NotTested && result.undecided.is_none() && run.availability.is_empty()
    };
    let mut entries: Vec<String> = risks(run, |result| is_news(result) && !is_unrelated(result));
    let unrelated: usize = risks(run, |result| is_news(result) && is_unrelated(result)).len();
    entries.extend((unrelated > 0).then(|| {
        format!("These experiments do not test {} of the cluster; see report.html.", count(unrelated, "risk"))
    }));
    entries.extend(BTreeSet::from_iter(run.inspections.iter().flat_map(unmatched)));
    section("", entries.iter().map(|entry| wrap_at(entry, "      ", width).trim_start().to_owned()), "\n")
}

pub(crate) fn markdown(run: &RunResult) -> String {
    section(
        &format!("\n### {TITLE}\n\n"),
        entries(run).iter().map(|entry| format!("- {}\n", escape(entry))),
        "\n",
    )
}

pub(crate) fn html(run: &RunResult) -> Markup {
    let entries = entries(run);
    html! {
        @if !entries.is_empty() {
            h2 { (TITLE) }
            p.quiet { "recoup read the configuration before the first fault. A risk alone fails no experiment." }
            ul { @for entry in entries { li { (prose(&entry)) } } }
        }
    }
}

/// A test case for each risk. It fails if the risk is confirmed and not accepted.
pub(crate) fn junit(run: &RunResult) -> Option<TestSuite> {
    let mut suite = TestSuite::new("risks");
    let mut names: Vec<String> = Vec::new();
    for result @ RiskResult { risk, cluster, .. } in &run.risks {
        let mut status: TestCaseStatus = match (result.status, &risk.accepted) {
            (RiskStatus::NotConfirmed, _) => TestCaseStatus::success(),
            // The outage of a workload fails its experiment, if it fails anything.
            (RiskStatus::Confirmed, None) if !risk.is_of_workload() && !result.is_tolerated() => {
                TestCaseStatus::non_success(NonSuccessKind::Failure)
            }
            _ => TestCaseStatus::skipped(),
        };
        status.set_message(entry(result));
        // CI tools identify a case by its name.
        let name: String = format!("{} {}", risk.rule, risk.object).trim_end().to_owned();
        let earlier: usize = names.iter().filter(|known| **known == name).count();
        let mut case = TestCase::new(
            if earlier == 0 { name.clone() } else { format!("{name} ({})", earlier + 1) },
            status,
        );
        case.set_classname(format!("risks/{cluster}"))
            .set_time(std::time::Duration::ZERO)
            .set_system_out(entry(result));
        suite.add_test_case(case);
        names.push(name);
    }
    (!names.is_empty()).then_some(suite)
}
