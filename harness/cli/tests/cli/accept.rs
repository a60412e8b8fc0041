//! Tests that `recoup accept` writes bundles, and that `recoup verify` detects changes to them.

use std::{fs, path::Path, process::Command};

use crate::{run_recoup, write_script};

pub const FILE: &str = r#"apiVersion: recoup/v1
kind: Acceptance
metadata: {name: small}
spec:
  product: {vendor: V, name: N, version: "1", type: distribution, website: w, documentation: d}
  target: clusters of three zones
  repeats: 2
  questions:
  - question: Does another scheduler take over?
    experiments: [scheduler/lease-expiry/kill]
  - question: Does the provider fail over etcd?
    experiments: [other/operation]
    needs: a driver
"#;

pub const OPERATION: &str = r#"apiVersion: recoup/v1
kind: Experiment
metadata: {name: other/operation}
spec:
  hypothesis: The API stays.
  profile: ha
  assertions: [{gap: {of: api/read/lb/reused, max: 5s}}]
  variants: [{name: default, steps: [{operation: {name: fail-over}}]}]
"#;

/// Applies `change` to a copy of the bundle, and returns the exit code and output of `recoup verify`.
fn verify_with(dir: &Path, change: impl FnOnce(&Path)) -> (i32, String) {
    let copy = dir.join("copy");
    fs::create_dir(&copy).unwrap();
    for file in fs::read_dir(dir.join("bundle")).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), copy.join(file.file_name())).unwrap();
    }
    change(&copy);
    let (code, out, err) = run_recoup(dir, &["verify", "copy"]);
    fs::remove_dir_all(copy).unwrap();
    (code, out + &err)
}

/// Replaces the first occurrence of a text in a file.
fn edit(file: &Path, from: &str, to: &str) {
    let text = fs::read_to_string(file).unwrap();
    assert!(text.contains(from), "{} has no {from}", file.display());
    fs::write(file, text.replacen(from, to, 1)).unwrap();
}

/// Like [`edit`], for the compressed record.
fn edit_record(bundle: &Path, from: &str, to: &str) {
    let record = bundle.join("events.jsonl.zst");
    fs::write(&record, zstd::decode_all(fs::File::open(&record).unwrap()).unwrap()).unwrap();
    edit(&record, from, to);
    fs::write(&record, zstd::encode_all(fs::File::open(&record).unwrap(), 0).unwrap()).unwrap();
}

/// Recomputes the checksums, as someone who tampers with a bundle would.
fn write_sums(bundle: &Path) {
    let script = "rm SHA256SUMS; sums=$(sha256sum *); echo \"$sums\" > SHA256SUMS";
    assert!(Command::new("sh").args(["-c", script]).current_dir(bundle).status().unwrap().success());
}

#[test]
fn a_bundle_verifies_and_any_change_to_it_is_reported() {
    let workspace = tempfile::tempdir().unwrap();
    let dir = workspace.path();
    fs::write(dir.join("x.yaml"), FILE.replace("  questions:", "  include: [o.yaml]\n  questions:")).unwrap();
    fs::write(dir.join("o.yaml"), OPERATION).unwrap();
    let accept = ["accept", "x.yaml", "--out", "bundle", "--cluster", "sim", "--seed", "1"];
    let (code, out, err) = run_recoup(dir, &accept);
    assert_eq!(code, 3, "{out}{err}");
    assert!(err.contains("x.yaml has no spec.product.contact"), "{err}");
    assert!(out.contains("\nyes            Does another scheduler take over?\n"), "{out}");
    let missing = "\nNOT TESTABLE   Does the provider fail over etcd? The experiment needs the vendor's driver (--driver).";
    assert!(out.contains(missing), "{out}");
    let readme = fs::read_to_string(dir.join("bundle/README.md")).unwrap();
    let row = "| Does another scheduler take over? | yes | scheduler/lease-expiry/kill PASS, the worst of 2 repetitions (on control-plane-1 and";
    for text in ["**SIMULATED: ", row, "clusters of three zones"] {
        assert!(readme.contains(text), "{readme}");
    }
    let (code, out, err) = run_recoup(dir, &["verify", "bundle"]);
    assert_eq!(code, 0, "{out}{err}");

    let named = |change: fn(&Path)| verify_with(dir, change);
    let problem = |text: &str| (1, format!("{text}\n"));
    assert_eq!(named(|dir| edit(&dir.join("report.html"), "yes", "YES")), problem("report.html was changed"));
    assert_eq!(
        named(|dir| fs::remove_file(dir.join("PRODUCT.yaml")).unwrap()),
        problem("PRODUCT.yaml is missing")
    );
    assert_eq!(named(|dir| fs::write(dir.join("more.txt"), "x").unwrap()), problem("more.txt was added"));
    assert_eq!(named(|dir| fs::create_dir(dir.join("more")).unwrap()), problem("more was added"));
    assert_eq!(
        named(|dir| fs::remove_file(dir.join("SHA256SUMS")).unwrap()),
        problem("SHA256SUMS is missing")
    );
    assert_eq!(
        named(|dir| fs::write(dir.join("events.jsonl.zst"), "x").unwrap()),
        problem("events.jsonl.zst was changed")
    );
}

#[test]
fn tampering_is_detected_from_the_record_despite_new_checksums() {
    let workspace = tempfile::tempdir().unwrap();
    let dir = workspace.path();
    let questions =
        FILE.split("  - question: Does the provider").next().unwrap().replace("repeats: 2", "repeats: 1");
    fs::write(dir.join("x.yaml"), questions).unwrap();
    let accept = ["accept", "x.yaml", "--out", "bundle", "--cluster", "sim", "--seed", "1"];
    let (code, out, err) = run_recoup(dir, &accept);
    assert_eq!(code, 0, "{out}{err}");
    let manipulated = |change: fn(&Path)| {
        verify_with(dir, |bundle| {
            change(bundle);
            write_sums(bundle);
        })
    };

    let answer = manipulated(|dir| edit(&dir.join("README.md"), "| yes |", "| NO |"));
    assert_eq!(answer, (1, "README.md does not match the record\n".to_owned()));
    let measurement = manipulated(|dir| edit(&dir.join("results.json"), "\"attempts\":", "\"attempts\":1"));
    assert_eq!(measurement, (1, "results.json does not match the record\n".to_owned()));
    let of_run =
        manipulated(|dir| edit(&dir.join("results.json"), "\"verdict\":\"pass\"", "\"verdict\":\"fail\""));
    assert_eq!(of_run, measurement);
    let verdict = manipulated(|dir| {
        let mut results: serde_json::Value =
            serde_json::from_slice(&fs::read(dir.join("results.json")).unwrap()).unwrap();
        results["experiments"][0]["verdict"] = "fail".into();
        fs::write(dir.join("results.json"), results.to_string()).unwrap();
    });
    let id = "scheduler/lease-expiry/kill";
    assert_eq!(verdict, (1, format!("results.json has {id}: FAIL, and the record gives {id}: PASS\n")));
    let removed = manipulated(|dir| fs::remove_file(dir.join("report.html")).unwrap());
    assert_eq!(removed, (1, "report.html is missing\n".to_owned()));
    let removed = manipulated(|dir| fs::remove_file(dir.join("events.jsonl.zst")).unwrap());
    assert_eq!(removed, (1, "events.jsonl.zst is missing\n".to_owned()));

    // Another version may have different rules and texts, so its bundle is not reported as tampered with.
    let (code, out) = manipulated(|dir| edit_record(dir, "\"recoup\":\"", "\"recoup\":\"9"));
    assert!(code == 3 && out.contains("README.md") && out.contains("use recoup 9"), "{code}: {out}");
    let (code, out) = manipulated(|dir| edit_record(dir, "\"format\":", "\"format\":99"));
    assert!(
        code == 6 && out.contains("help: use the version of recoup that wrote the record"),
        "{code}: {out}"
    );
}

#[test]
fn the_operations_of_a_driver_are_listed_before_any_experiment_runs() {
    let workspace = tempfile::tempdir().unwrap();
    let dir = workspace.path();
    fs::write(dir.join("o.yaml"), OPERATION).unwrap();
    write_script(dir, "other", r#"test "$1" = describe && echo restart"#);
    write_script(dir, "broken", "echo no credentials >&2; exit 3");
    let run = |driver| run_recoup(dir, &["run", "o.yaml", "--cluster", "sim", "--driver", driver]);
    let (code, _, err) = run("other");
    assert!(code == 3 && err.contains("the vendor's driver has no operation fail-over"), "{code} {err}");
    let runs = || fs::read_dir(dir.join("recoup-runs")).unwrap().count();
    let before = runs();
    let (code, _, err) = run("broken");
    assert!(code == 2 && err.contains("no credentials") && err.contains("`describe`"), "{code} {err}");
    assert_eq!(runs(), before);
}

#[test]
fn an_invalid_acceptance_file_is_rejected_with_the_error_location() {
    let workspace = tempfile::tempdir().unwrap();
    let dir = workspace.path();
    fs::write(dir.join("x.yaml"), FILE).unwrap();
    let accept = ["accept", "x.yaml", "--out", "bundle", "--cluster", "sim"];
    let (code, _, err) = run_recoup(dir, &accept);
    assert!(code == 2 && err.contains("x.yaml: there is no experiment \"other/operation\""), "{err}");
    fs::write(dir.join("x.yaml"), FILE.replace("vendor", "vender")).unwrap();
    let (code, _, err) = run_recoup(dir, &accept);
    assert!(code == 2 && err.contains("x.yaml:5") && err.contains("vender"), "{err}");
    let product =
        FILE.replace("documentation: d", "documentation: d, description: ' ', contact: example.com");
    fs::write(dir.join("x.yaml"), product).unwrap();
    let (code, _, err) = run_recoup(dir, &accept);
    let parts = ["x.yaml:5", "in one sentence", "must be an e-mail address"];
    assert!(code == 2 && parts.iter().all(|part| err.contains(part)), "{err}");
    let (code, _, err) = run_recoup(dir, &["accept", "selfmanaged", "--out", "bundle"]);
    assert!(code == 2 && err.contains("managed or self-managed"), "{err}");
    assert!(!dir.join("bundle").exists());
}

#[test]
fn a_cluster_without_faults_meets_the_slos_of_managed_offerings() {
    let workspace = tempfile::tempdir().unwrap();
    let suites = concat!(env!("CARGO_MANIFEST_DIR"), "/../../suites/acceptance/provider");
    let questions = format!(
        "  include: [{suites}/steady.yaml]\n  questions:\n  - question: A?\n    experiments: [provider/steady]\n  \
         - question: B?\n    experiments: [slo/pod-start]\n"
    );
    let product = FILE.split("  target:").next().unwrap();
    fs::write(workspace.path().join("x.yaml"), product.to_owned() + &questions).unwrap();
    let accept = ["accept", "x.yaml", "--out", "bundle", "--cluster", "sim", "--seed", "1"];
    let (code, out, err) = run_recoup(workspace.path(), &accept);
    assert!(code == 0 && out.contains("\nyes            A?\nyes            B?\n"), "{out}{err}");
}
