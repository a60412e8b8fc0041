//! The availability table, and the sentence above it.

use recoup_model::{
    cluster::{function::ClusterFunction, topology::NodeRole},
    result::{FaultWindow, ReasonKind, RunResult, Verdict},
};

use crate::fixtures::*;

/// A run that took each control plane node and one worker away. The assertions in `failed` failed for the second node.
fn failover(failed: &[&str]) -> RunResult {
    let cluster = fingerprint();
    let results = (1..)
        .zip(cluster.with_role(NodeRole::ControlPlane).chain(cluster.with_role(NodeRole::Worker).take(1)))
        .map(|(number, node)| {
            let mut result = bare(&format!("failover/control-plane/{number}"), "h", Verdict::Pass, 0.0, 99.0);
            result.faults = vec![FaultWindow {
                step: 1,
                key: "stopNode".into(),
                description: "off".into(),
                targets: vec![node.name.clone()],
                from: at(10.0),
                to: Some(at(70.0)),
                evidence: Vec::new(),
            }];
            for name in ClusterFunction::ALL
                .iter()
                .flat_map(|function| ["available", "recovers"].map(|key| format!("{key} {}", function.key())))
            {
                let verdict =
                    if number == 2 && failed.contains(&&*name) { Verdict::Fail } else { Verdict::Pass };
                let assertion = checked(
                    &name,
                    verdict,
                    "detail",
                    (name == "available scheduler").then(|| measured(16.2)),
                );
                if verdict == Verdict::Fail {
                    result.add(assertion.reason());
                }
                result.assertions.push(assertion);
            }
            result
        });
    run(results.collect())
}

#[track_caller]
fn expect(run: &RunResult, texts: &[&str]) {
    for report in [
        recoup_report::brief(run),
        recoup_report::terminal(run),
        recoup_report::summary(run),
        recoup_report::html(run),
    ] {
        let report = report.replace('\n', " ");
        assert!(texts.iter().all(|text| report.contains(text)), "{texts:?}\n{report}");
    }
}

#[test]
fn every_report_names_the_functions_that_depend_on_a_node() {
    expect(&failover(&[]), &["Highly available:", "17 s"]);
    expect(
        &failover(&["available dns", "available service-routing"]),
        &["Not highly available: Service routing and DNS depend on control-plane2."],
    );
    expect(
        &failover(&["recovers new-pods"]),
        &["Not highly available: pod startup does not recover when control-plane2 returns."],
    );
    expect(
        &failover(&["recovers rejoin"]),
        &["Not highly available: control-plane2 does not rejoin the cluster."],
    );
}

#[test]
fn a_side_effect_or_a_busy_host_is_reported_as_what_it_is() {
    let mut run = failover(&[]);
    run.experiments[1].add(
        ReasonKind::LeaderMoves.of("").failed("side effect: etcd elected a leader; no fault explains it"),
    );
    expect(
        &run,
        &["no function failed, but failover/control-plane/2 failed (side effect: etcd elected a leader)."],
    );
    assert!(!recoup_report::summary(&run).contains("Not highly available"));
    run.experiments[1].conclude([ReasonKind::BusyMachine.of("").spoiled("the host was busy")]);
    expect(&run, &["not confirmed: the host was busy or too small, and there is no complete result"]);
    assert!(recoup_report::brief(&run).contains("Next: The host was busy or too small."));
}

#[test]
fn a_missing_or_invalid_row_confirms_nothing() {
    let mut missing = failover(&[]);
    missing.experiments.remove(1);
    let mut invalid = failover(&[]);
    invalid.experiments[1].add(ReasonKind::NoEffect.of("stopNode").spoiled("the node kept running"));
    let mut untested = failover(&[]);
    untested.experiments[1].assertions.retain(|assertion| assertion.name != "available dns");
    for run in [missing, invalid, untested] {
        expect(
            &run,
            &["High availability is not confirmed: there is no complete result for control-plane2."],
        );
    }
}

#[test]
fn the_control_plane_alone_confirms_nothing() {
    let mut run = failover(&[]);
    run.experiments.pop();
    expect(&run, &["there is no complete result for a worker."]);
}

#[test]
fn isolated_nodes_and_a_protected_quorum_are_in_the_conclusion() {
    let mut run = failover(&[]);
    run.experiments[0].faults[0].key = "isolate".into();
    expect(&run, &["Highly available:", "Reboots were not tested."]);
    run.experiments = vec![bare("failover/control-plane/1", "h", Verdict::Pass, 0.0, 9.0)];
    run.experiments[0]
        .add(ReasonKind::Quorum.of("").failed("etcd would lose its quorum; that is the result"));
    expect(&run, &["Not highly available: etcd would lose its quorum."]);
}

#[test]
fn a_run_with_another_failure_is_not_called_highly_available() {
    let mut run = failover(&[]);
    run.experiments.push(bare("etcd/manifest-removed", "h", Verdict::Fail, 0.0, 9.0));
    expect(&run, &["1 other experiment failed, but no function depends on a single tested node"]);
    assert!(!recoup_report::summary(&run).contains("Highly available"));
}

#[test]
fn a_merged_run_has_a_separate_conclusion_for_each_version() {
    let mut run = failover(&[]);
    let mut cluster = fingerprint();
    cluster.instance = "other".into();
    cluster.kubernetes = "v1.99.0".into();
    let mut refused = bare("failover/control-plane/1", "h", Verdict::Pass, 0.0, 9.0);
    refused.instance = cluster.instance.clone();
    refused.add(ReasonKind::Quorum.of("").failed("etcd would lose its quorum"));
    run.clusters.push(cluster);
    run.experiments.push(refused);
    expect(&run, &["): Highly available:", "(v1.99.0): Not highly available: etcd would lose its quorum."]);
    assert!(!recoup_report::summary(&run).contains("Not run"));
}
