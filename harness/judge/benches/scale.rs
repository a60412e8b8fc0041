//! Measures `recoup judge` on records of ten times the usual size: `cargo bench --bench scale -- RECOUP`. It needs GNU time.

#[expect(dead_code, reason = "the tests use the rest")]
#[path = "../tests/real/mod.rs"]
mod real;

use std::{error::Error, path::Path, process::Command};

use real::Experiment;
use recoup_model::{
    history::{Fields, HistoryEntry, Labels, ObjectState, Ownership},
    record::{
        event::{Event, FORMAT, Phase, Record},
        lines::Lines,
    },
    time::Offset,
};

const FACTOR: u32 = 10;

/// Gives an object its own name, labels and addresses.
fn rename(state: &mut ObjectState, copy: u32) {
    let own = |text: &String| if text.is_empty() { String::new() } else { format!("{copy}.{text}") };
    let relabel = |labels: &mut Labels| labels.0.iter_mut().for_each(|label| *label ^= u64::from(copy));
    (state.name, state.uid) = (own(&state.name), own(&state.uid));
    state.owners.iter_mut().for_each(|owner| owner.uid = own(&owner.uid));
    relabel(&mut state.labels);
    match &mut state.fields {
        Fields::Pod(pod) => pod.ip = own(&pod.ip),
        Fields::Service(service) => {
            service.cluster_ip = own(&service.cluster_ip);
            service.selector.iter_mut().for_each(relabel);
        }
        Fields::Endpoints(endpoints) => {
            (endpoints.service, endpoints.ready) =
                (own(&endpoints.service), endpoints.ready.iter().map(own).collect());
        }
        _ => {}
    }
}

fn multiply_objects(experiment: &mut Experiment) {
    let mut copies: Vec<Record> = Vec::new();
    for record in &mut experiment.records {
        let Event::History { entry } = &mut record.event else { continue };
        let original = entry.clone();
        for copy in 1..FACTOR {
            let mut copied = original.clone();
            match (&mut *copied, &mut **entry) {
                (HistoryEntry::Changed(state) | HistoryEntry::Removed(state), _)
                    if state.ownership() != Ownership::Other =>
                {
                    rename(state, copy);
                    copies.push(Record { at: record.at, event: Event::History { entry: copied } });
                }
                (
                    HistoryEntry::Inspected { inspection: more, .. },
                    HistoryEntry::Inspected { inspection, .. },
                ) => {
                    for container in
                        more.running.iter_mut().chain(more.journal.iter_mut().map(|entry| &mut entry.source))
                    {
                        container.uid = format!("{copy}.{}", container.uid);
                    }
                    inspection.running.append(&mut more.running);
                    inspection.journal.append(&mut more.journal);
                }
                _ => {}
            }
        }
    }
    experiment.records.append(&mut copies);
    experiment.records.sort_by_key(|record| record.at);
}

/// The CPU time in seconds and the peak memory in MiB of `recoup judge`.
fn measure(recoup: &str, experiments: Vec<Experiment>) -> Result<(f64, f64), Box<dyn Error>> {
    let record = |event: Event| Record { at: Offset(0), event };
    let (run, version, started) = ("scale".to_owned(), String::new(), "2000-01-01T00:00:00Z".to_owned());
    let mut records = vec![record(Event::RunStarted {
        format: FORMAT,
        run,
        recoup: version,
        started,
        seed: 1,
        experiments: Vec::new(),
    })];
    for experiment in experiments {
        records.push(record(Event::ClusterReady {
            fingerprint: Box::new(experiment.cluster),
            created: false,
            configuration: None,
        }));
        records.push(record(Event::ExperimentStarted { plan: Box::new(experiment.plan) }));
        records.extend(experiment.records);
        records.push(record(Event::ExperimentFinished { result: Box::default() }));
    }
    records.push(record(Event::RunFinished { interrupted: false }));
    let mut lines = Lines::default();
    let text =
        records.iter().map(|record| lines.write(record)).collect::<Result<Vec<Vec<u8>>, _>>()?.concat();
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("scale.jsonl.zst");
    std::fs::write(&path, zstd::encode_all(&text[..], 1)?)?;
    let output = Command::new("time").args(["--format", "%U %M", recoup, "judge"]).arg(&path).output()?;
    let report = String::from_utf8(output.stderr)?;
    let has_verdict = matches!(output.status.code(), Some(0 | 1 | 3));
    let (seconds, kib) = report
        .lines()
        .last()
        .and_then(|line| line.split_once(' '))
        .filter(|_| has_verdict)
        .ok_or(report.clone())?;
    Ok((seconds.parse()?, kib.parse::<f64>()? / 1024.0))
}

fn main() -> Result<(), Box<dyn Error>> {
    let recoup = std::env::args()
        .skip(1)
        .find(|argument| argument != "--bench")
        .ok_or("pass the absolute path of the recoup binary")?;
    let mut usual = real::load(&real::stored("state-1.34.3"));
    usual.retain(|experiment| experiment.plan.id.ends_with("/restart"));
    let (mut longer, mut larger) = (usual.clone(), usual.clone());
    for experiment in &mut longer {
        experiment.prolong(
            experiment.start_of(Phase::Cleanup).since(experiment.start_of(Phase::Baseline)) * (FACTOR - 1),
        );
    }
    larger.iter_mut().for_each(multiply_objects);
    let repeated = vec![usual.clone(); FACTOR as usize].concat();
    let (time, memory) = measure(&recoup, usual)?;
    println!("usual: {time:.2} s, {memory:.0} MiB");
    for (name, experiments) in [("experiments", repeated), ("duration", longer), ("objects", larger)] {
        let (own_time, own_memory) = measure(&recoup, experiments)?;
        println!(
            "{FACTOR} times the {name}: {:.1} times the time, {:.1} times the memory",
            own_time / time,
            own_memory / memory
        );
    }
    Ok(())
}
