//! Exit code 0 means that everything the user selected was measured and passed.

use std::{
    fs,
    io::{BufRead, BufReader},
    path::Path,
    process::Stdio,
};

use super::{
    accept::{FILE, OPERATION},
    api_server, engine, only_run, read, recoup, respond, run_recoup,
};

const PASSES: &str = "scheduler/lease-expiry/kill";
/// The simulation has no disks.
const SKIPPED: &str = "etcd/full-disk";

/// Runs recoup on the simulation, and returns the exit code and all output.
fn simulate(dir: &Path, args: &[&str]) -> (i32, String) {
    let (code, stdout, stderr) = run_recoup(dir, &[args, &["--cluster", "sim", "--seed", "1"]].concat());
    (code, stdout + &stderr)
}

#[test]
fn a_run_does_not_pass_if_a_selected_experiment_was_skipped() {
    let workspace = tempfile::tempdir().unwrap();
    let dir = workspace.path();
    fs::write(dir.join("o.yaml"), OPERATION).unwrap();
    for (named, says) in [
        (&[SKIPPED][..], "0 passed"),
        (&[SKIPPED, "--repeat", "2"], "0 passed"),
        (&[PASSES, SKIPPED], "cannot pass:\n- etcd/full-disk: the experiment needs an etcd quota"),
        (&[PASSES, "ingress"], "cannot pass:\n- ingress/"),
        (&[PASSES, "o.yaml"], "- other/operation: the experiment needs the vendor's driver (--driver)"),
        (&["kube-proxy"], "cannot pass:\n- kube-proxy/"),
    ] {
        let (code, said) = simulate(dir, &[&["run"], named].concat());
        assert!(code == 3 && said.contains(says), "{named:?}: {code}: {said}");
    }
}

#[test]
fn an_empty_selection_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("empty")).unwrap();
    fs::write(dir.path().join("blank.yaml"), "# nothing\n").unwrap();
    for named in [&["./empty"][..], &["blank.yaml"], &[""], &["--smoke", SKIPPED], &["--repeat", "0"]] {
        let (code, said) = simulate(dir.path(), &[&["run"], named].concat());
        assert_eq!(code, 2, "{named:?}: {said}");
    }
}

#[test]
fn a_run_whose_reports_cannot_be_written_exits_with_7() {
    let dir = tempfile::tempdir().unwrap();
    let mut command =
        recoup(dir.path(), &["run", PASSES, "--cluster", "sim", "--seed", "1", "--repeat", "5"]);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("seed 1")));
    fs::create_dir(only_run(dir.path()).join("junit.xml")).unwrap();
    let rest = lines.collect::<Vec<_>>().join("\n");
    assert!(child.wait().unwrap().code() == Some(7) && rest.contains("junit.xml: "), "{rest}");
}

#[test]
fn experiments_missing_from_a_truncated_record_are_inconclusive_in_every_report() {
    let workspace = tempfile::tempdir().unwrap();
    let dir = workspace.path();
    let missing = "etcd/leader-loss/kill";
    assert_eq!(simulate(dir, &["run", PASSES, missing]).0, 0);
    let complete = zstd::decode_all(fs::File::open(only_run(dir).join("events.jsonl.zst")).unwrap()).unwrap();
    let complete = String::from_utf8(complete).unwrap();
    let finished = complete.find("\"experimentFinished\"").unwrap();
    let cut = &complete[..=finished + complete[finished..].find('\n').unwrap()];
    fs::create_dir(dir.join("cut")).unwrap();
    fs::write(dir.join("cut/events.jsonl"), cut).unwrap();
    for (args, expected) in
        [(&["judge", "cut"][..], 3), (&["merge", "cut", "--out", "all"], 3), (&["report", "cut"], 0)]
    {
        let (code, stdout, _) = run_recoup(dir, args);
        assert_eq!(code, expected, "{args:?}: {stdout}");
        for says in
            [missing, "the record stops before this experiment began", "1 passed, 0 failed, 1 inconclusive"]
        {
            assert!(stdout.contains(says), "{args:?} does not say {says:?}: {stdout}");
        }
    }
    let junit = fs::read_to_string(dir.join("all/junit.xml")).unwrap();
    assert!(junit.contains("errors=\"1\"") && junit.contains(missing), "{junit}");
}

#[test]
fn experiments_without_a_cluster_are_inconclusive_in_the_record() {
    let workspace = tempfile::tempdir().unwrap();
    let dir = workspace.path();
    fs::write(dir.join("kubeconfig"), api_server(|_| ("403 Forbidden", "https://a/?b=c says: not you")))
        .unwrap();
    let (code, out, err) =
        run_recoup(dir, &["run", PASSES, SKIPPED, "--disrupt", "theirs", "--kubeconfig", "kubeconfig"]);
    assert_eq!(code, 4, "{err}");
    assert_eq!(format!("{out}{err}").matches("not you").count(), 1, "the cause must appear once: {out}{err}");
    let (code, stdout, _) = run_recoup(dir, &["judge", only_run(dir).to_str().unwrap()]);
    assert!(code == 3 && stdout.contains("2 inconclusive, 0 skipped") && stdout.contains("403"), "{stdout}");
}

#[test]
fn an_acceptance_needs_a_yes_to_a_required_question() {
    let workspace = tempfile::tempdir().unwrap();
    let dir = workspace.path();
    let product = FILE.split("  target:").next().unwrap();
    let optional = format!("  - {{question: A, level: should, experiments: [{PASSES}]}}\n");
    let untestable = format!("  - {{question: B, experiments: [{SKIPPED}]}}\n");
    for (out, questions) in [("a", optional.clone() + &untestable), ("b", optional), ("c", untestable)] {
        fs::write(dir.join("x.yaml"), format!("{product}  questions:\n{questions}")).unwrap();
        let (code, said) = simulate(dir, &["accept", "x.yaml", "--out", out]);
        assert!(
            code == 3 && said.contains("No required question could be tested"),
            "{questions}{code}: {said}"
        );
    }
}

#[test]
fn an_acceptance_does_not_fall_back_to_the_simulation() {
    let dir = tempfile::tempdir().unwrap();
    let (code, _, err) = run_recoup(dir.path(), &["accept", "managed", "--out", "bundle"]);
    assert!(
        code == 4 && err.contains("cannot connect to Docker") && !dir.path().join("recoup-runs").exists(),
        "{code}: {err}"
    );
}

#[test]
fn doctor_does_not_pass_without_having_checked_a_certificate() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("kubeconfig"), api_server(|_| ("403 Forbidden", "{}"))).unwrap();
    let (code, stdout, _) = run_recoup(dir.path(), &["doctor", "--kubeconfig", "kubeconfig"]);
    assert!(code == 4 && stdout.contains("nothing was checked"), "{code}: {stdout}");
}

#[test]
fn a_cluster_that_does_not_exist_is_neither_deleted_nor_up() {
    let dir = tempfile::tempdir().unwrap();
    let docker = engine(dir.path(), |stream| drop(respond(stream)));
    for args in [["cluster", "down", "mistyped"], ["cluster", "up", "single"]] {
        let mut command = recoup(dir.path(), &args);
        let (code, stdout, stderr) =
            read(&command.env("DOCKER_HOST", &docker).env("PATH", "").output().unwrap());
        assert_eq!((code, &*stdout), (4, ""), "{args:?}: {stderr}");
    }
}

#[test]
fn init_passes_only_if_it_wrote_both_files() {
    let workspace = tempfile::tempdir().unwrap();
    let dir = workspace.path();
    fs::write(dir.join("schema.json"), "mine").unwrap();
    assert_eq!(run_recoup(dir, &["init"]).0, 2);
    assert_eq!(fs::read_to_string(dir.join("schema.json")).unwrap(), "mine");
    assert_eq!(run_recoup(dir, &["init", "schema.json"]).0, 7);
}

#[test]
fn a_partly_tested_question_is_not_a_yes_in_any_file() {
    let workspace = tempfile::tempdir().unwrap();
    let dir = workspace.path();
    let product = FILE.split("  target:").next().unwrap();
    let questions = format!("  questions: [{{question: A, experiments: [{PASSES}, {SKIPPED}]}}]\n");
    fs::write(dir.join("x.yaml"), product.to_owned() + &questions).unwrap();
    let (code, said) = simulate(dir, &["accept", "x.yaml", "--out", "bundle"]);
    assert!(
        code == 3 && said.contains("PARTLY TESTED  A The experiment needs an etcd quota"),
        "{code}: {said}"
    );
    let file = |name: &str| fs::read_to_string(dir.join("bundle").join(name)).unwrap();
    for name in ["README.md", "report.html", "junit_01.xml"] {
        assert!(file(name).contains("only partly tested") && file(name).contains("etcd quota"), "{name}");
    }
    assert!(file("junit_01.xml").contains("<error message=\"SIMULATED: INCONCLUSIVE"));
    let results: serde_json::Value = serde_json::from_str(&file("results.json")).unwrap();
    let untested = &results["untested"][0];
    assert!(
        results["verdict"] == "inconclusive"
            && untested["subject"] == SKIPPED
            && untested["required"] == true
    );
    assert_eq!(run_recoup(dir, &["judge", "bundle"]).0, 3);
}

#[test]
fn a_managed_cluster_is_not_accepted_without_a_driver() {
    let dir = tempfile::tempdir().unwrap();
    let (code, said) = simulate(dir.path(), &["accept", "managed", "--out", "bundle"]);
    assert!(
        code == 3 && said.contains("of 7 required questions") && said.contains("(--driver)"),
        "{code}: {said}"
    );
}
