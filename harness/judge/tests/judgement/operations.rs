//! Long operations, such as a change that must converge, count as an outage for as long as they run.

use super::common::{FAULT, Scenario, at};
use recoup_model::{
    result::{ExperimentResult, Measure, Verdict},
    time::Span,
};

/// Consecutive changes of a Deployment. The change that begins a second before the fault takes `seconds`.
fn held_up(lines: &str, seconds: f64) -> ExperimentResult {
    let kill = "signal: {process: etcd, on: raftLeader, signal: KILL}";
    let lines = format!("  probes: {{convergence: {{enabled: true}}}}\n{lines}");
    let scenario = Scenario { ends: 120.0, ..Scenario::new(kill, &lines, "cp1") };
    let sent = FAULT - 1.0;
    let scenario =
        scenario.takes("converge", move |_, t| if t > sent - 1.0 && t < FAULT { seconds } else { 0.5 });
    // The next change starts only after this change has converged.
    let waiting = at(FAULT)..at(sent + seconds);
    scenario.judge(scenario.records_without("converge", |sample| waiting.contains(&sample.sent)))
}

fn seconds(span: Span) -> f64 {
    span.0.as_secs_f64()
}

/// Seen on Kubernetes 1.36: a change took 69.5 s against a 60 s budget. With a lower bound of 0 s, the result
/// would be inconclusive, and a retry could hide it.
#[test]
fn an_operation_longer_than_the_allowed_gap_fails() {
    let gap = |took| held_up("  assertions:\n    - gap: {of: converge, max: 60s}", took);
    let late = gap(69.2);
    assert_eq!(late.verdict, Verdict::Fail, "{:?}", late.reason_texts());
    let Some(Measure::Measured { low, value, high }) = late.assertions[0].measure else {
        panic!("{:?}", late.assertions)
    };
    assert!((seconds(low) - 69.2).abs() < 0.01, "the lower bound is the operation's duration: {low}");
    assert!(low <= value && value <= high && seconds(high) < 71.3, "{low} {value} {high}");
    assert_eq!(gap(59.9).verdict, Verdict::Pass);
}

/// Each change takes 9 s. The budget applies to each change, not to their sum.
#[test]
fn slow_operations_in_a_row_are_not_added_up() {
    let kill = "signal: {process: etcd, on: raftLeader, signal: KILL}";
    let lines = "  probes: {convergence: {enabled: true, period: 10s}}\n  assertions:\n    - gap: {of: converge, max: 60s}";
    let scenario = Scenario { ends: 120.0, ..Scenario::new(kill, lines, "cp1") };
    let slow = scenario.takes("converge", |_, t| if t > FAULT { 9.0 } else { 0.5 }).judged();
    assert_eq!(slow.verdict, Verdict::Pass, "{:?}", slow.reason_texts());
    let Some(Measure::Measured { value, .. }) = slow.assertions[0].measure else {
        panic!("{:?}", slow.assertions)
    };
    assert!((seconds(value) - 9.0).abs() < 0.01, "{value}");
}

/// The startup time of new pods is reported even if it stays within the service level.
#[test]
fn a_gap_without_an_outage_reports_the_longest_operation() {
    let quick = held_up("  assertions:\n    - gap: {of: converge, max: 60s}", 2.0);
    let Some(Measure::Measured { value, .. }) = quick.assertions[0].measure else {
        panic!("{:?}", quick.assertions)
    };
    assert!((seconds(value) - 2.0).abs() < 0.01, "{value}");
}

/// A change delayed by the fault counts as converged only when its completion is observed.
#[test]
fn an_operation_reaches_its_milestone_when_it_ends() {
    let lines = "  milestones:\n    - {name: m, when: {stable: converge}, within: 30s}";
    let late = held_up(lines, 40.0);
    assert_eq!(late.verdict, Verdict::Fail, "{:?}", late.reason_texts());
    assert_eq!(held_up(lines, 20.0).verdict, Verdict::Pass);
}
