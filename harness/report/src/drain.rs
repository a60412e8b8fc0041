//! What the drains of a run did to the workloads, with the causes and the fixes.

use std::cmp::Reverse;

use maud::{Markup, html};
use recoup_model::{
    humanize::count,
    result::{ExperimentResult, ReasonKind, RunResult, Verdict, drain::DrainResult},
    trials::repetition::group,
};

use crate::text::{escape, prose, section, wrap_at};

const TITLE: &str = "What the drains did to the workloads:";
/// The number of entries in the terminal and in Markdown. report.html and results.json have all of them.
const LISTED: usize = 20;

/// The findings that have the same verdict and the same explanation.
struct Entry {
    effects: Vec<String>,
    details: [String; 2],
}

/// The failures first, and then the longest outages.
fn entries(run: &RunResult) -> Vec<Entry> {
    let drains =
        run.experiments.iter().flat_map(|result| result.drains.iter().map(move |drain| (result, drain)));
    let findings = drains.flat_map(|(result, drain)| {
        drain.findings.iter().map(move |finding| {
            // The measurements of an invalid experiment prove nothing.
            let verdict: Verdict = finding.verdict.min(result.verdict);
            ((verdict, &finding.why, &finding.fix), (&drain.node, finding))
        })
    });
    let mut groups = group(findings);
    groups.sort_by_key(|((verdict, ..), all)| {
        Reverse((*verdict, all.iter().map(|(_, finding)| finding.outage).max()))
    });
    let entries = groups.into_iter().map(|((verdict, why, fix), all)| {
        let mark: String = if verdict == Verdict::Pass { String::new() } else { format!("{verdict}: ") };
        Entry {
            effects: all
                .iter()
                .map(|(node, finding)| format!("{mark}Draining {node}: {}.", finding.effect))
                .collect(),
            details: [format!("Cause: {}.", why.trim_end_matches('.')), format!("Fix: {fix}.")],
        }
    });
    entries.collect()
}

/// The first entries, and a line that counts the others.
fn listed(run: &RunResult) -> (Vec<Entry>, Option<String>) {
    let mut all: Vec<Entry> = entries(run);
    let more: usize = all.split_off(LISTED.min(all.len())).len();
    (all, (more > 0).then(|| format!("report.html lists {}.\n", count(more, "further finding"))))
}

/// Summarizes an experiment that drained a node, unless something else has failed.
pub(crate) fn summary(result: &ExperimentResult) -> Option<String> {
    let [DrainResult { completed, duration, reboot, evicted, requests, dropped, findings, .. }] =
        &result.drains[..]
    else {
        return None;
    };
    if result.verdict == Verdict::Fail && !result.has_reason(ReasonKind::Drain) {
        return None;
    }
    let evicted: String = count(*evicted, "pod");
    let mut parts: Vec<String> = vec![match completed {
        true => format!("evicted {evicted} in {duration}"),
        false => format!("the drain hangs; recoup gave up after {duration}, and had evicted {evicted}"),
    }];
    parts.extend(reboot.map(|time| format!("rebooted in {time}")));
    parts.extend(
        (*requests > 0)
            .then(|| format!("replicated workloads dropped {dropped} of {requests} requests (target 0)")),
    );
    let longest = findings.iter().filter_map(|finding| Some((finding.outage?, &finding.workload))).max();
    parts.extend(longest.map(|(outage, workload)| format!("longest outage {outage} ({workload})")));
    Some(parts.join("; "))
}

pub(crate) fn terminal(run: &RunResult, width: usize) -> String {
    let (entries, more) = listed(run);
    let lines = entries.iter().map(|Entry { effects, details }| {
        let effects = effects.iter().map(|effect| wrap_at(effect, "  ", width).replacen(' ', "-", 1));
        effects.chain(details.iter().map(|detail| wrap_at(detail, "    ", width))).collect()
    });
    section(&format!("{TITLE}\n"), lines.chain(more), "\n")
}

pub(crate) fn markdown(run: &RunResult) -> String {
    let (entries, more) = listed(run);
    let lines = entries.iter().map(|Entry { effects, details: [cause, fix] }| {
        format!("- {}\n    - {}\n    - {}\n", escape(&effects.join(" ")), escape(cause), escape(fix))
    });
    section(&format!("{TITLE}\n\n"), lines.chain(more), "\n")
}

pub(crate) fn html(run: &RunResult) -> Markup {
    let entries: Vec<Entry> = entries(run);
    html! {
        @if !entries.is_empty() {
            h2 { (TITLE.trim_end_matches(':')) }
            ul {
                @for entry in &entries {
                    li {
                        @for effect in &entry.effects { strong { (prose(effect)) } br; }
                        ul { @for detail in &entry.details { li { (prose(detail)) } } }
                    }
                }
            }
        }
    }
}
