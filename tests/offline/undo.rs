//! Faults are always undone, and harness errors do not count against the cluster.

use std::{
    path::PathBuf,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use recoup_clusters::{Cluster, ClusterError, Nodes, Provider};
use recoup_engine::{
    EngineError,
    heal::heal,
    undo_log::{find, peek},
};
use recoup_model::{
    action::{ActionReport, NodeAction, Process},
    actions::{DriverAction, DriverCommand},
    cluster::topology::NodeRole,
    faults::Step,
    plan::{Plan, from_suite::load},
    record::event::Event,
    result::Verdict,
};
use recoup_tests::{
    faulty::{FaultyProvider, Interception, Interceptor},
    offline::{TestEnvironment, plan},
};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::experiments::results;

/// An experiment that freezes a process for a long time.
fn frozen() -> Plan {
    plan("controller-manager/lease-expiry/stop").unwrap()
}

fn held() -> Plan {
    let plans = recoup_tests::offline::plans(&["etcd/quorum-loss"]).unwrap();
    plans.into_iter().next().unwrap()
}

const CLUSTER: &str = "recoup-ha";

/// No process of the control plane is stopped or missing.
async fn assert_control_plane_running(environment: &TestEnvironment) {
    let cluster = environment.sim.cluster(CLUSTER).unwrap();
    let fingerprint = recoup_clusters::Observer::fingerprint(&*cluster).clone();
    // The kubelet checks static pod manifests every 20 s, and a restart may be backed off.
    tokio::time::sleep(std::time::Duration::from_secs(120)).await;
    for node in fingerprint.with_role(NodeRole::ControlPlane) {
        for process in
            [Process::Etcd, Process::KubeApiserver, Process::KubeControllerManager, Process::KubeScheduler]
        {
            let seen = cluster.act(&node.name, &NodeAction::Inspect { process }).await.unwrap();
            let states: Vec<char> = seen.processes.iter().map(|one| one.state).collect();
            assert!(!states.is_empty() && !states.contains(&'T'), "{process} on {}: {states:?}", node.name);
        }
    }
}

fn undone(environment: &TestEnvironment) -> usize {
    environment.records().iter().filter(|record| matches!(record.event, Event::Undone { .. })).count()
}

#[test]
fn a_fault_ends_once_its_milestones_were_reached() {
    let run = results(&["kubelet/down"]);
    let result = &run.experiments[0];
    assert_eq!(result.verdict, Verdict::Pass, "{:#?}", result.reason_texts());
    let lasted = result.faults[0].to.unwrap().since(result.faults[0].from).as_secs();
    assert!((55..100).contains(&lasted), "the fault lasted {lasted} s of 110 s");
}

/// A packet filter that drops one packet every 50 s.
#[derive(Default)]
struct QuietFilter(OnceLock<Instant>);

#[async_trait]
impl Interceptor for QuietFilter {
    async fn act(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        let report = nodes.act(node, action).await?;
        let NodeAction::DropCount { .. } = action else { return Ok(report) };
        let packets = 1 + self.0.get_or_init(Instant::now).elapsed().as_secs() / 50;
        Ok(ActionReport { packets, ..report })
    }
}

/// Regression: the last reading came a few seconds after the one at the middle of the fault. If no packet was dropped
/// between them, the experiment was inconclusive.
#[tokio::test(start_paused = true)]
async fn an_early_end_waits_until_the_rules_have_dropped_another_packet() {
    let mut environment = TestEnvironment::new().unwrap();
    environment.provider =
        Some(FaultyProvider::with(environment.sim.clone(), Arc::new(QuietFilter::default())));
    let ran = environment.run(&[plan("kubelet/partition").unwrap()], 1).await.unwrap();
    let result = &ran.run.experiments[0];
    assert_eq!(result.verdict, Verdict::Pass, "{:#?}", result.reason_texts());
    let lasted = result.faults[0].to.unwrap().since(result.faults[0].from).as_secs();
    assert!((98..105).contains(&lasted), "the fault lasted {lasted} s of 110 s");
}

#[tokio::test(start_paused = true)]
async fn a_cancel_during_a_fault_rolls_it_back_and_is_inconclusive() {
    for plan in [frozen(), held()] {
        let environment = TestEnvironment::new().unwrap();
        let cancel = environment.cancel.clone();
        let listener = move |record: &recoup_model::record::event::Record| {
            if matches!(record.event, Event::Evidence { .. }) {
                cancel.cancel();
            }
        };
        let ran = environment.run_with_listener(std::slice::from_ref(&plan), 1, listener).await.unwrap();
        assert!(matches!(ran.experiments[0], Err(EngineError::Interrupted)), "{:?}", ran.experiments[0]);
        assert!(ran.run.incomplete);
        assert_eq!(
            ran.run.experiments[0].verdict,
            Verdict::Inconclusive,
            "{:?}",
            ran.run.experiments[0].reason_texts()
        );
        assert!(undone(&environment) > 0);
        assert!(find(environment.runs()).unwrap().unhealed.is_empty());
        assert_control_plane_running(&environment).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_panic_during_a_fault_rolls_it_back_and_is_inconclusive() {
    for plan in [frozen(), held()] {
        let mut environment = TestEnvironment::new().unwrap();
        let broken = AtomicBool::new(false);
        // The first inspection after the first injection panics.
        environment.provider = Some(FaultyProvider::new(&environment.sim, move |action| match action {
            NodeAction::StaticPodHold { .. } | NodeAction::Signal { .. } => {
                broken.store(true, Ordering::Relaxed);
                Interception::None
            }
            NodeAction::Inspect { .. } | NodeAction::AwaitProcess(_)
                if broken.swap(false, Ordering::Relaxed) =>
            {
                Interception::Panic
            }
            _ => Interception::None,
        }));
        let ran = environment.run(std::slice::from_ref(&plan), 1).await.unwrap();
        let result = &ran.run.experiments[0];
        assert_eq!(result.verdict, Verdict::Inconclusive);
        assert!(
            result.reason_texts().iter().any(|reason| reason.contains("panicked")),
            "{:?}",
            result.reason_texts()
        );
        assert!(undone(&environment) > 0);
        assert!(find(environment.runs()).unwrap().unhealed.is_empty());
        assert_control_plane_running(&environment).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_fault_without_evidence_is_inconclusive_and_still_rolled_back() {
    let mut environment = TestEnvironment::new().unwrap();
    environment.provider = Some(FaultyProvider::new(&environment.sim, |action| match action {
        NodeAction::StaticPodHold { .. } => Interception::Swallow,
        _ => Interception::None,
    }));
    let ran = environment.run(&[held()], 1).await.unwrap();
    let result = &ran.run.experiments[0];
    assert_eq!(result.verdict, Verdict::Inconclusive, "{:?}", result.reason_texts());
    assert!(
        result.reason_texts().iter().any(|reason| reason.contains("had no effect")),
        "{:?}",
        result.reason_texts()
    );
    assert!(undone(&environment) > 0);
    assert_control_plane_running(&environment).await;
}

#[tokio::test(start_paused = true)]
async fn a_failed_node_action_is_a_harness_error() {
    let mut environment = TestEnvironment::new().unwrap();
    environment.provider = Some(FaultyProvider::new(&environment.sim, |action| match action {
        NodeAction::Signal { .. } => Interception::Fail,
        _ => Interception::None,
    }));
    let plan = plan("scheduler/lease-expiry/kill").unwrap();
    let ran = environment.run(&[plan], 1).await.unwrap();
    assert_eq!(ran.run.experiments[0].verdict, Verdict::Inconclusive);
}

/// What `inject` does once the operation has taken effect.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Then {
    Ends,
    Fails,
    /// The operation takes another minute, during which the run is interrupted.
    Lasts,
}

/// A provider with an operation. It logs each call with the number of undos that the undo log listed at that time.
struct OperatingVendor {
    runs: PathBuf,
    then: Then,
    cancel: CancellationToken,
    done: Mutex<Vec<(DriverCommand, usize)>>,
}

#[async_trait]
impl Interceptor for OperatingVendor {
    async fn operate(
        &self,
        _: &Arc<dyn Cluster>,
        operation: &DriverAction,
    ) -> Result<ActionReport, ClusterError> {
        let command = operation.command;
        if command == DriverCommand::Inject && self.then == Then::Lasts {
            self.cancel.cancel();
            sleep(Duration::from_secs(60)).await;
        }
        let run = std::fs::read_dir(&self.runs).unwrap().next().unwrap().unwrap().path();
        self.done.lock().unwrap().push((command, peek(&run).unwrap().len()));
        if command == DriverCommand::Inject && self.then == Then::Fails {
            let command = "driver inject x".into();
            let status = "exit status: 1".into();
            let output = String::new();
            return Err(ClusterError::Command { command, status, output });
        }
        Ok(ActionReport { changed: true, ..ActionReport::default() })
    }
}

/// The first variant of a suite, with a driver.
fn with_driver(suite: &str) -> Plan {
    let mut plan = load("suite.yaml", suite).unwrap().remove(0);
    for step in &mut plan.steps {
        if let Step::Operation(operation) = step {
            operation.driver = Some("driver".into());
        }
    }
    plan
}

#[tokio::test(start_paused = true)]
async fn pods_start_and_applications_serve_during_a_nondisruptive_operation() {
    for suite in [
        include_str!("../../suites/acceptance/provider/pods.yaml"),
        include_str!("../../suites/acceptance/provider/applications.yaml"),
    ] {
        let mut environment = TestEnvironment::new().unwrap();
        let runs = environment.runs().to_owned();
        let cancel = environment.cancel.clone();
        let operating = OperatingVendor { runs, then: Then::Ends, cancel, done: Mutex::default() };
        environment.provider = Some(FaultyProvider::with(environment.sim.clone(), Arc::new(operating)));
        let ran = environment.run(&[with_driver(suite)], 1).await.unwrap();
        let result = &ran.run.experiments[0];
        assert_eq!(result.verdict, Verdict::Pass, "{}: {:?}", result.id, result.reason_texts());
    }
}

#[tokio::test(start_paused = true)]
async fn a_vendor_operation_waits_two_minutes_unless_the_cluster_was_replaced() {
    let mut environment = TestEnvironment::new().unwrap();
    let runs = environment.runs().to_owned();
    let cancel = environment.cancel.clone();
    let operating = OperatingVendor { runs, then: Then::Ends, cancel, done: Mutex::default() };
    environment.provider = Some(FaultyProvider::with(environment.sim.clone(), Arc::new(operating)));
    let plan = with_driver(include_str!("../../suites/acceptance/provider/operation.yaml"));
    let (sender, receiver) = std::sync::mpsc::channel();
    let mut session = environment
        .session(std::slice::from_ref(&plan), 1, move |record| {
            if matches!(record.event, Event::Injected { .. }) {
                sender.send(record.at).unwrap();
            }
        })
        .unwrap();
    session.experiment(&plan).await.unwrap();
    session.experiment(&plan).await.unwrap();
    session.delete_cluster().await.unwrap();
    session.experiment(&plan).await.unwrap();
    let injected: Vec<_> = receiver.try_iter().collect();
    let paused: Vec<bool> =
        injected.windows(2).map(|pair| pair[1].since(pair[0]) >= Duration::from_secs(120)).collect();
    assert_eq!(paused, [true, false], "{injected:?}");
}

#[tokio::test(start_paused = true)]
async fn a_failed_or_interrupted_vendor_operation_is_undone_from_the_undo_log() {
    use DriverCommand::{Evidence, Inject, Undo};
    let plan = with_driver(include_str!("../../suites/acceptance/provider/operation.yaml"));
    for (then, expected) in [
        (Then::Ends, [(Inject, 1), (Evidence, 1)]),
        (Then::Fails, [(Inject, 1), (Undo, 1)]),
        (Then::Lasts, [(Inject, 1), (Undo, 1)]),
    ] {
        let mut environment = TestEnvironment::new().unwrap();
        let runs = environment.runs().to_owned();
        let cancel = environment.cancel.clone();
        let operating = Arc::new(OperatingVendor { runs, then, cancel, done: Mutex::default() });
        environment.provider = Some(FaultyProvider::with(environment.sim.clone(), operating.clone()));
        let ran = environment.run(std::slice::from_ref(&plan), 1).await.unwrap();
        assert_eq!(*operating.done.lock().unwrap(), expected);
        let result = &ran.run.experiments[0];
        let verdict = if then == Then::Ends { Verdict::Pass } else { Verdict::Inconclusive };
        assert_eq!(result.verdict, verdict, "{:?}", result.reason_texts());
        assert!(peek(&ran.dir).unwrap().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn another_run_heals_a_killed_runs_faults_from_the_undo_log_alone() {
    let environment = TestEnvironment::new().unwrap();
    let plan = frozen();
    let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
    let mut session = environment
        .session(std::slice::from_ref(&plan), 1, move |record| {
            if matches!(record.event, Event::Evidence { .. }) {
                let _ = sender.send(());
            }
        })
        .unwrap();
    // Drop the run during the fault, so that neither the engine's undo nor its guards' cleanup completes.
    let dying = tokio::spawn(async move { session.experiment(&plan).await.map(drop) });
    receiver.recv().await.unwrap();
    assert!(find(environment.runs()).unwrap().unhealed.is_empty(), "a live run's faults are its own");
    dying.abort();
    assert!(dying.await.unwrap_err().is_cancelled());
    tokio::task::yield_now().await;

    let unhealed = find(environment.runs()).unwrap().unhealed;
    let pending: usize = unhealed.iter().map(|(_, undo_log)| undo_log.pending().len()).sum();
    drop(unhealed);
    assert!(pending > 0, "nothing was left to heal");
    let healed = heal(environment.runs(), &*environment.sim).await.unwrap().healed;
    assert_eq!(healed.len(), pending);
    for one in &healed {
        assert!(matches!(one.outcome, Ok(true)), "{one:?}");
    }
    assert!(find(environment.runs()).unwrap().unhealed.is_empty());
    assert_eq!(
        heal(environment.runs(), &*environment.sim).await.unwrap().healed.len(),
        0,
        "healing again does nothing"
    );
    assert!(!environment.sim.list().await.unwrap().is_empty());
    assert_control_plane_running(&environment).await;
}
