//! Verdicts for incident experiments: etcd restores, stale reads, simultaneous gaps and suggested fixes.

use recoup_model::{
    action::NodeAction,
    cluster::{
        observation::{Endpoint, Observed},
        safeguard::Safeguard,
    },
    faults::{ProcedurePhase, Site},
    maintenance::Task,
    record::event::Event,
    result::{ExperimentResult, Verdict},
};

use super::common::{FAULT, Scenario, at, cluster, plan};

const KILL: &str = "signal: {process: kube-scheduler, on: controlPlane, signal: KILL}";
const SERVES: &str = "  assertions:\n    - gap: {of: workload/pod/*, max: 5s}";

fn invariant(result: &ExperimentResult, name: &str) -> (Verdict, String) {
    let found = result.invariants.iter().find(|one| one.name == name).expect("an invariant");
    (found.verdict, found.detail.clone())
}

/// A restore at second 20 from a snapshot of second 12. Write N is sent at second N / 10.
fn restore() -> Scenario {
    let done = |task: Task, second: f64| Event::Injected {
        step: 1,
        node: "cp1".into(),
        action: NodeAction::from(task).into(),
        began: at(second - 0.5),
        ended: at(second),
        report: Box::default(),
    };
    Scenario::new("restoreEtcd: {bumpRevision: true}", SERVES, "cp1")
        .and(12.0, done(Task::SaveSnapshot, 12.0))
        .and(20.0, done(Task::SwapData, 20.0))
}

#[test]
fn a_restore_must_lose_exactly_the_writes_after_its_snapshot() {
    for (lost, verdict, text) in [
        (120..200, Verdict::Pass, "the restore removed all 560 writes that followed the snapshot"),
        // These writes were sent while the snapshot was saved.
        (116..200, Verdict::Pass, "the restore removed all"),
        (110..200, Verdict::Fail, "starting with write 110,"),
        (120..201, Verdict::Fail, "starting with write 200,"),
        (121..200, Verdict::Fail, "7 of 560 writes that followed the snapshot survived"),
    ] {
        let result = restore().read_back(|_, number| lost.contains(&number)).judged();
        let (found, detail) = invariant(&result, "acknowledged writes");
        assert!(found == verdict && detail.contains(text), "{lost:?}: {found:?}, {detail}");
    }
}

#[test]
fn a_read_is_stale_only_if_it_lacks_a_write_from_before_it_began() {
    // At second 30, write 299 has been acknowledged, and write 300 is in flight.
    for (missing, verdict) in [(299, Verdict::Fail), (300, Verdict::Pass)] {
        let scenario = Scenario::new(KILL, SERVES, "cp1").responding("api/readback/cp2", move |_, n, _| {
            let slot = if n == 30 { missing } else { n };
            Ok(Observed::Slot { writer: Endpoint::Node("cp1".into()), slot, number: (n != 30).then_some(n) })
        });
        let result = scenario.judged();
        let (found, detail) = invariant(&result, "linearizable reads");
        assert_eq!((found, result.verdict), (verdict, verdict), "{detail}");
    }
}

#[test]
fn a_gap_of_streams_together_needs_all_of_them_to_fail_at_once() {
    let lines = "  assertions:\n    - gap: {of: etcd/put/*, max: 2s, together: true}";
    for (apart, verdict) in [(10.0, Verdict::Pass), (1.0, Verdict::Fail)] {
        let scenario = (1..=3).fold(Scenario::new(KILL, lines, "cp1"), |scenario, n| {
            let from = FAULT + apart * f64::from(n);
            scenario.down(&format!("etcd/put/cp{n}"), from, from + 8.0)
        });
        let result = scenario.judged();
        assert_eq!(result.verdict, verdict, "{:?}", result.reason_texts());
    }
}

#[test]
fn a_suggested_fix_needs_a_long_outage_of_its_kind_and_a_cluster_that_lacks_it() {
    const HELD: &str = "staticPod: {pod: etcd, on: raftFollower, for: 30s}";
    const FROZEN: &str = "signal: {process: etcd, on: raftFollower, signal: STOP, for: 30s}";
    let cures = |step, lacks: &[Safeguard], down: &str, seconds: f64| {
        let mut scenario = Scenario::new(step, SERVES, "cp2").down(down, FAULT, FAULT + seconds);
        scenario.plan.lacks = lacks.to_vec();
        scenario.judged().cures
    };
    let [fix] = &cures(HELD, &Safeguard::ALL, "api/write/cp2", 30.0)[..] else {
        panic!("expected one suggested fix")
    };
    assert!(fix.setting.contains("--etcd-servers") && fix.outage.ends_with("through cp2"), "{fix:?}");
    assert_eq!(fix.experiment, "etcd/member-loss");
    assert_eq!(cures(HELD, &[Safeguard::PromptShutdown], "api/write/cp2", 30.0), []);
    assert_eq!(cures(HELD, &Safeguard::ALL, "api/write/cp2", 5.0), []);
    assert_eq!(cures(HELD, &Safeguard::ALL, "api/write", 30.0), []);
    assert_eq!(cures(FROZEN, &Safeguard::ALL, "api/write/cp2", 30.0), []);
}

#[test]
fn an_upgrade_replaces_kubelets_last_and_lets_each_control_plane_settle() {
    let plan = plan("upgrade: {graceful: true}", SERVES);
    let nodes = cluster().nodes;
    let hit = ["cp2", "cp3", "cp1"].map(String::from);
    let phases = plan.steps[0].fault().procedure(&Site { hit: &hit, nodes: &nodes, ..Site::default() });
    let does = |phase: &ProcedurePhase, task: Task| phase.injections[0].1.actions.contains(&task.into());
    let first = phases.iter().position(|phase| does(phase, Task::InstallKubelet)).unwrap();
    let is_kubeadm = |phase: &&ProcedurePhase| {
        [true, false].iter().any(|&first| does(phase, Task::StartKubeadm { first }))
    };
    assert_eq!(phases[..first].iter().filter(is_kubeadm).flat_map(|phase| &phase.injections).count(), 5);
    for (pair, node) in phases[first..].chunks(2).zip(["cp1", "cp2", "cp3"]) {
        let (checked, checks) = &pair[1].injections[0];
        assert!(does(&pair[0], Task::InstallKubelet) && pair[0].pause.as_secs() >= 10, "{node}");
        assert!(checked == node && checks.checks.len() == 3, "{node}");
    }
}
