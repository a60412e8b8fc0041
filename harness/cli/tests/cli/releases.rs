//! Whatever a release has stored still opens. `tests/releases/README.md` describes the
//! samples.

use std::{
    collections::BTreeSet,
    env, fs,
    panic::catch_unwind,
    path::{Path, PathBuf},
    sync::Mutex,
    thread,
};

use recoup_engine::{EVENTS, undo_log};
use serde_json::Value;

use super::run_recoup;

pub const SAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/releases");

fn files(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// The stdout of a command that must succeed.
fn succeed(dir: &Path, args: &[&str]) -> String {
    let (code, stdout, stderr) = run_recoup(dir, args);
    assert_eq!(code, 0, "recoup {args:?}\n{stdout}{stderr}");
    stdout
}

fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

#[test]
fn records_undo_logs_and_bundles_of_all_releases_open() {
    let more = env::var_os("RECOUP_RELEASE_SAMPLES").unwrap_or_default();
    let folders = env::split_paths(&more).filter(|dir| *dir != Path::new("")).chain([SAMPLES.into()]);
    let mut kinds = BTreeSet::new();
    let mut samples = Vec::new();
    for path in folders.flat_map(|dir| files(&dir)) {
        let (kind, check): (&str, fn(&Path, &Path)) = match path.file_name().unwrap().to_str().unwrap() {
            "SHA256SUMS" => ("bundle", bundle),
            "watch.json" => ("state of a watch", watch_state),
            name if name.ends_with(EVENTS) => ("record", record),
            name if name.starts_with("ledger") => ("undo log", undo_log),
            _ => continue,
        };
        samples.push((path, check));
        kinds.insert(kind);
    }
    assert_eq!(kinds.len(), 4, "{kinds:?}");
    // This is the longest test, so it uses all CPUs.
    let samples = Mutex::new(samples);
    let next = || samples.lock().unwrap().pop();
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().unwrap().get() {
            scope.spawn(|| {
                while let Some((path, check)) = next() {
                    let checked = catch_unwind(|| check(&path, tempfile::tempdir().unwrap().path()));
                    assert!(checked.is_ok(), "the sample {} failed", path.display());
                }
            });
        }
    });
}

/// A bundle verifies, unless it passed an experiment despite a long partial outage.
fn bundle(sums: &Path, dir: &Path) {
    let (code, stdout, stderr) = run_recoup(dir, &["verify", sums.parent().unwrap().to_str().unwrap()]);
    let is_wrong = fs::read_to_string(sums.with_file_name("README.md")).unwrap().contains("for 51 % of");
    assert_eq!(code, if is_wrong { 3 } else { 0 }, "{stdout}{stderr}");
    assert!(stdout.contains("all files match their checksums"), "{stdout}");
    assert_eq!(stdout.contains("the record gives slo/api-server-down: FAIL"), is_wrong, "{stdout}");
}

fn record(file: &Path, dir: &Path) {
    let text = String::from_utf8(zstd::decode_all(fs::File::open(file).unwrap()).unwrap()).unwrap();
    // Releases before record format 8 stored the record uncompressed.
    if parse(text.lines().next().unwrap())["format"].as_u64() < Some(8) {
        fs::write(dir.join("events.jsonl"), &text).unwrap();
    } else {
        fs::copy(file, dir.join(EVENTS)).unwrap();
    }
    let reported = parse(&succeed(dir, &["report", ".", "-o", "json"]));
    let finished = text.lines().filter(|line| line.contains(r#""event":"experimentFinished""#));
    let finished: Vec<Value> = finished.map(|line| parse(line)["result"].take()).collect();
    assert!(!finished.is_empty());
    // A retry replaces the result of the previous attempt.
    let is_same = |one: &Value, other: &Value| one["id"] == other["id"] && one["trial"] == other["trial"];
    for one in &finished {
        let last = finished.iter().rfind(|other| is_same(one, other)).unwrap();
        let found =
            reported["experiments"].as_array().unwrap().iter().rfind(|other| is_same(one, other)).unwrap();
        for key in ["verdict", "bands", "intervals", "oracles", "parts", "machine"] {
            contains(&found[current_name(key)], &last[key], &format!("{}: {key}", one["id"]));
        }
        for (at, stream) in last["streams"].as_array().unwrap().iter().enumerate() {
            for (key, recorded) in [("outages", "outages"), ("windows", "parts"), ("windows", "windows")] {
                contains(
                    &found["streams"][at][key],
                    &stream[recorded],
                    &format!("{}: {key}", stream["name"]),
                );
            }
        }
    }
    if let Ok(written) = fs::read_to_string(file.with_file_name("results.json")) {
        let mut written = parse(&written);
        // Ignore `format`, which depends on the version of recoup that reads the record.
        written["format"].take();
        contains(&reported, &written, "results.json");
    }
    let (code, stdout, stderr) = run_recoup(dir, &["judge", "."]);
    assert!([0, 1, 3].contains(&code), "{stdout}{stderr}");
}

fn current_name(key: &str) -> &str {
    match key {
        "bands" => "faults",
        "intervals" => "milestones",
        "oracles" => "invariants",
        "parts" => "windows",
        "crowded" => "contended",
        "crowdPermille" => "contentionPermille",
        key => key,
    }
}

/// Asserts that every value of `old` has the same path in `new`.
fn contains(new: &Value, old: &Value, place: &str) {
    match old {
        Value::Null => {}
        Value::Object(old) => {
            for (key, value) in old {
                // Where a release wrote both keys of a stream, only `parts` was complete.
                if key != "windows" || !old.contains_key("parts") {
                    let found = new.get(key).unwrap_or(&new[current_name(key)]);
                    contains(found, value, &format!("{place}.{key}"));
                }
            }
        }
        Value::Array(old) => {
            assert_eq!(new.as_array().map_or(0, Vec::len), old.len(), "{place}");
            old.iter().enumerate().for_each(|(at, old)| contains(&new[at], old, &format!("{place}[{at}]")));
        }
        old => assert_eq!(new, old, "{place}"),
    }
}

fn watch_state(file: &Path, dir: &Path) {
    let text = fs::read_to_string(file).unwrap();
    fs::write(dir.join("watch.json"), &text).unwrap();
    succeed(
        dir,
        &["watch", "scheduler/lease-expiry/kill", "--cluster=sim", "--seed=1", "--rounds=1", "--runs=."],
    );
    let old = parse(&text);
    let new = parse(&fs::read_to_string(dir.join("watch.json")).unwrap());
    assert_eq!(new["turn"], old["turn"].as_u64().unwrap() + 1);
    for key in ["experiments", "windows"] {
        contains(&new[key], &old[key], key);
    }
}

fn undo_log(file: &Path, dir: &Path) {
    let text = fs::read_to_string(file).unwrap();
    fs::write(dir.join("ledger.jsonl"), &text).unwrap();
    assert!(undo_log::peek(dir).unwrap().is_empty());
    // As if the run had been killed before it could undo anything.
    let armed =
        text.lines().filter(|line| !line.starts_with(r#"{"done""#) && !line.starts_with(r#"{"settled""#));
    fs::write(dir.join("ledger.jsonl"), armed.map(|line| format!("{line}\n")).collect::<String>()).unwrap();
    assert_eq!(undo_log::peek(dir).unwrap().len(), text.matches(r#"{"armed""#).count());
}
