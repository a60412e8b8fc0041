//! Add-ons are judged by what stops with them, causes by their evidence, and budgets from the end of a boot.

use recoup_model::{
    cluster::{
        function::ClusterFunction::{self, *},
        risk::Risk,
    },
    probes::offering_stream,
    record::event::Event,
    result::Verdict,
};

use super::{
    availability::{UNDO, asserting},
    common::*,
    coverage::{covered, loss, statuses},
};

const WEBHOOK: &str = "Webhook policy.example.com";
const METRICS: &str = "APIService v1beta1.metrics.k8s.io";

/// Adds the stream of an object, which is down from the fault `until` a time.
fn offering(mut scenario: Scenario, function: ClusterFunction, object: &str, until: f64) -> Scenario {
    let stream = offering_stream(function, object.into());
    scenario.plan.discovery.offerings.push((function, object.into()));
    scenario = scenario.down(&stream.name, FAULT, until);
    scenario.plan.streams.push(stream);
    scenario
}

fn failing(scenario: Scenario, stream: &str, error: &'static str) -> Scenario {
    Scenario { error, ..scenario.down(stream, FAULT, UNDO) }
}

#[test]
fn a_minor_risk_fails_only_a_strict_run_or_an_explicit_assertion() {
    for (advisory, strict, minor, expected) in [
        (true, false, true, Verdict::Pass),
        (true, true, true, Verdict::Fail),
        (false, false, true, Verdict::Fail),
        (true, false, false, Verdict::Fail),
    ] {
        let assertion = format!("available: {{of: [webhooks], within: 20s, advisory: {advisory}}}");
        let mut scenario = offering(asserting(&assertion), Webhooks, WEBHOOK, UNDO);
        scenario.plan.risks = vec![Risk { minor, ..loss("r", Webhooks) }];
        scenario.plan.state.strict = strict;
        assert_eq!(scenario.judged().verdict, expected, "{advisory} {strict} {minor}");
        assert_eq!(covered(&scenario).1[0].is_tolerated(), expected == Verdict::Pass);
    }
}

#[test]
fn a_failure_whose_error_names_a_webhook_confirms_only_the_risk_of_that_webhook() {
    let confirmed = |error| {
        let scenario =
            offering(asserting("available: {of: [scheduler], within: 20s}"), Webhooks, WEBHOOK, UNDO);
        let mut scenario = failing(scenario, "health/scheduler", error);
        scenario.plan.risks = vec![
            loss("lease", Scheduler),
            Risk { affects: vec![WEBHOOK.into()], ..loss("webhook", Scheduler) },
        ];
        statuses(&scenario)
    };
    assert_eq!(
        confirmed("failed calling webhook \"policy.example.com\""),
        ["lease not tested", "webhook confirmed"]
    );
    assert_eq!(confirmed("no scheduler has bound the pod")[0], "lease confirmed");
}

#[test]
fn a_failure_is_no_consequence_of_one_at_another_time() {
    let explained = |from| {
        let mut scenario = asserting("available: {of: [api, dns], within: 5s}")
            .down("health/api", FAULT, 25.0)
            .down("health/dns/w1", from, UNDO);
        scenario.plan.risks = vec![loss("r", Api)];
        Vec::from_iter(covered(&scenario).1[0].outages.iter().map(|outage| outage.function))
    };
    assert_eq!((explained(20.0), explained(60.0)), (vec![Api, Dns], vec![Api]));
}

#[test]
fn namespace_deletion_may_wait_for_the_discovery_of_an_api_that_has_recovered() {
    let stale = "Discovery failed: metrics.k8s.io/v1beta1: stale GroupVersion discovery";
    for (error, api_is_back, expected) in [
        (stale, 40.0, Verdict::Pass),
        (stale, UNDO, Verdict::Fail),
        ("no controller acted on it", 40.0, Verdict::Fail),
    ] {
        let scenario = asserting("available: {of: [namespace-deletion], within: 20s, advisory: true}");
        let scenario = failing(
            offering(scenario, AggregatedApis, METRICS, api_is_back),
            "health/namespace-deletion",
            error,
        );
        assert_eq!(scenario.judged().verdict, expected, "{error} {api_is_back}");
    }
}

#[test]
fn the_budget_starts_when_the_machine_responds() {
    let rejoining =
        || asserting("recovers: {of: [rejoin], within: 15s}").down("health/rejoin/cp2", FAULT, 100.0);
    let booted = |has_responded| {
        rejoining().and(95.0, Event::Booted { step: 1, node: "cp2".into(), silent: at(94.0), has_responded })
    };
    assert_eq!(rejoining().judged().verdict, Verdict::Fail);
    assert_eq!(booted(true).judged().verdict, Verdict::Pass);
    assert_eq!(covered(&booted(true)).0.boots[0].duration.0.as_secs_f64().round(), 25.0);
    let result = booted(false).judged();
    assert!(result.verdict == Verdict::Fail && result.explanation().contains("cp2 did not respond within"));
}
