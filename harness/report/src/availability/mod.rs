//! The availability of a cluster: the conclusion, what to fix, and a table with a row for each lost node and a column
//! for each function.

mod conclusion;
mod fixes;
mod grid;
mod names;
mod outages;

use std::{cmp::Reverse, collections::BTreeSet};

use maud::{Markup, html};
use recoup_model::{
    cluster::function::ClusterFunction,
    humanize,
    result::{
        AssertionResult, ExperimentResult, Measure, ReasonKind, RunResult, Verdict,
        availability::{Availability, NodeLoss, Origin},
        coverage::{OutagePhase, RiskResult},
    },
    time::Span,
};

pub(crate) use self::{
    conclusion::conclusion,
    fixes::{describe_outages, identity},
    names::label,
    outages::covered,
};
use self::{
    fixes::{Fix, fixes},
    grid::Grid,
    outages::{Notice, notices},
};
use crate::{
    html::overview::overview,
    text::{escape, head, prose, section, wrap_at},
};

const FIXES: &str = "What to fix, most severe first:";
const NOTICES: &str = "What users would have noticed:";
/// The number of outages in the terminal and in Markdown. report.html and results.json have all of them.
const LISTED_OUTAGES: usize = 10;
/// Shorter boots are only in results.json.
const SLOW_BOOT: Span = Span::seconds(20);

/// Whether the experiment has a row, so that the causes of its failures are listed above the table.
pub(crate) fn has_row(result: &ExperimentResult) -> bool {
    NodeLoss::of(result).is_some()
}

/// Whether the list above a table has this risk.
pub(crate) fn lists(run: &RunResult, risk: &RiskResult) -> bool {
    run.availability.iter().any(|found| {
        found.accepted.contains(risk)
            || found
                .causes
                .iter()
                .any(|cause| matches!(&cause.origin, Origin::Risk { result } if **result == *risk))
    })
}

/// Summarizes an experiment that took a node away, unless something other than a function failed.
pub(crate) fn summary(result: &ExperimentResult) -> Option<String> {
    let loss: NodeLoss = NodeLoss::of(result)?;
    if result.verdict == Verdict::Pass {
        let unended = result
            .assertions
            .iter()
            .filter(|assertion| matches!(assertion.measure, Some(Measure::Censored { .. })));
        let accepted: BTreeSet<_> = unended.filter_map(AssertionResult::function).collect();
        if !accepted.is_empty() {
            return Some(format!(
                "{} failed as an accepted or minor risk predicts; the rest worked",
                humanize::list(accepted)
            ));
        }
        let longest = result
            .assertions
            .iter()
            .filter(|assertion| assertion.function().is_some_and(|function| !function.is_of_user()))
            .max_by_key(|assertion| assertion.duration())?;
        let Some(Measure::Measured { value, .. }) = longest.measure else {
            return Some("no function had an outage".to_owned());
        };
        let (topic, own) = (longest.topic(), longest.function()?);
        let column: ClusterFunction = loss.cell_of(own, topic.kind == ReasonKind::Recovers);
        let function: String =
            if column == own { topic.subject } else { format!("{}, under {}", topic.subject, column.key()) };
        return Some(format!(
            "every tested function worked within its budget; the slowest needed {value} ({function})"
        ));
    }
    let phases =
        [(ReasonKind::Available, "while the node was away"), (ReasonKind::Recovers, "after the undo")];
    let clauses = phases.into_iter().filter_map(|(kind, when)| {
        let failed = result.failed_functions(kind);
        (!failed.is_empty()).then(|| format!("{} failed {when}", humanize::list(failed)))
    });
    let has_lost_data = result.invariants.iter().any(|invariant| invariant.verdict == Verdict::Fail);
    Some(clauses.collect::<Vec<String>>().join("; ")).filter(|text| !text.is_empty() && !has_lost_data)
}

/// A warning if an experiment on a real cluster passed without some of its optional functions. The table reports the
/// functions that recoup discovers.
pub(crate) fn untested(result: &ExperimentResult) -> Option<String> {
    let skipped = result.assertions.iter().filter(|assertion| assertion.verdict == Verdict::Skipped);
    let names: BTreeSet<&str> = skipped
        .filter_map(AssertionResult::function)
        .filter(|function| !function.is_discovered())
        .map(|function| function.key())
        .collect();
    (result.verdict == Verdict::Pass && !result.simulated && !names.is_empty())
        .then(|| format!("warning: recoup could not measure {}; report.html says why", humanize::list(names)))
}

/// The conclusion, which names the cluster if there are several.
fn headline(run: &RunResult, found: &Availability) -> String {
    match run.availability.len() {
        1 => conclusion(found),
        _ => format!("{} ({}): {}", found.cluster, found.kubernetes, conclusion(found)),
    }
}

/// The first `limit` outages, each with a mark if it has failed the run.
fn listed(all: Vec<Notice>, limit: usize) -> Vec<String> {
    let more = (all.len() > limit)
        .then(|| format!("report.html lists {}.", humanize::count(all.len() - limit, "further outage")));
    let mark = |Notice { failed, text, .. }: Notice| if failed { format!("FAIL: {text}") } else { text };
    all.into_iter().take(limit).map(mark).chain(more).collect()
}

/// The outages that have failed the run, and the others. A report file has the others after its tables, where
/// `recoup verify` expects their numbers.
fn split_notices(run: &RunResult, found: &Availability, limit: usize) -> [Vec<String>; 2] {
    let (failed, others): (Vec<Notice>, Vec<Notice>) =
        notices(run, found).into_iter().partition(|notice| notice.failed);
    [failed, others].map(|all| listed(all, limit))
}

fn bullet(text: &str, width: usize) -> String {
    wrap_at(text, "  ", width).replacen(' ', "-", 1)
}

/// The boots that took long enough to matter.
fn boots(run: &RunResult, found: &Availability) -> Option<String> {
    let all = covered(run, found).flat_map(|(_, coverage)| &coverage.boots);
    let slow = all.filter(|boot| boot.responded && boot.duration >= SLOW_BOOT).map(|boot| {
        format!(
            "{} {:.0} s",
            names::nodes(found, std::slice::from_ref(&boot.node)),
            boot.duration.0.as_secs_f64()
        )
    });
    let times: String = Vec::from_iter(slow).join(", ");
    (!times.is_empty()).then(|| {
        format!(
            "From power-on until the machine responded: {times}. The budgets and the table count from then."
        )
    })
}

/// The tolerated outages, the other `outages`, the slow boots, and what was not tested.
fn notes(run: &RunResult, found: &Availability, outages: Vec<String>) -> Vec<String> {
    let when = |experiment: &str, phase: OutagePhase| names::when(found, experiment, phase);
    let tolerated = found.accepted.iter().map(|RiskResult { risk, outages, .. }| {
        let what: String = describe_outages(outages, when).join("; ");
        match &risk.accepted {
            Some(why) => {
                format!("Accepted outage: {what}. {}. Reason: {}.", risk.evidence, why.trim_end_matches('.'))
            }
            None => format!("Minor outage, which fails only with --strict: {what}. {risk}"),
        }
    });
    let mut notes: Vec<String> = tolerated.chain(outages).chain(boots(run, found)).collect();
    notes.extend(found.gaps.iter().map(|gap| format!("Not tested: {gap}.")));
    notes
}

/// The tables as plain text. Only the sentences are wrapped at `width`.
pub(crate) fn terminal(run: &RunResult, width: usize) -> String {
    let mut out = String::new();
    for found in &run.availability {
        let mut outages: Vec<Notice> = notices(run, found);
        outages.sort_by_key(|notice| (!notice.failed).then_some(Reverse(notice.duration)));
        out += &section(
            &format!("{NOTICES}\n"),
            listed(outages, LISTED_OUTAGES).iter().map(|notice| bullet(notice, width)),
            "\n",
        );
        out += &(wrap_at(&headline(run, found), "", width) + "\n");
        let fixes: Vec<Fix> = fixes(found);
        if !fixes.is_empty() {
            out += &format!("{FIXES}\n");
            for (number, Fix { headline, details }) in (1..).zip(&fixes) {
                let mark = format!("[{number}]");
                out += &wrap_at(headline, "     ", width).replacen(&" ".repeat(mark.len()), &mark, 1);
                out.extend(details.iter().map(|detail| wrap_at(detail, "     ", width)));
            }
            out.push('\n');
        }
        if found.rows.is_empty() {
            continue;
        }
        let grids: Vec<Grid<'_>> = Grid::all(found);
        out.extend(grids.iter().map(|grid| grid.text() + "\n"));
        out += &(wrap_at(&grid::legend(found), "", width) + "\n");
        let notes: Vec<String> = notes(run, found, Vec::new());
        out.extend(notes.iter().map(|note| bullet(note, width)));
        out.extend((!notes.is_empty()).then_some("\n"));
    }
    out
}

pub(crate) fn markdown(run: &RunResult) -> String {
    let mut out = String::new();
    for found in &run.availability {
        let [failed, others] = split_notices(run, found, LISTED_OUTAGES);
        out += &section(
            &format!("{NOTICES}\n\n"),
            failed.iter().map(|notice| format!("- {}\n", escape(notice))),
            "\n",
        );
        out += &format!("**{}**\n\n", escape(&headline(run, found)));
        let fixes: Vec<Fix> = fixes(found);
        out.extend((!fixes.is_empty()).then(|| format!("{FIXES}\n\n")));
        for (number, Fix { headline, details }) in (1..).zip(&fixes) {
            out += &format!("{number}. {}\n", escape(headline));
            out.extend(details.iter().map(|detail| format!("    - {}\n", escape(detail))));
            out.push('\n');
        }
        if found.rows.is_empty() {
            continue;
        }
        let grids: Vec<Grid<'_>> = Grid::all(found);
        for grid in &grids {
            out += &head(&Vec::from_iter(grid.headings().iter().map(String::as_str)));
            for (label, cells) in &grid.rows {
                let texts = std::iter::once(label.clone()).chain(cells.iter().map(|cell| grid::text(cell)));
                out += &format!("| {} |\n", Vec::from_iter(texts.map(|text| escape(&text))).join(" | "));
            }
            out.push('\n');
        }
        out += &format!("{}\n\n", escape(&grid::legend(found).replace('`', "\"")));
        out.extend(notes(run, found, others).iter().map(|note| format!("- {}\n\n", escape(note))));
    }
    out
}

pub(crate) fn html(run: &RunResult) -> Markup {
    html! {
        @for found in &run.availability {
            @let fixes = fixes(found);
            @let grids = Grid::all(found);
            @let [failed, others] = split_notices(run, found, usize::MAX);
            h2 { (headline(run, found)) }
            (overview(run, found))
            @if !failed.is_empty() {
                p { (NOTICES) }
                ul { @for notice in &failed { li { (prose(notice)) } } }
            }
            @if !fixes.is_empty() {
                p { (FIXES) }
                ol {
                    @for fix in &fixes {
                        li { strong { (prose(&fix.headline)) } ul { @for detail in &fix.details { li { (prose(detail)) } } } }
                    }
                }
            }
            @for grid in &grids {
                div.wide {
                    table.figures {
                        tr { @for heading in grid.headings() { th { (heading) } } }
                        @for (label, cells) in &grid.rows {
                            tr {
                                td { (label) }
                                @for cell in cells {
                                    td title=(cell.detail) { span class=(grid::class(cell)) { (grid::text(cell)) } }
                                }
                            }
                        }
                    }
                }
            }
            p.quiet { (prose(&grid::legend(found))) }
            ul { @for note in notes(run, found, others) { li { (prose(&note)) } } }
        }
    }
}
