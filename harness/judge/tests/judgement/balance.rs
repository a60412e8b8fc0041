//! The `balance` and `drained` assertions: how connections are distributed over a Service's pods.

use recoup_model::{
    cluster::observation::Observed,
    result::{AssertionResult, Verdict},
};

use super::common::{FAULT, Scenario, pod};

/// Judges connections from each worker to four pods (600 in 60 s). `pod` maps a pseudorandom number from 0 to
/// 23 to the pod that serves a connection.
fn judged(ends: f64, pod: fn(u64) -> u64) -> AssertionResult {
    routed("even", true, ends, move |_, number| pod(number))
}

/// Like [`judged`], but with a routing policy, and the pod may depend on the worker. Even-numbered pods run
/// on w2.
fn routed(
    routing: &str,
    ready: bool,
    ends: f64,
    choose: impl Fn(&str, u64) -> u64 + 'static,
) -> AssertionResult {
    let workload = format!("  workload: {{replicas: 4, routing: {routing}}}");
    let lines = format!("{workload}\n  assertions:\n    - balance: workload/service/*");
    let scenario = Scenario { ends, ..Scenario::new("wait: 50s", &lines, "cp1") };
    let scenario = scenario.responding("workload/service", move |stream, n, _| {
        let number = (n.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 33) % 24;
        let worker = stream.name.rsplit('/').next().unwrap_or_default();
        Ok(Observed::Served { pod: format!("p{}", choose(worker, number)) })
    });
    let scenario = scenario.responding("pods", move |_, n, _| {
        let mut pods: Vec<_> = (0..4).map(|n| pod(&format!("p{n}"), ["w2", "w1"][n % 2])).collect();
        pods[3].ready = ready || n != 50;
        Ok(Observed::Pods(pods))
    });
    scenario.judged().assertions.remove(0)
}

#[test]
fn a_pod_with_half_of_its_share_or_no_connections_is_detected() {
    let even = judged(60.0, |number| number % 4);
    assert_eq!(even.verdict, Verdict::Pass, "{}", even.detail);
    let half = judged(60.0, |number| if number < 3 { 0 } else { 1 + number % 3 });
    assert_eq!(half.verdict, Verdict::Fail, "{}", half.detail);
    let silent = judged(60.0, |number| 1 + number % 3);
    assert!(
        silent.verdict == Verdict::Fail && silent.detail.contains("received 0.0 % to"),
        "{}",
        silent.detail
    );
}

#[test]
fn a_small_bias_shows_only_in_the_connections_of_all_workers() {
    let biased = |number: u64| [5, 11, 17].iter().filter(|limit| number >= **limit).count() as u64;
    // With 800 connections, the chance of w1's difference alone is 0.08 %, but there are three comparisons.
    for ends in [60.0, 80.0] {
        let one = routed("even", true, ends, move |worker, n| if worker == "w1" { biased(n) } else { n % 4 });
        assert_eq!(one.verdict, Verdict::Pass, "{}", one.detail);
    }
    let both = judged(60.0, biased);
    assert_eq!(both.verdict, Verdict::Fail, "{}", both.detail);
    assert!(
        both.detail.starts_with("workload/service/*: ") && both.detail.contains("of 1200 connections"),
        "{}",
        both.detail
    );
}

#[test]
fn a_pod_that_was_unready_for_some_time_may_have_a_smaller_share() {
    let uneven = |_: &str, number: u64| if number < 3 { 3 } else { number % 3 };
    let [always, not_always] = [true, false].map(|ready| routed("even", ready, 60.0, uneven));
    assert_eq!(always.verdict, Verdict::Fail, "{}", always.detail);
    assert_eq!(not_always.verdict, Verdict::Inconclusive, "{}", not_always.detail);
}

#[test]
fn too_few_connections_are_inconclusive() {
    let few = judged(20.0, |number| number % 4);
    assert_eq!(few.verdict, Verdict::Inconclusive, "{}", few.detail);
    assert!(few.detail.contains("a verdict needs 300 connections to 4 pods"), "{}", few.detail);
}

#[test]
fn with_session_affinity_one_connection_to_another_pod_is_found() {
    let same = routed("sessionAffinity", true, 60.0, |worker, _| u64::from(worker == "w1"));
    assert_eq!(same.verdict, Verdict::Pass, "{}", same.detail);
    let stray = |worker: &str, number| if worker == "w1" { 1 } else { u64::from(number == 7) };
    let other = routed("sessionAffinity", true, 60.0, stray);
    assert_eq!(other.verdict, Verdict::Fail, "{}", other.detail);
    let replaced = routed("sessionAffinity", false, 60.0, stray);
    assert_eq!(replaced.verdict, Verdict::Inconclusive, "{}", replaced.detail);
}

#[test]
fn with_a_local_policy_only_pods_on_the_node_count_and_get_equal_shares() {
    let local = |worker: &str, number: u64| 2 * (number % 2) + u64::from(worker == "w1");
    let kept = routed("local", true, 60.0, local);
    assert_eq!(kept.verdict, Verdict::Pass, "{}", kept.detail);
    assert!(kept.detail.contains("each of the 2 pods received"), "{}", kept.detail);
    let left = routed(
        "local",
        true,
        60.0,
        move |worker, number| if number == 7 { 0 } else { local(worker, number) },
    );
    assert_eq!(left.verdict, Verdict::Fail, "{}", left.detail);
    assert!(
        left.detail.starts_with("workload/service/w1") && left.detail.contains("exclude"),
        "{}",
        left.detail
    );
    let uneven = routed("local", true, 60.0, |worker, _| u64::from(worker == "w1"));
    assert_eq!(uneven.verdict, Verdict::Fail, "{}", uneven.detail);
}

#[test]
fn with_an_external_policy_only_pods_on_the_requested_worker_count() {
    let next = |worker: &str, number: u64| 2 * (number % 2) + u64::from(worker == "w2");
    let kept = routed("external", true, 60.0, next);
    assert_eq!(kept.verdict, Verdict::Pass, "{}", kept.detail);
    let own = |worker: &str, number: u64| 2 * (number % 2) + u64::from(worker == "w1");
    let left = routed("external", true, 60.0, own);
    assert!(left.verdict == Verdict::Fail && left.detail.contains("exclude"), "{}", left.detail);
}

/// Pod p0 is not ready for 20 s, and still receives connections for the first `until` seconds.
fn drained(until: f64) -> AssertionResult {
    let lines =
        "  workload: {replicas: 2}\n  assertions:\n    - drained: {of: workload/service/*, within: 5s}";
    let scenario = Scenario::new("unready: {on: workloadNode, for: 20s}", lines, "w2");
    let scenario = Scenario { undo: Some(FAULT + 20.0), ..scenario };
    let scenario = scenario.responding("workload/service", move |_, n, t| {
        let both = !(FAULT + until..FAULT + 21.0).contains(&t);
        let pod = if both && n % 2 == 0 { "p0" } else { "p1" };
        Ok(Observed::Served { pod: pod.to_owned() })
    });
    let scenario = scenario.responding("pods", move |_, _, t| {
        let mut pods = vec![pod("p0", "w2"), pod("p1", "w1")];
        pods[0].ready = !(FAULT..FAULT + 20.0).contains(&t);
        Ok(Observed::Pods(pods))
    });
    scenario.judged().assertions.remove(0)
}

#[test]
fn an_unready_pod_gets_new_connections_only_for_a_moment() {
    let soon = drained(3.0);
    assert_eq!(soon.verdict, Verdict::Pass, "{}", soon.detail);
    let late = drained(8.0);
    assert!(
        late.verdict == Verdict::Fail && late.detail.contains("p0 received a new connection"),
        "{}",
        late.detail
    );
}

#[test]
fn a_pod_that_starts_does_not_show_that_others_are_drained() {
    let lines =
        "  workload: {replicas: 2}\n  assertions:\n    - drained: {of: workload/service/*, within: 5s}";
    let scenario = Scenario::new("unready: {on: workloadNode, for: 20s}", lines, "w2");
    let scenario = Scenario { undo: Some(FAULT + 20.0), ..scenario }.responding("pods", |_, _, t| {
        let old = pod("p1", "w1");
        let mut new = pod("p2", "w2");
        new.ready = t > FAULT + 15.0;
        Ok(Observed::Pods(if t < FAULT { vec![old] } else { vec![old, new] }))
    });
    let judged = scenario.judged().assertions.remove(0);
    assert_eq!(judged.verdict, Verdict::Inconclusive, "{}", judged.detail);
}
