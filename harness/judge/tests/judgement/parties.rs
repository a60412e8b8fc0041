//! Typed reasons, and the separate verdicts for the cluster and the application.

use recoup_model::{
    cluster::observation::FailureClass,
    plan::App,
    record::event::Event,
    result::{
        ReasonKind,
        Verdict::{self, Fail, Inconclusive, Pass, Skipped},
    },
    streams::streams,
};

use super::common::{Scenario, cluster};

const WRITES: &str = "api/write/lb/reused";
const LINES: &str = "  streams: {shop: {http: {service: shop/web, port: 80}}}
  assertions: [{gap: {of: api/write/lb/reused, max: 1s}}, {gap: {of: shop, max: 1s}}]";

fn under(step: &str, target: &str) -> Scenario {
    let mut scenario = Scenario::new(step, LINES, target);
    let plan = &mut scenario.plan;
    plan.streams.extend(streams(&plan.input.declared, &cluster().nodes, &[]));
    plan.app = Some(App { streams: vec!["shop".into()], assertions: 1..2, ..App::default() });
    scenario
}

fn shop() -> Scenario {
    under("signal: {process: kubelet, on: worker, signal: KILL}", "w1")
}

/// The overall verdict, the cluster's, and the application's.
fn verdicts(scenario: Scenario) -> [Verdict; 3] {
    let result = scenario.judged();
    let both = result.verdicts.expect("two verdicts");
    [result.verdict, both.cluster, both.application]
}

#[test]
fn each_party_fails_by_its_own_conditions() {
    assert_eq!(verdicts(shop()), [Pass; 3]);
    assert_eq!(verdicts(shop().down("shop", 15.0, 25.0)), [Fail, Pass, Fail]);
    assert_eq!(verdicts(shop().down(WRITES, 15.0, 25.0)), [Fail, Fail, Pass]);
    assert_eq!(verdicts(Scenario { after: vec!["w1 is not ready".into()], ..shop() }), [Fail, Fail, Pass]);
}

#[test]
fn neither_cluster_nor_application_passes_an_invalid_experiment() {
    assert_eq!(verdicts(Scenario { effective: false, ..shop() }), [Inconclusive; 3]);
    assert_eq!(verdicts(shop().down(WRITES, 2.0, 6.0)), [Inconclusive; 3]);
    let node = "cp1".into();
    let check = "upgraded".to_owned();
    let seen = String::new();
    let upgrade = under("upgrade: {graceful: false}", "cp1")
        .and(20.0, Event::Evidence { step: 1, node, check: check.clone(), effective: false, seen })
        .and(20.0, Event::OutcomeMissed { step: 1, check });
    assert_eq!(verdicts(upgrade), [Fail, Fail, Inconclusive]);
}

#[test]
fn invalid_application_streams_do_not_affect_the_clusters_verdict() {
    assert_eq!(verdicts(shop().down("shop", 2.0, 25.0)), [Inconclusive, Pass, Inconclusive]);
    let lost = shop().fails("shop", FailureClass::Observer, |_, t| t > 30.0);
    assert_eq!(verdicts(lost.down(WRITES, 15.0, 25.0)), [Fail, Fail, Inconclusive]);
}

#[test]
fn an_application_of_which_nothing_is_checked_does_not_pass() {
    let mut scenario = shop();
    scenario.plan.assertions.pop();
    scenario.plan.app = Some(App::default());
    assert_eq!(verdicts(scenario), [Pass, Pass, Skipped]);
}

#[test]
fn failures_are_equal_whatever_was_measured_and_whichever_version_stored_them() {
    let [short, long] = [20.0, 30.0].map(|until| shop().down("shop", 15.0, until).judged());
    assert_ne!(short.reason_texts(), long.reason_texts());
    let mut stored = serde_json::to_value(&long).unwrap();
    stored.as_object_mut().unwrap().remove("grounds").unwrap();
    let mut stored = serde_json::from_value(stored).unwrap();
    recoup_model::upgrade::result(&mut stored);
    for result in [short, long, stored] {
        assert_eq!(Vec::from_iter(result.failures()), [ReasonKind::Gap.of("shop")]);
    }
}

#[test]
fn a_stream_without_an_assertion_must_still_recover() {
    let judged = |until| {
        let mut scenario = shop().down("shop", 15.0, until);
        scenario.plan.assertions.pop();
        verdicts(scenario)
    };
    assert_eq!([judged(25.0), judged(999.0)], [[Pass; 3], [Inconclusive, Pass, Inconclusive]]);
}
