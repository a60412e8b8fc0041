//! Side effects: changes in components that no fault targeted.

use super::{
    common::{FAULT, Scenario, at, nodes, plan, pod, status},
    judge::kill,
};
use recoup_model::{
    cluster::observation::{ContainerState, FailureClass, Observed},
    plan::from_suite::load,
    record::event::{Event, Stage},
    result::{Cause, Change, ExperimentResult, SideEffect, Verdict},
    suite::Side,
};

const EXPECTS_NOTHING: &str = "  assertions:\n    - sameHolder: kube-controller-manager";

fn expects(entry: &str) -> String {
    format!("{EXPECTS_NOTHING}\n  expects:\n    - {entry}")
}

fn only(judged: &ExperimentResult) -> &SideEffect {
    let [one] = &judged.bystanders[..] else { panic!("{:?}", judged.bystanders) };
    one
}

/// Asserts that a side effect is the only reason for the failure, and that the `expects` entry `entry` allows
/// it but `wrong` does not.
fn assert_reported(
    scenario: impl Fn(&str) -> Scenario,
    change: Change,
    side: Side,
    entry: &str,
    wrong: &str,
) {
    let unexpected = scenario(EXPECTS_NOTHING).expecting(EXPECTS_NOTHING).judged();
    assert_eq!(unexpected.verdict, Verdict::Fail, "{:?}", unexpected.reason_texts());
    let one = only(&unexpected);
    assert_eq!((one.change, one.side, one.expected, one.cause), (change, side, false, Some(Cause::Finding)));
    assert_eq!(unexpected.reason_texts(), [format!("side effect: {}", one.detail)]);
    assert_eq!(
        scenario(EXPECTS_NOTHING).expecting(&expects(wrong)).judged().verdict,
        Verdict::Fail,
        "{wrong}"
    );
    let expected = scenario(EXPECTS_NOTHING).expecting(&expects(entry)).judged();
    assert_eq!(
        (expected.verdict, only(&expected).expected),
        (Verdict::Pass, true),
        "{:?}",
        expected.reason_texts()
    );
}

fn not_ready(lines: &str, node: &'static str) -> Scenario {
    kill(lines).responding("nodes", move |_, _, t| {
        let down = [node];
        let lost = (FAULT + 20.0..FAULT + 40.0).contains(&t);
        Ok(nodes(if lost { &down } else { &[] }))
    })
}

/// Seen on Kubernetes 1.36: a worker was not ready for 40 s while an etcd member on another node was down.
#[test]
fn an_unready_node_that_no_fault_targeted_is_reported() {
    assert_reported(
        |lines| not_ready(lines, "w2"),
        Change::NodeNotReady,
        Side::Others,
        "nodeNotReady: others",
        "nodeNotReady: target",
    );
    let one = not_ready(EXPECTS_NOTHING, "w2").judged();
    let one = only(&one);
    assert!(one.detail.starts_with("node w2 became not ready 19.9 s"), "{}", one.detail);
    assert!(one.from >= at(FAULT + 20.0) && one.to >= Some(at(FAULT + 40.0)), "{one:?}");
}

/// Recorded on Kubernetes 1.36: a zone with the holder of the Lease was paused for 145 s. 3 s after its return, a worker of
/// another zone was not ready for 6 s.
#[test]
fn a_thawed_controller_manager_may_briefly_mark_nodes_as_not_ready() {
    let of = |holder: &'static str, from: f64, length: f64| {
        let step = "signal: {process: kube-controller-manager, on: {node: cp1}, signal: STOP, for: 30s}";
        let scenario = Scenario { undo: Some(FAULT + 30.0), ..Scenario::new(step, EXPECTS_NOTHING, "cp1") };
        let scenario = scenario.responding("lease/kube-controller-manager", move |_, n, t| {
            let holder = if t < FAULT + 15.0 { holder } else { "cp2_b" };
            Ok(Observed::Lease { holder: holder.into(), renewed: n.to_string() })
        });
        let scenario = scenario.responding("nodes", move |_, _, t| {
            Ok(nodes(if (from..from + length).contains(&t) { &["w2"] } else { &[] }))
        });
        let judged = scenario.expecting(EXPECTS_NOTHING).judged();
        judged.bystanders.iter().find(|one| one.who == "w2").map(|one| one.verdict)
    };
    assert_eq!(of("cp1_a", FAULT + 33.0, 6.0), Some(Verdict::Pass));
    assert_eq!(of("cp1_a", FAULT + 10.0, 6.0), Some(Verdict::Fail), "the leader was still frozen");
    assert_eq!(of("cp1_a", FAULT + 33.0, 16.0), Some(Verdict::Fail), "the kubelet had reported by then");
    assert_eq!(of("cp3_c", FAULT + 33.0, 6.0), Some(Verdict::Fail), "the frozen instance was not the leader");
}

/// Since Kubernetes 1.33, the kubelet of a control plane node uses the local API server, which needs the
/// targeted etcd member.
#[test]
fn the_node_whose_own_control_plane_is_targeted_is_not_a_side_effect() {
    assert_eq!(not_ready(EXPECTS_NOTHING, "cp1").judged().bystanders, []);
    let scheduler = "signal: {process: kube-scheduler, on: {node: cp1}, signal: KILL}";
    let mut scenario = not_ready(EXPECTS_NOTHING, "cp1");
    scenario.plan.steps = plan(scheduler, EXPECTS_NOTHING).steps;
    assert_eq!(only(&scenario.judged()).side, Side::Target, "a kubelet needs no scheduler");
}

#[test]
fn a_lease_that_moves_though_its_holder_was_not_targeted_is_reported() {
    let moves = |lines: &str| kill(lines).leads(|t| if t < FAULT + 15.0 { "cp1_a" } else { "cp2_b" });
    assert_reported(moves, Change::LeaseMoves, Side::Target, "leaseMoves: target", "leaseMoves: others");
    let mut targeted = moves(EXPECTS_NOTHING);
    let step = "signal: {process: kube-scheduler, on: {leaseHolder: kube-scheduler}, signal: KILL}";
    targeted.plan.steps = plan(step, EXPECTS_NOTHING).steps;
    assert_eq!(targeted.judged().bystanders, [], "the fault targeted the holder");
}

/// A hanging request returned the new holder, after a later request had still returned the old one.
#[test]
fn a_lease_that_moved_once_is_reported_once() {
    let hung = |t: f64| (FAULT + 15.0..FAULT + 15.2).contains(&t);
    let scenario = kill(EXPECTS_NOTHING).responding("lease/kube-scheduler", move |_, n, t| {
        let holder = if hung(t) || t >= FAULT + 15.6 { "cp2_b" } else { "cp1_a" };
        Ok(Observed::Lease { holder: holder.into(), renewed: n.to_string() })
    });
    let judged =
        scenario.takes("lease/kube-scheduler", move |_, t| if hung(t) { 0.5 } else { 0.005 }).judged();
    assert_eq!(only(&judged).who, "kube-scheduler");
}

fn elected(scenario: Scenario) -> Scenario {
    scenario.responding("etcd/status", |stream, n, t| {
        // One member is late with the new term.
        let elected = if stream.name.ends_with("cp2") { FAULT + 5.3 } else { FAULT + 5.0 };
        let (leader, term) = if t < elected { ("cp1", 2) } else { ("cp3", 3) };
        Ok(status(stream, Some(leader), term, n))
    })
}

#[test]
fn a_raft_leader_that_changes_though_a_follower_was_targeted_is_reported() {
    let kill = "signal: {process: etcd, on: raftFollower, signal: KILL}";
    assert_reported(
        |lines| elected(Scenario::new(kill, lines, "cp2")),
        Change::LeaderMoves,
        Side::Others,
        "leaderMoves: others",
        "leaderMoves: target",
    );
    let leader = elected(Scenario::new(&kill.replace("raftFollower", "raftLeader"), EXPECTS_NOTHING, "cp1"));
    assert_eq!(leader.judged().bystanders, [], "the fault targeted the leader");
}

/// The operation restarts control plane nodes in turn. It should not affect workers.
#[test]
fn control_plane_changes_during_a_vendor_operation_are_expected() {
    let suite = include_str!("../../../../suites/acceptance/provider/operation.yaml");
    let promised = load("operation.yaml", suite).unwrap_or_else(|error| panic!("{error}")).remove(0);
    let verdict = |node: &'static str| {
        let scenario = elected(Scenario::new("operation: {name: roll}", EXPECTS_NOTHING, "provider"));
        let mut scenario = scenario.responding("nodes", move |_, _, t| {
            let down = [node];
            let restarts = (FAULT + 20.0..FAULT + 40.0).contains(&t);
            Ok(nodes(if restarts { &down } else { &[] }))
        });
        scenario.plan.expects.clone_from(&promised.expects);
        let judged = scenario.judged();
        assert_eq!(judged.bystanders.len(), 2, "{:?}", judged.bystanders);
        judged.verdict
    };
    assert_eq!((verdict("cp2"), verdict("w2")), (Verdict::Pass, Verdict::Fail));
}

/// When an autoscaler removes a node, the node becomes unready and disappears. A retry on the remaining nodes
/// may succeed.
#[test]
fn a_node_that_is_removed_is_no_finding() {
    let scenario = kill(EXPECTS_NOTHING).responding("nodes", |_, _, t| {
        let Observed::Nodes(mut all) = nodes(if t > FAULT + 20.0 { &["w2"] } else { &[] }) else {
            panic!("no nodes")
        };
        all.retain(|node| t < FAULT + 30.0 || node.name != "w2");
        Ok(Observed::Nodes(all))
    });
    let judged = scenario.expecting(EXPECTS_NOTHING).judged();
    assert_eq!(judged.reason_texts(), ["node w2 left during the experiment"]);
    assert!(judged.spoiled() && only(&judged).expected);
}

fn listed(id: &str) -> Vec<ContainerState> {
    let container = |node: &str, name: &str, id: &str| ContainerState {
        node: node.into(),
        pod: format!("{name}-{node}"),
        name: name.into(),
        id: id.into(),
    };
    vec![
        container("cp1", "etcd", id),
        container("w1", "kube-proxy", id),
        container("w2", "kube-proxy", "same"),
    ]
}

#[test]
fn a_container_that_is_restarted_elsewhere_is_reported() {
    let scenario = |lines: &str| {
        let before = Event::Containers { stage: Stage::Before, containers: listed("1") };
        let after = Event::Containers { stage: Stage::After, containers: listed("2") };
        kill(lines).and(0.0, before).and(61.0, after)
    };
    assert_reported(
        scenario,
        Change::ContainerRestarts,
        Side::Others,
        "containerRestarts: {of: [kube-proxy], on: others}",
        "containerRestarts: {of: [coredns], on: any}",
    );
    let again = Event::Containers { stage: Stage::Before, containers: listed("2") };
    let earlier = scenario(EXPECTS_NOTHING).and(FAULT - 0.5, again).judged();
    assert_eq!(earlier.bystanders, [], "they restarted before the fault");
    let restarted = |lines: &str| {
        kill(lines).responding("pods", |_, _, t| {
            let mut pods = [pod("p1", "w1"), pod("p2", "w2")];
            pods[1].restarts = u32::from(t > FAULT + 3.0);
            Ok(Observed::Pods(pods.into()))
        })
    };
    assert_reported(
        restarted,
        Change::ContainerRestarts,
        Side::Others,
        "containerRestarts: {on: others}",
        "containerRestarts: {of: [workload]}",
    );
}

#[test]
fn a_power_off_explains_the_first_restart_of_an_echo_pod_at_any_time() {
    let side_effects = |target: &str, restarts: &'static [f64]| {
        let mut scenario = Scenario::new("stopNode: {on: worker, for: 20s}", EXPECTS_NOTHING, target);
        (scenario.undo, scenario.ends) = (Some(FAULT + 20.0), 160.0);
        let scenario = scenario.expecting(EXPECTS_NOTHING).responding("pods", move |_, _, t| {
            let mut pods = [pod("p1", "w1"), pod("p2", "w2")];
            pods[0].restarts = restarts.iter().map(|restart| u32::from(t > *restart)).sum();
            Ok(Observed::Pods(pods.into()))
        });
        scenario.judged().bystanders.len()
    };
    assert_eq!(side_effects("w1", &[150.0]), 0);
    assert_eq!(side_effects("w1", &[40.0, 150.0]), 1);
    assert_eq!(side_effects("w2", &[150.0]), 1);
}

/// Seen with Cilium: cilium-operator lost its Lease and exited, as kube-controller-manager does.
#[test]
fn a_controller_that_could_not_renew_its_lease_may_restart() {
    let judged = |name: &str, nodes: &[&str], silent: f64| {
        let containers = |id: &str| -> Vec<ContainerState> {
            let container = |node: &&str| ContainerState {
                node: (*node).into(),
                pod: format!("{name}-{node}"),
                name: name.into(),
                id: if *node == "w1" { id } else { "same" }.into(),
            };
            nodes.iter().map(container).collect()
        };
        let before = Event::Containers { stage: Stage::Before, containers: containers("1") };
        let after = Event::Containers { stage: Stage::After, containers: containers("2") };
        let scenario = kill(EXPECTS_NOTHING).down("api/write/cp1", FAULT, FAULT + silent);
        let scenario = scenario.and(0.0, before).and(61.0, after).expecting(EXPECTS_NOTHING);
        only(&scenario.judged()).verdict
    };
    assert_eq!(judged("cilium-operator", &["w1", "w2"], 12.0), Verdict::Pass);
    assert_eq!(judged("cilium-operator", &["w1", "w2"], 2.0), Verdict::Fail, "there was time to renew");
    assert_eq!(judged("coredns", &["w1", "w2"], 12.0), Verdict::Fail, "CoreDNS holds no Lease");
    let all = ["cp1", "cp2", "cp3", "w1", "w2"];
    assert_eq!(judged("cilium-agent", &all, 12.0), Verdict::Fail, "a daemon holds no Lease");
    // kube-vip runs on all control plane nodes, and has a shorter renew deadline.
    assert_eq!([4.0, 1.0].map(|silent| judged("kube-vip", &all, silent)), [Verdict::Pass, Verdict::Fail]);
}

/// Records from older versions report changes but keep their verdicts.
#[test]
fn a_record_without_expects_reports_side_effects_without_judging_them() {
    let judged = not_ready(EXPECTS_NOTHING, "w2").judged();
    assert_eq!((judged.verdict, only(&judged).verdict), (Verdict::Pass, Verdict::Skipped));
}

/// A retry must not hide a side effect.
#[test]
fn a_side_effect_is_kept_even_if_the_fault_had_no_effect() {
    let judged =
        Scenario { effective: false, ..not_ready(EXPECTS_NOTHING, "w2").expecting(EXPECTS_NOTHING) }.judged();
    assert_eq!((judged.verdict, judged.spoiled()), (Verdict::Inconclusive, false));
    assert!(
        judged.reason_texts().iter().any(|reason| reason.starts_with("side effect: node w2")),
        "{:?}",
        judged.reason_texts()
    );
}

#[test]
fn an_election_belongs_to_a_step_that_declares_replaced_members() {
    let lines = "  assertions:\n    - gap: {of: workload/pod/*, max: 5s}";
    let bystanders = |effects: &str| {
        let step = format!("operation: {{name: replace, effects: [{effects}]}}");
        elected(Scenario::new(&step, lines, "w1")).expecting(lines).judged().bystanders.len()
    };
    assert_eq!([bystanders(""), bystanders("membersReplaced")], [1, 0]);
}

#[test]
fn a_lease_is_lost_by_design_only_if_the_fault_took_its_holders_api_server_for_long_enough() {
    let verdict = |process: &str, targeted: &str, silent: f64| {
        let step = format!("signal: {{process: {process}, on: {{node: {targeted}}}, signal: KILL}}");
        let scenario =
            Scenario::new(&step, EXPECTS_NOTHING, targeted).down("api/write/cp1", FAULT, FAULT + silent);
        let scenario = scenario.leads(|t| if t < FAULT + 15.0 { "cp1_a" } else { "cp2_b" });
        only(&scenario.expecting(EXPECTS_NOTHING).judged()).verdict
    };
    assert_eq!(verdict("kube-apiserver", "cp1", 12.0), Verdict::Pass);
    assert_eq!(verdict("etcd", "cp1", 12.0), Verdict::Pass);
    assert_eq!(verdict("kube-apiserver", "cp1", 2.0), Verdict::Fail, "there was time to renew");
    assert_eq!(
        verdict("etcd", "cp3", 12.0),
        Verdict::Fail,
        "one member does not explain the outage of another"
    );
    assert_eq!(verdict("kubelet", "cp1", 12.0), Verdict::Fail, "an API server needs no kubelet");
}

#[test]
fn a_stream_that_depends_on_no_target_must_keep_working() {
    let verdict = |stream: &'static str, length: f64, assertion: &str| {
        let lines = format!("{EXPECTS_NOTHING}{assertion}");
        kill(&lines).down(stream, FAULT + 5.0, FAULT + 5.0 + length).expecting(&lines).judged().verdict
    };
    assert_eq!(verdict("workload/service/w1", 12.0, ""), Verdict::Fail);
    assert_eq!(verdict("workload/service/w1", 8.0, ""), Verdict::Pass);
    assert_eq!(verdict("api/read/cp2", 12.0, ""), Verdict::Pass, "the API depends on etcd");
    assert_eq!(
        verdict("workload/service/w1", 12.0, "\n    - gap: {of: workload/service/*, max: 20s}"),
        Verdict::Pass
    );
}

/// After a power cut, a sender pod may start long after its node, but still before kube-proxy.
#[test]
fn an_outage_that_began_while_its_sender_pod_was_down_belongs_to_the_fault() {
    let has_failed = |is_sender_pod_down: bool| {
        let step = "containerDown: {process: kube-proxy, on: worker, for: 5s}";
        let scenario = Scenario { undo: Some(FAULT + 5.0), ..Scenario::new(step, EXPECTS_NOTHING, "w1") };
        let scenario = scenario.responding("health/kube-proxy/w1", move |_, _, t| match t - FAULT {
            0.0..25.0 if is_sender_pod_down => Err(FailureClass::Observer),
            25.0..40.0 => Err(FailureClass::Refused),
            _ => Ok(Observed::Answered),
        });
        scenario
            .expecting(EXPECTS_NOTHING)
            .judged()
            .reason_texts()
            .iter()
            .any(|reason| reason.contains("depends on no target"))
    };
    assert_eq!([true, false].map(has_failed), [false, true]);
}
