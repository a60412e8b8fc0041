//! `mesh`: which connections between nodes change during a fault.

use recoup_model::{
    cluster::observation::{FailureClass, Observation, Observed},
    record::event::Event,
    result::{AssertionResult, Verdict},
};

use super::common::{FAULT, Scenario, at};

/// Judges a zone partition. `fails` selects the requests that fail during the fault by source node,
/// destination node and attempt number.
fn judged(fails: fn(&str, &str, u64) -> bool) -> AssertionResult {
    judged_every("1s", fails)
}

fn judged_every(period: &str, fails: fn(&str, &str, u64) -> bool) -> AssertionResult {
    let lines =
        format!("  probes: {{mesh: {{enabled: true, period: {period}}}}}\n  assertions:\n    - mesh: {{}}");
    let scenario = Scenario::new("drop: {between: [zone-1, zone-2], for: 20s}", &lines, "cp1");
    let scenario =
        Scenario { undo: Some(FAULT + 20.0), ..scenario }.responding("mesh/", move |stream, n, t| {
            let Observation::Mesh { from, to } = &stream.observation else { panic!("{}", stream.name) };
            let lasts = (FAULT..FAULT + 19.9).contains(&t);
            if lasts && fails(from, to, n) { Err(FailureClass::Timeout) } else { Ok(Observed::Answered) }
        });
    scenario.judged().assertions.remove(0)
}

fn between_zones(from: &str, to: &str) -> bool {
    let zone = |node: &str| node.ends_with('1');
    !from.ends_with('3') && !to.ends_with('3') && zone(from) != zone(to)
}

#[test]
fn only_the_two_zones_are_cut_off_from_each_other() {
    // Single requests may fail anywhere.
    let cut = judged(|from, to, n| between_zones(from, to) || n % 3 == 0);
    assert_eq!(cut.verdict, Verdict::Pass, "{}", cut.detail);
    assert!(
        cut.detail.starts_with("only the connections between the two zones were cut (8 of 20 "),
        "{}",
        cut.detail
    );
    let wider = judged(|from, to, _| between_zones(from, to) || (from, to) == ("w1", "cp3"));
    assert_eq!(wider.verdict, Verdict::Fail, "{}", wider.detail);
    assert!(wider.detail.ends_with("w1 to cp3"), "{}", wider.detail);
}

/// With more than 15 nodes, each pair has five requests in 20 s.
#[test]
fn few_requests_of_each_pair_show_which_zones_are_cut_off() {
    let cut = judged_every("4s", |from, to, _| between_zones(from, to));
    assert_eq!(cut.verdict, Verdict::Pass, "{}", cut.detail);
}

/// The assertion while `w1` is paused, connections `slow` take longer, and a third of the requests of `failing` fail.
fn changed(expect: &str, slow: &str, failing: &str) -> AssertionResult {
    let lines =
        format!("  probes: {{mesh: {{enabled: true}}}}\n  assertions:\n    - mesh: {{expect: {expect}}}");
    let scenario = Scenario::new("pause: {on: worker, for: 20s}", &lines, "w1");
    let lasts = |t: f64| (FAULT..FAULT + 20.0).contains(&t);
    let scenario = scenario.takes(slow, move |_, t| if lasts(t) { 0.2 } else { 0.003 });
    let scenario = scenario.fails(failing, FailureClass::Timeout, move |n, t| lasts(t) && n % 3 == 0);
    Scenario { undo: Some(FAULT + 20.0), ..scenario }.judged().assertions.remove(0)
}

#[test]
fn a_connection_that_changes_without_a_fault_on_its_nodes_is_found() {
    for (expect, slow, failing, verdict) in [
        ("unchanged", "none", "none", Verdict::Pass),
        ("unchanged", "mesh/cp1/w2", "none", Verdict::Fail),
        ("unchanged", "podmesh/w2/w1", "none", Verdict::Fail),
        ("unchanged", "none", "mesh/cp1/w2", Verdict::Fail),
        ("onlyTarget", "mesh/w1/", "podmesh/w2/w1", Verdict::Pass),
        ("onlyTarget", "mesh/cp1/w2", "none", Verdict::Fail),
    ] {
        let one = changed(expect, slow, failing);
        assert_eq!(one.verdict, verdict, "{expect}, {slow}, {failing}: {}", one.detail);
    }
    let slow = changed("unchanged", "mesh/cp1/w2", "none").detail;
    assert!(slow.starts_with("1 of 22 connections changed: mesh/cp1/w2: "), "{slow}");
}

/// On larger clusters, each pair is probed less often.
#[test]
fn few_attempts_do_not_show_that_a_connection_is_unchanged() {
    let lines =
        "  probes: {mesh: {enabled: true, period: 5s}}\n  assertions:\n    - mesh: {expect: unchanged}";
    let scenario = Scenario::new("pause: {on: worker, for: 20s}", lines, "w1");
    let few = Scenario { undo: Some(FAULT + 20.0), ..scenario }.judged().assertions.remove(0);
    assert_eq!(few.verdict, Verdict::Inconclusive, "{}", few.detail);
}

#[test]
fn a_connection_between_nodes_that_was_not_measured_during_the_fault_may_have_changed() {
    let lines = "  probes: {mesh: {enabled: true}}\n  assertions:\n    - mesh: {expect: unchanged}";
    let scenario = Scenario::new("pause: {on: worker, for: 20s}", lines, "w1");
    let scenario = Scenario { undo: Some(FAULT + 20.0), ..scenario };
    // The worker may have lost its echo pods.
    for (stream, verdict) in [("mesh/cp1/w2", Verdict::Inconclusive), ("podmesh/w2/w1", Verdict::Pass)] {
        let records = scenario.records_without(stream, |sample| sample.due >= at(FAULT));
        let one = scenario.judge(records).assertions.remove(0);
        assert_eq!(one.verdict, verdict, "{stream}: {}", one.detail);
    }
}

#[test]
fn requests_from_pods_that_the_experiment_killed_are_not_lost_by_recoup() {
    let lines = "  probes: {mesh: {enabled: true}}\n  assertions:\n    - mesh: {expect: unchanged}";
    let is_lost = |stream: &str, replaced: f64| {
        let missing = at(FAULT + replaced - 0.2);
        let seen = at(FAULT + replaced);
        let scenario = Scenario::new("killPods: {count: 1}", lines, "w1")
            .fails(stream, FailureClass::Observer, |_, t| (FAULT..FAULT + 15.0).contains(&t))
            .and(FAULT + replaced, Event::PodsReplaced { step: 1, missing, seen });
        scenario
            .judged()
            .reason_texts()
            .iter()
            .any(|reason| reason.starts_with(&format!("{stream}: recoup could not measure")))
    };
    assert!(!is_lost("podmesh/w1/w2", 15.0));
    assert!(is_lost("podmesh/w1/w2", 1.0), "the new pods were there");
    assert!(is_lost("mesh/w1/w2", 15.0), "nodes need no pods");
}

#[test]
fn an_incomplete_partition_is_no_failure_of_the_cluster() {
    let leaks = judged(|from, to, n| between_zones(from, to) && ((from, to) != ("cp1", "w2") || n % 5 > 0));
    assert_eq!(leaks.verdict, Verdict::Inconclusive, "{}", leaks.detail);
    assert!(
        leaks.detail.starts_with("the partition was incomplete: w2 still responded to 3 of "),
        "{}",
        leaks.detail
    );
}
