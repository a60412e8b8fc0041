//! The short summary at the end of a run: what happened, and why experiments did not pass.

use std::collections::BTreeSet;

use recoup_model::{
    humanize::count,
    result::{ExperimentResult, ReasonKind, RunResult, Verdict},
    trials::repetition::group,
};

use crate::{
    check::Detail,
    parties,
    repetition::{self, Group},
    terminal::{INDENT, compared, repetition_statistics},
    text::{clean, sentence, wrap_at},
    verdict::{next_after_run, with_verdict},
    wording::{self, INCOMPLETE},
};

/// Maximum length of a line.
const WIDTH: usize = 120;
/// The maximum number of detail lines for an inconclusive or skipped experiment.
const OPEN_LINES: usize = 3;
/// The maximum number of detail lines for a failed experiment.
const FAILED_LINES: usize = 12;
/// The minimum length of a shared cause. Shorter texts may match by chance.
const SHORTEST_CAUSE: usize = 20;

/// Returns the short summary for stdout. [`terminal`](crate::terminal()) returns all details.
///
/// A passed experiment takes two lines and an inconclusive one at most six. A cause that several experiments
/// share is printed once. Warnings are never omitted.
pub fn brief(run: &RunResult) -> String {
    if let Some(search) = &run.exploration {
        return crate::exploration::terminal(run, search);
    }
    if let Some(check) = &run.check {
        return crate::check::terminal(run, check, Detail::Summary);
    }
    let mut blocks = Blocks { run, causes: Vec::new(), issues: BTreeSet::new(), out: String::new() };
    let groups = Group::all(run);
    // Experiments that did not start for the same reasons share one entry, at the position of the first.
    let entries = groups.iter().map(|one| {
        let worst = one.worst;
        let alike = |(_, trial): &(usize, &ExperimentResult)| trial.never_began();
        let key =
            if one.trials.iter().all(alike) { Ok((worst.verdict, &worst.reasons)) } else { Err(&worst.id) };
        (key, one)
    });
    for (key, alike) in group(entries) {
        match key {
            Ok(_) => blocks.never_began(alike[0].worst, &names(&alike)),
            Err(_) => alike.iter().for_each(|one| blocks.trials(one)),
        }
    }
    let mut out = blocks.out;
    if !run.experiments.is_empty() {
        out.push('\n');
    }
    if !run.repetitions.is_empty() {
        out += &wrap_at(&repetition::note(&run.repetitions), "", WIDTH);
    }
    out += &compared(run, false);
    out += &crate::availability::terminal(run, WIDTH);
    out += &crate::drain::terminal(run, WIDTH);
    out += &crate::inspection::terminal(run, WIDTH);
    out.extend(parties::lines(run, WIDTH).iter().map(|line| clean(line) + "\n"));
    for cluster in &run.clusters {
        let name = &cluster.cluster;
        let origin = cluster.origin();
        let version = &cluster.kubernetes;
        out += &wrap_at(&format!("{name} ({origin}): Kubernetes {version}; {}", cluster.size()), "", WIDTH);
    }
    out += &crate::untested::terminal(run, WIDTH);
    if run.incomplete {
        out += &format!("{INCOMPLETE}\n");
    }
    let result = format!("{}: {}", run.verdict, wording::counts(run));
    let verdict = if wording::simulated(run) {
        format!("SIMULATED {result}. This proves nothing about a real cluster.\n")
    } else {
        format!("{result}\n")
    };
    let next = next_after_run(run).map(|next| format!("Next: {next}\n")).unwrap_or_default();
    with_verdict(&out, &next, &verdict)
}

struct Blocks<'a> {
    run: &'a RunResult,
    /// The reasons that were printed for experiments that never began, each with its experiment.
    causes: Vec<(&'a str, &'a str)>,
    /// The known issues whose details were printed.
    issues: BTreeSet<String>,
    out: String,
}

impl<'a> Blocks<'a> {
    fn heading(&mut self, experiment: &ExperimentResult, name: &str) {
        // If all clusters are simulated, the last line says so instead.
        let mixed = self.run.clusters.iter().any(|cluster| !cluster.provider.simulated());
        let mark = wording::mark(experiment.simulated && mixed);
        self.out += &format!("{:<12}  {}{mark}\n", experiment.verdict.to_string(), clean(name));
    }

    /// Adds `texts` below a heading, truncated to `most` lines.
    fn body(&mut self, texts: impl IntoIterator<Item = String>, most: usize) {
        let wrapped: String = texts.into_iter().map(|text| wrap_at(&text, INDENT, WIDTH)).collect();
        let lines: Vec<&str> = wrapped.lines().collect();
        self.out += &lines[..most.min(lines.len())].join("\n");
        self.out += if lines.len() > most { " … (more with --verbose)\n" } else { "\n" };
    }

    /// Adds one entry for all experiments that did not start for the same reasons as `first`.
    fn never_began(&mut self, first: &'a ExperimentResult, names: &str) {
        self.heading(first, names);
        let reason = first.reasons.first().map_or("", |reason| &reason.text);
        let known = self.causes.iter().find_map(|(id, cause)| Some((id, before_cause(reason, cause)?)));
        let summary = match known {
            Some((id, rest)) => sentence(&format!("{rest}the same cause as for {id}")),
            None => wording::summarize(first),
        };
        self.causes.push((&first.id, reason));
        let further = first.reasons.iter().skip(1).map(|reason| format!("- {reason}"));
        self.body(std::iter::once(summary).chain(further), open_lines(first));
    }

    fn trials(&mut self, one: &Group<'a>) {
        let Some(found) = one.repetition else {
            return one.trials.iter().for_each(|(_, trial)| self.experiment(trial, ""));
        };
        self.heading(one.worst, &format!("{}, {}", found.id, repetition::trials(found)));
        self.out.extend(repetition_statistics(found).iter().map(|text| wrap_at(text, INDENT, WIDTH)));
        if one.worst.verdict == Verdict::Pass {
            self.warnings(one.worst);
        }
        let open = one.reported().map(|(_, trial)| trial).filter(|trial| trial.verdict != Verdict::Pass);
        let key = |trial: &'a ExperimentResult| {
            if trial.never_began() { Ok(&trial.reasons) } else { Err(trial.trial) }
        };
        for (key, alike) in group(open.map(|trial| (key(trial), trial))) {
            let first = alike[0];
            let number = repetition::trial_number(self.run, alike[0]);
            match key {
                Ok(_) => {
                    self.never_began(first, &format!("{}{number}{}", first.id, and_more(alike.len() - 1)))
                }
                Err(_) => self.experiment(first, &number),
            }
        }
    }

    fn experiment(&mut self, experiment: &ExperimentResult, trial: &str) {
        self.heading(experiment, &format!("{}{trial}{}", experiment.id, wording::tested_nodes([experiment])));
        let summary = wording::summarize(experiment);
        let earlier = wording::earlier_attempts(experiment).map(|text| format!("- {text}"));
        if experiment.verdict == Verdict::Pass {
            // An outage of the user's own stream or workload is never cut off.
            self.out += &match wording::has_declared_outage(experiment) || !experiment.drains.is_empty() {
                true => wrap_at(&summary, INDENT, WIDTH),
                false => format!("{INDENT}{}\n", first_clauses(&clean(&summary))),
            };
            earlier.for_each(|text| self.body([text], 1));
        } else {
            let failed = experiment.verdict == Verdict::Fail;
            let reasons = wording::further_reasons(experiment).into_iter();
            let reasons = reasons.filter(|reason| !wording::is_summarized_milestone(experiment, reason));
            // The findings of a drain have a section of their own.
            let reasons =
                reasons.filter(|reason| experiment.drains.is_empty() || reason.kind() != ReasonKind::Drain);
            let reasons = reasons.map(|reason| format!("- {}", reason.text));
            // The reason for a regression already includes the times of all attempts.
            let confirming = !wording::regressions(experiment).is_empty();
            let texts = std::iter::once(summary).chain(reasons).chain(earlier.filter(|_| !confirming));
            self.body(texts, if failed { FAILED_LINES } else { open_lines(experiment) });
        }
        self.warnings(experiment);
    }

    fn warnings(&mut self, experiment: &ExperimentResult) {
        self.out += &crate::state::text(experiment, INDENT, WIDTH, &mut self.issues);
        self.out.extend(wording::warnings(experiment).iter().map(|text| wrap_at(text, INDENT, WIDTH)));
    }
}

/// The sentence about the host takes two lines, which must not displace what went wrong.
fn open_lines(experiment: &ExperimentResult) -> usize {
    OPEN_LINES + if experiment.blames_host() { 2 } else { 0 }
}

/// Lists the first three experiment ids, preceded by the total if there are several.
fn names(alike: &[&Group]) -> String {
    let names: Vec<&str> = alike.iter().take(3).map(|one| one.worst.id.as_str()).collect();
    let all = if alike.len() > 1 { format!("{}: ", count(alike.len(), "experiment")) } else { String::new() };
    format!("{all}{}{}", names.join(", "), and_more(alike.len() - names.len()))
}

fn and_more(number: usize) -> String {
    if number > 0 { format!(" and {number} more") } else { String::new() }
}

/// If `reason` has the same trailing cause as `earlier`, returns the text before that cause.
fn before_cause<'a>(reason: &'a str, earlier: &str) -> Option<&'a str> {
    let mut starts = std::iter::once(0).chain(reason.match_indices(": ").map(|(at, _)| at + 2));
    // After a semicolon, the cause is only one of several.
    let is_known = |at: &usize| {
        reason.len() - at >= SHORTEST_CAUSE
            && earlier.strip_suffix(&reason[*at..]).is_some_and(|rest| !rest.ends_with("; "))
    };
    starts.find(is_known).map(|at| &reason[..at])
}

/// Returns as many clauses of `summary` as fit on one line, but at least one.
fn first_clauses(summary: &str) -> String {
    let fits = |text: &str| INDENT.len() + text.chars().count() < WIDTH;
    if fits(summary) {
        return summary.to_owned();
    }
    let is_outside = |at: &usize| summary[..*at].matches('(').count() <= summary[..*at].matches(')').count();
    let ends: Vec<usize> = summary.match_indices("; ").map(|(at, _)| at).filter(is_outside).collect();
    match ends.iter().rfind(|at| fits(&summary[..**at])).or(ends.first()) {
        Some(at) => format!("{}.", &summary[..*at]),
        None => summary.to_owned(),
    }
}
