//! Echo requests have a timeout above the threshold for slow responses, so a late response is not a lost
//! one.

use std::ops::Range;

use super::{
    common::{FAULT, Scenario, at, healthy_response},
    judge::{STOP, assert_bounds, asserted, kill, within},
};
use recoup_model::{
    cluster::observation::FailureClass,
    result::{ExperimentResult, Outage, Verdict},
};

const OF: &str = "workload/service/w1";
/// The timeout of a request.
const DEADLINE: f64 = 3.0;

/// Freezes the Service from second `from` to second `to`. It then responds to all waiting requests at once.
fn frozen(scenario: Scenario, from: f64, to: f64) -> Scenario {
    let ends = scenario.ends;
    let waits = move |t: f64| if (from..to).contains(&t) { to - t } else { 0.005 };
    let late = move |_, t| waits(t) > DEADLINE || t + waits(t) > ends;
    let scenario = scenario.fails(OF, FailureClass::Timeout, late);
    scenario.takes(OF, move |_, t| waits(t).min(DEADLINE).min(ends - t))
}

/// Requests hang during the first range of seconds, and fail with "connection refused" during the second.
fn failing(scenario: Scenario, hangs: Range<f64>, refuses: Range<f64>) -> Scenario {
    let ends = scenario.ends;
    let waits = hangs.clone();
    let scenario = scenario.responding(OF, move |stream, n, t| {
        if hangs.contains(&t) {
            Err(FailureClass::Timeout)
        } else if refuses.contains(&t) {
            Err(FailureClass::Refused)
        } else {
            Ok(healthy_response(stream, n))
        }
    });
    scenario.takes(OF, move |_, t| if waits.contains(&t) { DEADLINE.min(ends - t) } else { 0.005 })
}

fn none_lost() -> Scenario {
    kill(&asserted(&format!("gap: {{of: {OF}, max: 0s}}")))
}

fn outages(judged: &ExperimentResult) -> &[Outage] {
    &judged.streams.iter().find(|one| one.name == OF).expect("the stream").outages
}

/// Under CPU contention, one request in thousands can take 1.2 s. That must not fail an experiment that
/// allows no loss.
#[test]
fn a_late_response_is_not_a_lost_request() {
    let from = FAULT + 3.0;
    let late = frozen(none_lost(), from, from + 1.2).judged();
    assert_eq!(late.verdict, Verdict::Pass, "{:?}", late.reason_texts());
    // The delay still counts as an outage.
    assert_eq!(outages(&late)[0].reasons, [("slow".to_owned(), 2)]);

    let lost = frozen(none_lost(), from, from + 3.1).judged();
    assert_eq!(lost.verdict, Verdict::Fail, "{:?}", lost.reason_texts());
    assert!(lost.reason_texts()[0].contains("1 attempt (timeout)"), "{:?}", lost.reason_texts());
    // The longer timeout does not widen the bounds: the outage was known after one second.
    assert!(outages(&lost)[0].start_high <= at(from + 1.1), "{:?}", outages(&lost));
}

/// A request still pending when observation ends is not lost. Many such requests make the result inconclusive.
#[test]
fn a_request_pending_at_the_end_is_not_lost() {
    let cut_off = |from: f64, to: f64| failing(none_lost(), from..to, 0.0..0.0).judged();
    let one = cut_off(58.75, 58.85);
    assert_eq!(one.verdict, Verdict::Pass, "{:?}", one.reason_texts());
    assert!(
        one.assertions[0].detail.contains("excluding 1 that recoup could not measure"),
        "{}",
        one.assertions[0].detail
    );
    let many = cut_off(57.05, 59.0);
    assert_eq!(many.verdict, Verdict::Inconclusive, "{:?}", many.reason_texts());
}

#[test]
fn a_short_freeze_is_measured_at_its_true_length() {
    let gap = |max: &str| {
        let scenario = kill(&asserted(&format!("gap: {{of: {OF}, max: {max}}}")));
        frozen(scenario, FAULT + 3.0, FAULT + 5.6).judged().verdict
    };
    assert_eq!(gap("500ms"), Verdict::Fail);
    assert_eq!(gap("3s"), Verdict::Pass);
}

#[test]
fn requests_hanging_when_the_fault_ends_count() {
    let back = FAULT + 20.0;
    let share = asserted(&format!("succeeds: {{of: {OF}, share: 0.95}}"));
    let judged = |hangs: f64| {
        let scenario = Scenario { undo: Some(back), ..Scenario::new(STOP, &share, "cp1") };
        frozen(scenario, back - hangs, back + 5.0).judged()
    };
    let long = judged(2.9);
    assert_eq!(long.verdict, Verdict::Fail, "{:?}", long.reason_texts());
    assert_eq!(judged(0.9).verdict, Verdict::Pass, "no request was slow yet when the fault ended");
}

#[test]
fn an_outage_that_began_earlier_is_not_attributed_to_the_fault() {
    let judged = frozen(none_lost(), FAULT - 1.9, 1000.0).judged();
    assert_eq!(judged.verdict, Verdict::Inconclusive, "{:?}", judged.reason_texts());
    assert!(
        judged.reason_texts()[0].contains("attempts failed before the fault"),
        "{:?}",
        judged.reason_texts()
    );
}

#[test]
fn a_request_lost_before_the_fault_is_not_its_beginning() {
    let scenario = kill(&within(&format!("{{fails: {OF}}}"), "15s"));
    let judged = failing(scenario, FAULT - 2.45..FAULT - 2.35, FAULT + 10.0..FAULT + 12.0).judged();
    assert_bounds(&judged, 10.0, 0.4);
}

/// Requests that have hung for less than three seconds are not recorded yet.
#[test]
fn an_experiment_is_not_settled_while_requests_may_still_hang() {
    let down = FAULT..FAULT + 8.0;
    let hanging = |hangs: Range<f64>| {
        let scenario = kill(&within("{stable: api/write/cp2/reused}", "10s"));
        failing(scenario, hangs, down.clone()).down("api/write/cp2", down.start, down.end)
    };
    let again = hanging(FAULT + 9.0..FAULT + 20.0);
    for tenth in 0..120 {
        let until = FAULT + 8.0 + f64::from(tenth) / 10.0;
        assert!(!again.live(until).settled(at(until)), "{until}");
    }
    let until = FAULT + 13.5;
    assert!(hanging(0.0..0.0).live(until).settled(at(until)), "the experiment settles if no request hangs");
}
