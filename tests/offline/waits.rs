//! The wait for a process restart runs on the node, instead of polling the node remotely.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use recoup_clusters::sim::Truth;
use recoup_model::{
    action::{NodeAction, Process},
    faults::{Step, Target},
    record::event::{Event, Record},
    time::Offset,
};
use recoup_tests::{
    faulty::{FaultyProvider, Interception},
    offline::{TestEnvironment, plan},
};

/// Regression: polling ran five `docker exec` calls a second during back-off. That overhead distorted the measurement
/// and counted as outside CPU contention.
#[tokio::test(start_paused = true)]
async fn awaiting_a_restart_takes_few_node_commands_and_gives_correct_bounds() {
    let mut environment = TestEnvironment::new().unwrap();
    let looks = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&looks);
    environment.provider = Some(FaultyProvider::new(&environment.sim, move |action| {
        if matches!(action, NodeAction::Inspect { .. } | NodeAction::AwaitProcess(_)) {
            counted.fetch_add(1, Ordering::Relaxed);
        }
        Interception::None
    }));
    // The kubelet waits 0, 10 and 20 s before it restarts the scheduler:
    // <https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#container-restarts>
    let mut plan = plan("scheduler/lease-expiry/kill").unwrap();
    for step in &mut plan.steps {
        let Step::Signal(fault) = step else { continue };
        fault.times = 3;
        fault.on = Target::Node("recoup-ha-control-plane2".into());
    }
    let ran = environment.run(&[plan], 1).await.unwrap();
    let records = environment.records();
    let back: Vec<(Offset, Offset)> = records
        .iter()
        .filter_map(|record| match &record.event {
            Event::ProcessBack { missing, seen, .. } => Some((*missing, *seen)),
            _ => None,
        })
        .collect();
    assert_eq!(back.len(), 3, "{:?}", ran.experiments);
    let away = back[2].1.since(back[0].1);
    assert!(away > Duration::from_secs(25), "the kubelet did not back off: {away:?}");

    let started = starts(&environment, &records);
    for (missing, seen) in &back {
        let within = |at: &&Offset| missing <= at && *at <= seen;
        assert_eq!(started.iter().filter(within).count(), 1, "{missing} to {seen} of {started:?}");
        assert!(seen.since(*missing) < Duration::from_millis(150), "{missing} to {seen}");
    }
    // Per kill: one command before it, one to await the exit, one or two to await the restart. Then the final checks.
    let looks = looks.load(Ordering::Relaxed);
    assert!(looks <= 16, "{looks} commands on the node within {away:?}");
}

/// The true start times of the scheduler on that node, on the run's clock.
fn starts(environment: &TestEnvironment, records: &[Record]) -> Vec<Offset> {
    let made = records.iter().find_map(|record| match &record.event {
        Event::ClusterReady { fingerprint, created: true, .. } => Some((record.at, &fingerprint.cluster)),
        _ => None,
    });
    let (at, name) = made.expect("a cluster was made");
    let truth = environment.sim.cluster(name).expect("the cluster is there").truth();
    let ours = |fact: &Truth| matches!(fact, Truth::ProcessStarted(node, Process::KubeScheduler) if node == "recoup-ha-control-plane2");
    truth.into_iter().filter(|(_, fact)| ours(fact)).map(|(when, _)| at.plus(when)).collect()
}
