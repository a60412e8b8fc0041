//! `recoup baseline` and `--baseline`, on the simulation. Its profile `ha` has leases three times as long as
//! `ha-short-lease`, and the predictions follow them.

use std::{fs, path::Path};

use super::run_recoup;

const LEASE: &str = "scheduler/lease-expiry/kill";

/// Runs recoup on the simulation, with its record below `runs`. Returns the exit code, all output, and the record.
pub fn run(dir: &Path, runs: &str, args: &[&str]) -> (i32, String, String) {
    let (code, stdout, stderr) =
        run_recoup(dir, &[&["run", "--cluster", "sim", "--runs", runs], args].concat());
    let record = fs::read_dir(dir.join(runs)).into_iter().flatten().next();
    let record = record.map(|entry| entry.unwrap().path().display().to_string());
    let words = format!("{stdout}{stderr}").split_whitespace().collect::<Vec<_>>().join(" ");
    (code, words, record.unwrap_or_default())
}

/// Writes baseline.yaml from five repetitions with short Leases, and returns the file's contents.
fn write_baseline(dir: &Path) -> String {
    let (code, text, record) =
        run(dir, "old", &[LEASE, "--profile", "ha-short-lease", "--repeat", "5", "--seed", "1"]);
    assert_eq!(code, 0, "{text}");
    let (code, _, stderr) = run_recoup(dir, &["baseline", &record, "--out", "baseline.yaml"]);
    assert_eq!(code, 0, "{stderr}");
    fs::read_to_string(dir.join("baseline.yaml")).unwrap()
}

#[test]
fn a_time_within_the_prediction_fails_the_baseline_after_five_attempts() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    write_baseline(dir);
    let checked = [LEASE, "--baseline", "baseline.yaml", "--seed", "2"];
    let (code, text, _) = run(dir, "same", &[&checked[..], &["--profile", "ha-short-lease"]].concat());
    assert!(code == 0 && text.contains("No slower than the baseline"), "{text}");
    assert_eq!(run(dir, "predicted", &[LEASE]).0, 0);
    let (code, text, record) = run(dir, "slow", &[&checked[..], &["--retries", "0"]].concat());
    assert_eq!(code, 1, "{text}");
    assert!(text.contains("in 5 executions, each above the baseline's limit of"), "{text}");
    assert!(
        text.contains("Slower than the baseline: new holder") && !text.contains("attempt 1 was"),
        "{text}"
    );
    assert!(text.contains("0 passed, 1 failed, 0 inconclusive"), "{text}");
    // The record contains the limits, so `judge` does not need the baseline file.
    fs::remove_file(dir.join("baseline.yaml")).unwrap();
    let (code, judged, _) = run_recoup(dir, &["judge", &record]);
    assert!(code == 1 && judged.contains("verdict differs from the recorded one"), "{judged}");
    let junit = fs::read_to_string(Path::new(&record).join("junit.xml")).unwrap();
    assert!(junit.contains("baseline new holder") && junit.contains("<failure"), "{junit}");
}

#[test]
fn a_baseline_of_another_cluster_is_inconclusive_and_an_invalid_baseline_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let good = write_baseline(dir);
    for (number, (from, to, exit, says)) in [
        (
            "workers: 2",
            "workers: 7",
            3,
            "not comparable: the baseline was measured on sim, 3 control plane nodes, 7 workers",
        ),
        ("\"new holder\"", "\"old name\"", 2, "has no milestone \"old name\": remove its line"),
        (LEASE, "mine/other", 2, "has no limit for any of these experiments"),
        ("limit:", "limt:", 2, "edited.yaml:"),
    ]
    .into_iter()
    .enumerate()
    {
        assert!(good.contains(from), "{good}");
        fs::write(dir.join("edited.yaml"), good.replace(from, to)).unwrap();
        let (code, text, record) = run(dir, &number.to_string(), &[LEASE, "--baseline", "edited.yaml"]);
        assert!(code == exit && text.contains(says), "{to}: {code}: {text}");
        assert_eq!(record.is_empty(), exit == 2, "{to}");
    }
}

#[test]
fn too_few_repetitions_make_no_baseline_and_another_file_is_never_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (.., four) = run(dir, "four", &[LEASE, "--repeat", "4", "--seed", "1"]);
    // A run that is passed twice counts once.
    let (code, stdout, stderr) = run_recoup(dir, &["baseline", &four, &four]);
    assert!(code == 2 && stdout.is_empty() && stderr.contains("4 of 4 repetitions passed"), "{stderr}");
    let (.., more) = run(dir, "more", &[LEASE, "kubelet/crash-patterns/one", "--seed", "2"]);
    let (code, stdout, stderr) = run_recoup(dir, &["baseline", &four, &more]);
    assert!(code == 3 && stdout.contains("trials: 5}") && stderr.contains("OMITTED  kubelet/"), "{stderr}");
    fs::write(dir.join("mine.yaml"), "a: b\n").unwrap();
    assert_eq!(run_recoup(dir, &["baseline", &four, &more, "--out", "mine.yaml"]).0, 2);
    assert_eq!(fs::read_to_string(dir.join("mine.yaml")).unwrap(), "a: b\n");
}
