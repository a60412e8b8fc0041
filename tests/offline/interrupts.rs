//! Ctrl-C at any moment: in-flight actions are undone, and reads and waits do not delay the exit.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use recoup_clusters::{AuditedWrite, Cluster, ClusterCreation, ClusterError, Nodes, Provider, ReadBack};
use recoup_engine::{
    EngineError,
    undo_log::{find, peek},
};
use recoup_model::{
    action::{ActionReport, NodeAction, Signal},
    cluster::observation::{Endpoint, Failure, FailureClass},
    faults::{DropFault, Peers, Step, Target},
    plan::Plan,
    record::event::{Event, Phase, Record, Stage},
    time::Span,
};
use recoup_tests::{
    faulty::{FaultyProvider, Interceptor},
    offline::{FinishedRun, TestEnvironment, plan, plans, thoroughness},
};
use tokio::time::{Instant, sleep};

/// Stops a process, stops a unit, holds a static pod down on two nodes, drops packets.
fn faults() -> Vec<Plan> {
    let mut dropped = plan("kubelet/down").unwrap();
    dropped.id = "test/drop".into();
    let duration = Span(Duration::from_secs(30));
    let on = Some(Target::RaftFollower);
    let peers = Some(Peers::ControlPlanes);
    dropped.steps =
        vec![Step::Drop(DropFault { on, peers, ports: vec![2380], duration, ..DropFault::default() })];
    let mut all = vec![
        plan("controller-manager/lease-expiry/stop").unwrap(),
        plan("kubelet/down").unwrap(),
        plans(&["etcd/quorum-loss"]).unwrap().remove(0),
        dropped,
    ];
    all.iter_mut().for_each(|plan| plan.baseline = Span(Duration::from_secs(2)));
    all
}

fn breaks(action: &NodeAction) -> bool {
    match action {
        NodeAction::StaticPodHold { .. } | NodeAction::UnitStop { .. } | NodeAction::DropAdd { .. } => true,
        NodeAction::Signal { signal, .. } => *signal == Signal::Stop,
        _ => false,
    }
}

/// Simulates contention: injections and setting deadlines take longer than undos. As with `docker exec`, they
/// complete even if the caller stops waiting.
struct Busy;

const BUSY: Duration = Duration::from_millis(400);

#[async_trait]
impl Interceptor for Busy {
    async fn act(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        if !breaks(action) && !matches!(action, NodeAction::DeadlineSet { .. }) {
            return nodes.act(node, action).await;
        }
        let nodes = Arc::clone(nodes);
        let node = node.to_owned();
        let action = action.clone();
        let sent = tokio::spawn(async move {
            sleep(BUSY).await;
            nodes.act(&node, &action).await
        });
        sent.await.map_err(|_| ClusterError::NoSuchNode("lost".into()))?
    }
}

/// Cancels the run `after` an event that matches `counts`. Also returns how long the shutdown took.
async fn cancelled(
    environment: &TestEnvironment,
    plan: &Plan,
    counts: fn(&Event) -> bool,
    after: Duration,
) -> (FinishedRun, Duration) {
    let at = Arc::new(Mutex::new(None));
    let cancel = environment.cancel.clone();
    let noted = Arc::clone(&at);
    let begun = AtomicBool::new(false);
    let telling = move |record: &Record| {
        if counts(&record.event) && !begun.swap(true, Ordering::Relaxed) {
            let cancel = cancel.clone();
            let noted = Arc::clone(&noted);
            tokio::spawn(async move {
                sleep(after).await;
                *noted.lock().unwrap() = Some(Instant::now());
                cancel.cancel();
            });
        }
    };
    let ran = environment.run_with_listener(std::slice::from_ref(plan), 1, telling).await.unwrap();
    let took = at.lock().unwrap().map(|at| at.elapsed()).unwrap_or_default();
    (ran, took)
}

/// Asserts that the nodes and the undo log have no leftovers, and that none appear later.
async fn assert_nothing_left(
    environment: &TestEnvironment,
    ran: &FinishedRun,
    before: &[Vec<String>],
    when: &str,
) {
    assert!(peek(&ran.dir).unwrap().is_empty(), "{when}: {:?}", peek(&ran.dir));
    assert!(find(environment.runs()).unwrap().unhealed.is_empty(), "{when}");
    assert_eq!(environment.snapshots().await.unwrap(), before, "{when}: at the end");
    // Wait for in-flight actions and node deadlines.
    sleep(Duration::from_secs(150)).await;
    assert_eq!(environment.snapshots().await.unwrap(), before, "{when}: later");
}

/// Regression: SIGCONT overtook SIGSTOP, and a process stayed frozen after its undo log entry and deadline were cleared.
#[tokio::test(start_paused = true)]
async fn a_cancel_between_an_injection_and_its_response_does_not_undo_too_early() {
    // Two of these moments fall within each 400 ms in which a command is in flight.
    let moments: Vec<u64> = (0..1400).step_by(201_usize.div_ceil(thoroughness() as usize)).collect();
    for plan in faults() {
        let mut injected = 0;
        for after in moments.iter().copied() {
            let mut environment = TestEnvironment::new().unwrap();
            environment.make(ClusterCreation::default()).await.unwrap();
            let before = environment.snapshots().await.unwrap();
            environment.provider = Some(FaultyProvider::with(environment.sim.clone(), Arc::new(Busy)));
            let begins = |event: &Event| matches!(event, Event::StepStarted { .. });
            let (ran, took) = cancelled(&environment, &plan, begins, Duration::from_millis(after)).await;
            let when = format!("{}, {after} ms after the step began", plan.id);
            assert!(
                matches!(ran.experiments[0], Err(EngineError::Interrupted)),
                "{when}: {:?}",
                ran.experiments
            );
            assert!(took < Duration::from_secs(10), "{when}: the shutdown took {took:?}");
            assert_nothing_left(&environment, &ran, &before, &when).await;
            // Executed actions are recorded even if the caller stopped waiting.
            let count = |which: fn(&Event) -> bool| {
                environment.records().iter().filter(|record| which(&record.event)).count()
            };
            let injections = count(|event| matches!(event, Event::Injected { .. }));
            let changed = count(|event| matches!(event, Event::Undone { .. }));
            assert!(changed >= injections, "{when}: {injections} injected, {changed} undone");
            injected += usize::from(injections > 0);
        }
        assert!(
            4 * injected > moments.len(),
            "{}: only {injected} cancels came after an injection was sent",
            plan.id
        );
    }
}

/// Docker abandons the command, but it keeps running on the node.
struct LostResponse(AtomicBool);

#[async_trait]
impl Interceptor for LostResponse {
    async fn act(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        if !breaks(action) || self.0.swap(true, Ordering::Relaxed) {
            return nodes.act(node, action).await;
        }
        let nodes = Arc::clone(nodes);
        let to = node.to_owned();
        let late = action.clone();
        tokio::spawn(async move {
            sleep(Duration::from_secs(2)).await;
            nodes.act(&to, &late).await
        });
        let waited = Duration::from_secs(30);
        let what = action.name();
        Err(ClusterError::TimedOut { waited, what, last: "it still runs".into() })
    }
}

#[tokio::test(start_paused = true)]
async fn an_injection_with_a_lost_response_is_undone_after_it_takes_effect() {
    for plan in faults() {
        let mut environment = TestEnvironment::new().unwrap();
        environment.make(ClusterCreation::default()).await.unwrap();
        let before = environment.snapshots().await.unwrap();
        environment.provider = Some(FaultyProvider::with(
            environment.sim.clone(),
            Arc::new(LostResponse(AtomicBool::new(false))),
        ));
        let ran = environment.run(std::slice::from_ref(&plan), 1).await.unwrap();
        let result = ran.experiments[0].as_ref().unwrap();
        assert!(
            result.reason_texts().iter().any(|reason| reason.contains("it still runs")),
            "{:?}",
            result.reason_texts()
        );
        assert_nothing_left(&environment, &ran, &before, &plan.id).await;
    }
}

/// After the fault, all read-only calls are as slow as possible.
struct Slow;

#[async_trait]
impl Interceptor for Slow {
    async fn read_back_api(&self, _: &Arc<dyn Cluster>, _: &Endpoint) -> Result<ReadBack, Failure> {
        sleep(Duration::from_secs(10)).await;
        Err(Failure::new(FailureClass::Timeout, "slow on purpose"))
    }

    async fn read_back_etcd(&self, _: &Arc<dyn Cluster>, _: &str) -> Result<ReadBack, Failure> {
        sleep(Duration::from_secs(10)).await;
        Err(Failure::new(FailureClass::Timeout, "slow on purpose"))
    }

    async fn component_writes(
        &self,
        cluster: &Arc<dyn Cluster>,
        last: Duration,
    ) -> Result<Vec<AuditedWrite>, Failure> {
        sleep(Duration::from_secs(55)).await;
        cluster.component_writes(last).await
    }

    async fn act(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        if matches!(action, NodeAction::Snapshot) {
            sleep(Duration::from_secs(25)).await;
        }
        nodes.act(node, action).await
    }
}

fn begins(event: &Event) -> bool {
    matches!(event, Event::RunStarted { .. })
}

/// How long an experiment takes from its run's start, and when its last phase begins.
async fn length(
    provider: &dyn Fn(&TestEnvironment) -> Option<Arc<dyn Provider>>,
    plan: &Plan,
) -> (Duration, Duration) {
    let mut environment = TestEnvironment::new().unwrap();
    environment.make(ClusterCreation::default()).await.unwrap();
    environment.provider = provider(&environment);
    let began = Instant::now();
    environment.run(std::slice::from_ref(plan), 1).await.unwrap();
    let cleanup = |record: &Record| match record.event {
        Event::PhaseStarted { phase: Phase::Cleanup } => Some(record.at),
        _ => None,
    };
    let cleanup = environment.records().iter().find_map(cleanup).unwrap();
    (began.elapsed(), cleanup.since(recoup_model::time::Offset::default()))
}

/// Regression: the final phase ignored Ctrl-C, so a slow cluster could delay the exit by 378 s for reading back writes
/// (seven endpoints, five attempts each of up to 10 s, a second apart), 60 s for logs and 30 s for node snapshots.
#[tokio::test(start_paused = true)]
async fn a_cancel_at_any_moment_ends_the_run_within_seconds() {
    let mut plan = plan("controller-manager/lease-expiry/stop").unwrap();
    plan.baseline = Span(Duration::from_secs(2));
    let slow = |environment: &TestEnvironment| -> Option<Arc<dyn Provider>> {
        Some(FaultyProvider::with(environment.sim.clone(), Arc::new(Slow)))
    };
    let (full_length, cleanup) = length(&slow, &plan).await;
    assert!(
        full_length > cleanup + Duration::from_secs(300),
        "{full_length:?} with the last phase from {cleanup:?}"
    );
    let early = 4 * thoroughness();
    let late = 8 * thoroughness();
    let mut moments: Vec<Duration> = (1..early).map(|part| cleanup * part / early).collect();
    moments.extend((0..late).map(|part| cleanup + (full_length - cleanup) * part / late));
    for after in moments {
        let mut environment = TestEnvironment::new().unwrap();
        environment.make(ClusterCreation::default()).await.unwrap();
        let before = environment.snapshots().await.unwrap();
        environment.provider = slow(&environment);
        let (ran, took) = cancelled(&environment, &plan, begins, after).await;
        let when = format!("{after:?} of {full_length:?}");
        assert!(matches!(ran.experiments[0], Err(EngineError::Interrupted)), "{when}: {:?}", ran.experiments);
        assert!(took < Duration::from_secs(10), "{when}: the shutdown took {took:?}");
        environment.provider = None;
        assert_nothing_left(&environment, &ran, &before, &when).await;
    }
}

/// A restored flag takes effect within the kubelet's 20 s file check.
/// Regression: the run waited up to 150 s for the process and 150 s for health on every node, including the last: 900
/// s for three nodes.
#[tokio::test(start_paused = true)]
async fn a_cancel_while_flags_are_in_place_waits_for_nothing_after_the_last_node() {
    let mut plan = plan("controller-manager/lease-tuning/short").unwrap();
    plan.baseline = Span(Duration::from_secs(2));
    let (full_length, _) = length(&|_| None, &plan).await;
    let parts = 8 * thoroughness();
    for part in 1..parts - thoroughness() {
        let after = full_length * part / parts;
        let environment = TestEnvironment::new().unwrap();
        environment.make(ClusterCreation::default()).await.unwrap();
        let before = environment.snapshots().await.unwrap();
        let (ran, took) = cancelled(&environment, &plan, begins, after).await;
        let when = format!("{after:?} of {full_length:?}");
        assert!(matches!(ran.experiments[0], Err(EngineError::Interrupted)), "{when}: {:?}", ran.experiments);
        assert!(took < Duration::from_secs(60), "{when}: the shutdown took {took:?}");
        assert_nothing_left(&environment, &ran, &before, &when).await;
    }
}

/// Regression: a cluster that stayed unhealthy delayed the exit, and restoring its flags, by 150 s.
struct Unhealthy(AtomicBool);

#[async_trait]
impl Interceptor for Unhealthy {
    async fn act(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        if breaks(action) {
            self.0.store(true, Ordering::Relaxed);
        }
        nodes.act(node, action).await
    }

    async fn health(&self, cluster: &Arc<dyn Cluster>) -> Vec<String> {
        if self.0.load(Ordering::Relaxed) {
            vec!["unhealthy on purpose".into()]
        } else {
            cluster.health().await
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancel_while_waiting_for_an_unhealthy_cluster_ends_the_run_at_once() {
    let mut plan = plan("scheduler/lease-expiry/stop").unwrap();
    plan.baseline = Span(Duration::from_secs(2));
    for after in [0, 700, 20_000, 70_000] {
        let mut environment = TestEnvironment::new().unwrap();
        environment.make(ClusterCreation::default()).await.unwrap();
        let before = environment.snapshots().await.unwrap();
        let sick = Arc::new(Unhealthy(AtomicBool::new(false)));
        environment.provider = Some(FaultyProvider::with(environment.sim.clone(), sick));
        let looks = |event: &Event| matches!(event, Event::ProcessesAfterFault { .. });
        let (ran, took) = cancelled(&environment, &plan, looks, Duration::from_millis(after)).await;
        assert!(matches!(ran.experiments[0], Err(EngineError::Interrupted)), "{:?}", ran.experiments);
        assert!(
            took < Duration::from_secs(2),
            "{after} ms after the final checks began: the shutdown took {took:?}"
        );
        let is_final_health_check =
            |record: &Record| matches!(&record.event, Event::Health { stage: Stage::After, .. });
        assert!(
            !environment.records().iter().any(is_final_health_check),
            "the run must not wait for the cluster to become healthy"
        );
        assert_nothing_left(&environment, &ran, &before, "sick").await;
    }
}
