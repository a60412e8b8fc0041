//! The command lines and files of every release keep working. `tests/releases/README.md` describes the
//! samples.

use std::{
    collections::BTreeSet,
    env, fs,
    panic::catch_unwind,
    path::{Path, PathBuf},
    process::Command,
    sync::Mutex,
    thread,
};

use recoup_engine::{EVENTS, undo_log};
use serde_json::Value;

use super::{only_run, read, recoup, run_recoup};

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
fn command_lines_suites_records_undo_logs_and_bundles_of_all_releases_work() {
    let more = env::var_os("RECOUP_RELEASE_SAMPLES").unwrap_or_default();
    let folders = env::split_paths(&more).filter(|dir| *dir != Path::new("")).chain([SAMPLES.into()]);
    let mut kinds = BTreeSet::new();
    let mut samples = Vec::new();
    for path in folders.flat_map(|dir| files(&dir)) {
        let (kind, check): (&str, fn(&Path, &Path)) = match path.file_name().unwrap().to_str().unwrap() {
            "commands.txt" => ("command lines", command_lines),
            "sources.tar.gz" => ("suites and schema", sources),
            "SHA256SUMS" => ("bundle", bundle),
            "watch.json" => ("state of a watch", watch_state),
            name if name.ends_with(EVENTS) => ("record", record),
            name if name.starts_with("ledger") => ("undo log", undo_log),
            _ => continue,
        };
        samples.push((path, check));
        kinds.insert(kind);
    }
    assert_eq!(kinds.len(), 6, "{kinds:?}");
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

fn command_lines(file: &Path, dir: &Path) {
    for line in fs::read_to_string(file).unwrap().lines() {
        let run = if line.contains("RUN") { only_run(dir) } else { PathBuf::new() };
        let words = line.split(' ').map(|word| if word == "RUN" { run.to_str().unwrap() } else { word });
        let words: Vec<&str> = words.collect();
        let (code, stdout, stderr) = run_recoup(dir, &words[1..]);
        assert_eq!(code.to_string(), words[0], "{line}\n{stdout}{stderr}");
    }
}

fn sources(archive: &Path, dir: &Path) {
    assert!(Command::new("tar").arg("xzf").arg(archive).current_dir(dir).status().unwrap().success());
    let mut all = vec!["list"];
    let paths = files(&dir.join("suites"));
    for path in &paths {
        let text = fs::read_to_string(path).unwrap();
        if text.contains("\nkind: Acceptance") {
            recoup_model::acceptance::load("acceptance", &text).unwrap();
        } else {
            all.extend(path.to_str());
        }
    }
    assert!(all.len() > 15, "{all:?}");
    succeed(dir, &all);

    let schema = parse(&fs::read_to_string(dir.join("harness/report/results.schema.json")).unwrap());
    let today = parse(&recoup_report::schema().unwrap());
    let lost: Vec<String> =
        keys(&schema, &schema, "").difference(&keys(&today, &today, "")).cloned().collect();
    assert_eq!(lost, [""; 0], "keys that the schema of results.json has lost");
    // The simulated run covers the keys for loads, and the release's run covers those for the host's CPU
    // usage.
    succeed(dir, &["run", "--cluster", "sim", "--seed", "1", "scheduler/under-load"]);
    for run in [only_run(dir), Path::new(SAMPLES).join("0dee392d/run")] {
        let results = parse(&succeed(dir, &["report", run.to_str().unwrap(), "-o", "json"]));
        has_required_keys(&results, &schema, &schema);
    }
}

/// Returns `schema` and all schemas that it includes through `$ref`, `anyOf` or `oneOf`.
fn forms<'a>(schema: &'a Value, root: &'a Value) -> Vec<&'a Value> {
    let referred = schema["$ref"].as_str().map(|place| root.pointer(&place[1..]).unwrap());
    let choices = ["anyOf", "oneOf"].into_iter().filter_map(|key| schema[key].as_array()).flatten();
    referred.into_iter().chain(choices).flat_map(|inner| forms(inner, root)).chain([schema]).collect()
}

/// The paths of all keys that a schema describes.
fn keys(schema: &Value, root: &Value, path: &str) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for form in forms(schema, root) {
        all.extend(form.get("items").into_iter().flat_map(|items| keys(items, root, path)));
        for (key, inner) in form["properties"].as_object().into_iter().flatten() {
            all.extend(keys(inner, root, &format!("{path}.{key}")));
            all.insert(format!("{path}.{key}"));
        }
    }
    all
}

fn has_required_keys(value: &Value, schema: &Value, root: &Value) {
    // For an optional value, the first entry of `anyOf` is the value's schema.
    let schema = schema["anyOf"].get(0).unwrap_or(schema);
    let schema = schema["$ref"].as_str().map_or(schema, |place| root.pointer(&place[1..]).unwrap());
    for item in value.as_array().into_iter().flatten() {
        has_required_keys(item, &schema["items"], root);
    }
    let Some(object) = value.as_object() else { return };
    for key in schema["required"].as_array().into_iter().flatten() {
        assert!(
            object.contains_key(key.as_str().unwrap()),
            "{key} is not among {:?}",
            Vec::from_iter(object.keys())
        );
    }
    object.iter().for_each(|(key, inner)| has_required_keys(inner, &schema["properties"][key], root));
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
            contains(&found[key], &last[key], &format!("{}: {key}", one["id"]));
        }
        for (at, stream) in last["streams"].as_array().unwrap().iter().enumerate() {
            for (key, recorded) in [("outages", "outages"), ("parts", "parts"), ("parts", "windows")] {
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

/// Asserts that every value of `old` has the same path in `new`.
fn contains(new: &Value, old: &Value, place: &str) {
    match old {
        Value::Null => {}
        Value::Object(old) => {
            old.iter().for_each(|(key, old)| contains(&new[key], old, &format!("{place}.{key}")))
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

#[test]
fn former_spellings_of_formats_and_files_mean_the_same() {
    let dir = tempfile::tempdir().unwrap();
    let run = format!("{SAMPLES}/0dee392d/run");
    let report = |args: &[&str]| succeed(dir.path(), &[&["report", &run], args].concat());
    let file = |name: &str| fs::read_to_string(dir.path().join(name)).unwrap();
    let markdown = report(&["-o", "markdown"]);
    assert!(markdown.starts_with("## recoup") && report(&["--format", "summary"]) == markdown);
    assert_eq!(
        (report(&["-o", "out.txt"]), file("out.txt")),
        (String::new(), report(&["--format", "terminal"]))
    );
    assert_eq!((report(&["--format", "summary", "-o", "json"]), file("json")), (String::new(), markdown));
    let (code, _, stderr) = run_recoup(dir.path(), &["report", &run, "-o", "jsno", "--out", "x"]);
    assert!(code == 2 && stderr.contains("jsno is not a format"), "{stderr}");
    assert_eq!(succeed(dir.path(), &["list", "--json"]), succeed(dir.path(), &["list", "-o", "json"]));
    let compare = |args: &[&str]| succeed(dir.path(), &[&["compare", &run, &run], args].concat());
    assert_eq!(compare(&["--format", "summary"]), compare(&["-o", "markdown"]));
}

/// An experiment that is inconclusive and retried: its probe makes no attempt during the fault.
pub const RETRIED_SUITE: &str = "\
apiVersion: recoup/v1
kind: Experiment
metadata: {name: mine/retried}
spec:
  hypothesis: Writes continue.
  profile: ha
  probes: {api: {period: 20s}}
  assertions: [{succeeds: {of: api/write/lb/reused}}]
  variants: [{name: default, steps: [{pause: {on: worker, for: 5s}}]}]
";

#[test]
fn tries_count_the_first_attempt_and_options_come_before_variables() {
    let attempts = |variables: &[(&str, &str)], args: &[&str]| {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("s.yaml"), RETRIED_SUITE).unwrap();
        let mut run = recoup(dir.path(), &["run", "s.yaml", "--cluster", "sim", "--seed", "1", "--verbose"]);
        let (code, _, stderr) = read(&run.args(args).envs(variables.iter().copied()).output().unwrap());
        (code, stderr.matches("mine/retried: INCONCLUSIVE").count())
    };
    assert_eq!(attempts(&[("RECOUP_TRIES", "3")], &[]), (3, 3));
    assert_eq!(attempts(&[("RECOUP_RETRIES", "2")], &["--tries", "1"]), (3, 1));
    assert_eq!(attempts(&[("RECOUP_TRIES", "3")], &["--retries", "0"]), (3, 1));
    assert_eq!(attempts(&[("RECOUP_TRIES", "3"), ("RECOUP_RETRIES", "0")], &[]), (3, 1));
    assert_eq!(attempts(&[], &["--tries", "1", "--retries", "2"]), (2, 0));
    assert_eq!(attempts(&[("RECOUP_TRIES", "0")], &[]), (2, 0));
}
