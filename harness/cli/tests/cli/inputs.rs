//! Tests the errors and warnings for invalid input, which recoup prints before it uses a cluster.

use std::{fs, process::Command};

use recoup_model::suite::API_VERSION;

const CRD: &str =
    "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: a.example.com}}";
const OPERATOR: &str = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: op}, spec: {template: {spec: {serviceAccountName: op}}}}";
/// This error shows that recoup accepted all input.
const NEEDS_CLUSTER: &str = "a check needs a real cluster";

fn output(files: &[(&str, &str)], line: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in files {
        fs::write(dir.path().join(name), text).unwrap();
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_recoup"));
    let output =
        command.args(line.split(' ')).current_dir(&dir).env("RECOUP_CLUSTER", "sim").output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

fn suite(setup: &str, step: &str) -> String {
    format!(
        "apiVersion: {API_VERSION}\nkind: Experiment\nmetadata: {{name: a/b}}\nspec:\n  hypothesis: h\n  profile: ha\n  \
         setup: [{setup}]\n  assertions: [noLostWrites]\n  variants:\n    - name: default\n      steps:\n        - {step}\n"
    )
}

#[test]
fn an_invalid_step_is_rejected_with_a_suggested_fix() {
    for (step, words) in [
        ("requests: {of: kubelet, answer: 429, match: {resource: deployment}}", "write `deployments`"),
        ("requests: {of: kubelet, answer: 429, match: {resource: '*'}}", "omit the field to match all"),
        ("requests: {of: kubelet, answer: 429, match: {subresource: Status}}", "write `status`"),
        ("requests: {of: kubelet, answer: 429, match: {verb: POST}}", "use the Kubernetes verb `create`"),
        ("requests: {of: kubelet, answer: '429'}", "rejected with 429"),
        ("requests: {of: kubelet, answer: 429, match: {resource: [pod, pods]}}", "write `pods`"),
        ("requests: {of: kubelet, answer: 429, match: {resource: [pod, node]}}", "write `nodes`"),
        ("requests: {of: kubelet, answer: 429, match: {resource: [pods, Node]}}", "a lower-case plural"),
        ("requests: {of: kubelet, watches: late}", "`late` needs a value"),
        ("requests: {of: local, kill: afterWrite}", "unless `setup` starts it as a `process`"),
        (
            "staticPod: {pod: etcd, on: controlPlanes, count: 99, for: 5s}",
            "needs 99 control plane nodes, but the cluster has 3",
        ),
    ] {
        let said = output(&[("s.yaml", &suite("", step))], "plan s.yaml");
        assert!(said.contains(words), "{step}: {said}");
    }
}

#[test]
fn a_suite_starts_no_process_without_consent() {
    for (process, words) in
        [("command: [sh]", "would run `sh`"), ("command: [sh], isAllowed: true", "unknown field")]
    {
        let text = suite(&format!("{{process: {{{process}}}}}"), "requests: {of: local, kill: afterWrite}");
        let said = output(&[("s.yaml", &text)], "run s.yaml");
        assert!(said.contains(words), "{said}");
    }
}

#[test]
fn the_process_of_a_check_must_exist_and_be_the_only_operator() {
    for (manifest, command, words) in [
        (CRD, "sh", NEEDS_CLUSTER),
        (CRD, "./bin/manager", "build it first"),
        (OPERATOR, "sh", "would hide its bugs"),
    ] {
        let said = output(&[("a.yaml", manifest)], &format!("check a.yaml -- {command}"));
        assert!(said.contains(words), "{said}");
    }
}

#[test]
fn recoup_files_among_the_manifests_are_ignored_and_a_misspelt_finding_gets_a_warning() {
    let application = format!(
        "apiVersion: {API_VERSION}\nkind: Application\nmetadata: {{name: a}}\nspec: {{setup: [apply: {{files: [.]}}], accepted: [outtage]}}"
    );
    let files = [("a.yaml", &*application), ("op.yaml", OPERATOR), ("s.yaml", &suite("", "wait: 1s"))];
    let said = output(&files, "check a.yaml");
    assert!(
        said.contains(NEEDS_CLUSTER) && said.contains("`outtage` under `accepted` is not a finding name"),
        "{said}"
    );
}

#[test]
fn a_check_without_a_cluster_announces_no_simulation() {
    let said = output(&[("op.yaml", OPERATOR)], "check op.yaml");
    assert!(said.contains(NEEDS_CLUSTER) && !said.contains("SIMULATED"), "{said}");
}
