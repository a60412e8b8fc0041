//! Recorded runs in a compact format. Each file in `recorded/` has a header (cluster, settings, steps,
//! streams), the events that the judge needs, and the samples of the streams that decide the verdict or
//! reveal side effects. Read-backs are omitted.
//!
//! A sample is written as `[COUNTx][dDISTANCE:]TOOK[lLATE][tRESPONSE][fFAILURE]`, with times in units of
//! `step` microseconds:
//!
//! - `COUNT`: the number of identical samples.
//! - `DISTANCE`: the time since the previous sample, if it differs from the period.
//! - `TOOK`: the time from when the attempt was due until it completed.
//! - `LATE`: how late the attempt was sent.
//! - `RESPONSE`: the index of the response, if the response changed.
//! - `FAILURE`: the index of the failure.
//!
//! The recorded faults are judged by the conditions of the current suites.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::LazyLock,
    thread,
};

use recoup_judge::judge;
use recoup_model::{
    cluster::{
        configuration::Configuration,
        observation::{Failure, Observed},
        topology::Fingerprint,
    },
    faults::Step,
    plan::{Plan, ResolvedPlan, builtin::builtin, predict::predict},
    probes::Stream,
    record::event::{Event, Record, Sample},
    result::ExperimentResult,
    suite::Assertion,
    time::Offset,
};
use serde::Deserialize;

#[derive(Deserialize)]
struct Head {
    id: String,
    cluster: Fingerprint,
    configuration: Configuration,
    steps: Vec<Step>,
    streams: Vec<Stream>,
}

#[derive(Deserialize)]
struct Rows {
    stream: u32,
    step: u64,
    #[serde(rename = "told")]
    observed: Vec<Observed>,
    failures: Vec<Failure>,
    rows: String,
}

/// The digits at the beginning of a text, and the rest.
fn number(text: &str) -> (u64, &str) {
    let end = text.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(text.len());
    (text[..end].parse().unwrap_or_else(|error| panic!("{text:?}: {error}")), &text[end..])
}

fn samples(rows: &Rows, period: i64) -> Vec<Record> {
    let mut last = 0_i64;
    let mut observed = None;
    let mut all = Vec::new();
    for token in rows.rows.split(' ') {
        let (count, row) = match token.split_once('x') {
            Some((count, row)) => (count.parse().unwrap(), row),
            None => (1, token),
        };
        for _ in 0..count {
            let (apart, rest) = match row.strip_prefix('d') {
                Some(rest) => {
                    let (apart, rest) = rest.split_once(':').unwrap();
                    (apart.parse().unwrap(), rest)
                }
                None => (period, row),
            };
            last += apart;
            let due = u64::try_from(last).unwrap();
            let (took, mut rest) = number(rest);
            let mut late = 0;
            let mut failure = None;
            while let Some(letter) = rest.chars().next() {
                let (value, after) = number(&rest[1..]);
                match letter {
                    'l' => late = value,
                    't' => observed = Some(value),
                    'f' => failure = Some(rows.failures[usize::try_from(value).unwrap()].clone()),
                    other => panic!("{other:?} in {token:?}"),
                }
                rest = after;
            }
            let response = observed.filter(|_| failure.is_none());
            let observed = response.map(|n| rows.observed[usize::try_from(n).unwrap()].clone());
            let at = |units: u64| Offset(units * rows.step);
            let (due, sent, done) = (at(due), at(due + late), at((due + took).max(due + late)));
            let sample = Sample { stream: rows.stream, due, sent, done, observed, failure };
            all.push(Record { at: done, event: Event::Sample(sample) });
        }
    }
    all
}

/// The current experiments, which are read once for all files.
static TODAY: LazyLock<Vec<Plan>> = LazyLock::new(|| builtin().unwrap());

/// The experiment of a file, with the current conditions, and its records.
pub fn recorded(path: &Path) -> (ResolvedPlan, Fingerprint, Vec<Record>) {
    let text = fs::read_to_string(path).unwrap();
    let mut lines = text.lines();
    let head: Head = serde_json::from_str(lines.next().unwrap()).unwrap();
    let today = TODAY.iter().find(|plan| plan.id == head.id).cloned();
    let today = today.unwrap_or_else(|| panic!("there is no experiment {} any more", head.id));
    let mut plan = ResolvedPlan { streams: head.streams, ..Plan { steps: head.steps, ..today }.into() };
    plan.assertions.retain(|one| match one {
        Assertion::NoLostWrites(_) => false,
        // A recording contains only the metrics that its assertions used at the time.
        Assertion::MetricMoves(settings) => text.contains(&format!("\"{}", settings.metric)),
        _ => true,
    });
    plan.predictions = predict(&plan, &head.configuration);
    let mut records = Vec::new();
    for line in lines {
        if line.starts_with("{\"stream\"") {
            let rows: Rows = serde_json::from_str(line).unwrap();
            let period = plan.streams[rows.stream as usize].rate.period.0.as_micros();
            let period = i64::try_from(period / u128::from(rows.step)).unwrap();
            records.extend(samples(&rows, period));
        } else {
            records.push(Record::from_json(line.as_bytes()).unwrap());
        }
    }
    records.sort_by_key(|record: &Record| record.at);
    (plan, head.cluster, records)
}

/// All files, by name.
pub fn files() -> BTreeMap<String, PathBuf> {
    // The tests of the reports use this file, too.
    let harness = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().find(|dir| dir.ends_with("harness"));
    let dir = harness.expect("a package in harness").join("judge/tests/recorded");
    let files = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    files.map(|path| (path.file_stem().unwrap().to_str().unwrap().to_owned(), path)).collect()
}

/// The result of judging a file.
pub fn judged(path: &Path) -> ExperimentResult {
    let (plan, cluster, records) = recorded(path);
    judge(&plan, &cluster, &records)
}

/// The results of all files, by name, computed in parallel.
pub fn all_judged() -> BTreeMap<String, ExperimentResult> {
    let files: Vec<(String, PathBuf)> = files().into_iter().collect();
    let processors = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| {
        let start = |n| {
            let own = files.iter().skip(n).step_by(processors);
            scope.spawn(move || own.map(|(name, path)| (name.clone(), judged(path))).collect::<Vec<_>>())
        };
        let threads: Vec<_> = (0..processors).map(start).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    })
}
