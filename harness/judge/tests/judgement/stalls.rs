//! Times in which recoup itself was stalled: neither a failure of the cluster nor proof of its health.

use super::{
    common::{Scenario, at, record},
    judge::{asserted, kill},
};
use recoup_model::{
    cluster::observation::FailureClass,
    record::event::{Event, Record},
    result::{ExperimentResult, Verdict},
};

const STREAM: &str = "api/write/cp2/reused";

fn stalled(from: f64, to: f64) -> Record {
    record(to, Event::Stalled { from: at(from), to: at(to) })
}

/// Requests between second 30 and 34 time out after a second, while recoup is stalled.
fn unanswered(max: &str, stalls: Vec<Record>) -> ExperimentResult {
    let within = |t: f64| (30.0..34.0).contains(&t);
    let scenario = kill(&asserted(&format!("gap: {{of: {STREAM}, max: {max}}}")))
        .fails(STREAM, FailureClass::Timeout, move |_, t| within(t))
        .takes(STREAM, move |_, t| if within(t) { 1.0 } else { 0.005 });
    Scenario { more: stalls, ..scenario }.judged()
}

#[test]
fn requests_that_are_late_because_of_a_stall_are_discarded() {
    let judged = unanswered;
    assert_eq!(judged("1s", vec![]).verdict, Verdict::Fail);
    let aside = judged("6s", vec![stalled(29.9, 34.9)]);
    assert_eq!(aside.verdict, Verdict::Pass, "{:?}", aside.reason_texts());
    let note = aside.notes.iter().find(|note| note.contains("starved of CPU 1 times (5 s in total"));
    assert!(note.is_some_and(|note| note.contains("40 attempts")), "{:?}", aside.notes);
    // The unobserved time may hide an outage over budget.
    let unseen = judged("1s", vec![stalled(29.9, 34.9)]);
    assert_eq!(unseen.verdict, Verdict::Inconclusive, "{:?}", unseen.reason_texts());
}

#[test]
fn brief_stalls_do_not_explain_a_hanging_cluster() {
    let moments = (0..50).map(|n| stalled(30.0 + f64::from(n) * 0.1, 30.01 + f64::from(n) * 0.1));
    let judged = unanswered("1s", moments.collect());
    assert_eq!(judged.verdict, Verdict::Fail, "{:?}", judged.reason_texts());
    assert!(!judged.notes.iter().any(|note| note.contains("starved of CPU")), "{:?}", judged.notes);
}

#[test]
fn a_response_delayed_only_by_a_stall_is_not_slow() {
    // The stall is recorded before and after the samples it delayed.
    for recorded in [32.2, 34.0] {
        let judged = |stalls: Vec<Record>| {
            let scenario = kill(&asserted(&format!("gap: {{of: {STREAM}, max: 1500ms}}")))
                .takes(STREAM, |_, t| if (30.0..32.2).contains(&t) { 32.205 - t } else { 0.005 });
            Scenario { more: stalls, ..scenario }.judged()
        };
        let stall = |from, to| Record { at: at(recorded), ..stalled(from, to) };
        // All responses arrived together. The outage began no later than when the first request became slow.
        assert_eq!(judged(vec![]).verdict, Verdict::Inconclusive);
        let held = judged(vec![stall(29.99, 32.2)]);
        assert_eq!(held.verdict, Verdict::Pass, "{:?}", held.reason_texts());
        assert_eq!(
            judged(vec![stall(30.1, 30.3)]).verdict,
            Verdict::Inconclusive,
            "the stall explains only part of the delay"
        );
    }
}
