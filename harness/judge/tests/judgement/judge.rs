//! Each rule of the judgement, on a synthetic record.

use super::common::{FAULT, Scenario, at, cluster, healthy_response, nodes, pod, process, status};
use recoup_judge::{LiveJudge, judge};
use recoup_model::{
    actions::{Action, DriverAction, DriverCommand},
    cluster::observation::{ContainerState, FailureClass, Observation, Observed},
    plan::{from_suite::load, predict::Prediction},
    probes::Stream,
    record::event::{Event, Phase, Record},
    result::{ExperimentResult, Measure, Verdict},
    suite::Within,
    time::{Offset, Span},
};

const KILL: &str = "signal: {process: etcd, on: raftLeader, signal: KILL}";
pub const STOP: &str = "signal: {process: etcd, on: raftLeader, signal: STOP, for: 20s}";

/// The YAML for one milestone with the given budget.
pub fn within(when: &str, budget: &str) -> String {
    format!("  milestones:\n    - {{name: m, when: {when}, within: {budget}}}")
}

pub fn asserted(assertion: &str) -> String {
    format!("  assertions:\n    - {assertion}")
}

pub fn kill(lines: &str) -> Scenario {
    Scenario::new(KILL, lines, "cp1")
}

/// The measured time of the first milestone and its lower and upper bounds, in seconds.
fn measured(result: &ExperimentResult) -> (f64, f64, f64) {
    let seconds = |span: Span| span.0.as_secs_f64();
    match result.milestones[0].measure {
        Measure::Measured { value, low, high } => (seconds(value), seconds(low), seconds(high)),
        other => panic!("{other:?}: {:?}", result.milestones[0]),
    }
}

/// Asserts that the bounds contain the true time, in seconds after the fault, and are at most `wide` apart.
pub fn assert_bounds(result: &ExperimentResult, truth: f64, wide: f64) {
    let (value, low, high) = measured(result);
    assert!(low <= truth && truth <= high, "{truth} is not in {low}..{high}");
    assert!(low <= value && value <= high, "{value} is not in {low}..{high}");
    assert!(high - low <= wide, "{low}..{high} is wider than {wide}");
}

fn lease(from: f64) -> Scenario {
    kill(&within("{newHolder: kube-scheduler}", "10s"))
        .leads(move |t| if t < FAULT + from { "cp1_a" } else { "cp2_b" })
}

#[test]
fn a_new_holder_is_found_with_its_bounds() {
    let result = lease(5.0).judged();
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
    assert_bounds(&result, 5.0, 0.5);
    let lane = result.states.iter().find(|lane| lane.name == "holder of kube-scheduler").expect("a lane");
    assert_eq!(lane.spans.iter().map(|s| s.value.as_str()).collect::<Vec<_>>(), ["cp1", "cp2"]);
}

#[test]
fn a_milestone_over_budget_fails() {
    assert_eq!(lease(15.0).judged().verdict, Verdict::Fail);
}

#[test]
fn an_unreached_milestone_is_censored_and_fails_once_over_budget() {
    let result = lease(1000.0).judged();
    assert_eq!(result.verdict, Verdict::Fail);
    assert!(matches!(result.milestones[0].measure, Measure::Censored { .. }), "{:?}", result.milestones[0]);
    let short = Scenario { ends: 15.0, ..lease(1000.0) }.judged();
    assert_eq!(short.verdict, Verdict::Inconclusive, "observation was shorter than the budget");
}

#[test]
fn a_milestone_reached_before_its_minimum_time_fails() {
    let lines = "  milestones:\n    - {name: m, when: {newHolder: kube-scheduler}, atLeast: 8s, within: 30s}";
    let mut scenario = lease(2.0);
    scenario.plan.milestones = super::common::plan(KILL, lines).milestones;
    assert_eq!(scenario.judged().verdict, Verdict::Fail);
}

#[test]
fn without_evidence_there_is_no_verdict() {
    for scenario in
        [Scenario { evidence: false, ..lease(1000.0) }, Scenario { effective: false, ..lease(1000.0) }]
    {
        let result = scenario.judged();
        assert_eq!(result.verdict, Verdict::Inconclusive);
        assert!(result.reason_texts()[0].contains("step 1"), "{:?}", result.reason_texts());
    }
}

#[test]
fn an_unhealthy_cluster_is_inconclusive_before_the_fault_and_fails_after_it() {
    let ill = vec!["node w1 is not ready".to_owned()];
    assert_eq!(Scenario { before: ill.clone(), ..lease(5.0) }.judged().verdict, Verdict::Inconclusive);
    assert_eq!(Scenario { after: ill, ..lease(5.0) }.judged().verdict, Verdict::Fail);
}

#[test]
fn an_aborted_experiment_is_inconclusive_whatever_was_seen() {
    let event = Event::ExperimentAborted { id: "a/b".into(), reason: "interrupted".into(), topic: None };
    assert_eq!(lease(1000.0).and(59.0, event).judged().verdict, Verdict::Inconclusive);
}

#[test]
fn an_unstable_or_empty_baseline_is_inconclusive() {
    let scenario = || kill(&asserted("gap: {of: api/write/cp2/reused, max: 1s}"));
    assert_eq!(scenario().down("api/write/cp2", 3.0, 5.0).judged().verdict, Verdict::Inconclusive);
    let half = scenario().records_without("api/write/cp2/reused", |sample| sample.sent < at(5.0));
    assert_eq!(scenario().judge(half).verdict, Verdict::Inconclusive, "half of the baseline is missing");
}

#[test]
fn a_brief_recovery_does_not_count_as_stable() {
    let flapping = |when: &str| {
        let down =
            |_: u64, t: f64| (FAULT..FAULT + 2.0).contains(&t) || (FAULT + 4.0..FAULT + 6.0).contains(&t);
        kill(&within(when, "10s")).fails("api/write/cp2", FailureClass::Unavailable, down)
    };
    assert_bounds(&flapping("{succeeds: api/write/cp2/reused}").judged(), 2.0, 0.4);
    assert_bounds(&flapping("{stable: api/write/cp2/reused}").judged(), 6.0, 0.4);
}

#[test]
fn a_truncated_stability_window_does_not_count_as_stable() {
    let scenario =
        kill(&within("{stable: api/write/cp2/reused}", "10s")).down("api/write/cp2", FAULT, FAULT + 20.0);
    let cut = Scenario { ends: FAULT + 22.0, ..scenario }.judged();
    assert!(matches!(cut.milestones[0].measure, Measure::Censored { .. }), "{:?}", cut.milestones[0]);
}

#[test]
fn an_absent_failure_is_reported_as_not_seen_instead_of_zero() {
    let result = kill(&within("{stable: api/write/cp2/reused}", "10s")).judged();
    let Measure::NotSeen { resolution } = result.milestones[0].measure else {
        panic!("{:?}", result.milestones[0])
    };
    assert!(resolution <= Span::millis(120) && resolution >= Span::millis(100), "{resolution}");
    assert_eq!(result.verdict, Verdict::Pass);
}

#[test]
fn the_slowest_recovery_and_the_earliest_failure_decide() {
    let scenario = |when: &str| {
        let scenario = kill(&within(when, "10s")).down("api/write/cp2", FAULT + 2.0, FAULT + 4.0);
        scenario.down("api/write/cp3", FAULT + 1.0, FAULT + 8.0)
    };
    assert_bounds(&scenario("{fails: api/write/@others/reused}").judged(), 1.0, 0.4);
    assert_bounds(&scenario("{stable: api/write/@others/reused}").judged(), 8.0, 0.4);
}

#[test]
fn the_last_response_of_another_services_pod_is_found_among_other_failures() {
    let lines = within("{lastWrongAnswer: workload/service/*}", "10s");
    let until = |seconds: f64| {
        kill(&lines).responding("workload/service/w2", move |stream, n, t| match t - FAULT {
            after if (5.0..5.5).contains(&after) => Err(FailureClass::Timeout),
            after if (0.0..seconds).contains(&after) && n % 2 == 1 => Err(FailureClass::Misrouted),
            _ => Ok(healthy_response(stream, n)),
        })
    };
    assert_bounds(&until(3.95).judged(), 3.9, 0.3);
    assert_eq!(until(20.0).judged().verdict, Verdict::Fail);
    let result = until(0.0).judged();
    assert!(matches!(result.milestones[0].measure, Measure::NotSeen { .. }), "{:?}", result.milestones[0]);
    assert_eq!(result.verdict, Verdict::Inconclusive, "no stale route was tested");
}

#[test]
fn a_pattern_without_streams_on_this_cluster_is_inconclusive() {
    let scenario = kill(&asserted("gap: {of: api/write/elsewhere/reused, max: 1s}"));
    assert_eq!(scenario.judged().verdict, Verdict::Inconclusive);
}

#[test]
fn conditions_on_pods_that_recoup_could_not_reach_prevent_a_pass() {
    let judged = |lines: &str| {
        let mut scenario = kill(lines);
        let from_nodes = |name: &str| name.starts_with("workload/") || name.starts_with("health/");
        scenario.plan.streams.retain(|stream| !from_nodes(&stream.name));
        scenario.judged()
    };
    let service = "gap: {of: workload/service/*, max: 1s}";
    let both = judged(&format!("{}\n    - {service}", asserted("gap: {of: api/read/lb/new, max: 1s}")));
    let verdicts: Vec<Verdict> = both.assertions.iter().map(|one| one.verdict).collect();
    assert_eq!(verdicts, [Verdict::Pass, Verdict::Skipped]);
    assert_eq!(both.verdict, Verdict::Inconclusive, "{:?}", both.reason_texts());
    for alone in [asserted(service), within("{stable: workload/service/*}", "5s")] {
        let alone = judged(&alone);
        assert_eq!(alone.verdict, Verdict::Skipped, "{:?}", alone.reason_texts());
        assert!(
            alone.reason_texts()[0].contains("could not reach its sender pods"),
            "{:?}",
            alone.reason_texts()
        );
    }
}

#[test]
fn gaps_are_compared_with_their_budget() {
    let gap = |max: &str, to: f64| {
        kill(&asserted(&format!("gap: {{of: api/write/cp2/reused, max: {max}}}")))
            .down("api/write/cp2", FAULT, to)
            .judged()
    };
    assert_eq!(gap("5s", FAULT + 2.0).verdict, Verdict::Pass);
    assert_eq!(gap("1s", FAULT + 2.0).verdict, Verdict::Fail);
    assert_eq!(gap("0s", FAULT + 0.05).verdict, Verdict::Fail, "one failed attempt");
    assert_eq!(gap("5s", 1000.0).verdict, Verdict::Fail, "the outage never ended");
}

#[test]
fn shares_are_counted_while_the_fault_lasts() {
    let during_fault = |assertion: &str, to: f64| {
        let scenario = Scenario::new(STOP, &asserted(assertion), "cp1").down("api/write/cp2", FAULT, to);
        Scenario { undo: Some(FAULT + 20.0), ..scenario }.judged()
    };
    for (assertion, down, verdict) in [
        ("fails: {of: api/write/cp2/reused, after: 1s}", 25.0, Verdict::Pass),
        ("fails: {of: api/write/cp2/reused, after: 1s}", 10.0, Verdict::Inconclusive),
        ("succeeds: {of: api/write/cp2/reused, after: 5s}", 2.0, Verdict::Pass),
        ("succeeds: {of: api/write/cp2/reused}", 2.0, Verdict::Fail),
    ] {
        assert_eq!(during_fault(assertion, FAULT + down).verdict, verdict, "{assertion}");
    }
}

fn election(lines: &str, elected: f64) -> Scenario {
    kill(lines).responding("etcd/status", move |stream, n, t| match t {
        t if t < FAULT => Ok(status(stream, Some("cp1"), 2, n)),
        t if stream.name.ends_with("cp1") && t < FAULT + 8.0 => Err(FailureClass::Refused),
        t if t < FAULT + elected => Ok(status(stream, None, 2, n)),
        _ => Ok(status(stream, Some("cp2"), 3, n)),
    })
}

#[test]
fn an_old_leader_that_is_back_within_an_election_timeout_may_win_again() {
    let again = kill(&within("newLeader", "10s")).responding("etcd/status", |stream, n, t| match t {
        t if stream.name.ends_with("cp1") && (FAULT..FAULT + 0.8).contains(&t) => Err(FailureClass::Refused),
        // The followers still report cp1 as the leader until they vote.
        t => Ok(status(stream, Some("cp1"), if t < FAULT + 1.4 { 2 } else { 3 }, n)),
    });
    assert_bounds(&again.judged(), 1.4, 0.4);
}

#[test]
fn an_election_is_detected_from_the_majority() {
    for (when, truth) in [("newLeader", 2.0), ("noLeader", 0.0), ("caughtUp", 8.0)] {
        assert_bounds(&election(&within(when, "10s"), 2.0).judged(), truth, 0.4);
    }
    assert_eq!(election(&asserted("sameLeader: {}"), 2.0).judged().verdict, Verdict::Fail);
    assert_eq!(kill(&asserted("sameLeader: {}")).judged().verdict, Verdict::Pass);
    let never = kill(&within("newLeader", "10s")).judged();
    assert!(matches!(never.milestones[0].measure, Measure::Censored { .. }), "the old leader was never lost");
    let lane = election("  assertions: [sameLeader: {}]", 2.0).judged().states.remove(0);
    assert_eq!(lane.spans.iter().map(|s| s.value.as_str()).collect::<Vec<_>>(), ["cp1", "nobody", "cp2"]);
}

#[test]
fn nodes_and_pods_are_followed_through_a_loss() {
    let scenario = |when: &str| {
        let step = "unit: {unit: kubelet, on: workloadNode, for: 20s}";
        let scenario = Scenario::new(step, &within(when, "40s"), "w1")
            .responding("nodes", |_, _, t| {
                Ok(nodes(if (FAULT + 4.0..FAULT + 25.0).contains(&t) { &["w1"] } else { &[] }))
            })
            .responding("pods", |_, _, t| {
                let mut pods = vec![pod("p1", "w1"), pod("p2", "w2")];
                pods[0].deleting = t >= FAULT + 6.0;
                pods.extend((t >= FAULT + 9.0).then(|| pod("p3", "w2")));
                Ok(Observed::Pods(pods))
            })
            .down("workload/pod/w1", FAULT + 28.0, 1000.0);
        Scenario { undo: Some(FAULT + 20.0), ..scenario }.judged()
    };
    for (when, truth) in [
        ("notReady", 4.0),
        ("tainted", 4.0),
        ("ready", 25.0),
        ("evicted", 6.0),
        ("replaced", 9.0),
        ("staleGone", 28.0),
    ] {
        let result = scenario(when);
        assert_bounds(&result, truth, 1.2);
        assert_eq!(result.verdict, Verdict::Pass, "{when}: {:?}", result.reason_texts());
    }
}

#[test]
fn nodes_that_leave_and_join_have_rows_of_their_own() {
    let scenario = kill(&asserted("sameLeader: {}")).responding("nodes", |_, _, t| match nodes(&[]) {
        Observed::Nodes(mut list) if t > 20.0 => {
            list[4].name = "w3".into();
            Ok(Observed::Nodes(list))
        }
        other => Ok(other),
    });
    let states = scenario.judged().states;
    for (node, expected) in [("node w2", ["Ready", "absent"]), ("node w3", ["absent", "Ready"])] {
        let row = states.iter().find(|row| row.name == node).expect(node);
        assert_eq!(row.spans.iter().map(|span| span.value.as_str()).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_container_of_the_control_plane_is_followed_through_a_restart() {
    let mut scenario = kill(&asserted("sameLeader: {}")).responding("control-plane", |_, _, t| {
        let id = if t < 20.0 { "containerd://0011223344556677" } else { "containerd://8899aabbccddeeff" };
        let node = "cp1".into();
        let pod = "etcd-cp1".into();
        let name = "etcd".into();
        let container = ContainerState { node, pod, name, id: id.into() };
        Ok(Observed::Containers(if (20.0..25.0).contains(&t) { Vec::new() } else { vec![container] }))
    });
    let rate = scenario.plan.streams[0].rate;
    scenario.plan.streams.push(Stream::new(Observation::ControlPlane, rate));
    let states = scenario.judged().states;
    let row = states.iter().find(|row| row.name == "container etcd on cp1").expect("a row");
    let ids: Vec<&str> = row.spans.iter().map(|span| span.value.as_str()).collect();
    assert_eq!(ids, ["44556677", "absent", "ccddeeff"]);
}

#[test]
fn a_replacement_during_the_fault_is_found_in_lists_and_in_responses() {
    let scenario = |stream: &str| {
        let stream = stream.to_owned();
        let scenario = Scenario::new(STOP, &asserted("noReplacementDuringFault: {}"), "cp1").responding(
            &stream,
            |stream, n, t| match healthy_response(stream, n) {
                Observed::Served { .. } if t > FAULT + 5.0 => Ok(Observed::Served { pod: "p3".into() }),
                Observed::Pods(mut pods) if t > FAULT + 5.0 => {
                    pods.push(pod("p3", "w2"));
                    Ok(Observed::Pods(pods))
                }
                other => Ok(other),
            },
        );
        Scenario { undo: Some(FAULT + 20.0), ..scenario }.judged().verdict
    };
    assert_eq!(scenario("pods"), Verdict::Fail);
    assert_eq!(scenario("workload/service"), Verdict::Fail);
    assert_eq!(scenario("nothing"), Verdict::Pass);
}

/// The invariant about acknowledged writes is the same, except that it is skipped if nothing was read back.
#[test]
fn an_assertion_about_lost_writes_needs_a_read_back() {
    let scenario = || kill(&asserted("noLostWrites: {}"));
    let complete = scenario().read_back(|_, _| false).judged();
    assert_eq!(complete.verdict, Verdict::Pass, "{:?}", complete.reason_texts());
    let lost = scenario().read_back(|stream, n| stream == "etcd/put/cp2" && n == 300).judged();
    assert_eq!((lost.verdict, lost.reasons.len()), (Verdict::Fail, 1), "{:?}", lost.reason_texts());
    assert_eq!(scenario().judged().verdict, Verdict::Inconclusive, "nothing was read back");
}

#[test]
fn an_old_holder_that_regains_the_lease_fails() {
    let scenario = |back: f64| {
        kill(&asserted("oldHolderStaysOut: kube-scheduler"))
            .leads(move |t| if (FAULT + 5.0..FAULT + back).contains(&t) { "cp2_b" } else { "cp1_a" })
    };
    assert_eq!(scenario(20.0).judged().verdict, Verdict::Fail);
    assert_eq!(scenario(1000.0).judged().verdict, Verdict::Pass);
    assert_eq!(scenario(0.0).judged().verdict, Verdict::Inconclusive, "the Lease never moved");
}

#[test]
fn processes_must_be_replaced_and_back_in_time() {
    let processes_after = |pids: &[u32]| {
        let processes = pids.iter().map(|pid| process(*pid)).collect();
        let event = Event::ProcessesAfterFault { step: 1, node: "cp1".into(), processes };
        kill(&asserted("oldProcessGone: {}")).and(59.5, event).judged().verdict
    };
    assert_eq!(processes_after(&[8]), Verdict::Pass);
    assert_eq!(processes_after(&[7]), Verdict::Fail);
    assert_eq!(processes_after(&[]), Verdict::Pass, "the restart is still pending");
    let back = |seen: Option<f64>| {
        let mut scenario = kill(&asserted("comesBack: {within: 5s}"));
        if let Some(after) = seen {
            let missing = at(FAULT + after - 0.2);
            let seen = at(FAULT + after);
            let event =
                Event::ProcessBack { step: 1, node: "cp1".into(), missing, seen, process: process(8) };
            scenario = scenario.and(FAULT + after, event);
        }
        scenario.judged().verdict
    };
    assert_eq!(back(Some(2.0)), Verdict::Pass);
    assert_eq!(back(Some(9.0)), Verdict::Fail);
    assert_eq!(back(None), Verdict::Fail);
}

#[test]
fn an_experiment_settles_once_all_milestones_are_reached_and_stable() {
    let scenario = lease(5.0).down("api/write/cp1", FAULT, FAULT + 8.0);
    let settled = |until: f64| scenario.live(until).settled(at(until));
    assert!(!settled(FAULT + 4.0), "no new holder yet");
    assert!(!settled(FAULT + 7.0), "a stream still fails");
    assert!(!settled(FAULT + 10.0), "the window of stability is not over");
    assert!(!settled(FAULT + 12.0), "the latest echo requests may still hang");
    assert!(settled(FAULT + 14.0));
    let refused = lease(5.0).down("nodelease/", 0.0, 1000.0);
    assert!(
        refused.live(FAULT + 14.0).settled(at(FAULT + 14.0)),
        "recoup lacks permission to read node Leases"
    );
}

#[test]
fn judging_again_gives_the_same_result() {
    let scenario = election(&within("newLeader", "10s"), 2.0);
    let text = serde_json::to_string(&scenario.records()).expect("JSON");
    let read: Vec<Record> = serde_json::from_str(&text).expect("records");
    assert_eq!(scenario.judge(read), scenario.judged());
    assert!(scenario.judged().started < Offset(1));
}

/// If a change is still pending when observation ends, reporting "not seen" would let the loss of the
/// controller-manager pass.
#[test]
fn an_unfinished_operation_is_not_reported_as_not_seen() {
    let milestone = within("{stable: converge}", "50s");
    let scenario = kill(&format!("  probes: {{convergence: {{enabled: true}}}}\n{milestone}"));
    let records = scenario.records_without("converge", |sample| sample.sent >= at(FAULT));
    let mut live = LiveJudge::new(&scenario.plan, &cluster());
    records.iter().for_each(|record| live.push(record));
    assert!(!live.settled(at(59.0)));
    let result = live.result();
    assert!(matches!(result.milestones[0].measure, Measure::Censored { .. }), "{:?}", result.milestones[0]);
    assert_ne!(result.verdict, Verdict::Pass);
}

/// Regression: one operation succeeded after the fault began, so observation ended while the next was still pending.
#[test]
fn observation_waits_for_a_pending_operation() {
    let lines =
        format!("  probes: {{convergence: {{enabled: true}}}}\n{}", within("{stable: converge}", "50s"));
    let undo = FAULT + 20.0;
    let mut scenario = Scenario::new(STOP, &lines, "cp1");
    scenario.undo = Some(undo);
    let settled = |hangs_from: f64, now: f64| {
        let records = scenario.records_without("converge", |sample| sample.sent >= at(hangs_from));
        let mut live = LiveJudge::new(&scenario.plan, &cluster());
        records.iter().filter(|record| record.at <= at(now)).for_each(|record| live.push(record));
        live.settled(at(now))
    };
    assert!(settled(1000.0, undo + 7.5) && settled(1000.0, undo + 16.0));
    assert!(!settled(undo - 1.0, undo + 7.5), "no operation has finished since the undo");
    assert!(!settled(undo + 3.0, undo + 16.0), "the operation is overdue");
}

#[test]
fn an_unsteady_baseline_restarts_and_the_last_one_counts() {
    let scenario = kill(&asserted("gap: {of: api/write/*/reused, max: 30s}")).down("api/write/cp2", 0.5, 2.0);
    assert_eq!(scenario.judged().verdict, Verdict::Inconclusive);
    // Just before the fault, which ends the baseline.
    let disturbances = |scenario: &Scenario| scenario.live(FAULT - 1e-6).disturbances();
    assert!(disturbances(&scenario)[0].contains("failed before the fault"), "{:?}", disturbances(&scenario));
    let scenario = scenario.and(2.5, Event::PhaseStarted { phase: Phase::Baseline });
    assert_eq!(disturbances(&scenario), Vec::<String>::new());
    assert_eq!(scenario.judged().verdict, Verdict::Pass);
}

/// Judges the takeover of the Lease against a prediction of 4 s to 8 s.
fn predicted(from: f64) -> ExperimentResult {
    let mut scenario = lease(from);
    scenario.plan.milestones =
        super::common::plan(LEASE_KILL, "  milestones:\n    - {name: m, when: {newHolder: kube-scheduler}}")
            .milestones;
    assert_eq!(scenario.plan.milestones[0].within, Some(Within::Predicted), "the milestone has a formula");
    let prediction = Prediction { low: Span::seconds(4), high: Span::seconds(8), arithmetic: Vec::new() };
    scenario.plan.predictions.insert("m".into(), prediction);
    scenario.judged()
}

const LEASE_KILL: &str = "signal: {process: kube-scheduler, on: {leaseHolder: kube-scheduler}, signal: KILL}";

#[test]
fn a_time_within_the_prediction_passes_and_a_later_one_fails() {
    let inside = predicted(6.0);
    assert_eq!(inside.verdict, Verdict::Pass, "{:?}", inside.reason_texts());
    assert_eq!(inside.milestones[0].budget(), Some(Span::seconds(8)));
    let late = predicted(12.0);
    assert_eq!(late.verdict, Verdict::Fail);
    assert!(late.reason_texts()[0].contains("predicted: 4 s to 8 s"), "{:?}", late.reason_texts());
    assert_eq!(predicted(1000.0).verdict, Verdict::Fail, "the milestone was never reached");
}

#[test]
fn a_time_below_the_prediction_is_inconclusive() {
    let soon = predicted(2.0);
    assert_eq!(soon.verdict, Verdict::Inconclusive);
    let reason = &soon.reason_texts()[0];
    assert!(reason.contains("sooner than the cluster's settings allow (4 s to 8 s)"), "{reason}");
}

#[test]
fn a_time_at_the_edge_of_a_prediction_is_inconclusive() {
    assert_eq!(predicted(8.1).verdict, Verdict::Inconclusive);
    assert_eq!(predicted(3.95).verdict, Verdict::Pass, "the upper bound reaches into the interval");
}

#[test]
fn a_predicted_budget_without_a_prediction_does_not_pass() {
    let mut scenario = lease(6.0);
    scenario.plan.milestones[0].within = Some(Within::Predicted);
    let result = scenario.judged();
    assert_eq!(result.verdict, Verdict::Inconclusive);
    assert!(
        result.reason_texts()[0].contains("cannot predict this milestone"),
        "{:?}",
        result.reason_texts()
    );
}

#[test]
fn an_explicit_budget_overrides_a_prediction() {
    let mut scenario = lease(2.0);
    let prediction = Prediction { low: Span::seconds(4), high: Span::seconds(8), arithmetic: Vec::new() };
    scenario.plan.predictions.insert("m".into(), prediction);
    assert_eq!(scenario.judged().verdict, Verdict::Pass, "within 10 s, whatever is predicted");
}

/// Judges a scenario whose vendor operation takes `seconds`.
fn with_operation(scenario: &Scenario, seconds: f64) -> ExperimentResult {
    let driver = "/driver".to_owned();
    let name = "roll".to_owned();
    let within = Span::seconds(120);
    let operation = DriverAction { driver, name, command: DriverCommand::Inject, within };
    let mut records = scenario.records();
    for record in &mut records {
        if let Event::Injected { action, ended, .. } = &mut record.event {
            *action = Action::Driver(operation.clone());
            *ended = at(FAULT + seconds);
        }
    }
    judge(&scenario.plan, &cluster(), &records)
}

/// The API is unavailable during the 20 s operation. This counts even though the driver has not returned yet.
#[test]
fn a_vendor_operation_has_effects_while_it_runs() {
    let step = "operation: {name: roll}";
    let scenario = Scenario::new(step, &asserted("gap: {of: api/read/lb/new, max: 2s}"), "provider");
    let scenario = scenario.down("api/read/lb/new", FAULT + 5.0, FAULT + 12.0);
    let result = with_operation(&scenario, 20.0);
    assert_eq!(result.verdict, Verdict::Fail, "{:?}", result.reason_texts());
    assert!(result.reason_texts()[0].contains("gap api/read/lb/new"), "{:?}", result.reason_texts());
    assert_eq!((result.faults[0].from, result.faults[0].to), (at(FAULT), Some(at(FAULT + 20.0))));
}

/// The last of three nodes is replaced after 90 s, and the API is down for a second. Recovery did not take 91
/// s.
#[test]
fn the_duration_of_a_vendor_operation_is_not_recovery_time() {
    let suite = include_str!("../../../../suites/acceptance/provider/operation.yaml");
    let promised = load("operation.yaml", suite).unwrap_or_else(|error| panic!("{error}")).remove(0);
    let gap = asserted("gap: {of: api/read/lb/new, max: 2s}");
    let judged = |from: f64, to: f64| {
        let mut scenario =
            Scenario { ends: 200.0, ..Scenario::new("operation: {name: roll}", &gap, "provider") };
        scenario.plan.milestones.clone_from(&promised.milestones);
        with_operation(&scenario.down("api/", FAULT + from, FAULT + to), 100.0)
    };
    let result = judged(90.0, 91.0);
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
    let late = judged(90.0, 170.0).milestones;
    assert!(!late.is_empty() && late.iter().all(|one| one.verdict == Verdict::Fail), "{late:?}");
}

#[test]
fn a_milestone_names_a_long_outage_after_its_stream_had_become_stable() {
    let lines = "  milestones:\n    - {name: back, when: {stable: api/write/lb/reused}, within: 5s}";
    let detail = |again: f64| {
        let fails =
            move |_, t: f64| (0.0..2.0).contains(&(t - FAULT)) || (10.0..10.0 + again).contains(&(t - FAULT));
        let scenario = Scenario::new("signal: {process: etcd, on: raftLeader, signal: KILL}", lines, "cp1");
        scenario
            .fails("api/write/lb/reused", FailureClass::Refused, fails)
            .judged()
            .milestones
            .remove(0)
            .detail
    };
    assert!(detail(6.0).contains("api/write/lb/reused failed again"), "{}", detail(6.0));
    assert!(!detail(1.0).contains("failed again"));
}
