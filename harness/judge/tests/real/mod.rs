//! Loads and edits records from kind clusters. `recoup judge` also reads these files. They lack the stored results, the
//! snapshots of the nodes, and most proxied requests.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use recoup_model::{
    cluster::{
        observation::{Observation, Observed},
        topology::Fingerprint,
    },
    history::HistoryEntry,
    plan::ResolvedPlan,
    record::{
        event::{Event, Phase, Record, Sample},
        lines::Lines,
    },
    result::ExperimentResult,
    state::known_issues,
    time::Offset,
};

/// The record of one experiment.
#[derive(Clone)]
pub struct Experiment {
    pub plan: ResolvedPlan,
    pub cluster: Fingerprint,
    pub records: Vec<Record>,
}

/// The path of a stored record.
pub fn stored(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/real/{name}.jsonl.zst"))
}

/// The experiments of a record, with the current known issues.
pub fn load(path: &Path) -> Vec<Experiment> {
    let file = fs::File::open(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let text = String::from_utf8(zstd::decode_all(file).unwrap()).unwrap();
    let mut lines = Lines::default();
    let mut cluster: Option<Fingerprint> = None;
    let mut all: Vec<Experiment> = Vec::new();
    for record in text.lines().map(|line| lines.read(line.as_bytes()).unwrap()) {
        match record.event {
            Event::ClusterReady { fingerprint, .. } => cluster = Some(*fingerprint),
            Event::ExperimentStarted { mut plan } => {
                known_issues::refresh_builtin(&mut plan.state.known_issues);
                all.push(Experiment { plan: *plan, cluster: cluster.clone().unwrap(), records: Vec::new() });
            }
            Event::ExperimentFinished { .. } | Event::RunFinished { .. } => {}
            _ => {
                if let Some(experiment) = all.last_mut() {
                    experiment.records.push(record);
                }
            }
        }
    }
    all
}

impl Experiment {
    pub fn judged(&self) -> ExperimentResult {
        recoup_judge::judge(&self.plan, &self.cluster, &self.records)
    }

    pub fn start_of(&self, phase: Phase) -> Offset {
        self.records.iter().rfind(|record| record.event == Event::PhaseStarted { phase }).unwrap().at
    }

    pub fn insert(&mut self, at: Offset, event: Event) {
        let index = self.records.partition_point(|record| record.at <= at);
        self.records.insert(index, Record { at, event });
    }

    /// Continues the observation with the last samples and inspections, as a run does until the state has converged.
    pub fn prolong(&mut self, by: Duration) {
        let end = self.start_of(Phase::Cleanup);
        let mut samples: BTreeMap<u32, Sample> = BTreeMap::new();
        let mut inspections: BTreeMap<String, HistoryEntry> = BTreeMap::new();
        for record in &mut self.records {
            match &record.event {
                _ if record.at >= end => record.at = record.at.plus(by),
                // A sample omits a response that equals the previous one.
                Event::Sample(sample)
                    if sample.observed.is_none() && samples.contains_key(&sample.stream) => {}
                Event::Sample(sample) => drop(samples.insert(sample.stream, sample.clone())),
                Event::History { entry } => {
                    if let HistoryEntry::Inspected { node, mut inspection } = (**entry).clone() {
                        inspection.journal.clear();
                        inspections.insert(node.clone(), HistoryEntry::Inspected { node, inspection });
                    }
                }
                _ => {}
            }
        }
        let every = |period: Duration| {
            (1..by.div_duration_f64(period) as u32).map(move |index| end.plus(period * index))
        };
        for entry in inspections.into_values().map(Box::new) {
            self.records.extend(
                every(Duration::from_secs(6))
                    .map(|at| Record { at, event: Event::History { entry: entry.clone() } }),
            );
        }
        for mut sample in samples.into_values() {
            let stream = &self.plan.streams[sample.stream as usize];
            for at in every(stream.rate.period.0) {
                match (&mut sample.observed, &stream.observation) {
                    (Some(Observed::Lease { renewed, .. }), _) => *renewed = at.0.to_string(),
                    // Repeating the last read would make it stale.
                    (
                        Some(observed),
                        Observation::ApiReadBack { .. }
                        | Observation::ApiWrite { .. }
                        | Observation::EtcdPut { .. },
                    ) => *observed = Observed::Answered,
                    _ => {}
                }
                self.records.push(Record {
                    at,
                    event: Event::Sample(Sample { due: at, sent: at, done: at, ..sample.clone() }),
                });
            }
        }
        self.records.sort_by_key(|record| record.at);
    }
}
