//! The availability table, and the sentence above it.

use recoup_model::{
    cluster::{
        function::ClusterFunction,
        risk::{Risk, RiskTrigger},
        topology::NodeRole,
    },
    result::{
        FaultWindow, ReasonKind, RunResult, Verdict,
        availability::{Applications, Clue, Missing, Origin},
        coverage::{Coverage, FunctionOutage, OutagePhase, RequestLoss, RiskResult, WorkloadOutage},
    },
    time::Span,
};

use crate::fixtures::*;

/// A run that took each control plane node and one worker away. The assertions in `failed` failed for the second node.
pub fn failover(failed: &[&str]) -> RunResult {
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
            for name in ClusterFunction::core()
                .flat_map(|function| ["available", "recovers"].map(|key| format!("{key} {}", function.key())))
                .filter(|name| name != "available rejoin")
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
    let run = &concluded(run.clone());
    for report in [
        recoup_report::brief(run),
        recoup_report::terminal(run),
        recoup_report::summary(run),
        recoup_report::html(run),
    ] {
        let report = Vec::from_iter(report.split_whitespace()).join(" ");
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
        &failover(&["available scheduler", "available heartbeats"]),
        &["Not highly available: the node heartbeat and scheduling depend on control-plane2."],
    );
    expect(
        &failover(&["recovers new-pods"]),
        &["Not highly available: pod startup does not recover when control-plane2 returns."],
    );
    let mut run = failover(&["recovers rejoin"]);
    expect(&run, &["Not highly available: control-plane2 loses etcd's data in a reboot."]);
    let mut power_cut = run.clone();
    power_cut.experiments[1].faults[0].key = "powerCut".into();
    expect(&power_cut, &["Not highly available: an etcd member loses its data in a power cut."]);
    run.experiments[1].assertions.last_mut().unwrap().measure = Some(measured(200.0));
    expect(&run, &["Not highly available: control-plane2 does not rejoin the cluster."]);
}

#[test]
fn a_failed_application_comes_first_only_if_the_control_plane_has_worked() {
    for (failed, first) in
        [(&[][..], "Deployment shop/web did not"), (&["available heartbeats"], "the node heartbeat depends")]
    {
        let mut run = concluded(failover(failed));
        let failed = vec!["Deployment shop/web".into()];
        run.availability[0].applications =
            Some(Applications { failed, inconclusive: false, tested_workers: 1, workers: 2 });
        let brief = Vec::from_iter(recoup_report::brief(&run).split_whitespace()).join(" ");
        assert!(brief.contains(&format!("Not highly available: {first}")), "{brief}");
        assert!(brief.contains("Deployment shop/web did not survive"), "{brief}");
    }
}

#[test]
fn the_longest_outage_is_named_after_its_column() {
    let mut run = failover(&[]);
    let after_return = run.experiments[0].assertions.iter_mut().find(|one| one.name == "recovers dns");
    after_return.unwrap().measure = Some(measured(34.2));
    let brief = recoup_report::brief(&run);
    assert!(brief.contains("34.2 s (dns, under rejoin)") && brief.contains("16.2 s (scheduler)"), "{brief}");
}

#[test]
fn a_hidden_control_plane_has_its_own_next_step() {
    for (missing, is_hidden) in [(Missing::ControlPlane, true), (Missing::Worker, false)] {
        let mut run = concluded(failover(&[]));
        run.verdict = Verdict::Inconclusive;
        run.availability[0].missing = vec![missing];
        let brief = Vec::from_iter(recoup_report::brief(&run).split_whitespace()).join(" ");
        assert_eq!(brief.contains("use the acceptance file `managed`"), is_hidden, "{brief}");
    }
}

#[test]
fn the_advice_fits_the_clue() {
    for (clue, cause, checks_address, checks_etcd) in [
        (Clue::ApiAddressFailed, "does not fail over", true, false),
        (Clue::ApiServersFailed, "loses its quorum", false, true),
        (Clue::ApiServersUnobserved, "the cause is unknown", true, true),
        (
            Clue::AddOnsDown { workloads: vec!["Deployment a/b".into()] },
            "Deployment a/b had no ready pod",
            false,
            false,
        ),
    ] {
        let mut run = concluded(failover(&["available api"]));
        let Origin::Function { clues, .. } = &mut run.availability[0].causes[0].origin else { panic!() };
        *clues = vec![clue];
        let brief = Vec::from_iter(recoup_report::brief(&run).split_whitespace()).join(" ");
        assert!(brief.contains(cause), "{brief}");
        assert_eq!(
            (brief.contains("virtual IP"), brief.contains("etcdctl")),
            (checks_address, checks_etcd),
            "{brief}"
        );
    }
}

#[test]
fn missing_heartbeats_point_at_the_kubeconfig_only_if_the_api_worked() {
    expect(&failover(&["available heartbeats"]), &["these kubelets probably reach it only through"]);
    for failed in [&["available heartbeats", "available api"][..], &["recovers heartbeats"]] {
        assert!(!recoup_report::summary(&failover(failed)).contains("kubelets"), "{failed:?}");
    }
}

#[test]
fn a_side_effect_or_a_busy_host_is_reported_as_what_it_is() {
    let mut run = failover(&[]);
    run.experiments[1].add(ReasonKind::LeaderMoves.of("").failed("side effect: etcd elected a leader"));
    expect(
        &run,
        &["no function failed, but failover/control-plane/2 failed (side effect: etcd elected a leader)."],
    );
    assert!(!recoup_report::summary(&concluded(run.clone())).contains("Not highly available"));
    run.experiments[1].conclude([ReasonKind::BusyMachine.of("").spoiled("the host was busy")]);
    expect(&run, &["not confirmed: the host was busy or too small, and there is no complete result"]);
    assert!(recoup_report::brief(&concluded(run)).contains("Next: The host was busy or too small."));
}

#[test]
fn a_missing_or_invalid_row_confirms_nothing() {
    let mut missing = failover(&[]);
    missing.experiments.remove(1);
    let mut invalid = failover(&[]);
    invalid.experiments[1].add(ReasonKind::NoEffect.of("stopNode").spoiled("the node kept running"));
    let mut untested = failover(&[]);
    untested.experiments[1].assertions.retain(|assertion| assertion.name != "available dns");
    expect(
        &invalid,
        &["High availability is not confirmed: there is no complete result for control-plane2."],
    );
    expect(&missing, &["Partly tested: ", "The selected experiments do not cover control-plane2."]);
    expect(&untested, &["Partly tested: ", "do not cover all functions without control-plane2."]);
}

#[test]
fn the_control_plane_alone_confirms_nothing() {
    let mut run = failover(&[]);
    run.experiments.pop();
    expect(&run, &["Partly tested: ", "do not cover a worker."]);
}

#[test]
fn isolated_nodes_and_a_protected_quorum_are_in_the_conclusion() {
    let mut run = failover(&[]);
    run.experiments[0].faults[0].key = "isolate".into();
    expect(&run, &["Highly available:", "Reboots were not tested."]);
    run.experiments = vec![bare("failover/control-plane/1", "h", Verdict::Pass, 0.0, 9.0)];
    run.experiments[0].add(ReasonKind::Quorum.of("").failed("etcd would lose its quorum"));
    expect(&run, &["Not highly available: etcd would lose its quorum."]);
}

#[test]
fn a_run_with_another_failure_is_not_called_highly_available() {
    let mut run = failover(&[]);
    run.experiments.push(bare("etcd/manifest-removed", "h", Verdict::Fail, 0.0, 9.0));
    expect(
        &run,
        &["not confirmed: 1 other experiment failed. Otherwise, no function depends on a single tested node"],
    );
    assert!(!recoup_report::summary(&concluded(run.clone())).contains("Highly available"));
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
    assert!(!recoup_report::summary(&concluded(run.clone())).contains("Not run"));
}

/// Adds a risk that was tested on its node if `tested`, and that a failure of DNS confirms if `confirmed`.
pub fn add_risk(
    run: &mut RunResult,
    evidence: &str,
    (tested, confirmed): (bool, bool),
    accepted: Option<&str>,
) {
    let nodes = run.experiments[1].faults[0].targets.clone();
    let risk = Risk {
        rule: "single-node".into(),
        object: "Deployment a/b".into(),
        trigger: RiskTrigger::NodeLoss(vec![ClusterFunction::Dns]),
        nodes: nodes.clone(),
        evidence: evidence.into(),
        fix: "Fix it".into(),
        accepted: accepted.map(str::to_owned),
        ..Risk::default()
    };
    let outage = FunctionOutage {
        experiment: run.experiments[1].id.clone(),
        function: ClusterFunction::Dns,
        phase: OutagePhase::DuringFault,
        duration: Span::seconds(60),
        recovered: false,
        tolerated: false,
    };
    let (tested_on, outages) =
        (if tested { nodes } else { Vec::new() }, Vec::from_iter(confirmed.then_some(outage)));
    RiskResult { tested_on, outages, ..RiskResult::untested(&risk, &fingerprint()) }.add_to(&mut run.risks);
}

#[test]
fn a_confirmed_risk_comes_first_is_printed_once_and_is_tied_to_its_cell() {
    let mut run = failover(&["available dns", "available scheduler"]);
    add_risk(&mut run, "Both DNS pods share a node", (true, true), None);
    expect(
        &run,
        &["Confirmed: DNS failed for at least 60 s without", "Scheduling failed without control-plane2."],
    );
    let run = concluded(run);
    let brief = recoup_report::brief(&run);
    assert!(brief.contains("[1]  Both DNS pods share a node. Fix it."), "{brief}");
    assert_eq!(brief.matches("Both DNS pods").count(), 1, "{brief}");
    let row = brief.lines().find(|line| line.starts_with("control-plane2 ")).unwrap();
    assert_eq!(
        Vec::from_iter(row.split_whitespace().filter(|cell| cell.starts_with("FAIL"))),
        ["FAIL[2]", "FAIL[1]"]
    );
    let junit = recoup_report::junit(&run).unwrap();
    assert!(
        junit.contains(r#"<failure message="risk, confirmed"#)
            && junit.contains("single-node Deployment a/b"),
        "{junit}"
    );
}

#[test]
fn only_a_cluster_whose_risks_are_refuted_or_accepted_is_highly_available() {
    for (state, accepted, text) in [
        ((true, false), None, "Highly available: no function"),
        ((false, false), None, "High availability is not confirmed: 1 risk of an outage was not tested."),
        ((false, false), Some("known"), "Highly available: no function"),
        ((true, true), Some("known"), "Highly available: apart from 1 accepted outage,"),
    ] {
        let mut run = failover(&[]);
        add_risk(&mut run, "e", state, accepted);
        expect(&run, &[text]);
    }
}

#[test]
fn a_function_that_fails_without_any_control_plane_node_is_named_once() {
    let mut run = failover(&["available dns"]);
    for number in [0, 2] {
        let (id, faults) = (run.experiments[number].id.clone(), run.experiments[number].faults.clone());
        run.experiments[number] = run.experiments[1].clone();
        (run.experiments[number].id, run.experiments[number].faults) = (id, faults);
    }
    expect(&run, &["Not highly available: DNS fails whichever control plane node is lost."]);
}

#[test]
fn the_applications_and_the_control_plane_have_separate_verdicts() {
    let with = |verdict: Verdict| {
        let mut run = failover(&[]);
        let result = run.experiments.last_mut().unwrap();
        let assertion = checked("recovers workloads", verdict, "detail", None);
        let failed = verdict == Verdict::Fail;
        failed.then(|| result.add(assertion.reason()));
        result.assertions.push(assertion);
        let outage = WorkloadOutage {
            object: "Deployment shop/cart".into(),
            missing: 1,
            why: Some("no image".into()),
            failed,
            ..WorkloadOutage::default()
        };
        let loss = RequestLoss {
            object: "Service shop/web".into(),
            workload: "Deployment shop/web".into(),
            from: at(10.0),
            phase: OutagePhase::DuringFault,
            duration: Span::seconds(50),
            percent: 57,
            forecast: None,
            failed: false,
        };
        run.coverage = vec![Coverage {
            experiment: result.id.clone(),
            workloads: Vec::from_iter(failed.then_some(outage)),
            requests: vec![loss],
            ..Coverage::default()
        }];
        run
    };
    let loss = "Service shop/web lost 57 % of its requests for 50 s without worker.";
    expect(&with(Verdict::Pass), &["Highly available:", loss]);
    expect(
        &with(Verdict::Fail),
        &[
            "Not highly available: Deployment shop/cart did not",
            "The control plane is highly available",
            "never got back 1 replica after worker returned. No image.",
            loss,
        ],
    );
    expect(
        &with(Verdict::Inconclusive),
        &["High availability is not confirmed: the result for the applications"],
    );
    let mut starved = with(Verdict::Inconclusive);
    assert!(recoup_report::summary(&concluded(starved.clone())).contains(loss));
    let busy = ReasonKind::BusyMachine.of("").spoiled("the host was busy");
    starved.experiments.last_mut().unwrap().conclude([busy]);
    assert!(!recoup_report::summary(&concluded(starved)).contains(loss));
}
