//! recoup runs a driver or uses a real cluster only if the command line allows it.

use std::{
    fs,
    path::Path,
    process::Stdio,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
};

use tempfile::TempDir;

use super::{
    accept::{FILE, OPERATION},
    api_server, make_old, read, recoup, run_recoup, write_script,
};

/// Creates a directory with a driver that logs its calls, a suite that uses the driver, and an acceptance
/// file that includes the suite.
fn workspace() -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let driver = r#"echo "$*" >>calls; case "$1" in describe) echo fail-over ;; evidence) exit 1 ;; esac"#;
    write_script(dir.path(), "the driver", driver);
    write_script(dir.path(), "other", driver);
    let suite = OPERATION.replace("name: fail-over", "name: fail-over, driver: ./the driver");
    fs::write(dir.path().join("o.yaml"), suite).unwrap();
    fs::write(dir.path().join("x.yaml"), FILE.replace("  questions:", "  include: [o.yaml]\n  questions:"))
        .unwrap();
    dir
}

fn calls(dir: &Path) -> String {
    fs::read_to_string(dir.join("calls")).unwrap_or_default()
}

#[test]
fn a_driver_without_consent_is_rejected_before_anything_runs() {
    let workspace = workspace();
    let dir = workspace.path();
    let questions = fs::read_to_string(dir.join("x.yaml")).unwrap();
    fs::write(dir.join("y.yaml"), questions.replace("  questions:", "  driver: other\n  questions:"))
        .unwrap();
    for args in [
        &["run", "o.yaml"][..],
        &["run", "o.yaml", "--driver", "other"],
        &["accept", "x.yaml", "--out", "bundle"],
        // This allows only the driver of the acceptance file.
        &["accept", "y.yaml", "--out", "bundle", "--allow-driver"],
    ] {
        let (code, _, err) = run_recoup(dir, &[args, &["--cluster", "sim"]].concat());
        assert!(code == 2 && err.contains("add --driver='./the driver'"), "{args:?}: {code}: {err}");
        assert!(calls(dir).is_empty() && !dir.join("recoup-runs").exists(), "{args:?}");
    }
    for args in [
        &["run", "o.yaml", "--driver=./the driver"][..],
        &["run", "o.yaml", "--allow-driver"],
        &["accept", "x.yaml", "--out", "bundle", "--allow-driver", "--repeat", "1"],
    ] {
        let (code, _, err) = run_recoup(dir, &[args, &["--cluster", "sim"]].concat());
        assert!(code != 2 && err.contains("other/operation"), "{args:?}: {code}: {err}");
    }
}

/// Writes an untrusted undo log of a killed run. Its only entry calls the driver with `command`.
fn write_untrusted_undo_log(dir: &Path, command: &str) {
    let run = dir.join("sent/dead");
    fs::create_dir_all(&run).unwrap();
    let undo = serde_json::json!({
        "do": "operate", "driver": "./the driver", "name": "fail-over", "command": command, "within": "5s",
    });
    let entry = serde_json::json!({"armed": {
        "id": 1, "provider": "existing", "cluster": "theirs", "node": "provider", "step": 1, "undo": undo,
    }});
    fs::write(run.join("ledger.jsonl"), format!("{entry}\n")).unwrap();
    make_old(&run.join("ledger.jsonl"));
}

#[test]
fn heal_runs_the_driver_of_an_undo_log_only_with_the_suggested_flag() {
    let workspace = workspace();
    let dir = workspace.path();
    write_untrusted_undo_log(dir, "undo");
    let (code, out, err) = run_recoup(dir, &["heal", "--runs", "sent"]);
    assert!(code == 8 && out.contains("does not allow the driver"), "{code}: {out}{err}");
    assert_eq!(run_recoup(dir, &["heal", "--runs", "sent", "--driver", "other"]).0, 8);
    assert_eq!(calls(dir), "");
    let again = shlex::split(err.split('`').nth(1).unwrap()).unwrap();
    let again: Vec<&str> = again[1..].iter().map(String::as_str).collect();
    let (code, out, err) = run_recoup(dir, &again);
    // Without Docker, the kind clusters are not checked.
    assert_eq!((code, &*calls(dir)), (3, "evidence fail-over\nundo fail-over\n"), "{out}{err}");

    write_untrusted_undo_log(dir, "inject");
    let (code, out, _) = run_recoup(dir, &again);
    assert!(code == 8 && !calls(dir).contains("inject"), "{code}: {out}");
}

#[test]
fn the_reaper_runs_a_driver_that_it_was_given() {
    let workspace = workspace();
    let dir = workspace.path();
    write_untrusted_undo_log(dir, "undo");
    let mut reaper = recoup(dir, &["reap", "sent/dead", "--driver", "gone", "--driver", "the driver"]);
    let (code, _, err) = read(&reaper.stdin(Stdio::null()).output().unwrap());
    assert!(code == 0 && calls(dir).contains("undo fail-over"), "{code}: {err}");
}

#[test]
fn the_simulation_is_rejected_together_with_a_real_cluster() {
    let workspace = workspace();
    let dir = workspace.path();
    let requested = Arc::new(AtomicBool::new(false));
    let noted = Arc::clone(&requested);
    let kubeconfig = api_server(move |_| {
        noted.store(true, SeqCst);
        ("403 Forbidden", "{}")
    });
    fs::write(dir.join("kubeconfig"), kubeconfig).unwrap();
    let real = ["--disrupt", "theirs", "--kubeconfig", "kubeconfig"];
    for command in [&["run", "slo"][..], &["accept", "managed", "--out", "bundle"]] {
        let args = [command, &real].concat();
        let by_option = recoup(dir, &args).args(["--cluster", "sim"]).output().unwrap();
        let by_variable = recoup(dir, &args).env("RECOUP_CLUSTER", "sim").output().unwrap();
        for (code, _, err) in [read(&by_option), read(&by_variable)] {
            assert!(code == 2 && err.contains("selects the simulation"), "{args:?}: {code}: {err}");
        }
    }
    assert!(!requested.load(SeqCst) && !dir.join("bundle").exists() && !dir.join("recoup-runs").exists());
}
