//! Evidence in the record that a fault took effect. Each kind is tested present and absent.

use super::common::{FAULT, Scenario, at, healthy_response, renewed, status};
use recoup_model::{
    cluster::observation::{FailureClass, Observed},
    probes::Stream,
    record::event::{Event, Phase, Record},
    result::{ExperimentResult, Verdict},
    time::Offset,
};
use std::time::Duration;

const ONE_ASSERTION: &str = "  assertions:\n    - gap: {of: workload/pod/*, max: 5s}";

fn scenario(step: &str, target: &str) -> Scenario {
    Scenario::new(step, ONE_ASSERTION, target)
}

/// A scenario whose fault is undone after 30 s.
fn held(step: &str, target: &str) -> Scenario {
    Scenario { undo: Some(FAULT + 30.0), ..scenario(step, target) }
}

/// Finds the evidence check that contains this text: whether it held, and what was seen.
fn shown(result: &ExperimentResult, check: &str) -> Option<(bool, String)> {
    let evidence = result.faults.iter().flat_map(|fault| &fault.evidence);
    evidence.clone().find(|(text, ..)| text.contains(check)).map(|(_, held, seen)| (*held, seen.clone()))
}

#[track_caller]
fn holds(scenario: &Scenario, check: &str) -> String {
    let result = scenario.judged();
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
    let (held, seen) = shown(&result, check).unwrap_or_else(|| panic!("{check}: {:?}", result.faults));
    assert!(held, "{check}: {seen}");
    seen
}

#[track_caller]
fn broken(scenario: &Scenario, check: &str) -> String {
    let result = scenario.judged();
    assert_eq!(result.verdict, Verdict::Inconclusive, "{:?}", result.faults);
    let (held, seen) = shown(&result, check).unwrap_or_else(|| panic!("{check}: {:?}", result.faults));
    assert!(!held, "{check}: {seen}");
    assert!(result.reason_texts().iter().any(|reason| reason.contains(check)), "{:?}", result.reason_texts());
    seen
}

const LEADER: &str = "signal: {process: etcd, on: raftLeader, signal: KILL}";
const FOLLOWER: &str = "signal: {process: etcd, on: raftFollower, signal: KILL}";
const HOLDER: &str = "signal: {process: kube-scheduler, on: {leaseHolder: kube-scheduler}, signal: KILL}";

#[test]
fn the_target_had_the_selected_role() {
    holds(&scenario(LEADER, "cp1"), "cp1 was the raft leader when the fault was injected");
    assert!(
        broken(&scenario(LEADER, "cp2"), "cp2 was the raft leader")
            .contains("3 of 3 etcd members reported cp1 as the leader")
    );
    holds(&scenario(FOLLOWER, "cp2"), "cp2 was a raft follower when the fault was injected");
    broken(&scenario(FOLLOWER, "cp1"), "cp1 was a raft follower");
    assert!(
        holds(&scenario(HOLDER, "cp1"), "cp1 held the Lease kube-scheduler")
            .starts_with("cp1_a held the Lease")
    );
    broken(&scenario(HOLDER, "cp3"), "cp3 held the Lease kube-scheduler");
}

/// The response of an etcd status or Lease stream while `leader` is the leader.
fn led_by(leader: &str, stream: &Stream, n: u64) -> Observed {
    match healthy_response(stream, n) {
        Observed::Member { .. } => status(stream, Some(leader), 2, n),
        Observed::Lease { renewed, .. } => Observed::Lease { holder: format!("{leader}_x"), renewed },
        other => other,
    }
}

/// Leadership moved between the choice of the target and the injection.
#[test]
fn leadership_that_moves_between_choice_and_injection_is_named() {
    let moved = |stream: &str, step: &str| {
        let scenario = scenario(step, "cp1").responding(stream, |stream, n, t| {
            Ok(led_by(if t < FAULT - 0.6 { "cp1" } else { "cp2" }, stream, n))
        });
        let mut records = scenario.records();
        // The target was selected a second before the injection.
        let early = |record: &&mut Record| {
            matches!(record.event, Event::StepStarted { .. } | Event::PhaseStarted { phase: Phase::Fault })
        };
        records.iter_mut().filter(early).for_each(|record| record.at = at(FAULT - 1.0));
        let result = scenario.judge(records);
        assert_eq!(result.verdict, Verdict::Inconclusive);
        result.explanation()
    };
    let raft = moved("etcd/status", LEADER);
    assert!(raft.contains("leadership moved from cp1 between target selection and injection"), "{raft}");
    let lease = moved("lease/kube-scheduler", HOLDER);
    assert!(lease.contains("the Lease moved from cp1_x between target selection and injection"), "{lease}");
}

#[test]
fn the_leader_is_unknown_without_a_recent_response() {
    let silent = scenario(LEADER, "cp1").down("etcd/status", FAULT - 4.0, FAULT + 20.0);
    broken(&silent, "cp1 was the raft leader");
}

const QUORUM: &str = "staticPod: {pod: etcd, on: raftFollower, count: 2, for: 30s}";

#[test]
fn a_lost_quorum_is_confirmed_by_failed_writes() {
    let both = || Scenario { also: vec!["cp3".into()], ..held(QUORUM, "cp2") };
    let seen = holds(&both(), "quorum was lost");
    assert!(seen.ends_with("writes of 3 streams failed"), "{seen}");
    // A single successful write during the outage disproves the loss of quorum.
    let out = |from: f64, t: f64| (FAULT + from..FAULT + 29.9).contains(&t);
    let taken = both().fails("etcd/put/cp1", FailureClass::Timeout, move |n, t| out(0.0, t) && n != 250);
    assert!(broken(&taken, "quorum was lost").contains("1 of 2"), "{:?}", taken.judged().reason_texts());
    // Writes may still succeed in the first two seconds.
    holds(&both().fails("etcd/put/cp1", FailureClass::Timeout, move |_, t| out(1.5, t)), "quorum was lost");
    // Losing one member of three needs no evidence of a lost quorum.
    assert_eq!(shown(&held(QUORUM, "cp2").judged(), "quorum"), None);
}

const KUBELET: &str = "unit: {unit: kubelet, on: worker, for: 30s}";

/// Stops the kubelet on w1. `revision` returns the revision of its node Lease at a given time.
fn lease(revision: impl Fn(f64) -> u64 + 'static) -> Scenario {
    held(KUBELET, "w1")
        .responding("nodelease/w1", move |_, _, t| Ok(Observed::Renewed { revision: revision(t) }))
        .down("health/kubelet/w1", FAULT, FAULT + 30.0)
}

#[test]
fn a_stopped_kubelet_is_confirmed_by_its_node_lease() {
    let check = "the kubelet on w1 stopped renewing its Lease";
    holds(&held(KUBELET, "w1"), check);
    assert!(broken(&lease(renewed), check).contains("the Lease was renewed"), "the kubelet kept running");
    // A baseline may contain no renewal; a renewal after the undo shows that the probe works.
    holds(&lease(|t| if t > FAULT + 30.5 { 2 } else { 1 }), check);
    assert!(broken(&lease(|_| 1), check).contains("before the fault either"));
    let few = held(KUBELET, "w1").down("nodelease/w1", FAULT, FAULT + 25.0);
    assert!(broken(&few, check).contains("recoup read the Lease only"));
    let never = held(KUBELET, "w1").down("nodelease/w1", 0.0, 1000.0);
    assert_eq!(shown(&never.judged(), check), None, "recoup may lack permission to read the Lease");
    // A shorter fault may fall between two renewals.
    let short = KUBELET.replace("30s", "15s");
    let short = Scenario { undo: Some(FAULT + 15.0), ..scenario(&short, "w1") };
    assert_eq!(shown(&short.judged(), check), None);
}

#[test]
fn a_lost_node_needs_no_lease_evidence_if_it_takes_the_api_with_it() {
    let check = "the kubelet on cp1 stopped renewing its Lease";
    let lost = || held("stopNode: {on: controlPlane, for: 30s}", "cp1");
    assert_eq!(shown(&lost().down("nodelease/cp1", FAULT, FAULT + 30.0).judged(), check), None);
    let running =
        lost().responding("nodelease/cp1", |_, _, t| Ok(Observed::Renewed { revision: renewed(t) }));
    assert!(broken(&running, check).contains("the Lease was renewed"));
}

#[test]
fn a_long_baseline_without_a_renewal_invalidates_the_lease_evidence() {
    let mut scenario = lease(|t| if t > 75.0 { 2 } else { 1 });
    scenario.ends = 100.0;
    let mut records = scenario.records();
    // The fault comes 25 s later.
    let shift = |offset: &mut Offset| *offset = offset.plus(Duration::from_secs(25));
    for Record { at, event } in &mut records {
        match event {
            Event::Injected { began, ended, .. } | Event::Undone { began, ended, .. } => {
                [began, ended, at].into_iter().for_each(shift);
            }
            Event::StepStarted { .. }
            | Event::Evidence { .. }
            | Event::PhaseStarted { phase: Phase::Fault } => shift(at),
            _ => {}
        }
    }
    let result = scenario.judge(records);
    let (held, seen) = shown(&result, "stopped renewing its Lease").expect("evidence");
    assert!(!held && seen.contains("the Lease was not renewed in the 34"), "{seen}");
}

#[test]
fn the_api_server_that_was_targeted_must_stop_responding() {
    let check = "kube-apiserver on cp1 stopped responding";
    let kill = || scenario("signal: {process: kube-apiserver, on: controlPlane, signal: KILL}", "cp1");
    holds(&kill().down("api/write/cp1", FAULT + 0.2, FAULT + 5.0), check);
    assert_eq!(broken(&kill(), check), "no request failed after the injection");
    let before = kill().down("api/", 0.0, 1000.0);
    assert_eq!(broken(&before, check), "the component was already unresponsive before the fault");

    let stop = || held("signal: {process: kube-apiserver, on: controlPlane, signal: STOP, for: 30s}", "cp1");
    holds(&stop(), check);
    let another = stop().responding("api/read/cp1/new", |stream, n, _| Ok(healthy_response(stream, n)));
    assert!(broken(&another, check).contains("the component responded to"));
}

/// A test that uses the library undoes a fault as soon as it has seen enough, which may be between two attempts.
#[test]
fn a_fault_that_is_undone_early_need_not_be_seen_by_the_probes() {
    let check = "kube-apiserver on cp1 stopped responding";
    let undone_after = |seconds: f64| Scenario {
        undo: Some(FAULT + seconds),
        ..scenario("staticPod: {pod: kube-apiserver, on: controlPlane, for: 2m}", "cp1")
    };
    let unseen = |seconds| {
        let responses = |stream: &_, n, _| Ok(healthy_response(stream, n));
        undone_after(seconds).responding("api/", responses)
    };
    let result = unseen(0.2).judged();
    assert_eq!((result.verdict, shown(&result, check)), (Verdict::Pass, None), "{:?}", result.reason_texts());
    assert_eq!(broken(&unseen(20.0), check), "no request failed after the injection");
}

/// Probes may miss an immediate restart, so the node's own evidence is enough.
#[test]
fn a_quick_restart_is_reported_if_observed_but_not_required() {
    let kill = |process: &str, on: &str| format!("signal: {{process: {process}, on: {on}, signal: KILL}}");
    for (process, on, node, stream) in [
        ("kube-proxy", "worker", "w1", "health/kube-proxy/w1"),
        ("kubelet", "worker", "w1", "health/kubelet/w1"),
        ("etcd", "raftLeader", "cp1", "etcd/status/cp1"),
    ] {
        let check = format!("{process} on {node} stopped responding");
        let unseen = scenario(&kill(process, on), node).judged();
        assert_eq!(
            (unseen.verdict, shown(&unseen, &check)),
            (Verdict::Pass, None),
            "{:?}",
            unseen.reason_texts()
        );
        holds(&scenario(&kill(process, on), node).down(stream, FAULT, FAULT + 1.0), &check);
    }
    // A long freeze must be visible to the probes.
    let frozen = || held("signal: {process: kube-proxy, on: worker, signal: STOP, for: 30s}", "w1");
    holds(&frozen(), "kube-proxy on w1 stopped responding");
    broken(
        &frozen().responding("health", |stream, n, _| Ok(healthy_response(stream, n))),
        "kube-proxy on w1",
    );
}

#[test]
fn a_leadership_change_in_the_baseline_is_inconclusive() {
    let moved = |stream: &str, at: f64| {
        scenario(FOLLOWER, "cp3")
            .responding(stream, move |stream, n, t| Ok(led_by(if t < at { "cp2" } else { "cp1" }, stream, n)))
    };
    for (stream, text) in [
        ("etcd/status", "the raft leader changed before the fault"),
        ("lease/kube-scheduler", "the Lease kube-scheduler changed its holder before the fault"),
    ] {
        let result = moved(stream, 5.0).judged();
        assert_eq!(result.verdict, Verdict::Inconclusive);
        assert!(
            result.reason_texts().iter().any(|reason| reason.contains(text)),
            "{:?}",
            result.reason_texts()
        );
        let after = moved(stream, FAULT + 5.0).judged();
        assert_eq!(after.verdict, Verdict::Pass, "{:?}", after.reason_texts());
    }
}

/// A node without Service routes is skipped, unless the experiment is about that node.
#[test]
fn an_unrouted_node_is_skipped_unless_it_is_needed() {
    let judged = |pattern: &str| {
        let lines = format!("  assertions:\n    - gap: {{of: {pattern}, max: 5s}}");
        let mut scenario = Scenario::new(&KUBELET.replace("30s", "15s"), &lines, "w1");
        scenario.undo = Some(FAULT + 15.0);
        let nodes = super::common::cluster().nodes;
        scenario.plan.streams = scenario.plan.probes.streams(&nodes, &["w1".to_owned()]);
        scenario.judged()
    };
    assert_eq!(
        judged("workload/service/*").verdict,
        Verdict::Pass,
        "{:?}",
        judged("workload/service/*").reason_texts()
    );
    assert_eq!(judged("workload/service/@others").verdict, Verdict::Pass);
    let needed = judged("workload/service/@target");
    assert_eq!(needed.verdict, Verdict::Inconclusive);
    assert!(
        needed.reason_texts().iter().any(|r| r.contains("w1 did not route to the echo Service")),
        "{:?}",
        needed.reason_texts()
    );
}

#[test]
fn an_upgrade_that_breaks_fails_and_one_that_cannot_begin_is_inconclusive() {
    let missing = |check: &str, is_outcome: bool| {
        let missed = Event::OutcomeMissed { step: 1, check: check.into() };
        let node = "cp1".into();
        let check = check.into();
        let seen = "exit status 1".into();
        let upgrade = Scenario::new(
            "upgrade: {graceful: false}",
            "  assertions: [gap: {of: api/write/lb/reused, max: 5s}]",
            "cp1",
        );
        let upgrade = if is_outcome { upgrade.and(20.0, missed) } else { upgrade };
        upgrade.and(20.0, Event::Evidence { step: 1, node, check, effective: false, seen }).judged()
    };
    let failed = missing("kubeadm upgraded the node", true);
    let reason = "step 1 (upgrade) failed on cp1; expected: kubeadm upgraded the node; found: exit status 1";
    assert_eq!((failed.verdict, failed.reason_texts()), (Verdict::Fail, vec![reason.to_owned()]));
    assert_eq!(missing("kubeadm can upgrade to the new release", false).verdict, Verdict::Inconclusive);
}
