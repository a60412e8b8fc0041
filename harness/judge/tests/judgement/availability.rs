//! Functions during and after a fault, partial outages, failovers before the undo, and matching risks.

use recoup_model::{
    cluster::{
        function::ClusterFunction,
        observation::FailureClass,
        risk::{Risk, RiskTrigger},
    },
    plan::{ResolvedPlan, builtin::matching, from_suite::load},
    record::{event::Event, processors::Processors},
    result::{ReasonKind, Verdict},
    suite::{ApplicationFile, Assertion},
};

use super::common::*;
use crate::real;

const STOP: &str = "stopNode: {on: controlPlane, for: 60s}";
pub(super) const UNDO: f64 = 70.0;

/// A node is away from second 10 to second 70.
fn away(step: &str, lines: &str, node: &str) -> Scenario {
    let mut scenario = Scenario { undo: Some(UNDO), ends: 120.0, ..Scenario::new(step, lines, node) };
    let mut resolved = ResolvedPlan::from(scenario.plan.input.clone());
    resolved.resolve_probes(&cluster().nodes, &[], None);
    resolved.streams.retain(|stream| scenario.plan.streams.iter().all(|known| known.name != stream.name));
    scenario.plan.streams.extend(resolved.streams);
    scenario
}

pub(super) fn asserting(assertion: &str) -> Scenario {
    away(STOP, &format!("  assertions: [{{{assertion}}}]"), "cp2")
}

#[track_caller]
fn expect(scenario: &Scenario, verdict: Verdict) {
    let result = scenario.judged();
    assert_eq!(result.verdict, verdict, "{:?} {:?}", result.reason_texts(), result.assertions);
}

#[test]
fn a_function_that_only_the_undo_repairs_is_not_available() {
    for function in ["dns", "service-routing", "heartbeats"] {
        let scenario = |until| {
            asserting(&format!("available: {{of: [{function}], within: 40s}}")).down(
                &format!("health/{function}/w2"),
                FAULT,
                until,
            )
        };
        expect(&scenario(35.0), Verdict::Pass);
        expect(&scenario(55.0), Verdict::Fail);
        expect(&scenario(UNDO), Verdict::Fail);
    }
}

#[test]
fn a_function_must_keep_working_but_may_lose_a_single_request() {
    let dns = || asserting("available: {of: [dns], within: 20s}");
    expect(
        &dns().fails("health/dns/w1", FailureClass::Timeout, |n, t| t > FAULT && n % 5 == 0),
        Verdict::Fail,
    );
    expect(&dns().down("health/dns/w1", 45.0, 52.0), Verdict::Fail);
    expect(&dns().down("health/dns/w1", 45.0, 45.4), Verdict::Pass);
}

#[test]
fn a_function_that_was_not_measured_does_not_pass() {
    let dns = || asserting("available: {of: [dns], within: 20s}");
    expect(&dns().fails("health/dns/w1", FailureClass::Observer, |_, t| t > 30.0), Verdict::Inconclusive);
    expect(
        &dns().fails("health/dns/w1", FailureClass::Observer, |_, t| (32.0..55.0).contains(&t)),
        Verdict::Inconclusive,
    );
    let mut without = dns();
    without.plan.streams.retain(|stream| !stream.name.starts_with("health/dns"));
    expect(&without, Verdict::Inconclusive);
}

#[test]
fn the_lost_node_counts_only_after_its_return() {
    let silent = |assertion, until| asserting(assertion).down("health/heartbeats/cp2", FAULT, until);
    expect(&silent("available: {of: [heartbeats], within: 40s}", 999.0), Verdict::Pass);
    expect(&silent("recovers: {of: [heartbeats], within: 30s}", 90.0), Verdict::Pass);
    expect(&silent("recovers: {of: [heartbeats], within: 30s}", 999.0), Verdict::Fail);
    expect(&asserting("recovers: {of: [rejoin], within: 30s}"), Verdict::Pass);
    expect(
        &asserting("recovers: {of: [rejoin], within: 30s}").down("etcd/put/cp2", FAULT, 999.0),
        Verdict::Fail,
    );
}

#[test]
fn the_pod_network_is_not_required_while_only_one_node_remains() {
    let verdict = |assertion: &str, until, names: &[&str]| {
        let lines =
            format!("  assertions: [{{{assertion}: {{of: [pod-network], within: 20s, optional: true}}}}]");
        let scenario = away("stopNode: {on: worker, for: 60s}", &lines, "w2").down(
            "health/pod-network/w1",
            FAULT,
            until,
        );
        let mut fingerprint = cluster();
        fingerprint.nodes.retain(|node| names.contains(&node.name.as_str()));
        recoup_judge::judge(&scenario.plan, &fingerprint, &scenario.records()).assertions[0].verdict
    };
    assert_eq!(verdict("available", UNDO, &["w1", "w2"]), Verdict::Skipped);
    assert_eq!(verdict("available", UNDO, &["cp1", "w1", "w2"]), Verdict::Fail);
    assert_eq!(verdict("recovers", 999.0, &["w1", "w2"]), Verdict::Fail);
}

#[test]
fn a_saturated_host_explains_a_slow_boot_but_not_a_node_that_runs_without_etcd() {
    let boot = |kubelet_after: f64, port_after: f64| {
        let mut scenario = asserting("recovers: {of: [rejoin, heartbeats], within: 150s}")
            .down("health/heartbeats/cp2", FAULT, UNDO + kubelet_after)
            .responding("etcd/put/cp2", move |stream, n, t| match t {
                _ if t < FAULT => Ok(healthy_response(stream, n)),
                _ if t < UNDO + port_after && n % 4 > 0 => Err(FailureClass::Refused),
                _ => Err(FailureClass::Timeout),
            });
        scenario.ends = UNDO + 160.0;
        scenario.more.extend((0..=46).map(|n| {
            let busy_ms = n * 10_000;
            let used = Processors { count: 2, busy_ms, cluster_ms: busy_ms, ..Processors::default() };
            record(n as f64 * 5.0, Event::Processors(used))
        }));
        scenario
    };
    expect(&boot(30.0, 999.0), Verdict::Fail);
    // etcd has started, but is too slow to respond.
    expect(&boot(30.0, 120.0), Verdict::Inconclusive);
    // The kubelet was late too, or never started.
    expect(&boot(120.0, 999.0), Verdict::Inconclusive);
    expect(&boot(999.0, 999.0), Verdict::Inconclusive);
}

#[test]
fn a_short_relapse_needs_only_short_contention_to_be_explained() {
    let relapse = |busy: std::ops::Range<u64>| {
        let mut scenario = asserting("available: {of: [dns], within: 15s}").down("health/dns/w1", 50.0, 54.0);
        scenario.more.extend((0..25).map(|n: u64| {
            let busy_ms = (n.clamp(busy.start, busy.end) - busy.start) * 10_000;
            record(
                n as f64 * 5.0,
                Event::Processors(Processors { count: 2, busy_ms, ..Processors::default() }),
            )
        }));
        scenario
    };
    expect(&relapse(9..11), Verdict::Inconclusive);
    expect(&relapse(5..7), Verdict::Fail);
}

#[test]
fn a_busy_host_explains_a_missing_function_only_if_the_control_plane_was_failing_too() {
    let judged = |controllers_until: f64, is_partial: bool| {
        let lines = "  assertions: [{available: {of: [api, controllers, service-routing], within: 120s}}]";
        let mut scenario = away("stopNode: {on: controlPlane, for: 130s}", lines, "cp2")
            .down("health/controllers", FAULT, controllers_until)
            .fails("health/service-routing/w1", FailureClass::Timeout, move |n, t| {
                (FAULT..141.0).contains(&t) && !(is_partial && n % 8 == 0 && t < 120.0)
            });
        (scenario.undo, scenario.ends) = (Some(140.0), 160.0);
        scenario.more.extend((0..=32).map(|n| {
            let used = Processors { count: 2, busy_ms: n * 10_000, ..Processors::default() };
            record(n as f64 * 5.0, Event::Processors(used))
        }));
        scenario.judged().verdict
    };
    assert_eq!(judged(35.0, false), Verdict::Fail);
    assert_eq!([judged(80.0, false), judged(35.0, true)], [Verdict::Inconclusive; 2]);
}

/// The record is from a run without access to etcd, next to two busy loops. Its suite does not assert `heartbeats`.
#[test]
fn a_disabled_etcd_unit_fails_on_a_saturated_host() {
    let result = real::load(&real::stored("etcd-unit-disabled"))[0].judged();
    assert!(result.machine.unwrap().too_small);
    assert_eq!(result.verdict, Verdict::Fail, "{:?}", result.reason_texts());
    assert_eq!(result.failed_functions(ReasonKind::Recovers), [ClusterFunction::Rejoin]);
}

#[test]
fn the_outage_of_a_booting_worker_includes_the_time_without_its_sender_pod() {
    let lines = "  assertions: [{recovers: {of: [dns], within: 40s}}]";
    let scenario = away("stopNode: {on: worker, for: 60s}", lines, "w1");
    let result =
        scenario.fails("health/dns/w1", FailureClass::Observer, |_, t| t > FAULT && t < UNDO + 25.0).judged();
    assert!(result.assertions[0].detail.contains("after an outage of 25"), "{:?}", result.assertions);
}

#[test]
fn a_node_returns_early_only_after_the_functions_have_worked_without_it() {
    let lines = "  untilReached: true\n  assertions: [{available: {of: [dns], within: 45s}}]";
    let scenario = away(STOP, lines, "cp2").down("health/dns", FAULT, 48.0);
    assert!(!scenario.live(52.0).reached(at(52.0)));
    assert!(scenario.live(60.0).reached(at(60.0)));
}

#[test]
fn a_gap_limits_partial_outages_except_until_a_lost_worker_is_not_ready() {
    let lines = "  assertions: [{gap: {of: workload/service/w1, max: 5s}}]";
    let lossy = |scenario: Scenario, until| {
        scenario.fails("workload/service/w1", FailureClass::Refused, move |n, t| {
            (FAULT..until).contains(&t) && n % 2 == 0
        })
    };
    let frozen = "signal: {process: kube-apiserver, on: controlPlane, signal: STOP, for: 60s}";
    expect(&lossy(away(frozen, lines, "cp2"), 20.0), Verdict::Pass);
    expect(&lossy(away(frozen, lines, "cp2"), 45.0), Verdict::Fail);
    expect(&lossy(away(frozen, &lines.replace("5s", "5s, partial: 40s"), "cp2"), 45.0), Verdict::Pass);
    let lost = || {
        away("pause: {on: worker, for: 60s}", lines, "w2")
            .responding("nodes", |_, _, t| Ok(nodes(if (44.0..UNDO).contains(&t) { &["w2"] } else { &[] })))
    };
    expect(&lossy(lost(), 45.0), Verdict::Pass);
    expect(&lossy(lost(), UNDO), Verdict::Fail);
}

#[test]
fn a_failover_must_happen_before_the_undo_even_within_its_budget() {
    for (field, until, verdict) in [
        ("", 72.0, Verdict::Pass),
        (", beforeUndo: true", 72.0, Verdict::Fail),
        (", beforeUndo: true", 50.0, Verdict::Pass),
    ] {
        let lines = format!(
            "  milestones: [{{name: back, when: {{stable: api/write/lb/reused}}, within: 80s{field}}}]"
        );
        expect(&away(STOP, &lines, "cp2").down("api/write/lb", FAULT, until), verdict);
    }
}

#[test]
fn a_risk_fails_nothing_and_explains_only_the_failure_that_it_predicts() {
    let risk = |rule: &str, node: &str, trigger| Risk {
        rule: rule.into(),
        trigger,
        nodes: vec![node.into()],
        evidence: "e".into(),
        fix: "f".into(),
        ..Risk::default()
    };
    let mut scenario = asserting("available: {of: [dns, scheduler], within: 20s}");
    scenario.plan.risks = vec![
        risk("matching", "cp2", RiskTrigger::NodeLoss(vec![ClusterFunction::Dns])),
        risk("nodes-differ", "cp2", RiskTrigger::NodeLoss(vec![ClusterFunction::Dns])),
        risk("other-node", "cp1", RiskTrigger::NodeLoss(vec![ClusterFunction::Dns])),
        risk("other-function", "cp2", RiskTrigger::NodeLoss(vec![ClusterFunction::Scheduler])),
        risk("other-trigger", "cp2", RiskTrigger::Boot),
    ];
    expect(&scenario, Verdict::Pass);
    assert_eq!(scenario.judged().cures, []);
    let fixes = scenario.down("health/dns", FAULT, UNDO).judged().cures;
    assert_eq!(Vec::from_iter(fixes.into_iter().filter_map(|fix| fix.risk)), ["matching"]);
}

#[test]
fn suites_that_could_not_show_a_failover_are_rejected() {
    for (variant, message) in [
        ("assertions: [{available: {of: [dns], within: 55s}}]", "set `for` to at least"),
        ("assertions: [{available: {of: [rejoin], within: 5s}}]", "use `recovers`"),
        ("assertions: [{recovers: {of: [], within: 5s}}]", "at least one function"),
        ("assertions: [{available: {of: [dns], within: 5s, afterStep: 1}}]", "another such fault must exist"),
        ("assertions: [{recovers: {of: [apps], within: 5s, afterStep: 1}}]", "valid only in `available`"),
        ("forEach: , assertions: [noLostWrites]", "`forEach` has no value"),
        ("forEach: worker, assertions: [noLostWrites]", "write `on: worker`"),
        ("milestones: [{name: m, when: ready, since: undo, beforeUndo: true}]", "cannot be used with"),
    ] {
        let text = format!(
            "apiVersion: recoup/v1\nkind: Experiment\nmetadata: {{name: a/b}}\nspec:\n  hypothesis: h\n  profile: ha\n  variants: [{{name: v, steps: [{{{STOP}}}], {variant}}}]\n"
        );
        let error = load("t.yaml", &text).unwrap_err().to_string();
        assert!(error.contains(message), "{error}");
    }
}

#[test]
fn an_application_must_serve_without_a_node_but_only_recover_from_a_power_cut() {
    let text = "apiVersion: recoup/v1\nkind: Application\nmetadata: {name: shop}\nspec:\n  streams: {shop: {http: {service: shop/web}}}\n  assertions: [{gap: {of: shop, max: 3s}}]\n";
    let added = |id: &str| {
        let mut plan = matching(&[id]).unwrap().into_iter().find(|plan| plan.id == id).unwrap();
        ApplicationFile::load("shop.yaml", text).unwrap().add_to_plan(&mut plan).unwrap();
        plan.assertions[plan.app.unwrap().assertions].to_vec()
    };
    assert!(matches!(
        added("failover/worker")[..],
        [Assertion::Gap(_), Assertion::Available(_), Assertion::Recovers(_)]
    ));
    assert!(
        matches!(&added("failover/power-cut")[..], [Assertion::Recovers(settings)] if settings.subject() == "applications/shop")
    );
}
