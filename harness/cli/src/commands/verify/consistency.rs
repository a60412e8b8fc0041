//! Compares the verdicts and measurements in a bundle's files, ignoring wording and layout, which differ
//! between versions of recoup.

use std::{collections::BTreeSet, path::Path};

use recoup_engine::reader::Reading;
use recoup_model::{
    acceptance::Answer,
    result::{ExperimentResult, RunResult, Verdict},
    upgrade::LAST_WITHOUT_VERDICT,
};

/// How a file relates to the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Agreement {
    /// All verdicts and measurements in the file follow from the record.
    Agrees,
    /// The file has verdicts or measurements that this version does not derive, but another version might.
    Unknown,
    /// No version of recoup derives this file from the record.
    Contradicts,
}

/// Compares the bundle's `results.json` with the recorded results and with the recomputed results. Returns
/// the better agreement, and the results that the other files must match.
pub fn results(reported: &RunResult, reading: &Reading) -> (Agreement, RunResult) {
    // A fraction that is read from JSON may differ in its last bit from the one that was written.
    let as_read = |run: &RunResult| {
        let read = serde_json::to_vec(run).and_then(|text| serde_json::from_slice::<RunResult>(&text));
        read.unwrap_or_else(|_| run.clone())
    };
    let recorded =
        RunResult { repetitions: as_read(&reading.recorded).repetitions, ..reading.recorded.clone() };
    let judged = (compare_run(reported, &as_read(&reading.judged)), &reading.judged);
    let recorded = (compare_run(reported, &recorded), &reading.recorded);
    let (agreement, known) = if recorded.0 < judged.0 { recorded } else { judged };
    (agreement, known.clone())
}

fn compare_run(reported: &RunResult, known: &RunResult) -> Agreement {
    // Ignore statistics and the conclusion here, because this version computes them when it reads the record.
    let head = |run: &RunResult| RunResult {
        format: 0,
        experiments: Vec::new(),
        repetitions: Vec::new(),
        overhead: None,
        verdict: Verdict::default(),
        selection: None,
        untested: Vec::new(),
        availability: Vec::new(),
        answers: Vec::new(),
        ..run.clone()
    };
    if head(reported) != head(known) || reported.experiments.len() != known.experiments.len() {
        return Agreement::Contradicts;
    }
    let is_concluded_alike: bool = reported.format <= LAST_WITHOUT_VERDICT
        || (reported.verdict, &reported.answers, &reported.untested, &reported.availability)
            == (known.verdict, &known.answers, &known.untested, &known.availability);
    let computed = is_concluded_alike
        && reported.repetitions == known.repetitions
        && reported.overhead == known.overhead;
    let experiments = reported.experiments.iter().zip(&known.experiments);
    let experiments = experiments.map(|(reported, known)| compare_experiment(reported, known));
    experiments.fold(if computed { Agreement::Agrees } else { Agreement::Unknown }, Agreement::max)
}

fn compare_experiment(reported: &ExperimentResult, known: &ExperimentResult) -> Agreement {
    // Versions differ in which details they omit from `results.json`.
    let mut known = known.clone();
    known.metrics.retain(|metric| metric.moved || reported.metrics.contains(metric));
    for (reported, known) in reported.streams.iter().zip(&mut known.streams) {
        let is_detail =
            !known.outages.is_empty() && reported.outages.is_empty() && reported.windows.is_empty();
        known.outages.retain(|_| !is_detail);
        known.windows.retain(|_| !reported.windows.is_empty());
    }
    for (reported, known) in reported.loads.iter().zip(&mut known.loads) {
        known.seconds.retain(|_| !reported.seconds.is_empty());
    }
    let measured = |one: &ExperimentResult| {
        let milestones = one.milestones.iter().map(|one| (one.verdict, Some(one.measure)));
        let checks = one.assertions.iter().chain(&one.invariants).map(|one| (one.verdict, one.measure));
        let mut streams: Vec<_> =
            one.streams.iter().map(|one| (one.attempts, one.failed, one.lost)).collect();
        streams.sort_unstable();
        (one.id.clone(), one.trial, one.verdict, milestones.chain(checks).collect::<Vec<_>>(), streams)
    };
    match (*reported == known, measured(reported) == measured(&known)) {
        (true, _) => Agreement::Agrees,
        // Texts and their order may differ, because names were replaced after the results were recorded.
        (false, true) => Agreement::Unknown,
        (false, false) => Agreement::Contradicts,
    }
}

/// Compares a file that another version wrote with the file that this version derives.
pub fn file(name: &str, reported: &str, derived: &str) -> Agreement {
    let (contradicts, texts) = match Path::new(name).extension().and_then(|extension| extension.to_str()) {
        Some("md") => (
            answers(reported, "| ", " |") != answers(derived, "| ", " |"),
            [reported, derived].map(str::to_owned),
        ),
        Some("html") => {
            let answers = |page| answers(page, "<td>", "</td>");
            (answers(reported) != answers(derived), [reported, derived].map(visible))
        }
        Some("xml") => {
            let problems = |xml: &str| ["<failure", "<error"].map(|element| xml.matches(element).count());
            (problems(reported) != problems(derived), [reported, derived].map(str::to_owned))
        }
        Some("json") => {
            let parse =
                |text| serde_json::from_str::<Vec<recoup_model::cluster::topology::Fingerprint>>(text).ok();
            return if parse(reported).is_some_and(|reported| Some(reported) == parse(derived)) {
                Agreement::Agrees
            } else {
                Agreement::Contradicts
            };
        }
        // `PRODUCT.yaml` only copies fields of the acceptance file, so it must be identical.
        _ => return Agreement::Contradicts,
    };
    let same_subjects = subjects(reported) == subjects(derived);
    let [reported, derived] = texts.each_ref().map(|text| facts(text));
    let alarms =
        |facts: &[&str]| ALARMS.into_iter().filter(|alarm| facts.contains(alarm)).collect::<BTreeSet<_>>();
    // A later version may report more facts, but the earlier version's facts must appear in the same order.
    let mut rest = derived.iter();
    let is_derived = reported.iter().all(|fact| rest.any(|known| known == fact));
    if contradicts || alarms(&reported) != alarms(&derived) {
        Agreement::Contradicts
    } else if is_derived && same_subjects {
        Agreement::Agrees
    } else {
        Agreement::Unknown
    }
}

/// Words that somebody who tampers with a bundle would remove.
const ALARMS: [&str; 3] = ["FAIL", "INCONCLUSIVE", "SIMULATED"];

/// The numbers and verdicts in a text, in order.
fn facts(text: &str) -> Vec<&str> {
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '.').map(|word| word.trim_matches('.'));
    let is_verdict = |word: &str| ALARMS.contains(&word) || ["PASS", "SKIPPED"].contains(&word);
    words.filter(|word| word.starts_with(|c: char| c.is_ascii_digit()) || is_verdict(word)).collect()
}

/// The title of a Markdown text, and the first cell of each table row.
fn subjects(text: &str) -> Vec<&str> {
    text.lines()
        .filter(|line| line.starts_with("# ") || line.starts_with("| "))
        .filter_map(|line| line.split(" | ").next())
        .collect()
}

/// The [`Answer`] to each acceptance question in a table, in order.
fn answers(text: &str, open: &str, close: &str) -> Vec<Answer> {
    let all = [Answer::Yes, Answer::No, Answer::Unclear, Answer::PartlyTested, Answer::NotTestable];
    let cells = all.map(|answer| (format!("{answer}{close}"), answer));
    let answer =
        |rest: &str| cells.iter().find(|(cell, _)| rest.starts_with(cell)).map(|(_, answer)| *answer);
    text.match_indices(open).filter_map(|(at, _)| answer(&text[at + open.len()..])).collect()
}

/// The text of a page, without its markup, styles and scripts.
fn visible(page: &str) -> String {
    let elements = page.split('<').filter(|rest| !rest.starts_with("style") && !rest.starts_with("script"));
    // In a script, `<` may be an operator: only a tag begins with a letter or a slash.
    let elements = elements.filter(|rest| rest.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/'));
    elements.filter_map(|rest| Some(rest.split_once('>')?.1)).collect::<Vec<_>>().join(" ")
}
