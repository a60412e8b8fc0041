//! Tests the exit codes of `judge`, `report`, `merge` and `compare`, and which run they read by default.

use std::{fs, path::Path};

use super::run_recoup;

const SUITE: &str = "\
apiVersion: recoup/v1
kind: Experiment
metadata: {name: mine/lease}
spec:
  hypothesis: A scheduler that dies is replaced.
  profile: ha
  milestones: [{name: new holder, when: {newHolder: kube-scheduler}, within: 60s}]
  variants: [{name: default, steps: [{signal: {process: kube-scheduler, on: {leaseHolder: kube-scheduler}, signal: KILL}}]}]
";

/// Runs a suite on the simulation, and moves the run to `recoup-runs/NAME`.
fn run(dir: &Path, name: &str, suite: &str, args: &[&str]) {
    fs::write(dir.join("s.yaml"), suite).unwrap();
    run_recoup(dir, &[&["run", "s.yaml", "--cluster", "sim", "--runs", "new"], args].concat());
    fs::create_dir_all(dir.join("recoup-runs")).unwrap();
    let run = fs::read_dir(dir.join("new")).unwrap().next().unwrap().unwrap().path();
    fs::rename(run, dir.join("recoup-runs").join(name)).unwrap();
}

/// Copies a run's record, without its last lines.
fn copy(dir: &Path, from: &str, to: &str, without: usize) {
    let runs = dir.join("recoup-runs");
    let text = zstd::decode_all(fs::File::open(runs.join(from).join("events.jsonl.zst")).unwrap()).unwrap();
    let lines: Vec<&[u8]> = text.split_inclusive(|byte| *byte == b'\n').collect();
    fs::create_dir(runs.join(to)).unwrap();
    fs::write(runs.join(to).join("events.jsonl"), lines[..lines.len() - without].concat()).unwrap();
}

#[track_caller]
fn expect(dir: &Path, line: &str, code: i32, says: &str) {
    let (got, stdout, stderr) = run_recoup(dir, &line.split(' ').collect::<Vec<_>>());
    assert!(got == code && format!("{stdout}{stderr}").contains(says), "{line}: {got}\n{stdout}{stderr}");
}

#[test]
fn judge_and_merge_pass_only_complete_runs_in_which_something_passed() {
    let workspace = tempfile::tempdir().unwrap();
    let dir = workspace.path();
    run(dir, "passed", SUITE, &["--seed", "1"]);
    run(dir, "failed", &SUITE.replace("60s", "1s"), &["--seed", "2"]);
    run(dir, "skipped", include_str!("../../../../suites/etcd/full-disk.yaml"), &[]);
    copy(dir, "passed", "cut", 1);
    for (name, code, says) in [
        ("passed", 0, "PASS: 1 passed"),
        ("failed", 1, "FAIL: "),
        ("skipped", 3, "SKIPPED: "),
        ("cut", 3, "INCONCLUSIVE: "),
    ] {
        expect(dir, &format!("judge {name}"), code, says);
        expect(dir, &format!("merge {name} --out all"), code, says);
        // `report` shows the same verdict, but exits with 0 whenever it can print the report.
        expect(dir, &format!("report {name}"), 0, says);
    }
    expect(dir, "merge passed failed --out all", 1, "1 passed, 1 failed");
    expect(dir, "merge passed cut --out all", 3, "INCONCLUSIVE: ");
    expect(dir, "merge passed missing --out all", 2, "there is no run missing");
    expect(dir, "merge passed --out s.yaml", 7, "s.yaml");
    expect(dir, "report passed --out none/report.txt", 7, "none/report.txt");

    copy(dir, "passed", "copied", 0);
    for twice in ["passed", "copied"] {
        expect(dir, &format!("merge passed {twice} --out all"), 0, "PASS: 1 passed");
        expect(
            dir,
            &format!("merge passed {twice} --out all"),
            0,
            &format!("warning: {twice} is the same run as passed"),
        );
    }
}

#[test]
fn judge_and_report_without_a_run_take_the_one_that_began_last() {
    let workspace = tempfile::tempdir().unwrap();
    let dir = workspace.path();
    expect(dir, "judge", 2, "there is no run in recoup-runs");
    run(dir, "20260202T000000Z-1", &SUITE.replace("60s", "1s"), &[]);
    // The older run has the newer modification time, as it might after a download.
    run(dir, "20260101T000000Z-9", SUITE, &[]);
    fs::create_dir(dir.join("recoup-runs/logs")).unwrap();
    expect(dir, "judge", 1, "the latest run is recoup-runs/20260202T000000Z-1");
    expect(dir, "report", 0, "FAIL: 0 passed");
    // A run that was killed at once.
    fs::create_dir(dir.join("recoup-runs/20260303T000000Z-1")).unwrap();
    expect(dir, "judge", 7, "20260303T000000Z-1");
}

#[test]
fn fail_on_slower_passes_only_if_a_difference_could_have_been_shown() {
    let workspace = tempfile::tempdir().unwrap();
    let dir = workspace.path();
    let five = |seed| ["--repeat", "5", "--seed", seed];
    run(dir, "before", SUITE, &five("1"));
    run(dir, "after", SUITE, &five("2"));
    run(dir, "once", &SUITE.replace("60s", "1s"), &["--seed", "3"]);
    run(dir, "other", &SUITE.replace("mine/lease", "mine/other"), &["--seed", "4"]);
    run(dir, "renamed", &SUITE.replace("name: new holder", "name: takeover"), &five("5"));
    run(dir, "skipped", include_str!("../../../../suites/etcd/full-disk.yaml"), &[]);
    copy(dir, "after", "cut", 1);
    expect(dir, "compare before after --fail-on-slower", 0, "no significant difference");
    for (runs, why) in [
        ("before before", "a run is compared with itself"),
        ("before once", "mine/lease: there are too few repetitions"),
        ("before other", "mine/lease: the later run does not contain this experiment"),
        ("before renamed", "mine/lease: new holder was not compared"),
        ("before cut", "one of the runs is incomplete"),
        ("skipped after", "no experiment of the earlier run has a verdict"),
    ] {
        expect(dir, &format!("compare {runs} --fail-on-slower"), 3, &format!("inconclusive: {why}"));
        expect(dir, &format!("compare {runs}"), 0, "compared with");
    }
    let real = format!("{}/0dee392d/run", super::releases::SAMPLES);
    let (code, _, stderr) = run_recoup(dir, &["compare", &real, "after", "--fail-on-slower"]);
    assert!(code == 3 && stderr.contains("only one of the runs is simulated"), "{stderr}");
}
