//! The files on disk, and the schema of results.json.

use std::{collections::BTreeSet, fs, path::Path};

use recoup_model::result::RunResult;
use recoup_report::{FILES, html, json, schema, write_all};

use crate::fixtures;

const SCHEMA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/results.schema.json");

fn directory(name: &str) -> std::path::PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = fs::remove_dir_all(&dir);
    dir
}

#[test]
fn all_files_are_written_and_replaced() {
    let dir = directory("reports-mixed");
    write_all(&dir, &fixtures::simulated()).expect("written reports");
    let run = fixtures::mixed();
    let paths = write_all(&dir, &run).expect("written reports");
    assert_eq!(paths, FILES.map(|name| dir.join(name)));
    let found: BTreeSet<String> = fs::read_dir(&dir)
        .expect("a readable directory")
        .flatten()
        .map(|e| e.file_name().to_string_lossy().into_owned())
        .collect();
    assert_eq!(found, FILES.map(str::to_owned).into());
    assert_eq!(fs::read_to_string(dir.join("report.html")).expect("a readable file"), html(&run));
    assert_eq!(
        fs::read_to_string(dir.join("results.json")).expect("a readable file"),
        json(&run).expect("a report")
    );
}

#[test]
fn an_error_names_the_directory() {
    let dir = directory("reports-blocked");
    fs::create_dir_all(&dir).expect("a report");
    let file = dir.join("file");
    fs::write(&file, "").expect("a written file");
    let error = write_all(&file.join("run"), &fixtures::mixed()).expect_err("a file is in the way");
    assert!(error.to_string().contains("reports-blocked"), "{error}");
}

#[test]
fn results_contain_the_outages_of_all_streams_and_each_key_once() {
    let mut run = fixtures::mixed();
    run.experiments[0].decisive = vec!["api/write/lb/reused".into()];
    let text = json(&run).expect("a report");
    assert_eq!(serde_json::from_str::<RunResult>(&text).expect("valid JSON"), run);
    let value: serde_json::Value = serde_json::from_str(&text).expect("valid JSON");
    let first = &value["experiments"][0];
    assert!(first["faults"].is_array() && first["bands"].is_null(), "{first}");
    assert!(first["streams"].as_array().expect("a list").iter().all(|one| one["outages"].is_array()));
}

/// `recoup observe` injects no fault, but its outages must still appear in results.json.
#[test]
fn results_of_an_observation_contain_all_outages() {
    let mut run = fixtures::mixed();
    run.experiments.iter_mut().for_each(|experiment| experiment.faults.clear());
    let read: RunResult = serde_json::from_str(&json(&run).expect("a report")).expect("valid JSON");
    assert_eq!(read, run);
}

/// `UPDATE_SCHEMA=1` updates the file.
#[test]
fn the_committed_schema_is_up_to_date() {
    let generated = schema().expect("a report");
    if std::env::var_os("UPDATE_SCHEMA").is_some() {
        fs::write(SCHEMA, &generated).expect("a written file");
    }
    let committed = fs::read_to_string(SCHEMA).expect("a readable file");
    assert_eq!(committed, generated, "run the tests once with UPDATE_SCHEMA=1");
}
