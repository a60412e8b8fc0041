//! Risks as hypotheses, accepted outages, add-ons, workloads, and functions that were already broken.

use recoup_model::{
    action::NodeAction,
    cluster::{
        discovery::{FunctionGap, GapState},
        function::ClusterFunction::{self, *},
        observation::Observed,
        risk::{Risk, RiskTrigger},
    },
    probes::offering_stream,
    record::event::{Event, Stage},
    result::{
        Verdict,
        coverage::{Coverage, RiskResult, RiskStatus},
    },
    snapshot::ETCD_DATA,
    suite::Assertion,
};

use super::{
    availability::{UNDO, asserting},
    common::*,
};

const METRICS: &str = "Deployment kube-system/metrics";

fn risk(rule: &str, trigger: RiskTrigger, nodes: &[&str]) -> Risk {
    let nodes = nodes.iter().map(ToString::to_string).collect();
    Risk { rule: rule.into(), object: "o".into(), evidence: rule.into(), trigger, nodes, ..Risk::default() }
}

pub(super) fn loss(rule: &str, function: ClusterFunction) -> Risk {
    risk(rule, RiskTrigger::NodeLoss(vec![function]), &["cp2"])
}

pub(super) fn covered(scenario: &Scenario) -> (Coverage, Vec<RiskResult>) {
    let live = scenario.live(f64::MAX);
    live.coverage(&live.result(), &cluster()).unwrap_or_default()
}

/// The status of each risk whose event has happened.
pub(super) fn statuses(scenario: &Scenario) -> Vec<String> {
    let mut all = Vec::from_iter(
        covered(scenario).1.iter().map(|result| format!("{} {}", result.risk.rule, result.status)),
    );
    all.sort();
    all
}

/// An experiment with add-ons whose ready pods are on these nodes.
fn with_add_ons(add_ons: &[(&str, &'static [&'static str])]) -> Scenario {
    let mut scenario = asserting("available: {of: [add-ons], within: 20s}");
    for &(object, nodes) in add_ons {
        let stream = offering_stream(AddOns, object.into());
        let ready = move || Observed::ReadyOn(nodes.iter().map(ToString::to_string).collect());
        scenario = scenario.responding(&stream.name, move |_, _, _| Ok(ready()));
        scenario.plan.streams.push(stream);
    }
    scenario
}

#[test]
fn a_risk_is_confirmed_or_refuted_only_if_its_event_happened_and_its_function_was_measured() {
    let mut scenario =
        asserting("available: {of: [dns, scheduler], within: 20s}").down("health/dns", FAULT, UNDO);
    scenario.plan.risks = vec![
        loss("failed", Dns),
        loss("worked", Scheduler),
        loss("unmeasured", Volumes),
        risk("half", RiskTrigger::NodeLoss(vec![Scheduler]), &["cp1", "cp2"]),
        risk("zone", RiskTrigger::ZoneLoss, &["cp1", "cp2"]),
        risk("crash", RiskTrigger::Crash("containerd".into()), &["cp2"]),
    ];
    assert_eq!(
        statuses(&scenario),
        ["failed confirmed", "half not tested", "unmeasured not tested", "worked not confirmed"]
    );
    let half = covered(&scenario).1.into_iter().find(|result| result.risk.rule == "half").unwrap();
    assert_eq!(half.why_untested(), "no experiment has tested the loss of cp1");
}

#[test]
fn an_invalid_experiment_neither_confirms_nor_refutes() {
    let mut scenario =
        asserting("available: {of: [dns, scheduler], within: 20s}").down("health/dns", FAULT, UNDO);
    scenario.plan.risks = vec![loss("failed", Dns), loss("worked", Scheduler)];
    scenario.effective = false;
    assert_eq!(statuses(&scenario), ["failed not tested", "worked not tested"]);
}

#[test]
fn the_risk_of_a_standby_is_tested_only_if_that_standby_takes_over() {
    let mut scenario = asserting("available: {of: [scheduler], within: 20s}")
        .leads(|t| if t < 25.0 { "cp2_a" } else { "cp3_a" });
    let standby = |node| Risk {
        functions: vec![Scheduler],
        ..risk(node, RiskTrigger::Takeover("kube-scheduler".into()), &[node])
    };
    scenario.plan.risks = vec![standby("cp1"), standby("cp3")];
    assert_eq!(statuses(&scenario), ["cp3 not confirmed"]);
    assert_eq!(statuses(&scenario.down("health/scheduler", 25.0, 999.0)), ["cp3 confirmed"]);
}

#[test]
fn the_risk_of_a_boot_explains_only_failures_on_its_own_node() {
    let failing = |stream| {
        let mut scenario = asserting("recovers: {of: [heartbeats], within: 20s}").down(stream, UNDO, 999.0);
        scenario.plan.risks =
            vec![Risk { functions: vec![Heartbeats], ..risk("boot", RiskTrigger::Boot, &["cp2"]) }];
        covered(&scenario).1[0].status
    };
    assert_eq!(failing("health/heartbeats/cp2"), RiskStatus::Confirmed);
    assert_eq!(failing("health/heartbeats/w1"), RiskStatus::NotTested);
}

#[test]
fn an_add_on_is_down_while_the_only_node_of_its_pods_is_off() {
    assert_eq!(with_add_ons(&[(METRICS, &["cp2", "cp3"])]).judged().verdict, Verdict::Pass);
    assert_eq!(with_add_ons(&[(METRICS, &["cp3"])]).judged().verdict, Verdict::Pass);
    let result = with_add_ons(&[(METRICS, &["cp2"])]).judged();
    assert_eq!(result.verdict, Verdict::Fail);
    assert!(
        result.reason_texts()[0].contains("kube-system/metrics has ready pods only on cp2"),
        "{:?}",
        result.reason_texts()
    );
}

#[test]
fn an_accepted_risk_excuses_only_the_outage_that_it_predicts() {
    let accepted =
        Risk { affects: vec![METRICS.into()], accepted: Some("r".into()), ..loss("accepted", AddOns) };
    let mut scenario = with_add_ons(&[(METRICS, &["cp2"])]);
    scenario.plan.risks = vec![accepted.clone()];
    assert_eq!(
        (scenario.judged().verdict, statuses(&scenario)),
        (Verdict::Pass, vec!["accepted confirmed".to_owned()])
    );

    let mut scenario = with_add_ons(&[(METRICS, &["cp2"]), ("Deployment kube-system/other", &["cp2"])]);
    scenario.plan.risks = vec![accepted.clone()];
    let result = scenario.judged();
    assert_eq!((result.verdict, result.cures.len()), (Verdict::Fail, 0));

    let mut scenario = asserting("recovers: {of: [dns], within: 20s}").down("health/dns", FAULT, 999.0);
    scenario.plan.risks = vec![Risk { trigger: RiskTrigger::NodeLoss(vec![Dns]), ..accepted }];
    assert_eq!(scenario.judged().verdict, Verdict::Fail, "the function must still recover");
}

#[test]
fn what_was_already_broken_is_not_blamed_on_the_fault_and_a_required_function_does_not_pass() {
    let judged = |function: ClusterFunction, subject: Option<&str>, stream: &str| {
        let lines =
            "available: {of: [dns], within: 20s}}, {available: {of: [volumes], within: 20s, optional: true}";
        let mut scenario = asserting(lines);
        scenario.plan.streams.retain(|own| own.name != stream);
        let subject = subject.map(str::to_owned);
        scenario.plan.discovery.gaps =
            vec![FunctionGap { function, subject, state: GapState::Broken, why: "no".into() }];
        scenario.judged()
    };
    assert_eq!(judged(Volumes, None, "health/volumes").verdict, Verdict::Pass);
    let result = judged(Dns, Some("w1"), "health/dns/w1");
    assert_eq!(result.verdict, Verdict::Inconclusive);
    assert_eq!(result.reason_texts(), ["DNS on w1 was already broken before the fault: no"]);
}

#[test]
fn a_brief_reboot_does_not_refute_the_risk_of_losing_the_node() {
    let mut scenario = asserting("available: {of: [dns], within: 20s}");
    scenario.plan.risks = vec![loss("loss", Dns)];
    assert_eq!(statuses(&scenario), ["loss not confirmed"]);
    let Assertion::Available(settings) = &mut scenario.plan.assertions[0] else { panic!() };
    settings.after_step = Some(1);
    assert_eq!(statuses(&scenario), [""; 0]);
}

#[test]
fn a_risk_explains_indirect_consequences_and_a_network_plugin_that_cannot_start() {
    let explained = |assertion: &str, trigger, from, to| {
        let mut scenario =
            asserting(&format!("{assertion}: {{of: [in-cluster-api, pod-network, dns], within: 20s}}"));
        for function in ["in-cluster-api", "pod-network", "dns"] {
            scenario = scenario.down(&format!("health/{function}/w1"), from, to);
        }
        scenario.plan.risks = vec![Risk { functions: vec![InClusterApi], ..risk("r", trigger, &["cp2"]) }];
        Vec::from_iter(covered(&scenario).1[0].outages.iter().map(|outage| outage.function))
    };
    let restart = RiskTrigger::Restart("kube-apiserver".into());
    assert_eq!(explained("recovers", restart, UNDO, 999.0), [InClusterApi, Dns, PodNetwork]);
    // No node has booted yet, so the network has failed for a reason of its own.
    let loss = RiskTrigger::NodeLoss(vec![InClusterApi]);
    assert_eq!(explained("available", loss, FAULT, UNDO), [InClusterApi]);
}

#[test]
fn an_etcd_member_that_a_reboot_empties_fails_even_if_it_is_filled_again() {
    let rebooted = |before: &[u32], after: &[u32]| {
        let mut scenario = asserting("recovers: {of: [rejoin], within: 30s}");
        for (at, stage, times) in [(0.0, Stage::Before, before), (120.0, Stage::After, after)] {
            let lines = times.iter().map(|time| format!("{ETCD_DATA}/tmp/wal, created at {time}")).collect();
            scenario = scenario.and(at, Event::SnapshotTaken { stage, node: "cp2".into(), lines });
        }
        scenario.plan.risks = vec![risk("volatile", RiskTrigger::Boot, &["cp2"])];
        let (node, action, report) = ("cp2".into(), NodeAction::StopNode.into(), Box::default());
        scenario.and(
            FAULT + 0.1,
            Event::Injected { step: 1, node, action, began: at(FAULT), ended: at(FAULT + 0.1), report },
        )
    };
    for (before, after) in [(&[1][..], &[1][..]), (&[1, 2], &[1]), (&[], &[2])] {
        assert_eq!(rebooted(before, after).judged().verdict, Verdict::Pass, "{before:?} {after:?}");
    }
    let mut emptied = rebooted(&[1], &[2]);
    let result = emptied.judged();
    assert_eq!((result.verdict, statuses(&emptied)), (Verdict::Fail, vec!["volatile confirmed".to_owned()]));
    assert!(
        result.reason_texts()[0].contains("etcd on cp2 started without its data"),
        "{:?}",
        result.reason_texts()
    );
    emptied.plan.risks[0].accepted = Some("r".into());
    assert_eq!(
        (emptied.judged().verdict, statuses(&emptied)),
        (Verdict::Pass, vec!["volatile confirmed".to_owned()])
    );
}

#[test]
fn a_node_without_heartbeats_cannot_rejoin() {
    let explained = |node: &str| {
        let mut scenario = asserting("recovers: {of: [heartbeats, rejoin], within: 20s}")
            .down(&format!("health/heartbeats/{node}"), UNDO, 999.0)
            .down("health/rejoin/cp2", UNDO, 999.0);
        let restart = risk("r", RiskTrigger::Restart("kube-apiserver".into()), &["cp2"]);
        scenario.plan.risks = vec![Risk { functions: vec![Heartbeats], ..restart }];
        Vec::from_iter(covered(&scenario).1[0].outages.iter().map(|outage| outage.function))
    };
    assert_eq!(explained("cp2"), [Heartbeats, Rejoin]);
    assert_eq!(explained("w1"), [Heartbeats]);
}
