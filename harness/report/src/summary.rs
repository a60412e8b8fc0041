//! `summary.md`: a summary for a CI job or a pull request.

use recoup_model::{
    result::{ExperimentResult, LoadResult, RunResult, Verdict},
    trials::repetition::by_id,
};

use crate::{
    distributions, load, metrics, parties, predicted,
    repetition::{self, Group},
    text::{escape, head, section, sentence},
    tradeoff::{self, tradeoffs},
    verdict::next_after_run,
    wording::{self, INCOMPLETE, SIMULATED},
};

/// Maximum size in bytes. GitHub accepts 1 MiB, and other jobs may add to it.
const LIMIT: usize = 900_000;
/// The maximum size of the list of omitted experiments, in bytes.
const NAMES: usize = 20_000;
/// Number of lines that one screen shows. GitHub shows the summaries of all jobs on one page.
const SCREEN: usize = 40;
/// With more experiments than this, the table shows only those that did not pass.
const ROWS: usize = 12;

/// A Markdown summary for GitHub: a table of the experiments, then details of those that did not pass. Anything beyond
/// one screen is folded.
pub fn summary(run: &RunResult) -> String {
    let body = body(run);
    let foot = foot(run);
    let room = LIMIT - foot.len();
    (if body.len() <= room { body } else { shorten(&body, room, run) }) + &foot
}

/// Truncates `body` to complete rows that fit in `room`, and lists the experiments whose rows were omitted.
fn shorten(body: &str, room: usize, run: &RunResult) -> String {
    let end = body.floor_char_boundary(room - NAMES - 500);
    // Cut before a line that names its experiment.
    let rows = ["\n| ", "\n### "].iter().filter_map(|row| body[..end].rfind(row));
    let (kept, omitted) = body.split_at(rows.max().map_or(0, |end| end + 1));
    let rows = omitted.lines().filter(|line| !line.is_empty()).count();
    // `a/b` must not match within `a/b/c`.
    let is_longer =
        |rest: &str| rest.starts_with(|next: char| next.is_alphanumeric() || "/-\\".contains(next));
    let is_omitted =
        |id: &String| omitted.match_indices(id).any(|(at, _)| !is_longer(&omitted[at + id.len()..]));
    let ids: Vec<String> =
        by_id(&run.experiments).iter().map(|(id, _)| escape(id)).filter(is_omitted).collect();
    let mut names = ids.join(", ");
    if names.len() > NAMES {
        let end = names.floor_char_boundary(NAMES);
        names.truncate(names[..end].rfind(", ").unwrap_or(end));
        names += " and others";
    }
    let open = kept.matches("<details>").count() > kept.matches("</details>").count();
    let close = if open { "\n</details>\n" } else { "" };
    format!(
        "{kept}{close}\n**{rows} more rows are omitted because of GitHub's size limit; see report.html.** \
         They cover {} experiments: {names}.\n",
        ids.len()
    )
}

/// Everything that grows with the number of experiments.
fn body(run: &RunResult) -> String {
    if let Some(search) = &run.exploration {
        return crate::exploration::markdown(run, search);
    }
    if let Some(check) = &run.check {
        return crate::check::markdown(run, check);
    }
    let simulated = wording::simulated(run);
    let warning = if simulated { format!("> **{SIMULATED}**\n\n") } else { String::new() };
    let mark = if simulated { "SIMULATED " } else { "" };
    let verdict = run.verdict;
    let incomplete = if run.incomplete { format!(" **{INCOMPLETE}**") } else { String::new() };
    let mut out = format!(
        "{warning}## recoup: {} {mark}{verdict}\n\n{}.{incomplete}\n\n",
        wording::sign(verdict),
        wording::counts(run)
    );
    out += &crate::untested::markdown(run);
    out.extend(next_after_run(run).map(|next| format!("**Next:** {next}\n\n")));
    out += &crate::availability::markdown(run);
    out += &crate::drain::markdown(run);
    let mut groups = Group::all(run);
    let did_not_pass = |one: &ExperimentResult| matches!(one.verdict, Verdict::Fail | Verdict::Inconclusive);
    let mut shown = groups.len();
    if shown > ROWS {
        let is_open = |group: &Group| did_not_pass(group.worst);
        groups.sort_by_key(|group| !is_open(group));
        shown = groups.iter().take(ROWS).take_while(|group| is_open(group)).count();
    }
    let (shown, others) = groups.split_at(shown);
    out += &table(run, shown);
    let mut room = SCREEN.saturating_sub(out.lines().count());
    if !others.is_empty() {
        out += &fold(&format!("More experiments ({})", others.len()), &table(run, others));
    }
    let [mut open, mut measured, mut bystanders, mut retries]: [String; 4] = Default::default();
    for experiment in &run.experiments {
        let name = name(run, experiment);
        if did_not_pass(experiment) {
            open += &details(experiment, &name);
        }
        measured.extend(loads(experiment, &name));
        for one in &experiment.bystanders {
            bystanders += &format!("- {} {name}: {}\n", wording::sign(one.verdict), escape(&one.detail));
        }
        for line in wording::earlier_attempts(experiment) {
            retries += &format!("- {name}: {}\n", escape(&line));
        }
    }
    for (title, text) in [
        ("Experiments that did not pass", open),
        ("Known issues and other rule violations", crate::state::markdown(run)),
        ("Inspection of the configuration", crate::inspection::markdown(run)),
        ("All repetitions", repetitions(run)),
        ("Request load", measured),
        ("Side effects", bystanders),
        ("Retries", retries),
        ("Variants with different flags", compared(run)),
    ] {
        let lines = text.lines().count();
        if lines > room {
            out += &fold(title, &text);
            continue;
        }
        room -= lines;
        // Some sections already have a heading for each experiment.
        if !text.is_empty() && !text.starts_with("\n### ") {
            out += &format!("\n### {title}\n\n");
        }
        out += &text;
    }
    let observed = groups.iter().flat_map(Group::reported).filter_map(|(_, experiment)| {
        let increased = metrics::increased(experiment).next().and_then(|_| metrics::summary(experiment));
        let lines: Vec<String> = distributions::slowdown(experiment).into_iter().chain(increased).collect();
        (!lines.is_empty()).then(|| format!("- {}: {}\n", name(run, experiment), escape(&lines.join(" "))))
    });
    let observed: String = observed.collect();
    if !observed.is_empty() {
        out += &fold("Slower responses and increased metrics", &observed);
    }
    out
}

/// Wraps `text` in a collapsed `details` element.
fn fold(title: &str, text: &str) -> String {
    format!("\n<details><summary>{title}</summary>\n\n{text}\n</details>\n")
}

/// The id of an experiment with its repetition number.
fn name(run: &RunResult, experiment: &ExperimentResult) -> String {
    format!("{}{}", escape(&experiment.id), repetition::trial_number(run, experiment))
}

/// Cluster, run and overhead.
fn foot(run: &RunResult) -> String {
    let clusters = run.clusters.iter().map(|one| format!("{}.<br>", escape(&wording::describe_cluster(one))));
    let overhead = wording::overhead(run).map(|overhead| format!("; {overhead}")).unwrap_or_default();
    let warning = if wording::simulated(run) { format!("\n> **{SIMULATED}**\n") } else { String::new() };
    format!(
        "\n<sub>{}recoup {}, run {}, started {}, seed {}{overhead}.</sub>\n{warning}",
        clusters.collect::<String>(),
        escape(&run.recoup),
        escape(&run.run),
        run.started,
        run.seed
    )
}

/// A table with a row for each experiment.
fn table(run: &RunResult, groups: &[Group]) -> String {
    if parties::has_app(run) {
        return section(&head(&parties::COLUMNS), groups.iter().map(row_of_parties), "");
    }
    let head = head(&["verdict", "experiment", "what happened", "time budget used"]);
    section(&head, groups.iter().map(|group| row(run, group)), "")
}

/// The row of an experiment that ran with the user's application.
fn row_of_parties(group: &Group) -> String {
    let verdicts = parties::verdicts(group).map(|verdict| format!("{} {verdict}", wording::sign(verdict)));
    let id = escape(&group.worst.id);
    let mark = wording::mark(group.worst.simulated);
    format!("| {id}{mark} | {} | {} |\n", verdicts.join(" | "), escape(&parties::reason(group)))
}

/// The row of an experiment. Of several repetitions, the worst is described.
fn row(run: &RunResult, group: &Group) -> String {
    let worst = group.worst;
    let budget = wording::tightest_budget(group.trials.iter().map(|(_, trial)| *trial));
    let budget = budget.map(|(used, one)| format!("{:.0} % ({})", used * 100.0, escape(&one.milestone.name)));
    let (trials, trial) = match group.repetition {
        Some(found) => {
            let trial = repetition::trial_number(run, worst);
            (format!(", {}", repetition::trials(found)), trial.replace(", r", "R") + ": ")
        }
        None => (String::new(), String::new()),
    };
    format!(
        "| {} {} | {}{}{trials} | {trial}{} | {} |\n",
        wording::sign(worst.verdict),
        worst.verdict,
        escape(&(worst.id.clone() + &wording::tested_nodes(group.trials.iter().map(|(_, trial)| *trial)))),
        wording::mark(worst.simulated),
        escape(&wording::summarize(worst)),
        budget.unwrap_or_default()
    )
}

/// The milestones and outages of repeated experiments.
fn repetitions(run: &RunResult) -> String {
    if run.repetitions.is_empty() {
        return String::new();
    }
    let columns = ["experiment", "milestone or outage", "repetitions", "p50", "p90", "p99", "drift"];
    let mut out = head(&columns);
    for found in &run.repetitions {
        for (row, milestone) in found.times().enumerate() {
            let id = if row == 0 { escape(&found.id) } else { String::new() };
            let percentiles =
                [50, 90, 99].map(|percent| repetition::percentile(milestone, percent)).join(" | ");
            let drift = repetition::drift(milestone.drift.as_ref(), milestone.n);
            let flagged = milestone.drift.is_some_and(|drift| drift.flagged);
            let drift = if flagged { format!("**{drift}**") } else { drift };
            let name = escape(&milestone.name);
            let n = repetition::counted(milestone);
            out += &format!("| {id} | {name} | {n} | {percentiles} | {drift} |\n");
        }
    }
    out += &format!("\n{}\n", repetition::note(&run.repetitions));
    for found in &run.repetitions {
        for line in [repetition::elsewhere(found), repetition::omitted(found)].into_iter().flatten() {
            out += &format!("\n{}: {}\n", escape(&found.id), escape(&line));
        }
    }
    out
}

/// A table for each load, with a row for each rate.
fn loads(experiment: &ExperimentResult, name: &str) -> Vec<String> {
    let table = |one: &LoadResult| {
        let capacity = escape(&load::capacity(one));
        let mut columns = load::COLUMNS.to_vec();
        columns.push("result");
        let rows = one.stages.iter().map(|stage| {
            let because = if stage.because.is_empty() { "" } else { ": " };
            let state = format!("{}{because}{}", load::state(stage), escape(&stage.because));
            format!("| {} | {state} |\n", load::row(stage).join(" | "))
        });
        let head = head(&columns);
        let rows = rows.collect::<String>();
        format!("\n### Request load: {name}\n\n{capacity}\n\n{head}{rows}\n{}\n", load::NOTE)
    };
    load::measured(experiment).map(table).collect()
}

/// Why an experiment did not pass.
fn details(experiment: &ExperimentResult, name: &str) -> String {
    let mut out = format!("\n### {} {name}\n\n", wording::sign(experiment.verdict));
    if !experiment.hypothesis.is_empty() {
        out += &format!("Hypothesis: {}\n\n", escape(&sentence(&experiment.hypothesis)));
    }
    let mut lines: Vec<String> =
        experiment.reasons.iter().map(|reason| format!("**{}**", escape(&reason.text))).collect();
    lines.extend(wording::violations(experiment).iter().map(|line| escape(line)));
    lines.extend(wording::warnings(experiment).iter().map(|line| escape(line)));
    lines.extend(predicted::missed(experiment).iter().map(|line| escape(line)));
    for fault in &experiment.faults {
        let evidence = fault.evidence.iter().map(|(check, effective, seen)| {
            let missing = if *effective { "" } else { "**not** " };
            format!("; {missing}seen: {} ({})", escape(check), escape(seen))
        });
        lines.push(format!("fault: {}{}", escape(&fault.description), evidence.collect::<String>()));
    }
    out.extend(lines.iter().map(|line| format!("- {line}\n")));
    out
}

/// Variants of an experiment with different flags.
fn compared(run: &RunResult) -> String {
    let mut out = String::new();
    for one in &tradeoffs(run) {
        let experiment = escape(one.experiment);
        let milestone = escape(one.milestone);
        let p50 = format!("{milestone}, p50");
        out += &format!(
            "\n### {experiment}{}: {milestone} and Lease writes by flags\n\n{}",
            wording::mark(one.simulated),
            head(&["variant", "flags", "repetitions", &p50, "p90", "Lease writes"])
        );
        for point in &one.points {
            out += &format!("| {} |\n", tradeoff::row(point).map(|cell| escape(&cell)).join(" | "));
        }
        out += &format!("\n{}\n", tradeoff::NOTE);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_cannot_leave_its_cell_or_notify_anybody() {
        assert_eq!(escape("a|b\n<b>*x* @y"), "a\\|b &lt;b&gt;\\*x\\* &#64;y");
    }
}
