//! Response times before, during and after the fault, and `slowdown`.

use recoup_model::{
    cluster::observation::FailureClass,
    result::{AssertionResult, Length, Verdict},
    suite::Window,
};

use super::judge::{kill, within};

use super::common::{FAULT, Scenario, at};

const STEP: &str = "slow: {on: raftFollower, delay: 50ms, for: 60s}";
/// The undo: 60 s after the fault.
const UNDO: f64 = 70.0;

fn scenario(assertion: &str) -> Scenario {
    let lines = format!("  assertions:\n    - slowdown: {assertion}");
    Scenario { undo: Some(UNDO), ends: 100.0, ..Scenario::new(STEP, &lines, "cp2") }
}

/// Responses take 5 to 14 ms before and after the fault, and `times` as long during it.
fn slower(assertion: &str, times: f64) -> AssertionResult {
    checked(&scenario(assertion).takes("api/write/lb", move |n, t| {
        let usual = 0.005 + n as f64 % 10.0 * 0.001;
        if (FAULT..UNDO).contains(&t) { usual * times } else { usual }
    }))
}

fn checked(scenario: &Scenario) -> AssertionResult {
    scenario.judged().assertions.remove(0)
}

#[test]
fn a_sixfold_slowdown_exceeds_a_limit_of_three() {
    let one = slower("{of: api/write/lb/reused, p50: 3x}", 6.0);
    assert_eq!(one.verdict, Verdict::Fail, "{}", one.detail);
    assert!(one.detail.contains("6.0 times as long") && one.detail.contains("at most 3x"), "{}", one.detail);
    assert_eq!(slower("{of: api/write/lb/reused, p50: 10x}", 6.0).verdict, Verdict::Pass);
    assert_eq!(slower("{of: api/write/lb/reused, p90: 3x}", 1.0).verdict, Verdict::Pass);
}

#[test]
fn a_slowdown_within_the_confidence_intervals_is_inconclusive() {
    let one = slower("{of: api/write/lb/reused, p50: 4x}", 4.0);
    assert_eq!(one.verdict, Verdict::Inconclusive, "{}", one.detail);
    assert!(one.detail.contains("limit is within the margin of error"), "{}", one.detail);
}

#[test]
fn a_p99_of_a_hundred_attempts_has_no_interval_and_no_verdict() {
    let one = slower("{of: api/write/lb/reused, p99: 3x}", 6.0);
    assert_eq!(one.verdict, Verdict::Inconclusive, "{}", one.detail);
    assert!(one.detail.contains("too few attempts before the fault"), "{}", one.detail);
    assert!(one.detail.contains("needs 368 attempts"), "{}", one.detail);
}

#[test]
fn a_few_extra_milliseconds_are_not_a_slowdown_at_any_ratio() {
    let quick = scenario("{of: api/write/lb/reused, p50: 2x}")
        .takes("api/write/lb", |_, t| if (FAULT..UNDO).contains(&t) { 0.008 } else { 0.002 });
    assert_eq!(checked(&quick).verdict, Verdict::Pass, "{}", checked(&quick).detail);
}

/// On a fast host, 200 ms of network delay is 100 times the usual write latency. That must not fail
/// apiserver/slow-network.
#[test]
fn a_fixed_delay_is_not_judged_more_harshly_on_a_fast_host() {
    let delayed = |during: f64| {
        checked(
            &scenario("{of: api/write/lb/reused, p50: 60x}")
                .takes("api/write/lb", move |_, t| if (FAULT..UNDO).contains(&t) { during } else { 0.002 }),
        )
    };
    assert_eq!(delayed(0.202).verdict, Verdict::Pass, "{}", delayed(0.202).detail);
    assert_eq!(delayed(0.4).verdict, Verdict::Fail, "requests are queueing: {}", delayed(0.4).detail);
}

#[test]
fn failed_attempts_are_not_omitted() {
    let fails = |assertion: &str| {
        let lost = |n: u64, t: f64| (FAULT..UNDO).contains(&t) && n.is_multiple_of(4);
        checked(&scenario(assertion).fails("api/write/lb", FailureClass::Refused, lost))
    };
    let one = fails("{of: api/write/lb/reused, p90: 20x}");
    assert_eq!(one.verdict, Verdict::Fail, "{}", one.detail);
    assert!(one.detail.contains("more than") && one.detail.contains("attempts failed"), "{}", one.detail);
    assert_eq!(fails("{of: api/write/lb/reused, p50: 20x}").verdict, Verdict::Pass);
}

#[test]
fn the_time_after_the_fault_is_a_separate_window() {
    let still = scenario("{of: api/write/lb/reused, during: after, p50: 2x}")
        .takes("api/write/lb", |_, t| if t > FAULT { 0.08 } else { 0.008 });
    assert_eq!(checked(&still).verdict, Verdict::Fail, "{}", checked(&still).detail);
}

#[test]
fn a_slow_moment_after_the_fault_does_not_end_the_observation() {
    // The seconds that reads took on kind, half a second apart, from the end of a delay until the observation ended.
    const RECORDED: [f64; 13] =
        [0.402, 0.041, 0.020, 0.019, 0.021, 0.043, 0.106, 0.118, 0.102, 0.081, 0.081, 0.085, 0.081];
    let scenario =
        scenario("{of: api/write/lb/reused, during: after, p50: 6x}").takes("api/write/lb", |_, t| {
            let recorded = if t < UNDO { None } else { RECORDED.get(((t - UNDO) * 2.0) as usize) };
            recorded.copied().unwrap_or(0.007)
        });
    let mut seconds = (1..30).map(|second| UNDO + f64::from(second));
    let end = seconds.find(|now| scenario.live(*now).settled(at(*now))).expect("the experiment settles");
    let found = scenario.live(end).result().assertions.remove(0);
    assert_eq!(found.verdict, Verdict::Pass, "{}", found.detail);
}

#[test]
fn every_stream_is_reported_per_window() {
    let result = scenario("{of: api/write/lb/reused, p50: 2x}").judged();
    let parts: Vec<Window> = result.windows.iter().map(|span| span.part).collect();
    assert_eq!(parts, [Window::Before, Window::During, Window::After]);
    assert!(result.windows.windows(2).all(|pair| pair[0].to <= pair[1].from), "{:?}", result.windows);
    for stream in result.streams.iter().filter(|stream| stream.name.starts_with("api/")) {
        assert_eq!(stream.windows.len(), 3, "{}", stream.name);
        let p50 = stream.windows[1].percent(50).expect("a median").estimate;
        assert!(matches!(p50, Length::Exactly { value } if value.0.as_micros() == 5_000), "{p50:?}");
    }
    assert_eq!(result.decisive, ["api/write/lb/reused"]);
}

#[test]
fn a_kill_lasts_until_everything_has_recovered() {
    let scenario = kill(&within("{stable: api/write/lb/reused}", "30s")).down("api/write/lb", 10.2, 14.0);
    let result = Scenario { ends: 40.0, ..scenario }.judged();
    let during = result.windows.iter().find(|span| span.part == Window::During).expect("the fault window");
    assert!((during.to.seconds() - 14.0).abs() < 0.2, "{during:?}");
    let writes =
        result.streams.iter().find(|stream| stream.name == "api/write/lb/reused").expect("the write stream");
    assert!(writes.windows[1].failed > 30 && writes.windows[2].failed == 0, "{:?}", writes.windows);
}
