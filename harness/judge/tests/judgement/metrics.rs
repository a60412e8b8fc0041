//! The components' metrics, and `metricMoves`.

use std::collections::BTreeMap;

use recoup_model::{
    cluster::{
        metrics::STARTED,
        observation::{FailureClass, Observed},
    },
    record::reading::condense,
    result::{AssertionResult, ExperimentResult, Statistic, Verdict},
};

use super::common::{FAULT, Scenario};

const STEP: &str = "slow: {on: raftFollower, delay: 50ms, for: 40s}";
const UNDO: f64 = 50.0;

fn scenario(assertion: &str) -> Scenario {
    let lines = format!("  assertions:\n    - metricMoves: {assertion}");
    Scenario { undo: Some(UNDO), ends: 70.0, ..Scenario::new(STEP, &lines, "cp2") }
}

fn first(result: &ExperimentResult) -> &AssertionResult {
    &result.assertions[0]
}

/// A reading with this event count and process start time.
fn reading(name: &str, count: f64, started: f64) -> Result<Observed, FailureClass> {
    let millionths = |value: f64| (value * 1e6).round() as i64;
    let values =
        BTreeMap::from([(name.to_owned(), millionths(count)), (STARTED.to_owned(), millionths(started))]);
    Ok(Observed::Metrics { values })
}

/// A hundred log syncs per second, with the given durations before and during the fault.
fn syncs(t: f64, before: f64, during: f64) -> Result<Observed, FailureClass> {
    let bounds: Vec<f64> = (0..14).map(|n| 0.001 * 2_f64.powi(n)).collect();
    let normal = (t.min(FAULT) + (t - UNDO).max(0.0)) * 100.0;
    let slow = (t.min(UNDO) - FAULT).max(0.0) * 100.0;
    let below = |bound: f64| {
        let share = |time: f64| if bound >= time { 1.0 } else { 0.0 };
        normal * share(before) + slow * share(during)
    };
    let mut values = BTreeMap::new();
    let buckets = bounds.iter().map(|bound| (*bound, below(*bound))).collect();
    condense("walFsync", normal + slow, normal * before + slow * during, buckets, &mut values);
    Ok(Observed::Metrics { values })
}

const CHANGES: &str = "{component: etcd, metric: leaderChanges, atLeast: 2x}";

#[test]
fn an_election_is_detected_only_if_the_member_counts_it() {
    let counted = |after: f64| {
        scenario(CHANGES).responding("metrics/etcd/cp2", move |_, _, t| {
            reading("leaderChanges", if t > 20.0 { after } else { 3.0 }, 1.0)
        })
    };
    let moved = counted(4.0).judged();
    assert_eq!(first(&moved).verdict, Verdict::Pass, "{}", first(&moved).detail);
    assert!(first(&moved).detail.contains("0 before the fault, 1 during"), "{}", first(&moved).detail);
    let change = &moved.metrics[0];
    assert_eq!(
        (change.metric.as_str(), change.statistic, change.moved),
        ("leaderChanges", Statistic::Count, true)
    );
    assert_eq!(
        (change.before, change.during, change.after, change.ratio),
        (Some(0.0), Some(1.0), Some(0.0), None)
    );

    let still = counted(3.0).judged();
    assert_eq!(first(&still).verdict, Verdict::Fail, "{}", first(&still).detail);
    assert!(still.metrics.iter().all(|one| !one.moved));
}

#[test]
fn an_unresponsive_metrics_endpoint_is_inconclusive() {
    let silent = scenario(CHANGES).responding("metrics/etcd/cp2", |_, _, _| Err(FailureClass::Refused));
    let silent = silent.responding("metrics/", |_, _, _| reading("leaderChanges", 3.0, 1.0)).judged();
    assert_eq!(first(&silent).verdict, Verdict::Inconclusive);
    assert!(
        first(&silent).detail.contains("all 14 attempts to scrape the metrics on cp2 failed"),
        "{}",
        first(&silent).detail
    );
    assert!(
        silent.notes.iter().any(|note| note.contains("could not scrape the metrics of etcd on cp2,")),
        "{:?}",
        silent.notes
    );
    // A failed scrape is not an outage.
    let stream =
        silent.streams.iter().find(|stream| stream.name == "metrics/etcd/cp2").expect("the metrics stream");
    assert_eq!((stream.outages.len(), stream.failed, stream.lost), (0, 0, 14));
}

#[test]
fn a_reset_counter_counts_from_zero() {
    let failed = "{component: etcd, metric: proposalsFailed, atLeast: 2x}";
    let restarted = |after: f64| {
        scenario(failed).responding("metrics/etcd/cp2", move |_, _, t| match t > 30.0 {
            true => reading("proposalsFailed", after, 30.0),
            false => reading("proposalsFailed", 500.0, 1.0),
        })
    };
    let quiet = restarted(0.0).judged();
    assert_eq!(first(&quiet).verdict, Verdict::Fail, "{}", first(&quiet).detail);
    let more = restarted(503.0).judged();
    assert_eq!(more.metrics[0].during, Some(503.0), "the process restarted, although its counter is higher");
}

/// Adjusting the host's clock shifts the reported start time of every component.
#[test]
fn a_clock_adjustment_is_not_reported_as_a_restart() {
    let restarted = |by: f64| {
        let scenario = scenario(CHANGES).responding("metrics/etcd", move |_, _, t| {
            reading("leaderChanges", 3.0, 1000.0 + if t > 30.0 { by } else { 0.0 })
        });
        scenario.judged().bystanders.len()
    };
    assert_eq!((restarted(1.0), restarted(-3.0)), (0, 0));
    assert_eq!(restarted(100.0), 3, "a short network delay excuses no restart");
}

#[test]
fn a_slow_disk_shows_in_mean_and_percentile() {
    let slow = "{component: etcd, metric: walFsync, atLeast: 5x}";
    let syncs =
        |during: f64| scenario(slow).responding("metrics/etcd/cp2", move |_, _, t| syncs(t, 0.0015, during));
    let result = syncs(0.04).judged();
    assert_eq!(first(&result).verdict, Verdict::Pass, "{}", first(&result).detail);
    let moved: Vec<Statistic> =
        result.metrics.iter().filter(|one| one.moved).map(|one| one.statistic).collect();
    assert!(moved.contains(&Statistic::Mean) && moved.contains(&Statistic::P99), "{moved:?}");
    let mean = result.metrics.iter().find(|one| one.statistic == Statistic::Mean).expect("the mean");
    assert!(mean.before.is_some_and(|mean| (mean - 0.0015).abs() < 1e-6), "{mean:?}");
    assert!(mean.after.is_some_and(|mean| (mean - 0.0015).abs() < 1e-6), "{mean:?}");
    let same = syncs(0.0015).judged();
    assert_eq!(first(&same).verdict, Verdict::Fail, "{}", first(&same).detail);
    // More than twice as long, but the absolute increase is too small to count.
    let little = syncs(0.0035).judged();
    assert!(little.metrics.iter().all(|one| !one.moved), "{:?}", little.metrics);
}

#[test]
fn a_delay_cannot_show_in_a_metric_that_was_already_high() {
    let slow = "{component: etcd, metric: walFsync, atLeast: 3x}";
    let syncs = |before: f64, during: f64| {
        scenario(slow).responding("metrics/etcd/cp2", move |_, _, t| syncs(t, before, during)).judged()
    };
    // The network delay is 50 ms, but tripling 30 ms would need 60 ms.
    let busy = syncs(0.03, 0.06);
    assert_eq!(first(&busy).verdict, Verdict::Inconclusive, "{}", first(&busy).detail);
    assert!(first(&busy).detail.contains("delay of 50 ms is too short"), "{}", first(&busy).detail);
    // Tripling 20 ms needs only 40 ms.
    for before in [0.01, 0.02] {
        let quiet = syncs(before, before * 1.5);
        assert_eq!(first(&quiet).verdict, Verdict::Fail, "{}", first(&quiet).detail);
    }
    assert_eq!(
        first(&syncs(0.03, 0.1)).verdict,
        Verdict::Pass,
        "a sufficient increase passes even if the delay is short"
    );
}

#[test]
fn a_metric_must_exceed_its_baseline_variation() {
    let gauge = "{component: kube-apiserver, metric: inflight, atLeast: 2x, on: any}";
    let unsteady = scenario(gauge).responding("metrics/kube-apiserver/cp1", |_, n, t| {
        let most = if (FAULT..UNDO).contains(&t) { 110.0 } else { 50.0 };
        reading("inflight", if n.is_multiple_of(2) { most } else { 1.0 }, 1.0)
    });
    let result =
        unsteady.responding("metrics/kube-apiserver", |_, _, _| reading("inflight", 1.0, 1.0)).judged();
    // The baseline varies between 1 and 50, so 110 exceeds its variation.
    assert_eq!(first(&result).verdict, Verdict::Pass, "{}", first(&result).detail);
    let less = scenario(gauge).responding("metrics/kube-apiserver/cp1", |_, n, t| {
        let most = if (FAULT..UNDO).contains(&t) { 90.0 } else { 45.0 };
        reading("inflight", if n.is_multiple_of(2) { most } else { 0.0 }, 1.0)
    });
    let result = less.responding("metrics/kube-apiserver", |_, _, _| reading("inflight", 1.0, 1.0)).judged();
    assert_eq!(first(&result).verdict, Verdict::Inconclusive, "{}", first(&result).detail);
}
