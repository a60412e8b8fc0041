//! Tests how `recoup check` validates its input before it creates a cluster.

use std::fs;

use crate::{read, recoup, write_script};

const OPERATOR: &str = "\
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: shops.example.com}
spec:
  group: example.com
  names: {kind: Shop}
  versions:
    - {name: v1, served: true}
    - name: v2
      served: true
      storage: true
      schema: {openAPIV3Schema: {properties: {spec: {type: object, properties: {size: {type: integer}}}}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: operator}
spec:
  selector: {matchLabels: {app: operator}}
  template: {spec: {containers: [{name: main, image: 'operator:v1'}]}}
";

fn shop(version: &str, spec: &str) -> String {
    format!("apiVersion: example.com/{version}\nkind: Shop\nmetadata: {{name: sample}}\nspec: {{{spec}}}\n")
}

/// Runs `recoup check` in a minimal kubebuilder project plus `files`. Returns the exit code and all output.
fn check(files: &[(&str, &str)], args: &[&str]) -> (i32, String) {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in
        [("PROJECT", ""), ("config/default/kustomization.yaml", ""), ("operator.yaml", OPERATOR)]
            .iter()
            .chain(files)
    {
        let path = dir.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    write_script(
        dir.path(),
        "kubectl",
        "case $3 in *samples) echo \"accumulating resources from 'gone.yaml': no such file\" >&2; exit 1; esac; cat operator.yaml",
    );
    let path = format!("{}:/usr/bin:/bin", dir.path().display());
    let (code, out, err) =
        read(&recoup(dir.path(), &[&["check"], args].concat()).env("PATH", path).output().unwrap());
    (code, err + &out)
}

#[test]
fn an_example_replaces_an_invalid_sample() {
    let files =
        [("config/samples/a.yaml", &*shop("v2", "foo: bar")), ("examples/b.yaml", &shop("v2", "size: 1"))];
    let (code, out) = check(&files, &[".", "--dry-run"]);
    assert!(
        code == 0
            && out.contains("a.yaml: Shop.example.com/sample is invalid: its CRD has no field spec.foo"),
        "{out}"
    );
    assert!(out.contains("examples/b.yaml applied\n   Shop: sample"), "{out}");
}

#[test]
fn of_two_versions_of_a_sample_the_storage_version_is_used() {
    let files = [("config/samples/v1.yaml", &*shop("v1", "")), ("config/samples/v2.yaml", &shop("v2", ""))];
    let (_, out) = check(&files, &[".", "--dry-run"]);
    assert!(out.contains("2. ./config/samples/v2.yaml applied"), "{out}");
}

#[test]
fn a_namespace_of_the_manifests_is_created_once() {
    let manifests = format!("{OPERATOR}---\n{{apiVersion: v1, kind: Namespace, metadata: {{name: shop}}}}");
    let (_, out) = check(&[("a.yaml", &manifests)], &["a.yaml", "-n", "shop", "--dry-run"]);
    assert_eq!(out.matches("Namespace: shop").count(), 1, "{out}");
}

#[test]
fn input_that_cannot_be_installed_is_rejected_with_its_cause() {
    let twice = format!("{}---\n{}", shop("v2", "size: 1"), shop("v2", "size: 2"));
    for (text, cause) in [
        (shop("v3", ""), "a.yaml: Shop.example.com/sample is invalid: its CRD does not serve example.com/v3"),
        (twice, "a.yaml: Shop.example.com/sample has two different manifests"),
        (shop("v2", "").replace("name", "generateName"), "`generateName` is not supported"),
        (OPERATOR.replace("operator:v1", "${IMG}"), "--use-image '${IMG}=IMAGE'"),
    ] {
        let (code, out) = check(&[("a.yaml", &text)], &["operator.yaml", "a.yaml"]);
        assert!(code == 2 && out.contains(cause), "{out}");
    }
    let (code, out) = check(&[], &["."]);
    assert!(code == 2 && out.contains("to test the published image instead of your build"), "{out}");
}

#[test]
fn the_valid_files_of_a_broken_kustomization_are_the_samples() {
    let files =
        [("config/samples/a.yaml", &*shop("v2", "size: 1")), ("config/samples/kustomization.yaml", "")];
    let (code, out) = check(&files, &[".", "--dry-run"]);
    assert!(code == 0 && out.contains("gone.yaml") && out.contains("Shop: sample"), "{out}");
}

#[test]
fn a_repository_without_manifests_at_its_root_gets_candidates() {
    let files =
        [("r/pipeline.yaml", "stages: []"), ("r/charts/a/Chart.yaml", ""), ("r/deploy/all.yaml", OPERATOR)];
    let (code, out) = check(&files, &["r", "--dry-run"]);
    assert!(code == 2 && out.contains("r/charts/a, r/deploy") && !out.contains("pipeline"), "{out}");
}

#[test]
fn a_dry_run_names_the_application_and_a_missing_namespace() {
    let sample = shop("v2", "").replace("name: sample", "name: sample, namespace: office");
    let files = [("lamps/yaml/standalone/a.yaml", OPERATOR), ("b.yaml", &sample)];
    let (_, out) = check(&files, &["lamps/yaml/standalone", "b.yaml", "--dry-run"]);
    assert!(
        out.contains("A check of lamps") && out.contains("no manifest creates the namespace office"),
        "{out}"
    );
}

#[test]
fn only_a_make_target_that_exists_is_suggested() {
    let operator = OPERATOR.replace("name: main", "name: manager");
    for (makefile, suggests_make) in
        [("docker-build: test\n\tdocker build -t ${IMG} .", true), ("container:", false)]
    {
        let (_, out) = check(&[("operator.yaml", &operator), ("Makefile", makefile)], &[".", "--dry-run"]);
        assert_eq!(out.contains("make docker-build"), suggests_make, "{out}");
    }
}
