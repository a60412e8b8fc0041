//! `recoup run --rerun-failed`.

use std::{fs, path::Path};

use recoup_engine::EVENTS;
use serde_json::Value;
use tempfile::TempDir;

use super::{only_run, run_recoup};

const SUITE: &str = "\
apiVersion: recoup/v1
kind: Experiment
metadata: {name: mine/NAME}
spec:
  hypothesis: Another scheduler takes over.
  profile: ha
  milestones:
    - {name: new holder, when: {newHolder: kube-scheduler}, within: BUDGET}
  variants:
    - name: default
      steps:
        - signal: {process: kube-scheduler, on: {leaseHolder: kube-scheduler}, signal: KILL}
";

fn write_suite(dir: &Path, name: &str, budget: &str) {
    let suite = SUITE.replace("NAME", name).replace("BUDGET", budget);
    fs::write(dir.join(format!("{name}.yaml")), suite).unwrap();
}

/// Runs recoup with the arguments in `line`, and asserts its exit code. Returns stdout and stderr.
fn expect_exit(dir: &Path, line: &str, expected: i32) -> (String, String) {
    let words: Vec<&str> = line.split(' ').collect();
    let (code, stdout, stderr) = run_recoup(dir, &words);
    assert_eq!(code, expected, "{line}\n{stdout}{stderr}");
    (stdout, stderr)
}

/// A simulated run in which `bad.yaml` fails and `good.yaml` would pass. Also returns its stderr.
fn failed_run(arguments: &str) -> (TempDir, String) {
    let dir = tempfile::tempdir().unwrap();
    write_suite(dir.path(), "bad", "1s");
    write_suite(dir.path(), "good", "40s");
    let (_, stderr) = expect_exit(dir.path(), &format!("run --cluster sim --seed 7 {arguments}"), 1);
    (dir, stderr)
}

/// The IDs of the experiments that a rerun with these arguments would run.
fn selected(dir: &Path, arguments: &str) -> Vec<String> {
    let (stdout, _) = expect_exit(dir, &format!("plan -o json {arguments}"), 0);
    let plans: Vec<Value> = serde_json::from_str(&stdout).unwrap();
    plans.iter().map(|plan| plan["id"].as_str().unwrap().to_owned()).collect()
}

fn edit_record(dir: &Path, edit: impl Fn(&str) -> String) {
    let file = only_run(dir).join(EVENTS);
    let text = String::from_utf8(zstd::decode_all(fs::File::open(&file).unwrap()).unwrap()).unwrap();
    fs::write(file, zstd::encode_all(edit(&text).as_bytes(), 0).unwrap()).unwrap();
}

#[test]
fn the_printed_command_reruns_only_the_failure_with_the_current_suite_file() {
    let (dir, stderr) = failed_run("bad.yaml good.yaml --runs out");
    let next = stderr.lines().find(|line| line.starts_with("To rerun ")).unwrap();
    write_suite(dir.path(), "bad", "40s");
    let (stdout, stderr) = expect_exit(dir.path(), next.split_once(": recoup ").unwrap().1, 0);
    assert!(stdout.contains("mine/bad") && !stdout.contains("mine/good"), "{stdout}");
    assert!(stderr.contains("selected 1 experiment ") && stderr.contains(".yaml --seed 7"), "{stderr}");
    assert!(!stderr.contains("To rerun ") && !stderr.contains("the earlier run tested"), "{stderr}");

    let (_, stderr) = expect_exit(dir.path(), "run --runs out --rerun-failed", 0);
    assert!(stderr.contains("nothing to rerun"), "{stderr}");
    assert_eq!(fs::read_dir(dir.path().join("out")).unwrap().count(), 2);
}

#[test]
fn experiments_that_never_ran_are_selected_from_any_directory() {
    let (dir, _) = failed_run("bad.yaml good.yaml --fail-fast");
    let runs = dir.path().join("recoup-runs");
    assert_eq!(selected(&runs, "--runs . --rerun-failed"), ["mine/bad", "mine/good"]);
    // The record of a run that was killed right after its start.
    edit_record(dir.path(), |text| format!("{}\n", text.lines().next().unwrap()));
    assert_eq!(selected(dir.path(), "--rerun-failed"), ["mine/bad", "mine/good"]);
}

#[test]
fn another_kubernetes_version_is_reported() {
    let (dir, _) = failed_run("bad.yaml");
    edit_record(dir.path(), |text| text.replace(r#""kubernetes":"v1."#, r#""kubernetes":"v0."#));
    let (_, stderr) = expect_exit(dir.path(), "run --rerun-failed", 1);
    assert!(stderr.contains("but the earlier run tested v0."), "{stderr}");
}

#[test]
fn bad_input_is_explained_and_starts_no_run() {
    let (dir, _) = failed_run("bad.yaml");
    let dir = dir.path();
    let rejected = |line: &str, code: i32, message: &str| {
        let (_, stderr) = expect_exit(dir, line, code);
        assert!(stderr.contains(message), "{line}: {stderr}");
    };
    rejected("run --rerun-failed --runs empty", 2, "there is no run in empty");
    rejected("run --rerun-failed typo", 2, "there is no run typo");
    rejected("run --rerun-failed bad.yaml", 2, "not a run directory");
    rejected("run --rerun-failed --all", 2, "cannot be used with");
    rejected("run good.yaml --rerun-failed", 2, "do not define these experiments: mine/bad");

    fs::rename(dir.join("bad.yaml"), dir.join("moved.yaml")).unwrap();
    rejected("run --rerun-failed", 2, "bad.yaml, which does not exist");
    assert_eq!(selected(dir, "moved.yaml --rerun-failed"), ["mine/bad"]);

    let saved = only_run(dir).join("rerun.json");
    for text in ["{", r#"{"allowPrograms": true}"#, r#"{"profile": "./kind.yaml"}"#, r#"{"repeat": 0}"#] {
        fs::write(&saved, text).unwrap();
        rejected("run --rerun-failed", 6, "rerun.json");
    }
    fs::remove_file(saved).unwrap();
    rejected("run --rerun-failed", 2, "did not save its options");
    assert_eq!(selected(dir, "moved.yaml --rerun-failed"), ["mine/bad"]);
    assert_eq!(fs::read_dir(dir.join("recoup-runs")).unwrap().count(), 1);
}
