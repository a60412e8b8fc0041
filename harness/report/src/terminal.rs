//! A run as plain text, with all details.

use recoup_model::result::{ExperimentResult, LoadResult, LoadStage, Repetition, RunResult, Verdict};

use crate::{
    check::Detail,
    distributions, load, metrics, parties, predicted,
    repetition::{self, Group},
    text::{clean, sentence, wrap_at},
    tradeoff::{self, tradeoffs},
    verdict::next_after_run,
    wording::{self, INCOMPLETE, SIMULATED, mark},
};

/// Maximum length of a line.
const WIDTH: usize = 80;

/// The indent below the name of an experiment.
pub(crate) const INDENT: &str = "              ";

/// A plain-text summary for stdout, without colours or control characters: a block per experiment.
pub fn terminal(run: &RunResult) -> String {
    let simulated = wording::simulated(run);
    let mut out = if simulated { format!("{SIMULATED}\n\n") } else { String::new() };
    for group in Group::all(run) {
        match group.repetition {
            None => out.extend(group.trials.iter().map(|(_, experiment)| block(experiment, ""))),
            Some(repetition) => out += &repeated(run, &group, repetition),
        }
    }
    if !run.experiments.is_empty() {
        out.push('\n');
    }
    if !run.repetitions.is_empty() {
        out += &format!("{}\n", wrap(&repetition::note(&run.repetitions), ""));
    }
    out += &compared(run, true);
    out += &crate::availability::terminal(run, WIDTH);
    out += &crate::drain::terminal(run, WIDTH);
    out += &crate::inspection::terminal(run, WIDTH);
    out.extend(parties::lines(run, WIDTH).iter().map(|line| clean(line) + "\n"));
    out.extend(run.clusters.iter().map(|cluster| wrap(&wording::describe_cluster(cluster), "")));
    out.extend(wording::overhead(run).map(|overhead| wrap(&sentence(&overhead), "")));
    if let Some(search) = &run.exploration {
        return format!("{out}\n{}", crate::exploration::terminal(run, search));
    }
    if let Some(check) = &run.check {
        return format!("{out}\n{}", crate::check::terminal(run, check, Detail::Full));
    }
    out += &crate::untested::terminal(run, WIDTH);
    if run.incomplete {
        out += &format!("{INCOMPLETE}\n");
    }
    out.extend(next_after_run(run).map(|next| format!("Next: {next}\n")));
    let prefix = if simulated { "SIMULATED " } else { "" };
    out += &format!("{prefix}{}: {}\n", run.verdict, wording::counts(run));
    if simulated {
        out += &format!("\n{SIMULATED}\n");
    }
    out
}

/// Formats one experiment, or one repetition of it.
fn block(experiment: &ExperimentResult, trial: &str) -> String {
    let verdict = experiment.verdict.to_string();
    let mut out = format!("{verdict:<12}  {}{trial}{}\n", clean(&experiment.id), mark(experiment.simulated));
    let mut line = |text: &str| out += &wrap(text, INDENT);
    line(&wording::summarize(experiment));
    if experiment.verdict == Verdict::Skipped {
        return out;
    }
    for fault in experiment.faults.iter().filter(|fault| !fault.targets.is_empty()) {
        line(&format!("Fault: {}.", fault.description));
    }
    let observed = [distributions::slowdown(experiment), metrics::summary(experiment)];
    observed.iter().flatten().for_each(|text| line(text));
    wording::further_reasons(experiment).iter().for_each(|reason| line(&format!("- {}", reason.text)));
    wording::violations(experiment).iter().for_each(|text| line(text));
    let others = wording::bystanders(experiment).chain(wording::earlier_attempts(experiment));
    others.for_each(|text| line(&format!("- {text}")));
    wording::warnings(experiment).iter().for_each(|text| line(text));
    predicted::missed(experiment).iter().for_each(|text| line(text));
    crate::state::details(experiment).for_each(|text| line(&text));
    out += &crate::state::text(experiment, INDENT, WIDTH, &mut Default::default());
    for one in load::measured(experiment) {
        // The summary of a conclusive experiment already includes the capacity.
        if one.capacity.is_none() || experiment.verdict == Verdict::Inconclusive {
            out += &wrap(&load::capacity(one), INDENT);
        }
        out += &request_load(one);
    }
    out
}

/// The rates of a load. A table would be wider than [`WIDTH`].
fn request_load(one: &LoadResult) -> String {
    let describe = |stage: &LoadStage| {
        let cells = load::COLUMNS.iter().zip(load::row(stage)).filter(|(_, cell)| cell != "–");
        let cells: Vec<String> = cells.map(|(name, cell)| format!("{name} {cell}")).collect();
        wrap(&format!("{}: {}", load::state(stage), cells.join("; ")), INDENT)
    };
    one.stages.iter().map(describe).collect()
}

/// Formats a repeated experiment: a line per milestone and outage, then the repetitions that did not pass.
fn repeated(run: &RunResult, group: &Group, found: &Repetition) -> String {
    let verdict = group.worst.verdict.to_string();
    let id = clean(&found.id);
    let mark = mark(found.simulated);
    let mut out = format!("{verdict:<12}  {id}{mark}, {}\n", repetition::trials(found));
    out.extend(repetition_statistics(found).iter().map(|text| wrap(text, INDENT)));
    let open = group.reported().filter(|(_, trial)| trial.verdict != Verdict::Pass);
    out.extend(open.map(|(_, trial)| block(trial, &repetition::trial_number(run, trial))));
    out
}

/// The percentiles of each milestone and outage, and notes on the excluded repetitions.
pub(crate) fn repetition_statistics(found: &Repetition) -> Vec<String> {
    let mut texts = Vec::new();
    for milestone in found.times() {
        let percentiles = [50, 90, 99].map(|p| format!("p{p} {}", repetition::percentile(milestone, p)));
        let drift = repetition::drift(milestone.drift.as_ref(), milestone.n);
        let name = &milestone.name;
        let n = repetition::counted(milestone);
        texts.push(format!("{name}, repetitions: {n}; {}; drift: {drift}", percentiles.join("; ")));
    }
    texts.extend([repetition::elsewhere(found), repetition::omitted(found)].into_iter().flatten());
    texts
}

/// Formats variants with different flags, one line each. If `marked` is true, simulated experiments are
/// labelled.
pub(crate) fn compared(run: &RunResult, marked: bool) -> String {
    let mut out = String::new();
    for one in &tradeoffs(run) {
        let id = clean(one.experiment);
        let milestone = clean(one.milestone);
        let mark = mark(marked && one.simulated);
        out += &format!("{id}{mark}: {milestone} and Lease writes by flags\n");
        for point in &one.points {
            let p50 = repetition::percentile(&point.recovery, 50);
            let flags = tradeoff::flags(point);
            let rate = tradeoff::rate(point.renewals);
            out += &wrap(&format!("{} ({flags}): p50 {p50}; Lease writes {rate}", point.variant), INDENT);
        }
        out.push('\n');
    }
    out
}

/// Breaks a text into lines of at most [`WIDTH`] columns, with an indent.
pub(crate) fn wrap(text: &str, indent: &str) -> String {
    wrap_at(text, indent, WIDTH)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_stay_within_the_width_and_lose_no_word() {
        let text = "word ".repeat(60);
        let wrapped = wrap(&text, "    ");
        assert!(wrapped.lines().all(|line| line.chars().count() <= WIDTH), "{wrapped}");
        assert_eq!(wrapped.split_whitespace().count(), 60);
    }

    #[test]
    fn control_characters_do_not_reach_the_terminal() {
        assert_eq!(clean("a\u{1b}[31mb"), "a [31mb");
    }
}
