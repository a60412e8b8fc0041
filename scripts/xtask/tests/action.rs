//! scripts/github-run, the main step of action.yml, with a stand-in for recoup.
//!
//! To run the tests that need jq, use `cargo test --test scripts -- --ignored`.

use std::{env, fs, os::unix::fs::PermissionsExt, path::Path, process::Command};

/// A fake recoup that writes its arguments and, unless `$STATUS` is 4, the results of a run. Exits with `$STATUS`.
const RECOUP: &str = r#"#!/bin/sh
echo "$@" >arguments
if [ "$STATUS" = 4 ]; then exit 4; fi
mkdir -p "recoup-runs/$STATUS-$FAIL_ON"
cd "recoup-runs/$STATUS-$FAIL_ON"
echo '## recoup: FAIL' >summary.md
cat >results.json <<'END'
{"experiments": [
  {"id": "etcd/quorum-loss", "verdict": "fail", "reasons": ["100 % of the writes were late", "two\nlines"]},
  {"id": "kubelet/down", "verdict": "inconclusive", "reasons": ["no evidence"]},
  {"id": "cni/down", "verdict": "pass", "reasons": []}
]}
END
exit "$STATUS"
"#;

/// Without jq, the script cannot read results, and some assertions would hold for the wrong reason.
fn require_jq() {
    assert!(Command::new("jq").arg("--version").output().is_ok(), "this test needs jq in the PATH");
}

#[test]
#[ignore = "needs jq"]
fn the_action_shows_a_summary_and_annotations_and_respects_fail_on() {
    require_jq();
    let dir = tempfile::tempdir().unwrap();
    let recoup = dir.path().join("recoup");
    fs::write(&recoup, RECOUP).unwrap();
    fs::set_permissions(&recoup, fs::Permissions::from_mode(0o755)).unwrap();
    let path = format!("{}:{}", dir.path().display(), env::var("PATH").unwrap());
    let annotations = "\
        ::error title=etcd/quorum-loss::100 %25 of the writes were late; two%0Alines\n\
        ::warning title=kubelet/down::no evidence\n";
    let shown = ("## recoup: FAIL\n", annotations);
    // The results of earlier steps are still on disk.
    let no_results = ("recoup wrote no results. See the job log.\n", "");
    // 1 is a failed experiment, 3 an inconclusive one, and 4 a cluster that is missing.
    for (fail_on, status, ends, (text, annotations)) in [
        ("fail", "1", 1, shown),
        ("fail", "3", 0, shown),
        ("inconclusive", "3", 3, shown),
        ("fail", "4", 4, no_results),
        // This run's name sorts before those of earlier runs.
        ("inconclusive", "1", 1, shown),
    ] {
        let summary = dir.path().join(format!("summary-{fail_on}-{status}"));
        let output = Command::new("bash")
            .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("../github-run"))
            .current_dir(&dir)
            .env("PATH", &path)
            .env("SUITES", "etcd kubelet")
            .env("KUBERNETES", "1.36")
            .env("FAIL_ON", fail_on)
            .env("STATUS", status)
            .env("GITHUB_STEP_SUMMARY", &summary)
            .env_remove("RECOUP_CLUSTER")
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(ends), "{fail_on} {status}: {output:?}");
        assert_eq!(fs::read_to_string(summary).unwrap(), text);
        assert_eq!(String::from_utf8(output.stdout).unwrap(), annotations);
    }
    let arguments = fs::read_to_string(dir.path().join("arguments")).unwrap();
    assert_eq!(arguments, "run --cluster kind --runs recoup-runs etcd kubelet --kubernetes 1.36\n");
}

/// Runs the step with these inputs, and a recoup that exits with `status` after experiments with these verdicts.
/// Returns the exit code, and the arguments that recoup got.
fn step(inputs: &[(&str, &str)], status: u8, verdicts: &[&str]) -> (Option<i32>, String) {
    let dir = tempfile::tempdir().expect("a directory");
    let all: Vec<String> = verdicts
        .iter()
        .map(|verdict| format!(r#"{{"id": "a/b", "verdict": "{verdict}", "reasons": []}}"#))
        .collect();
    let results = format!(r#"echo '{{"experiments": [{}]}}' >recoup-runs/1/results.json"#, all.join(","));
    let results = if verdicts.is_empty() { ":" } else { &results };
    // A function, which the script inherits, needs no executable file.
    let script = format!(
        "recoup() {{ printf '%s|' \"$@\" >arguments; mkdir -p recoup-runs/1; {results}; return {status}; }}; \
         export -f recoup; bash \"$0\""
    );
    let output = Command::new("bash")
        .args(["-c", &script])
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("../github-run"))
        .current_dir(&dir)
        .env_clear()
        .env("PATH", env::var_os("PATH").unwrap_or_default())
        .env("GITHUB_STEP_SUMMARY", "summary")
        .envs(inputs.iter().copied())
        .output()
        .expect("bash");
    (output.status.code(), fs::read_to_string(dir.path().join("arguments")).unwrap_or_default())
}

#[test]
fn every_line_of_an_input_counts() {
    let suites = "etcd/leader-loss  kubelet\r\n# cni\n\nmy#1.yaml # the shop\n*.yaml\n--repeat 2\n";
    let inputs = [("SUITES", suites), ("KUBERNETES", "1.36\n"), ("FAIL_ON", "fail\n")];
    let all = "run|--cluster|kind|--runs|recoup-runs|etcd/leader-loss|kubelet|my#1.yaml|*.yaml|--repeat|2|--kubernetes|1.36|";
    assert_eq!(step(&inputs, 0, &["pass"]), (Some(0), all.to_owned()));
    assert_eq!(step(&[("SUITES", "\n")], 0, &["pass"]).1, "run|--cluster|kind|--runs|recoup-runs|");
    let own = step(&[("KIND_CONFIG", "my ci/kind.yaml\n")], 0, &["pass"]).1;
    assert_eq!(own, "run|--cluster|kind|--runs|recoup-runs|--kind-config|my ci/kind.yaml|");
    let part = step(&[("BASELINE", "ci/baseline.yaml"), ("SHARD", "2/6\n")], 0, &["pass"]).1;
    assert_eq!(part, "run|--cluster|kind|--runs|recoup-runs|--baseline|ci/baseline.yaml|--shard|2/6|");
    let app = step(&[("APP", "my ci/shop.yaml\n"), ("ADD_NODES", "true")], 0, &["pass"]).1;
    assert_eq!(app, "run|--cluster|kind|--runs|recoup-runs|--add-nodes|--app|my ci/shop.yaml|");
    let check = step(&[("CHECK", "deploy/\n--for 5m")], 0, &["pass"]).1;
    assert_eq!(check, "check|--cluster|kind|--runs|recoup-runs|deploy/|--for|5m|");
    assert_eq!(step(&[("CHECK", "deploy/"), ("SUITES", "etcd")], 0, &["pass"]), (Some(2), String::new()));
    let local = step(&[("CHECK", ". -- ./manager -v"), ("SHARD", "1/2")], 0, &["pass"]).1;
    assert_eq!(local, "check|--cluster|kind|--runs|recoup-runs|.|--shard|1/2|--|./manager|-v|");
    let search = step(&[("EXPLORE", "--for 1h"), ("SHARD", "1/2")], 0, &["pass"]).1;
    assert_eq!(search, "explore|--cluster|kind|--runs|recoup-runs|--for|1h|--shard|1/2|");
    assert_eq!(step(&[("EXPLORE", "--for 1h"), ("SUITES", "etcd")], 0, &["pass"]), (Some(2), String::new()));
    for several in [("ADD_NODES", "yes"), ("KUBERNETES", "1.35\n1.36\n"), ("FAIL_ON", "fail\ninconclusive")] {
        assert_eq!(step(&[several], 0, &["pass"]), (Some(2), String::new()), "{several:?}");
    }
}

#[test]
#[ignore = "needs jq"]
fn the_action_is_green_only_if_an_experiment_has_passed() {
    require_jq();
    assert_eq!(step(&[("SUITES", "--help")], 0, &[]).0, Some(2));
    for verdicts in [&[][..], &["skipped"], &["inconclusive", "skipped"]] {
        assert_eq!(step(&[("FAIL_ON", "fail")], 3, verdicts).0, Some(3), "{verdicts:?}");
    }
}
