//! Every input has a secret that begins with `MARK`. No output may have one.

use std::{fs, path::Path};

use serde_json::json;

use crate::{
    harm::{STOP, command, database, output, suite, workspace},
    mock_cluster::{MockCluster, object},
    write_script,
};

/// The text of all files below `dir`.
fn contents(dir: &Path) -> String {
    let read = |path: &Path| match fs::read(path) {
        Ok(bytes) => String::from_utf8_lossy(&zstd::decode_all(&bytes[..]).unwrap_or(bytes)).into_owned(),
        Err(_) => contents(path),
    };
    fs::read_dir(dir).unwrap().map(|entry| read(&entry.unwrap().path())).collect()
}

#[track_caller]
fn assert_absent(text: &str, words: &[&str]) {
    // `TUFSS` is how `MARK` begins in base64.
    for word in words.iter().chain(&["MARK", "TUFSS"]) {
        let place = text.find(word).map(|at| {
            &text[text.floor_char_boundary(at.saturating_sub(200))..text.floor_char_boundary(at + 60)]
        });
        assert_eq!(place, None, "{word}");
    }
}

#[test]
fn a_bundle_has_neither_secrets_nor_private_names_and_verifies() {
    let stored = object("Secret", "acmebank", "stored", json!({"data": {"key": "TUFSSy1zdG9yZWQ="}}));
    let cluster = MockCluster::start(&[
        object("Namespace", "", "acmebank", json!({})),
        database("payroll", "vm-1"),
        stored,
    ]);
    let workspace = workspace(&cluster);
    let dir = workspace.path();
    let write = |name: &str, text: &str| fs::write(dir.join(name), text).unwrap();
    write(
        "file.yaml",
        "{apiVersion: v1, kind: Secret, metadata: {name: file, namespace: acmebank}, stringData: {dsn: MARK-file}}",
    );
    let more = format!(
        "  setup:\n  - apply: {{objects: [{{apiVersion: v1, kind: Secret, metadata: {{name: db, namespace: acmebank}}, stringData: {{key: MARK-inline}}}}]}}\n  \
         - apply: {{files: [file.yaml]}}\n  \
         streams:\n    web: {{http: {{url: '{}/healthz?sig=MARK-query', headers: {{X-Key: MARK-header, X-Other: {{env: OTHER}}}}}}}}\n",
        cluster.url()
    );
    let steps = "{patch: {object: acmebank/secret/db, with: {stringData: {key: MARK-patch}}, for: 1s}}, {delete: {object: acmebank/secret/stored, for: 1s}}";
    write("objects.yaml", &(suite("objects", steps).replace("api/read/lb/reused", "web") + &more));
    write("stop.yaml", &suite("stop", STOP));
    let product = "{vendor: v, name: n, version: v1, type: distribution, website: w, documentation: d}";
    write(
        "questions.yaml",
        &format!(
            "apiVersion: recoup/v1\nkind: Acceptance\nmetadata: {{name: x}}\nspec:\n  product: {product}\n  repeats: 1\n  \
             include: [objects.yaml, stop.yaml]\n  questions: [{{question: Does it work, experiments: [mine]}}]\n"
        ),
    );
    write_script(
        dir,
        "chatty",
        r#"[ "$1" = describe ] || { echo MARK-stdout; echo MARK-stderr >&2; }; exec ./driver "$@""#,
    );
    let mut accept =
        command(dir, "accept questions.yaml --disrupt prod --driver ./chatty --allow-node-loss --out bundle");
    let (code, text) = output(accept.env("OTHER", "MARK-variable").env("CLOUD_TOKEN", "MARK-environment"));
    assert_eq!(code, 0, "{text}");
    assert_absent(&text, &[]);
    let run = contents(&dir.join("recoup-runs"));
    assert!(run.contains("acmebank/payroll") && run.contains("vm-2"));
    assert_absent(&run, &[]);
    let bundle = contents(&dir.join("bundle"));
    assert_absent(&bundle, &["acmebank", "payroll", "vm-1", "vm-2"]);
    assert!(bundle.contains("worker-2") && bundle.contains("StatefulSet namespace-1/object-"));
    let (code, text) = output(&mut command(dir, "verify bundle"));
    assert_eq!(code, 0, "{text}");
    let (code, text) = output(&mut command(dir, "plan objects.yaml --disrupt prod --output json"));
    assert_eq!(code, 0, "{text}");
    assert_absent(&text, &[]);
}

#[test]
fn the_output_and_the_arguments_of_an_observed_command_stay_out_of_the_run() {
    let cluster = MockCluster::start(&[]);
    let workspace = workspace(&cluster);
    let dir = workspace.path();
    write_script(dir, "upgrade", r#"echo "join MARK-output $PLAIN"; echo MARK-error >&2"#);
    let (code, text) =
        output(command(dir, "observe -- ./upgrade --password MARK-argument").env("PLAIN", "MARK-variable"));
    assert!(code == 0 && text.contains("join MARK-output"), "{code}: {text}");
    assert_absent(&contents(&dir.join("recoup-runs")), &[]);
}

#[test]
fn an_error_does_not_quote_a_secret() {
    let cluster = MockCluster::start(&[]);
    let workspace = workspace(&cluster);
    let dir = workspace.path();
    let setup =
        "  setup: [{apply: {objects: [{kind: Secret, stringData: {key: MARK-inline}}], unknown: 1}}]\n";
    let values =
        "  setup: [{apply: {helm: {chart: ./none, values: {auth: {password: MARK-helm}}, unknown: 1}}}]\n";
    let driver = "apiVersion: recoup/v1\nkind: PowerDriver\nagent: ./driver\nnodes: {vm-1: {password: MARK-driver, plug: 1}}\n";
    for (name, text, line) in [
        ("bad.yaml", suite("bad", STOP) + setup, "run bad.yaml --disrupt prod"),
        ("bad.yaml", suite("bad", STOP) + values, "run bad.yaml --disrupt prod"),
        ("power.yaml", driver.to_owned(), "run stop.yaml --disrupt prod --driver power.yaml"),
        (
            "config",
            "users:\n- user:\n    token: MARK-token\n\tname: u\n".to_owned(),
            "run stop.yaml --disrupt prod",
        ),
    ] {
        fs::write(dir.join(name), text).unwrap();
        let (code, text) = output(&mut command(dir, line));
        assert_ne!(code, 0, "{text}");
        assert_absent(&text, &[]);
    }
}
