//! Without a cluster, the experiment tests fail in CI. Elsewhere they use the simulation and print SIMULATED.
//!
//! Each test runs in a child process, because environment variables are process-wide.

use std::{env, process::Command};

use recoup::internal::{TestSession, TestStatus};
use recoup_model::plan::{builtin::builtin, from_suite::load};
use recoup_tests::defaults;

/// Runs `test` in a child process, without Docker and with only these variables. Returns its stderr.
fn run_without_docker(test: &str, variables: &[(&str, &str)]) -> String {
    let runs = tempfile::tempdir().unwrap();
    let output = Command::new(env::current_exe().unwrap())
        .args(["--exact", &format!("fallback::{test}"), "--ignored", "--nocapture"])
        .env_clear()
        .env("DOCKER_HOST", "unix:///nonexistent/docker.sock")
        .env("RECOUP_RUNS", runs.path())
        .envs(variables.iter().copied())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
#[ignore = "other tests run this one in a child process"]
fn one_experiment_of_the_suites() {
    // Any experiment that the simulation can run.
    let plans: Vec<_> =
        builtin().unwrap().into_iter().filter(|plan| plan.id == "scheduler/lease-expiry/kill").collect();
    let mut live = TestSession::from_env(&plans, &defaults()).unwrap();
    eprintln!("chosen: {:?}", live.chosen().map(|chosen| (chosen.kind, chosen.warning())));
    match live.run(&plans[0].id) {
        TestStatus::Failed(text) => eprintln!("failed: {text}"),
        other => eprintln!("ended: {other:?}"),
    }
    live.finish().unwrap();
}

const TEST: &str = "one_experiment_of_the_suites";

#[test]
fn in_ci_the_suites_fail_without_a_cluster() {
    let stderr = run_without_docker(TEST, &[("CI", "true")]);
    assert!(stderr.contains("failed: there is no cluster to run on"), "{stderr}");
    assert!(
        stderr.contains("cannot connect to Docker")
            && stderr.contains("does not fall back to a simulated cluster"),
        "{stderr}"
    );
    let asked = run_without_docker(TEST, &[("CI", "true"), ("RECOUP_CLUSTER", "sim")]);
    assert!(asked.contains("ended: Passed"), "{asked}");
}

#[test]
fn outside_ci_the_suites_are_simulated_with_a_warning() {
    let stderr = run_without_docker(TEST, &[]);
    assert!(
        stderr.contains("ended: Passed") && stderr.contains("SIMULATED, because kind is not usable"),
        "{stderr}"
    );
}

#[test]
#[ignore = "other tests run this one in a child process"]
fn a_skipped_experiment_of_the_suites() {
    // The simulation has no disks.
    let mut plans = builtin().unwrap();
    plans.retain(|plan| plan.id == "etcd/full-disk");
    let mut live = TestSession::from_env(&plans, &defaults()).unwrap();
    assert!(matches!(live.run(&plans[0].id), TestStatus::Skipped(_)));
    eprintln!("finished: {:?}", live.finish().map(drop));
}

#[test]
fn the_suites_fail_if_every_experiment_was_skipped() {
    let test = "a_skipped_experiment_of_the_suites";
    let sim = ("RECOUP_CLUSTER", "sim");
    let stderr = run_without_docker(test, &[sim]);
    assert!(stderr.contains("finished: Err(nothing was tested"), "{stderr}");
    let one_of_many = run_without_docker(test, &[sim, ("NEXTEST_RUN_ID", "1")]);
    assert!(one_of_many.contains("finished: Ok"), "{one_of_many}");
}

#[test]
fn the_suites_reject_an_experiment_that_names_an_executable() {
    let suite = "apiVersion: recoup/v1\nkind: Experiment\nmetadata: {name: a/b}\nspec:\n  hypothesis: h\n  \
        profile: ha\n  assertions: [{gap: {of: api/read/lb/reused, max: 5s}}]\n  \
        variants: [{name: default, steps: [{operation: {name: x, driver: ./theirs}}]}]\n";
    let rejected =
        TestSession::from_env(&load("x.yaml", suite).unwrap(), &defaults()).err().unwrap().to_string();
    assert!(rejected.contains("a/b would run the executable \"./theirs\""), "{rejected}");
}
