//! The table of versions, as text and Markdown.

use recoup_model::{
    result::{Length, Verdicts},
    trials::versions::{Cell, Difference, Versions},
};

use crate::{
    text::{clean, escape, head, section, sentence, wrap_at},
    wording::SIMULATED,
};

/// How to read the table.
pub(crate) const LEGEND: &str = "Each time is the median of the valid repetitions, followed by their \
    range. ▲ means slower than the previous version, and ▼ faster: every repetition on the slower version \
    exceeds the limit that a baseline file from the faster version would set. A question mark means that \
    there are fewer than five repetitions, so the difference may be chance.";

/// The heading of the rows of issues.
pub(crate) const ISSUES: &str = "rule violations";

/// One line that explains each known issue of the table.
fn issue_titles(table: &Versions) -> impl Iterator<Item = String> {
    table
        .issues
        .iter()
        .filter_map(|row| row.issue.as_ref())
        .map(|issue| format!("{}: {}", issue.id, issue.title))
}

/// Warnings that affect how the table must be read.
pub(crate) fn cautions(table: &Versions) -> Vec<String> {
    let missing = table.missing.iter().map(|what| format!("MISSING: {what}."));
    let simulated = table.simulated.then(|| SIMULATED.to_owned());
    simulated.into_iter().chain(missing).chain(table.warnings.iter().map(|text| sentence(text))).collect()
}

pub(crate) fn time(length: Length) -> String {
    length.to_string().replace("less than ", "< ").replace("more than ", "> ")
}

pub(crate) fn mark(difference: Option<Difference>) -> String {
    let Some(Difference { slower, confirmed }) = difference else { return String::new() };
    format!(" {}{}", if slower { "▲" } else { "▼" }, if confirmed { "" } else { "?" })
}

/// Formats a cell, for example `2.1 s (1.9 s to 2.4 s) ▲`.
pub(crate) fn cell(cell: Option<&Cell>) -> String {
    let Some(Cell { median, times, difference }) = cell else { return "–".to_owned() };
    let range = match times[..] {
        [first, .., last] => format!(" ({} to {})", time(first), time(last)),
        _ => String::new(),
    };
    format!("{}{range}{}", time(*median), mark(*difference))
}

pub(crate) fn verdicts(verdicts: Verdicts) -> String {
    if verdicts == Verdicts::default() { "not run".to_owned() } else { verdicts.to_string() }
}

/// Returns, for each row, whether it is a heading, its name and its cells.
fn rows(table: &Versions) -> Vec<(bool, &str, Vec<String>)> {
    let mut rows = Vec::new();
    if !table.issues.is_empty() {
        rows.push((true, ISSUES, vec![String::new(); table.versions.len()]));
        rows.extend(
            table
                .issues
                .iter()
                .map(|row| (false, row.name.as_str(), row.cells.iter().map(ToString::to_string).collect())),
        );
    }
    for experiment in &table.experiments {
        rows.push((
            true,
            experiment.id.as_str(),
            experiment.verdicts.iter().copied().map(verdicts).collect(),
        ));
        for row in &experiment.milestones {
            rows.push((false, row.name.as_str(), row.cells.iter().map(|one| cell(one.as_ref())).collect()));
        }
    }
    rows
}

pub(crate) fn markdown(table: &Versions) -> String {
    let mut text = "## recoup: recovery times by Kubernetes version\n\n".to_owned();
    text.extend(cautions(table).iter().map(|caution| format!("**{}**\n\n", escape(caution))));
    let versions: Vec<String> = table.versions.iter().map(|version| escape(version)).collect();
    text += &head(&Vec::from_iter(
        ["experiment, milestone"].into_iter().chain(versions.iter().map(String::as_str)),
    ));
    for (is_experiment, name, cells) in rows(table) {
        let name = if is_experiment { format!("**{}**", escape(name)) } else { escape(name) };
        let cells: String = cells.iter().map(|cell| format!(" {} |", escape(cell))).collect();
        text += &format!("| {name} |{cells}\n");
    }
    text += &section("\n", issue_titles(table).map(|line| format!("- {}\n", escape(&line))), "");
    format!("{text}\n{LEGEND}\n")
}

/// One line for each experiment and version with a failed or inconclusive result, which a long table would hide.
fn problems(table: &Versions) -> impl Iterator<Item = String> {
    table.experiments.iter().flat_map(|experiment| {
        let cells = table.versions.iter().zip(&experiment.verdicts);
        cells
            .filter(|(_, counts)| counts.fail + counts.inconclusive > 0)
            .map(|(version, counts)| format!("{} on {version}: {counts}", experiment.id))
    })
}

/// The table in columns, for a terminal.
pub fn versions_terminal(table: &Versions) -> String {
    let mut lines =
        vec![Vec::from_iter([String::new()].into_iter().chain(table.versions.iter().map(|one| clean(one))))];
    for (is_experiment, name, cells) in rows(table) {
        let name = format!("{}{}", if is_experiment { "" } else { "  " }, clean(name));
        lines.push([name].into_iter().chain(cells).collect());
    }
    let width = |column: usize| lines.iter().map(|line| line[column].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..=table.versions.len()).map(width).collect();
    let mut text = String::new();
    for line in &lines {
        let padded: String =
            line.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}  ")).collect();
        text += &format!("{}\n", padded.trim_end());
    }
    text += &section("\n", issue_titles(table).map(|line| clean(&line) + "\n"), "");
    text += &format!("\n{}", wrap_at(LEGEND, "", 120));
    text += &section("\n", problems(table).map(|line| clean(&line) + "\n"), "");
    text.extend(cautions(table).iter().map(|caution| format!("{}\n", clean(caution))));
    text
}
