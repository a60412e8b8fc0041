//! `--repeat` and `recoup compare`, on the simulation.

use std::{fs, path::Path};

use super::run_recoup;

/// Runs recoup on the simulation, and returns the run's name and output.
fn run(dir: &Path, args: &[&str]) -> (String, String, String) {
    let before = runs(dir);
    let (code, stdout, stderr) = run_recoup(dir, &[&["run", "--cluster", "sim"], args].concat());
    assert_eq!(code, 0, "{stdout}{stderr}");
    let new = runs(dir).into_iter().find(|run| !before.contains(run)).unwrap();
    (new, stdout, stderr)
}

fn runs(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir.join("recoup-runs")).into_iter().flatten();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

fn results(dir: &Path, run: &str) -> serde_json::Value {
    let text = fs::read_to_string(dir.join("recoup-runs").join(run).join("results.json")).unwrap();
    serde_json::from_str(&text).unwrap()
}

const TWO: [&str; 2] = ["scheduler/lease-expiry/kill", "etcd/leader-loss/kill"];

/// Checks the output and results of a run that repeated both experiments six times.
fn repetitions_run_in_rounds_and_are_reported_together(
    dir: &Path,
    (name, stdout, stderr): &(String, String, String),
) {
    for (number, (id, trial)) in (1..7).flat_map(|trial| TWO.map(|id| (id, trial))).enumerate() {
        let line = format!("[{}/12] {id}, repetition {trial} of 6\n", number + 1);
        assert!(stderr.contains(&line), "{line:?} is missing:\n{stderr}");
    }
    assert!(stdout.contains(&format!("{}, 6 repetitions: 6 passed", TWO[0])), "{stdout}");
    let results = results(dir, name);
    let trials: Vec<u64> =
        results["experiments"].as_array().unwrap().iter().map(|e| e["trial"].as_u64().unwrap()).collect();
    assert_eq!(trials, [1, 1, 2, 2, 3, 3, 4, 4, 5, 5, 6, 6]);
    let repetitions = results["repetitions"].as_array().unwrap();
    assert_eq!(repetitions.len(), 2);
    assert_eq!(repetitions[0]["verdicts"]["pass"], 6);
    // Each repetition must have its own measurements, not a copy of the last repetition's.
    let holder = |e: &serde_json::Value| e["milestones"][0]["measure"]["value"].clone();
    let lease = results["experiments"].as_array().unwrap().iter().filter(|e| e["id"] == TWO[0]);
    let measurements: std::collections::BTreeSet<String> = lease.map(|e| holder(e).to_string()).collect();
    assert!(measurements.len() > 1, "{measurements:?}");
    // Judging the record again gives the same result.
    let (code, judged, stderr) = run_recoup(dir, &["judge", name]);
    assert_eq!(code, 0, "{stderr}");
    assert!(
        judged.contains("6 repetitions: 6 passed")
            && judged.contains("verdict differs from the recorded one"),
        "{judged}"
    );
}

#[test]
fn runs_in_several_processes_get_one_report() {
    let dir = tempfile::tempdir().unwrap();
    let parts = [(TWO[0], "1"), (TWO[1], "2"), (TWO[0], "3")]
        .map(|(id, seed)| run(dir.path(), &[id, "--seed", seed]).0);
    let [first, second, third] = &parts;
    let (code, stdout, stderr) = run_recoup(dir.path(), &["merge", first, second, third, "--out", "all"]);
    assert_eq!(code, 0, "{stderr}");
    assert!(stdout.contains("3 passed") && stdout.contains("2 repetitions: 2 passed"), "{stdout}");
    let results: serde_json::Value =
        serde_json::from_str(&fs::read_to_string(dir.path().join("all/results.json")).unwrap()).unwrap();
    let trials: Vec<_> =
        results["experiments"].as_array().unwrap().iter().map(|e| e["trial"].clone()).collect();
    assert_eq!(trials, [1, 1, 2]);
    assert!(dir.path().join("all/report.html").exists());
    let (_, stdout, _) = run_recoup(dir.path(), &["compare", first, third]);
    assert!(stdout.contains("too few repetitions") && stdout.contains("--repeat"), "{stdout}");
}

#[test]
fn repetitions_are_reported_together_and_a_run_is_compared_with_another() {
    let dir = tempfile::tempdir().unwrap();
    let (first, ..) = run(dir.path(), &[TWO[0], "--repeat", "6", "--seed", "1"]);
    let ran = run(dir.path(), &[TWO[0], TWO[1], "--repeat", "6", "--seed", "2"]);
    repetitions_run_in_rounds_and_are_reported_together(dir.path(), &ran);
    let second = ran.0;
    let (code, stdout, stderr) = run_recoup(dir.path(), &["compare", &first, &second, "--fail-on-slower"]);
    assert_eq!(code, 0, "two runs of one model do not differ:\n{stdout}{stderr}");
    assert!(stdout.contains("SIMULATED") && stdout.contains("no significant difference"), "{stdout}");
    assert!(stdout.contains(&format!("only {second} has {}", TWO[1])), "{stdout}");
    let (code, json, _) = run_recoup(dir.path(), &["compare", &first, &second, "--output", "json"]);
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!((code, json["experiments"][0]["id"].as_str()), (0, Some(TWO[0])));
    let (code, markdown, _) = run_recoup(dir.path(), &["compare", &first, &second, "--output", "markdown"]);
    assert!(code == 0 && markdown.contains("| experiment | milestone |"), "{markdown}");
}

/// Failover is faster with short leases. `--fail-on-slower` exits with 1 only if the later run is the slower one.
#[test]
fn compare_detects_slower_failover_and_fails_only_on_request() {
    let dir = tempfile::tempdir().unwrap();
    let of = |profile: &str| {
        let suite = format!(
            "apiVersion: recoup/v1\nkind: Experiment\nmetadata: {{name: mine/lease}}\nspec:\n  \
             hypothesis: A scheduler that dies is replaced.\n  profile: {profile}\n  milestones:\n    \
             - {{name: new holder, when: {{newHolder: kube-scheduler}}, within: 60s}}\n  variants:\n    \
             - name: default\n      steps:\n        \
             - signal: {{process: kube-scheduler, on: {{leaseHolder: kube-scheduler}}, signal: KILL}}\n"
        );
        fs::write(dir.path().join("lease.yaml"), suite).unwrap();
        run(dir.path(), &["lease.yaml", "--repeat", "5", "--seed", "3"]).0
    };
    let short = of("ha-short-lease");
    let long = of("ha");
    let (code, stdout, _) = run_recoup(dir.path(), &["compare", &short, &long]);
    assert_eq!(code, 0, "{stdout}");
    assert!(stdout.contains("slower by ") && stdout.contains("; significant, "), "{stdout}");
    assert!(stdout.contains("the profile differs"), "{stdout}");
    assert_eq!(run_recoup(dir.path(), &["compare", &short, &long, "--fail-on-slower"]).0, 1);
    assert_eq!(run_recoup(dir.path(), &["compare", &long, &short, "--fail-on-slower"]).0, 0);
}
