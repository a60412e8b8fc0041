//! A user's kind configuration in place of a profile.

use super::*;

/// Creates a directory with `my/kind.yaml`, which has these fields, and `my/suite.yaml`, which uses it.
fn project(fields: &str) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("my")).unwrap();
    let config = format!("kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n{fields}\n");
    fs::write(dir.path().join("my/kind.yaml"), config).unwrap();
    let suite =
        include_str!("../../../../suites/workload/kill.yaml").replace("profile: ha", "profile: kind.yaml");
    fs::write(dir.path().join("my/suite.yaml"), suite).unwrap();
    dir
}

#[test]
fn built_in_experiments_run_on_its_nodes_or_are_skipped_with_the_reason() {
    let dir = project("name: mine\nnodes: [{role: worker}, {role: control-plane}]");
    let mut command = recoup(dir.path(), &["run", "--cluster", "sim", "--smoke"]);
    let (code, out, err) = read(&command.env("RECOUP_KIND_CONFIG", "my/kind.yaml").output().unwrap());
    assert_eq!(code, 3, "{out}{err}");
    assert!(out.contains("The experiment needs 3 control plane nodes, but the cluster has 1"), "{out}");
    let results = fs::read(only_run(dir.path()).join("results.json")).unwrap();
    let cluster = &serde_json::from_slice::<serde_json::Value>(&results).unwrap()["clusters"][0];
    assert_eq!(cluster["profile"], "./my/kind.yaml");
    assert_eq!(cluster["nodes"][1]["name"], "mine-worker");
}

#[test]
fn the_simulation_skips_experiments_with_a_feature_gate() {
    let dir = project("featureGates: {A: true}\nnodes: [{}, {role: worker}]");
    let (code, out, err) = run_recoup(dir.path(), &["run", "--cluster", "sim", "my/suite.yaml"]);
    assert_eq!(code, 3, "{out}{err}");
    assert!(out.contains("the simulation does not support featureGates in ./my/kind.yaml"), "{out}");
}

#[test]
fn every_command_names_the_line_of_a_mistake_before_it_looks_for_docker() {
    let dir = project("nodes:\n- role: master");
    for command in [
        "run my/suite.yaml",
        "run --kind-config my/kind.yaml",
        "plan --kind-config my/kind.yaml",
        "accept self-managed --out bundle --kind-config my/kind.yaml",
        "cluster up ./my/kind.yaml",
        "cluster up --kind-config my/kind.yaml",
        "doctor --kind-config my/kind.yaml",
    ] {
        let (code, _, err) = run_recoup(dir.path(), &command.split(' ').collect::<Vec<_>>());
        assert!(code == 2 && err.contains("error: ./my/kind.yaml:4:"), "{command}: {code} {err}");
    }
}

#[test]
fn a_suite_mounts_nothing_unless_the_command_line_allows_it() {
    let dir =
        project("nodes: [{}, {role: worker, extraMounts: [{hostPath: /srv/data, containerPath: /data}]}]");
    let run = |more: &[&str]| {
        run_recoup(dir.path(), &[&["run", "--cluster", "kind", "my/suite.yaml"], more].concat())
    };
    let (code, _, err) = run(&[]);
    assert!(code == 2 && err.contains("mounts /srv/data") && err.contains("--allow-host-access"), "{err}");
    for allowed in [&["--allow-host-access"][..], &["--kind-config", "my/kind.yaml"]] {
        assert_eq!(run(allowed).0, 4, "recoup must get as far as connecting to Docker: {allowed:?}");
    }
}

#[test]
fn two_configurations_cannot_share_a_name() {
    let dir = project("name: recoup-ha\nnodes: [{}, {role: worker}]");
    let (code, _, err) =
        run_recoup(dir.path(), &["run", "--cluster", "sim", "etcd/leader-loss", "my/suite.yaml"]);
    assert!(code == 2 && err.contains("`name: recoup-ha` selects one cluster"), "{err}");
}

#[test]
fn a_plan_shows_added_nodes_and_the_application() {
    let dir = project("nodes: [{}]");
    let app = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/web-app/app.yaml");
    let plan = |more: &[&str]| {
        run_recoup(
            dir.path(),
            &[&["plan", "etcd/leader-loss/kill", "--kind-config", "my/kind.yaml"], more].concat(),
        )
        .1
    };
    let small = plan(&[]);
    let large = plan(&["--add-nodes", "--app", app]);
    assert!(small.contains("SKIPPED") && small.contains("--add-nodes"), "{small}");
    assert!(large.contains("3 control plane nodes, 1 worker") && !large.contains("SKIPPED"), "{large}");
    assert!(large.contains("no outage of shop is longer than 1 s"), "{large}");
}

#[test]
fn the_plan_reports_the_risks_of_the_configuration_and_strict_fails_until_they_are_accepted() {
    let dir = project(
        "networking: {disableDefaultCNI: true}\nnodes: [{role: control-plane}, {role: control-plane}, {role: worker}]\n\
         kubeadmConfigPatches: ['{kind: ClusterConfiguration, etcd: {local: {dataDir: /tmp/etcd}}}']",
    );
    let plan = |more: &[&str]| {
        run_recoup(dir.path(), &[&["plan", "failover", "--kind-config", "my/kind.yaml"], more].concat())
    };
    let (code, out, err) = plan(&[]);
    assert_eq!(code, 0, "{err}");
    for expected in
        ["Rule etcd-quorum, object \"etcd\"", "keeps its data in /tmp/etcd", "--setup", "not inspected"]
    {
        assert!(
            out.find(expected).is_some_and(|at| Some(at) < out.find("hypothesis  ")),
            "{expected}\n{out}"
        );
    }
    let mut file = "apiVersion: recoup/v1\nkind: AcceptedRisks\nrisks:\n".to_owned();
    for (rule, code) in [("etcd-quorum", 1), ("volatile-storage", 0), ("volatile", 2)] {
        file += &format!("  - {{rule: {rule}, object: etcd, reason: a test cluster}}\n");
        fs::write(dir.path().join("risks.yaml"), &file).unwrap();
        assert_eq!(plan(&["--strict", "--accept-risks", "risks.yaml"]).0, code, "{rule}");
    }
}
