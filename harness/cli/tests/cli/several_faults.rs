//! Milestones of an experiment with several faults.

use std::fs;

use recoup_model::result::{Measure, RunResult, Verdict};

use crate::{only_run, run_recoup};

const SUITE: &str = "\
apiVersion: recoup/v1
kind: Experiment
metadata: {name: mine/two}
spec:
  hypothesis: etcd elects a leader while a worker is frozen.
  profile: ha
  variants:
    - name: default
      steps:
        - pause: {on: worker, for: 30s}
        - wait: 8s
        - signal: {process: etcd, on: raftLeader, signal: KILL}
      milestones: MILESTONES
";

/// Runs a command on the suite with these milestones. Returns its exit code, all its output, and its directory.
fn with(milestones: &str, command: &[&str]) -> (i32, String, tempfile::TempDir) {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("s.yaml"), SUITE.replace("MILESTONES", milestones)).unwrap();
    let (code, out, err) = run_recoup(dir.path(), &[command, &["s.yaml"]].concat());
    (code, (out + &err).split_whitespace().collect::<Vec<_>>().join(" "), dir)
}

const RUN: [&str; 5] = ["run", "--cluster", "sim", "--seed", "1"];

#[test]
fn a_milestone_counts_from_the_step_that_it_names_and_is_about_its_nodes() {
    let milestones = "[{name: early, when: newLeader, within: none}, \
        {name: leader, when: newLeader, since: {step: 3}, within: 4s}, \
        {name: worker, when: {fails: health/kubelet/@target}, since: {step: 3}, within: none}]";
    let (code, text, dir) = with(milestones, &RUN);
    assert_eq!(code, 0, "{text}");
    let results = fs::read(only_run(dir.path()).join("results.json")).unwrap();
    let result = &serde_json::from_slice::<RunResult>(&results).unwrap().experiments[0];
    let [early, leader, worker] = &result.milestones[..] else { panic!("three milestones") };
    let (Measure::Measured { value: long, .. }, Measure::Measured { value: short, .. }) =
        (early.measure, leader.measure)
    else {
        panic!("{early:?} {leader:?}")
    };
    assert_eq!((leader.from, leader.verdict), (result.faults[1].from, Verdict::Pass));
    assert_eq!(long.0 - short.0, result.faults[1].from.since(result.faults[0].from));
    assert_eq!(worker.measure, Measure::Unknown, "the frozen worker is not a target of step 3");
    assert_eq!(leader.prediction, None);
    let (code, text, _) = with("[{name: leader, when: newLeader, since: {step: 3}, within: 500ms}]", &RUN);
    assert_eq!(code, 1, "{text}");
}

#[test]
fn the_plan_says_from_which_step_each_milestone_counts() {
    let milestones =
        "[{name: a, when: newLeader, within: 4s}, {name: b, when: newLeader, since: {step: 3}, within: 5s}]";
    let (_, text, _) = with(milestones, &["plan", "--cluster", "sim"]);
    assert!(
        text.contains("4 s after step 1 (pause)") && text.contains("5 s after step 3 (signal)"),
        "{text}"
    );
}

#[test]
fn since_rejects_a_non_fault_step_and_a_prediction_for_a_later_fault() {
    for (fields, says) in [
        ("since: {step: 0}", "step 0 of the variant \"default\" is not a fault"),
        ("since: {step: 2}", "step 2 of the variant \"default\" is not a fault"),
        ("since: {step: 4}", "step 4 of the variant \"default\" is not a fault"),
        ("since: {step: 3}, within: predicted", "because it is measured from a later fault"),
    ] {
        let (code, text, _) = with(&format!("[{{name: a, when: newLeader, {fields}}}]"), &["list"]);
        assert!(code == 2 && text.contains(says), "{fields}: {text}");
    }
}

#[test]
fn milestones_without_a_budget_get_a_warning_that_says_why() {
    let (_, text, _) = with("[{name: leader, when: newLeader}]", &RUN);
    let says = "no milestone has a budget (\"leader\"), because recoup cannot predict recovery times for combined faults";
    assert!(text.contains(says), "{text}");
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(run_recoup(dir.path(), &["list"]).2, "", "no built-in experiment may cause this warning");
}
