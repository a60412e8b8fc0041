//! Regression tests for wrong verdicts on real clusters. A test's comment describes the incident.

use super::{
    common::{FAULT, Scenario, at, nodes, record},
    judge::{STOP, assert_bounds, asserted, kill, within},
};
use recoup_model::{
    cluster::{configuration::Configuration, observation::FailureClass},
    plan::{builtin::builtin, predict::predict},
    record::{
        event::{Event, Record},
        processors::Processors,
    },
    result::{ExperimentResult, Measure, ReasonKind, Verdict},
};

/// The YAML for a milestone that requires stable writes through cp2 within `budget`.
fn writes_within(budget: &str) -> String {
    within("{stable: api/write/cp2/reused}", budget)
}

/// A one-second stall when a frozen API server thawed was reported as 62 s, counted from the freeze.
#[test]
fn an_outage_caused_by_the_undo_is_timed_from_the_undo() {
    let back = FAULT + 20.0;
    let judged = |since: &str, from: f64, to: f64| {
        let milestone = format!(
            "  milestones:\n    - {{name: m, when: {{stable: api/write/cp2/reused}}, since: {since}, within: 10s}}"
        );
        let scenario = Scenario::new(STOP, &milestone, "cp1").down("etcd/put/cp1", FAULT, back);
        Scenario { undo: Some(back), ..scenario.down("api/write/cp2", from, to) }.judged()
    };
    let not_seen = |result: ExperimentResult| {
        assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
        assert!(matches!(result.milestones[0].measure, Measure::NotSeen { .. }), "{:?}", result.milestones);
    };
    not_seen(judged("fault", back + 0.5, back + 2.0));
    assert_bounds(&judged("undo", back + 0.5, back + 2.0), 2.0, 0.5);
    // Outages that began before the undo are still timed from the fault.
    assert_eq!(judged("fault", FAULT + 1.0, back + 2.0).verdict, Verdict::Fail);
    not_seen(judged("undo", FAULT + 1.0, FAULT + 5.0));
}

/// A Service that already lost requests in the baseline failed an experiment that allowed no loss.
#[test]
fn a_stream_that_allows_no_loss_needs_a_lossless_baseline() {
    let lost_before = |max: &str| {
        let gap = format!("gap: {{of: api/write/*/reused, max: {max}}}");
        kill(&asserted(&gap)).down("api/write/cp2", 0.5, 0.55).judged()
    };
    let strict = lost_before("0s");
    assert_eq!(strict.verdict, Verdict::Inconclusive, "{:?}", strict.reason_texts());
    assert!(
        strict.reason_texts()[0].contains("a `gap` of 0s cannot be judged"),
        "{:?}",
        strict.reason_texts()
    );
    assert_eq!(
        lost_before("1s").verdict,
        Verdict::Pass,
        "one failed attempt does not invalidate the baseline"
    );
}

/// CPU readings of a host with two CPUs, every 5 s. `spend` adds the milliseconds used in each interval.
fn readings(spend: impl FnMut(f64, &mut Processors)) -> Vec<Record> {
    readings_until(60, spend)
}

fn readings_until(end: u32, mut spend: impl FnMut(f64, &mut Processors)) -> Vec<Record> {
    let mut sum = Processors { count: 2, ..Processors::default() };
    let seconds = (0..=end / 5).map(|n| f64::from(n) * 5.0);
    let readings = seconds.map(|second| {
        let reading = record(second, Event::Processors(sum));
        spend(second, &mut sum);
        reading
    });
    readings.collect()
}

/// Other processes use the given permille of the CPU, and the cluster 300.
fn used(others: impl Fn(f64) -> u64) -> Vec<Record> {
    readings(|second, sum| {
        let others = others(second) * 10;
        sum.cluster_ms += 3_000;
        sum.busy_ms += 3_000 + others;
        sum.idle_ms += 7_000 - others;
    })
}

/// The CPU usage of other processes, with a short burst after the fault.
fn moment(second: f64) -> u64 {
    if (second - FAULT).abs() < 1.0 { 700 } else { 0 }
}

/// A compiler used both CPUs and caused a failure that an idle host would not have shown.
#[test]
fn lateness_under_cpu_contention_is_not_a_cluster_failure() {
    let late = |others: fn(f64) -> u64, lasts: f64| {
        let scenario = kill(&writes_within("5s")).down("api/write/cp2", FAULT, FAULT + lasts);
        Scenario { more: used(others), ..scenario }.judged()
    };
    let contended = late(|second| if second < FAULT { 0 } else { 600 }, 8.0);
    assert_eq!(contended.verdict, Verdict::Inconclusive, "{:?}", contended.reason_texts());
    assert!(
        contended.reason_texts()[0]
            .starts_with("the host was busy: other processes used 60 % of its CPU time for 50 s of the"),
        "{:?}",
        contended.reason_texts()
    );
    assert_eq!(contended.milestones[0].verdict, Verdict::Inconclusive);
    let shares = contended.machine.expect("the host's CPU usage");
    assert_eq!((shares.cluster_permille, shares.others_permille, shares.idle_permille), (300, 600, 100));
    let before = |second| if second + 5.0 < FAULT { 700 } else { 0 };
    for (why, others, lasts) in [
        ("a quiet host", (|_| 20) as fn(f64) -> u64, 8.0),
        ("busy before the fault only", before, 8.0),
        ("one idle CPU", |_| 190, 8.0),
        ("busy for a moment, which explains five seconds and not thirty", moment, 30.0),
    ] {
        let judged = late(others, lasts);
        assert_eq!(judged.verdict, Verdict::Fail, "{why}: {:?}", judged.reason_texts());
    }
}

/// No process on the host causes steal time, so the message must not send the user looking for one.
#[test]
fn contention_names_the_hypervisor_if_it_took_the_most() {
    for (stolen, busy, blamed) in [
        (4_000, 2_000, "mostly other virtual machines (steal time) used 60 %"),
        (2_000, 4_000, ": other processes used 60 %"),
    ] {
        let more = readings(|second, sum| {
            let (stolen, busy) = if second < FAULT { (0, 0) } else { (stolen, busy) };
            sum.cluster_ms += 3_000;
            sum.busy_ms += 3_000 + busy;
            sum.stolen_ms += stolen;
            sum.idle_ms += 7_000 - busy - stolen;
        });
        let scenario = kill(&writes_within("5s")).down("api/write/cp2", FAULT, FAULT + 8.0);
        let judged = Scenario { more, ..scenario }.judged();
        assert_eq!(judged.verdict, Verdict::Inconclusive, "{:?}", judged.reason_texts());
        assert!(judged.reason_texts()[0].contains(blamed), "{:?}", judged.reason_texts());
    }
}

/// Container daemons and the shims that run recoup's commands counted as external CPU use, so delays caused
/// by recoup or a slow cluster were attributed to contention.
#[test]
fn the_container_runtime_does_not_count_as_contention() {
    let judged = |runtime: bool| {
        let scenario = kill(&writes_within("5s")).down("api/write/cp2", FAULT, FAULT + 8.0);
        let mut more = used(|second| if second < FAULT { 0 } else { 600 });
        // The runtime accounts for 500 of these 600 thousandths.
        let mut runtime_ms = 0;
        for record in more.iter_mut().filter(|_| runtime) {
            let Event::Processors(processors) = &mut record.event else { continue };
            processors.runtime_ms = Some(runtime_ms);
            runtime_ms += if record.at < at(FAULT) { 0 } else { 5_000 };
        }
        Scenario { more, ..scenario }.judged()
    };
    let with_runtime = judged(true);
    assert_eq!(with_runtime.verdict, Verdict::Fail, "{:?}", with_runtime.reason_texts());
    let shares = with_runtime.machine.expect("the host's CPU usage");
    assert_eq!((shares.runtime_permille, shares.others_permille), (Some(500), 100));
    assert!(shares.to_string().contains("container runtime 50 %, other processes 10 %"), "{shares}");
    // Older records without this reading keep their verdicts.
    let old = judged(false);
    assert_eq!(old.verdict, Verdict::Inconclusive, "{:?}", old.reason_texts());
    let shares = old.machine.expect("the host's CPU usage");
    assert_eq!((shares.runtime_permille, shares.others_permille), (None, 600));
    assert!(!shares.to_string().contains("runtime"), "{shares}");
}

/// Contention does not explain why requests that must fail during the fault succeeded.
#[test]
fn contention_explains_only_lateness() {
    let asserted = asserted("fails: {of: api/write/cp2/reused}");
    let scenario = Scenario::new(STOP, &asserted, "cp1").down("etcd/put/cp1", FAULT, FAULT + 20.0);
    let judged = Scenario { more: used(|_| 650), undo: Some(FAULT + 20.0), ..scenario }.judged();
    assert_eq!(judged.verdict, Verdict::Inconclusive);
    assert!(
        judged.reason_texts()[0].ends_with("the fault was too weak to test the cluster"),
        "{:?}",
        judged.reason_texts()
    );
}

/// A long outage that was over in time hid a shorter one that was not over when observation ended.
#[test]
fn the_worst_outage_decides_and_not_the_longest() {
    let scenario = kill(&asserted("gap: {of: api/write/*/reused, max: 5s}"));
    let judged =
        scenario.down("api/write/cp2", FAULT, FAULT + 4.0).down("api/write/cp3", 57.0, 1000.0).judged();
    assert_eq!(judged.verdict, Verdict::Inconclusive, "{:?}", judged.reason_texts());
    assert!(
        judged.reason_texts()[0].contains("writes to the API server of cp3 failed for more than"),
        "{:?}",
        judged.reason_texts()
    );
}

/// recoup could lose a tenth of the attempts and still report that none failed.
#[test]
fn an_assertion_of_no_failures_tolerates_few_lost_samples() {
    let losing = |every: u64| {
        let lost = move |n: u64, t: f64| t > FAULT && n.is_multiple_of(every);
        let scenario = kill(&asserted("gap: {of: api/write/cp2/reused, max: 0s}"));
        scenario.fails("api/write/cp2/reused", FailureClass::Observer, lost).judged()
    };
    let few = losing(100);
    assert_eq!(few.verdict, Verdict::Pass, "{:?}", few.reason_texts());
    assert!(
        few.assertions[0].detail.contains("that recoup could not measure)"),
        "{}",
        few.assertions[0].detail
    );
    let many = losing(20);
    assert_eq!(many.verdict, Verdict::Inconclusive);
    assert!(
        many.reason_texts()[0].contains("attempts since the fault, so it is unknown whether any failed"),
        "{:?}",
        many.reason_texts()
    );
}

/// A cluster was still unhealthy minutes after a five-second CPU burst, and recoup blamed the burst.
#[test]
fn brief_contention_does_not_explain_a_cluster_that_stays_unhealthy() {
    let unhealthy = |others: fn(f64) -> u64| {
        let scenario = kill(&asserted("gap: {of: api/write/*/reused, max: 1s}"));
        Scenario { more: used(others), after: vec!["cp2 is not ready".into()], ..scenario }.judged()
    };
    let throughout = unhealthy(|_| 650);
    assert_eq!(throughout.verdict, Verdict::Inconclusive, "{:?}", throughout.reason_texts());
    let moment = unhealthy(moment);
    assert_eq!(moment.verdict, Verdict::Fail, "{:?}", moment.reason_texts());
}

/// All pods and sender pods on an untargeted node stalled for a second, and six requests failed an experiment that allowed
/// no loss.
#[test]
fn a_node_stall_is_not_attributed_to_the_fault() {
    let from = FAULT + 3.0;
    let to = FAULT + 4.0;
    let judged = |target: &str, sender_pod: f64| {
        let gap = asserted("gap: {of: workload/service/w1, max: 0s}");
        let scenario = Scenario::new("signal: {process: kube-proxy, on: worker, signal: KILL}", &gap, target);
        let until = |until: f64| move |_: u64, t: f64| (from..until).contains(&t);
        let scenario = scenario
            .fails("workload/service/w1", FailureClass::Timeout, until(from + 0.3))
            .fails("workload/pod/w2", FailureClass::Observer, until(sender_pod))
            .takes("workload/", move |_, t| if (from..to).contains(&t) { 1.0 } else { 0.005 });
        scenario.judged()
    };
    let still = judged("cp1", to);
    assert_eq!(still.verdict, Verdict::Inconclusive, "{:?}", still.reason_texts());
    assert!(still.reason_texts()[0].contains("w2 stalled completely"), "{:?}", still.reason_texts());
    // Either the node was a target, or its sender pod lost only one attempt.
    for (why, judged) in [("targeted", judged("w2", to)), ("healthy", judged("cp1", from + 0.05))] {
        assert_eq!(judged.verdict, Verdict::Fail, "{why}: {:?}", judged.reason_texts());
    }
}

#[test]
fn a_node_without_echo_pods_is_not_considered_stalled() {
    let gap = asserted("gap: {of: workload/service/w1, max: 0s}");
    let lines = format!("  probes: {{mesh: {{enabled: true}}}}\n{gap}");
    let scenario = Scenario::new("signal: {process: kube-proxy, on: worker, signal: KILL}", &lines, "cp1");
    let judged = scenario
        .fails("workload/service/w1", FailureClass::Timeout, |_, t| (FAULT + 3.0..FAULT + 3.3).contains(&t))
        .fails("podmesh/w2", FailureClass::Observer, |_, _| true)
        .takes("podmesh/w2", |_, _| 1.5)
        .judged();
    assert_eq!(judged.verdict, Verdict::Fail, "{:?}", judged.reason_texts());
}

/// A hypervisor gave half of the host to others, and a worker that went NotReady failed an experiment without
/// a fault.
#[test]
fn contention_explains_a_side_effect_in_an_experiment_without_a_fault() {
    let judged = |others: fn(f64) -> u64| {
        let lines = asserted("gap: {of: workload/service/*, max: 1s}");
        let scenario = Scenario { more: used(others), ..Scenario::new("wait: 50s", &lines, "cp1") };
        let scenario =
            scenario.responding("nodes", |_, _, t| Ok(nodes(if t > 45.0 { &["w2"] } else { &[] })));
        scenario.expecting(&lines).judged()
    };
    let contended = judged(|_| 650);
    assert_eq!(contended.verdict, Verdict::Inconclusive, "{:?}", contended.reason_texts());
    let quiet = judged(|_| 0);
    assert_eq!(quiet.verdict, Verdict::Fail, "{:?}", quiet.reason_texts());
    assert!(quiet.reason_texts()[0].contains("after the start of observation"), "{:?}", quiet.reason_texts());
}

/// Like other late recoveries, flapping is attributed to external CPU contention, but not to the cluster's
/// own CPU use.
#[test]
fn only_external_contention_explains_flapping() {
    let judged = |others: u64| {
        let down = |_: u64, t: f64| (0.0..1.8).contains(&(t - FAULT)) || (4.0..4.6).contains(&(t - FAULT));
        let scenario = kill(&writes_within("4s")).fails("api/write/cp2", FailureClass::Timeout, down);
        let more = readings(|second, sum| {
            // The host had idle CPU time before the fault, so it is not too small.
            let (idle, others) = if second < FAULT { (6_000, 0) } else { (500, others) };
            sum.idle_ms += idle;
            sum.busy_ms += 10_000 - idle;
            sum.cluster_ms += 10_000 - idle - others;
        });
        Scenario { more, ..scenario }.judged()
    };
    assert_eq!(judged(0).verdict, Verdict::Fail, "the cluster used all CPU time");
    assert_eq!(judged(6_000).verdict, Verdict::Inconclusive);
}

/// Five nodes and their probes saturated a slow host with two CPUs before the fault. After the etcd leader
/// was killed, the load balancer took 25 s instead of 9 s to use its servers again. The host was the cause.
#[test]
fn a_host_saturated_before_the_fault_invalidates_a_late_result() {
    let judged = |idle_before: u64, budget: &str| {
        let more = readings(|second, sum| {
            let idle = if second < FAULT { idle_before } else { 300 };
            sum.idle_ms += idle;
            sum.busy_ms += 10_000 - idle;
            sum.cluster_ms += 9_000 - idle;
            sum.harness_ms += 1_000;
        });
        Scenario { more, ..kill(&writes_within(budget)).down("api/write/cp2", FAULT, FAULT + 8.0) }.judged()
    };
    let full = judged(300, "5s");
    assert_eq!((full.verdict, full.spoiled()), (Verdict::Inconclusive, true), "{:?}", full.reason_texts());
    assert!(full.reason_texts()[0].contains("too small or too slow"), "{:?}", full.reason_texts());
    // If the host had spare CPU before the fault, saturation is attributed to the cluster.
    assert_eq!(judged(3_000, "5s").verdict, Verdict::Fail);
    // On a saturated host, a result close to its budget is retried, just like a result beyond it.
    let near = judged(300, "7850ms");
    assert!(near.spoiled(), "{:?}", near.reason_texts());
    let near = judged(3_000, "7850ms");
    assert_eq!((near.verdict, near.spoiled()), (Verdict::Inconclusive, false), "{:?}", near.reason_texts());
}

/// On Kubernetes 1.36, no pod was ready for 20 s, and recoup blamed contention that had ended 30 s earlier.
#[test]
fn contention_does_not_explain_a_later_outage() {
    let judged = |contention_from: f64| {
        let scenario = kill(&asserted("gap: {of: api/write/cp2/reused, max: 5s}"));
        let scenario = scenario.down("api/write/cp2", FAULT + 30.0, FAULT + 40.0);
        let others = move |second: f64| {
            if (contention_from..contention_from + 10.0).contains(&second) { 600 } else { 0 }
        };
        Scenario { more: used(others), ..scenario }.judged().verdict
    };
    assert_eq!(judged(FAULT + 5.0), Verdict::Fail);
    assert_eq!(judged(FAULT + 30.0), Verdict::Inconclusive);
}

/// An outage was attributed to contention that began long after it.
#[test]
fn contention_does_not_explain_an_earlier_outage() {
    let judged = |assertion: &str| {
        let scenario = kill(assertion).down("api/write/cp2", FAULT, FAULT + 8.0);
        Scenario { more: used(|second| if second < FAULT + 20.0 { 0 } else { 600 }), ..scenario }.judged()
    };
    for text in [writes_within("5s"), asserted("gap: {of: api/write/cp2/reused, max: 1s}")] {
        let judged = judged(&text);
        assert_eq!(judged.verdict, Verdict::Fail, "{:?}", judged.reason_texts());
    }
}

/// No outage was longer than a `gap` allows, and the experiment passed.
#[test]
fn a_service_has_not_recovered_while_every_other_request_fails() {
    let plans = builtin().unwrap();
    let suite = plans.iter().find(|plan| plan.id == "cni/node-restart").unwrap();
    let judged = |until: f64| {
        let lines = "  probes: {mesh: {enabled: true}}\n  assertions:\n    - mesh: {expect: unchanged}";
        let mut scenario = Scenario::new("stopNode: {on: workloadNode, for: 20s}", lines, "w1");
        scenario.plan.milestones.clone_from(&suite.milestones);
        scenario.plan.predictions = predict(&scenario.plan, &Configuration::documented(33, 3));
        let fails = move |n: u64, t: f64| n.is_multiple_of(2) && (FAULT..until).contains(&t);
        let scenario = scenario.fails("workload/service/w2", FailureClass::Timeout, fails);
        let result = Scenario { undo: Some(FAULT + 20.0), ends: 110.0, ..scenario }.judged();
        result.milestones.iter().map(|one| one.verdict).max()
    };
    assert_eq!([FAULT + 40.0, 200.0].map(judged), [Verdict::Pass, Verdict::Fail].map(Some));
}

/// The verdicts if the host is busy for a fifth of the time since the fault, and if it is busy throughout.
fn briefly_and_always_busy(scenario: impl Fn() -> Scenario) -> [Verdict; 2] {
    [FAULT + 10.0, 100.0].map(|until| {
        let more = used(|second| if (FAULT..until).contains(&second) { 650 } else { 0 });
        Scenario { more, ..scenario() }.judged().verdict
    })
}

/// After an unsafe restore of etcd, no worker ever started a pod again, and the host was blamed.
#[test]
fn brief_contention_does_not_explain_a_recovery_that_never_came() {
    for lines in [writes_within("45s"), asserted("gap: {of: api/write/cp2/reused, max: 45s}")] {
        let verdicts = briefly_and_always_busy(|| kill(&lines).down("api/write/cp2", FAULT, 1000.0));
        assert_eq!(verdicts, [Verdict::Fail, Verdict::Inconclusive], "{lines}");
    }
}

#[test]
fn contention_does_not_explain_a_function_that_stays_down_after_it() {
    let verdicts = [90.0, 120.0].map(|until| {
        let mut scenario = kill(&writes_within("120s")).down("api/write/cp2", FAULT, 1000.0);
        let more = readings_until(140, |second, sum| match second < until {
            true => sum.busy_ms += 10_000,
            false => sum.idle_ms += 10_000,
        });
        scenario.ends = 140.0;
        Scenario { more, ..scenario }.judged().verdict
    });
    assert_eq!(verdicts, [Verdict::Fail, Verdict::Inconclusive]);
}

#[test]
fn contention_during_the_worst_outage_does_not_hide_another_one() {
    let scenario = kill(&asserted("gap: {of: api/write/*/reused, max: 3s}"));
    let scenario = scenario.down("api/write/cp2", FAULT, FAULT + 9.0).down("api/write/cp3", 40.0, 46.0);
    let more = used(|second| if (FAULT..FAULT + 10.0).contains(&second) { 650 } else { 0 });
    assert_eq!(Scenario { more, ..scenario }.judged().verdict, Verdict::Fail);
}

/// Three of four requests failed for two minutes, and recoup blamed ten seconds of steal time.
#[test]
fn contention_explains_only_the_requests_that_failed_in_it_or_soon_after() {
    let lines = asserted("succeeds: {of: api/write/cp2/reused}");
    let down =
        |lasts: f64| briefly_and_always_busy(|| kill(&lines).down("api/write/cp2", FAULT, FAULT + lasts));
    assert_eq!(down(40.0), [Verdict::Fail, Verdict::Inconclusive]);
    assert_eq!(down(20.0), [Verdict::Inconclusive; 2]);
}

#[test]
fn contention_does_not_explain_an_earlier_loss_of_a_lease() {
    let verdicts = [FAULT, FAULT + 20.0].map(|from| {
        let scenario = kill(&asserted("sameHolder: kube-scheduler"));
        let scenario = scenario.leads(|t| if t < FAULT + 8.0 { "cp2_a" } else { "cp3_b" });
        Scenario { more: used(|second| if second < from { 0 } else { 650 }), ..scenario }.judged().verdict
    });
    assert_eq!(verdicts, [Verdict::Inconclusive, Verdict::Fail]);
}

#[test]
fn a_busy_host_is_a_reason_for_an_unsteady_baseline_and_not_for_a_rejected_step() {
    let blames_host = |scenario: Scenario| {
        let mut records = scenario.records();
        records.extend(used(|_| 650));
        records.retain(|one| one.at < at(FAULT - 1.0));
        scenario.judge(records).reasons.clone().iter().any(|one| one.kind() == ReasonKind::BusyMachine)
    };
    let scenario = || kill(&writes_within("5s"));
    assert!(blames_host(scenario().down("api/write/cp2", 1.0, 5.0)));
    let rejected =
        Event::ExperimentAborted { id: "a/b".into(), reason: "step 1 was rejected".into(), topic: None };
    assert!(!blames_host(scenario().and(8.0, rejected)));
}
