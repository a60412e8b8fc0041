//! The reader judges or rejects any record without panicking.

use std::{borrow::Cow, collections::BTreeMap, env, fs, path::Path};

use recoup_engine::{
    EVENTS,
    reader::{ReadError, read_run},
};
use recoup_model::{record::event::Record, result::Verdict, time::Span};
use recoup_tests::offline::{TestEnvironment, plan};
use serde_json::{Value, json};

use crate::{driver::check, mutation::Mutator};

/// Experiments with different steps, milestones and assertions.
const EXPERIMENTS: [&str; 8] = [
    "etcd/leader-loss/kill",
    "controller-manager/lease-expiry/stop",
    "kubelet/crash-patterns/one",
    "kubelet/down",
    "kube-proxy/balance/even",
    "workload/kill/one",
    "node/zone-partition/short",
    "scheduler/under-load",
];

/// The lines of a valid record, indexed by event type. Without the index, nearly every mutation would change
/// a sample.
struct Original {
    lines: Vec<String>,
    by_event: Vec<Vec<usize>>,
}

#[tokio::test(start_paused = true)]
async fn a_mutated_record_is_judged_or_rejected() {
    let mut originals = Vec::new();
    for id in EXPERIMENTS {
        originals.push(original(&simulated(id).await));
    }
    for entry in env::var_os("RECOUP_FUZZ_RECORDS").into_iter().flat_map(|dir| fs::read_dir(dir).unwrap()) {
        originals.push(original(&fs::read(entry.unwrap().path()).unwrap()));
    }
    let environment = TestEnvironment::new().unwrap();
    check("records", 100, |mutator| input(mutator, &originals), |bytes| holds(bytes, environment.runs()));
}

#[tokio::test(start_paused = true)]
async fn impossible_counters_and_times_are_judged_or_rejected() {
    let environment = TestEnvironment::new().unwrap();
    let lines = original(&simulated("scheduler/under-load").await).lines;
    let changed = |change: &dyn Fn(usize, &mut Value)| {
        let lines = lines.iter().enumerate().map(|(n, line)| {
            let mut value: Value = serde_json::from_str(line).unwrap();
            change(n, &mut value);
            format!("{value}\n")
        });
        holds(lines.collect::<String>().as_bytes(), environment.runs())
    };
    let of_load = |value: &Value| value["event"] == "loadSlice";
    assert!(!changed(&|_, value| if of_load(value) {
        value["due"] = u64::MAX.into()
    }));
    let beyond_all_buckets = json!({"get": {"answered": 1, "throttled": 0, "times": [[u16::MAX, 1]]}});
    assert!(changed(&|_, value| if of_load(value) {
        value["verbs"] = beyond_all_buckets.clone()
    }));
    assert!(changed(&|n, value| if of_load(value) {
        let ms = (n as u64) << 48;
        *value = json!({"at": value["at"], "event": "processors", "count": 64, "busyMs": ms, "idleMs": ms,
            "stolenMs": ms, "clusterMs": ms, "harnessMs": ms});
    }));
    // Samples that end before they were sent.
    assert!(changed(&|n, value| if value.is_array() && n % 7 == 0 {
        *value =
            json!([value[0], value[1], 0, -5_000_000, 0, {"failure": {"class": "refused", "message": "x"}}]);
    }));
}

/// The compressed record of an experiment.
async fn simulated(id: &str) -> Vec<u8> {
    let environment = TestEnvironment::new().unwrap();
    let mut plan = plan(id).unwrap();
    // Fewer samples make more inputs per second.
    let probes = &mut plan.probes;
    for probe in [&mut probes.api, &mut probes.etcd, &mut probes.workload, &mut probes.health] {
        probe.period = Some(Span::millis(500));
    }
    let ran = environment.run(&[plan], 1).await.unwrap();
    assert!(!ran.run.experiments[0].faults.is_empty() || id.contains("balance"), "{id} did not get far");
    fs::read(ran.dir.join(EVENTS)).unwrap()
}

fn original(compressed: &[u8]) -> Original {
    let text = zstd::decode_all(compressed).unwrap();
    let lines: Vec<String> = str::from_utf8(&text).unwrap().lines().map(str::to_owned).collect();
    let mut by_event: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for (n, line) in lines.iter().enumerate() {
        let value: Value = serde_json::from_str(line).unwrap();
        let response =
            value[5]["told"].as_object().or(value["told"].as_object()).and_then(|told| told.keys().next());
        by_event.entry(format!("{} {response:?}", value["event"])).or_default().push(n);
    }
    let mut by_event: Vec<Vec<usize>> = by_event.into_values().collect();
    // Mutate the plan more often, because it is as varied as all other events together.
    let started = lines.iter().position(|line| line.contains("\"experimentStarted\"")).unwrap();
    by_event.extend(vec![vec![started]; by_event.len() / 2]);
    Original { lines, by_event }
}

fn input(mutator: &mut Mutator, originals: &[Original]) -> Vec<u8> {
    let original = mutator.pick(originals);
    let other = mutator.pick(originals);
    let line_of = |mutator: &mut Mutator, record: &Original| {
        let event = mutator.pick(&record.by_event);
        *mutator.pick(event)
    };
    let mut lines: Vec<Cow<'_, str>> = original.lines.iter().map(Cow::from).collect();
    // A line that cannot be read hides what the other changes would do.
    let readable = mutator.below(5) > 0;
    for _ in 0..=mutator.below(16) {
        let at = line_of(mutator, original).min(lines.len() - 1);
        let donor = &other.lines[line_of(mutator, other)];
        if mutator.below(8) == 0 {
            mutator.change_list(&mut lines, at, &[donor.into()]);
        } else {
            let mut value: Value = serde_json::from_str(&lines[at]).unwrap();
            let alike = other
                .lines
                .iter()
                .find(|line| value["event"].as_str().is_some_and(|event| line.contains(event)));
            mutator.change_value(&mut value, &serde_json::from_str(alike.unwrap_or(donor)).unwrap());
            let line = value.to_string();
            if !readable || line.starts_with('[') || Record::from_json(line.as_bytes()).is_ok() {
                lines[at] = line.into();
            }
        }
    }
    let mut bytes = (lines.join("\n") + "\n").into_bytes();
    if mutator.below(10) == 0 {
        bytes = zstd::encode_all(bytes.as_slice(), 1).unwrap();
    }
    if mutator.below(10) == 0 {
        mutator.change_bytes(&mut bytes);
    }
    bytes
}

fn holds(bytes: &[u8], dir: &Path) -> bool {
    let path = dir.join(if bytes.starts_with(b"{") { "events.jsonl" } else { EVENTS });
    fs::write(&path, bytes).unwrap();
    match read_run(&path, true) {
        Ok(reading) => {
            for result in &reading.judged.experiments {
                let is_explained = result.verdict == Verdict::Pass || !result.reasons.is_empty();
                assert!(is_explained, "{} without a reason", result.verdict);
                let broken = result
                    .invariants
                    .iter()
                    .chain(&result.assertions)
                    .any(|one| one.verdict == Verdict::Fail);
                assert!(!broken || result.verdict != Verdict::Pass, "a pass although a condition failed");
            }
            serde_json::to_vec(&reading.judged).unwrap();
            true
        }
        Err(error) => {
            assert!(
                !matches!(error, ReadError::File(..)),
                "a corrupt record was reported as an I/O error: {error}"
            );
            false
        }
    }
}
