//! Faults are undone after a harness crash, a node deletion or a Docker restart.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use recoup_clusters::{ClusterCreation, ClusterError, Nodes, Objects, Provider};
use recoup_engine::{reaper::reap, undo_log::peek};
use recoup_model::{
    action::{ActionReport, NodeAction, Signal},
    actions::{ApiAction, ApiReport},
    cluster::{
        observation::{Failure, FailureCause},
        topology::ProviderKind,
    },
    plan::Plan,
    record::event::Event,
    result::Verdict,
};
use recoup_tests::{
    faulty::{FaultyProvider, Interceptor},
    offline::{CLUSTER, TestEnvironment, plan, plans},
};
use tokio::time::{Instant, sleep};

/// Holds a static pod down on two nodes.
fn two_held() -> Plan {
    plans(&["etcd/quorum-loss"]).unwrap().remove(0)
}

fn breaks(action: &NodeAction) -> bool {
    matches!(action, NodeAction::StaticPodHold { .. } | NodeAction::DropAdd { .. } | NodeAction::Pause)
}

/// The provider that a reaper would use for this environment's runs.
fn provider(environment: &TestEnvironment) -> Arc<dyn Provider> {
    environment.provider.clone().unwrap_or_else(|| environment.sim.clone())
}

async fn reaped(environment: &TestEnvironment, dir: &std::path::Path) -> (usize, Vec<String>) {
    let said = Mutex::new(Vec::new());
    let provider = provider(environment);
    let left =
        reap(dir, move |_| Arc::clone(&provider), &|line| said.lock().unwrap().push(line)).await.unwrap();
    (left, said.into_inner().unwrap())
}

#[tokio::test(start_paused = true)]
async fn the_reaper_undoes_everything_within_15_s_and_records_it() {
    let environment = TestEnvironment::new().unwrap();
    environment.make(ClusterCreation::default()).await.unwrap();
    let before = environment.snapshots().await.unwrap();
    let dir = environment.killed(&two_held(), |event| matches!(event, Event::Evidence { .. })).await.unwrap();
    let pending = peek(&dir).unwrap();
    assert!(pending.len() >= 2 && pending.iter().all(|entry| entry.deadline.is_some()), "{pending:?}");
    assert_ne!(environment.snapshots().await.unwrap(), before, "the snapshots must show the fault");
    let began = Instant::now();
    let (left, said) = reaped(&environment, &dir).await;
    assert!(began.elapsed() < Duration::from_secs(15), "{:?}", began.elapsed());
    assert_eq!(left, 0, "{said:?}");
    assert_eq!(said.iter().filter(|line| line.ends_with(": undone")).count(), pending.len(), "{said:?}");
    assert_eq!(environment.snapshots().await.unwrap(), before);
    assert!(peek(&dir).unwrap().is_empty());
    assert_eq!(reaped(&environment, &dir).await, (0, Vec::new()), "a second reaper has nothing to undo");
}

/// Records the undo actions.
#[derive(Default)]
struct UndoLog(Mutex<Vec<&'static str>>);

#[async_trait]
impl Interceptor for UndoLog {
    async fn act(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        match action {
            NodeAction::Signal { signal: Signal::Cont, .. } => self.0.lock().unwrap().push("resumed"),
            NodeAction::ManifestRestore { .. } => self.0.lock().unwrap().push("restored"),
            _ => {}
        }
        nodes.act(node, action).await
    }
}

/// Restoring flags restarts the process that a step's undo targets.
#[tokio::test(start_paused = true)]
async fn the_reaper_restores_flags_only_after_the_steps_are_undone() {
    let mut environment = TestEnvironment::new().unwrap();
    environment.make(ClusterCreation::default()).await.unwrap();
    let before = environment.snapshots().await.unwrap();
    let steps = plan("controller-manager/lease-expiry/stop").unwrap().steps;
    let plan = Plan { steps, ..plan("controller-manager/lease-tuning/short").unwrap() };
    let dir = environment.killed(&plan, |event| matches!(event, Event::Evidence { .. })).await.unwrap();
    let noted = Arc::new(UndoLog::default());
    environment.provider = Some(FaultyProvider::with(environment.sim.clone(), noted.clone()));
    let began = Instant::now();
    let (left, said) = reaped(&environment, &dir).await;
    assert!(left == 0 && began.elapsed() < Duration::from_secs(15), "{:?}: {said:?}", began.elapsed());
    let undos = std::mem::take(&mut *noted.0.lock().unwrap());
    let first = undos.iter().position(|undo| *undo == "restored").unwrap();
    assert!(first > 0 && !undos[first..].contains(&"resumed"), "{undos:?}");
    assert_eq!(environment.snapshots().await.unwrap(), before, "{said:?}");
}

/// Simulates a finalizer that blocks every deletion.
struct NeverFinalized;

#[async_trait]
impl Interceptor for NeverFinalized {
    async fn request(&self, api: &dyn Objects, action: &ApiAction) -> Result<ApiReport, Failure> {
        if !matches!(action, ApiAction::Remove { .. }) {
            return api.request(action).await;
        }
        sleep(Duration::from_secs(90)).await;
        Err(Failure {
            cause: Some(FailureCause::Terminating),
            ..Failure::answered(423, "its finalizer keeps it")
        })
    }
}

#[tokio::test(start_paused = true)]
async fn the_reaper_waits_for_a_finalizer_once_in_each_attempt() {
    let mut environment = TestEnvironment::new().unwrap();
    environment.make(ClusterCreation::default()).await.unwrap();
    environment.provider = Some(FaultyProvider::with(environment.sim.clone(), Arc::new(NeverFinalized)));
    let dir = tempfile::tempdir().unwrap();
    let undo_log = recoup_engine::undo_log::UndoLog::open(dir.path()).unwrap();
    for object in ["Namespace/a", "a/Widget.example.com/v", "a/Widget.example.com/w"] {
        let remove = ApiAction::Remove {
            object: object.parse().unwrap(),
            mark: Some("m".into()),
            with_dependents: true,
        };
        undo_log.register_undo(ProviderKind::Sim, CLUSTER, "", 1, remove).unwrap();
    }
    drop(undo_log);
    let began = Instant::now();
    let (left, said) = reaped(&environment, dir.path()).await;
    // The second attempt begins within the reaper's five minutes.
    assert_eq!((left, began.elapsed().as_secs() / 90), (3, 2 * 3), "{said:?}");
    assert_eq!(peek(dir.path()).unwrap().len(), 3, "they stay in the undo log");
}

/// As with `docker exec`, actions that the harness sent are still carried out after it dies.
struct Late {
    /// Notified when an action is in flight.
    sent: tokio::sync::mpsc::UnboundedSender<()>,
    /// An action was executed.
    landed: Arc<AtomicBool>,
}

#[async_trait]
impl Interceptor for Late {
    async fn act(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        if !breaks(action) {
            return nodes.act(node, action).await;
        }
        let nodes = Arc::clone(nodes);
        let node = node.to_owned();
        let action = action.clone();
        let landed = Arc::clone(&self.landed);
        let sent = tokio::spawn(async move {
            sleep(Duration::from_millis(1500)).await;
            landed.store(true, Ordering::Relaxed);
            nodes.act(&node, &action).await
        });
        let _ = self.sent.send(());
        sent.await.map_err(|_| ClusterError::NoSuchNode("lost".into()))?
    }
}

#[tokio::test(start_paused = true)]
async fn actions_in_flight_at_a_crash_are_rolled_back() {
    let mut environment = TestEnvironment::new().unwrap();
    environment.make(ClusterCreation::default()).await.unwrap();
    let before = environment.snapshots().await.unwrap();
    let (sent, mut on_its_way) = tokio::sync::mpsc::unbounded_channel();
    let landed = Arc::new(AtomicBool::new(false));
    let late = Late { sent, landed: Arc::clone(&landed) };
    environment.provider = Some(FaultyProvider::with(environment.sim.clone(), Arc::new(late)));
    let plan = two_held();
    let mut session = environment.session(std::slice::from_ref(&plan), 1, |_| ()).unwrap();
    let dir = session.dir().to_owned();
    let dying = tokio::spawn(async move { session.experiment(&plan).await.map(drop) });
    on_its_way.recv().await.unwrap();
    dying.abort();
    assert!(dying.await.unwrap_err().is_cancelled());
    sleep(Duration::from_millis(1)).await;
    assert!(!landed.load(Ordering::Relaxed) && !peek(&dir).unwrap().is_empty());
    let (left, said) = reaped(&environment, &dir).await;
    assert_eq!(left, 0, "{said:?}");
    assert!(landed.load(Ordering::Relaxed), "nothing came late: {said:?}");
    sleep(Duration::from_secs(5)).await;
    assert_eq!(environment.snapshots().await.unwrap(), before, "{said:?}");
}

/// Simulates a Docker restart: no node is reachable for a while.
#[derive(Default)]
struct Restarting {
    until: Mutex<Option<Instant>>,
}

#[async_trait]
impl Interceptor for Restarting {
    async fn act(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        if self.until.lock().unwrap().is_some_and(|until| Instant::now() < until) {
            let missing = "cannot connect to Docker".into();
            return Err(ClusterError::Missing { missing, remedy: "start it".into() });
        }
        nodes.act(node, action).await
    }
}

#[tokio::test(start_paused = true)]
async fn the_reaper_waits_for_a_docker_restart() {
    let mut environment = TestEnvironment::new().unwrap();
    environment.make(ClusterCreation::default()).await.unwrap();
    let before = environment.snapshots().await.unwrap();
    let restarting = Arc::new(Restarting::default());
    environment.provider = Some(FaultyProvider::with(environment.sim.clone(), restarting.clone()));
    let dir = environment.killed(&two_held(), |event| matches!(event, Event::Evidence { .. })).await.unwrap();
    // Shorter than the nodes' own deadlines, so that only the reaper can have done the undo.
    *restarting.until.lock().unwrap() = Some(Instant::now() + Duration::from_secs(12));
    let (left, said) = reaped(&environment, &dir).await;
    assert_eq!(left, 0, "{said:?}");
    assert!(said.iter().any(|line| line.contains("NOT UNDONE: cannot connect to Docker")), "{said:?}");
    assert!(said.iter().any(|line| line.ends_with(": undone")), "{said:?}");
    assert_eq!(environment.snapshots().await.unwrap(), before);
}

#[tokio::test(start_paused = true)]
async fn a_docker_restart_makes_a_run_inconclusive_without_leftovers() {
    let mut environment = TestEnvironment::new().unwrap();
    environment.make(ClusterCreation::default()).await.unwrap();
    let before = environment.snapshots().await.unwrap();
    let restarting = Arc::new(Restarting::default());
    environment.provider = Some(FaultyProvider::with(environment.sim.clone(), restarting.clone()));
    let down = Arc::clone(&restarting);
    let telling = move |record: &recoup_model::record::event::Record| {
        if matches!(record.event, Event::Evidence { .. }) {
            let mut until = down.until.lock().unwrap();
            // Longer than the fault and the undo that follows it.
            until.get_or_insert_with(|| Instant::now() + Duration::from_secs(40));
        }
    };
    let mut session = environment.session(&[two_held()], 1, telling).unwrap();
    let dir = session.dir().to_owned();
    let result = session.experiment(&two_held()).await.unwrap();
    assert_eq!(result.verdict, Verdict::Inconclusive, "{:?}", result.reason_texts());
    assert!(
        result.reason_texts().iter().any(|reason| reason.contains("cannot connect to Docker")),
        "{:?}",
        result.reason_texts()
    );
    let (finished, teardown) = session.finish().await;
    if !peek(&dir).unwrap().is_empty() {
        assert!(matches!(finished, Err(recoup_engine::EngineError::Unhealed { .. })));
    }
    drop(teardown);
    sleep(Duration::from_secs(60)).await;
    // The reaper was not dismissed, so it cleans up.
    assert_eq!(reaped(&environment, &dir).await.0, 0);
    assert_eq!(environment.snapshots().await.unwrap(), before);
}

/// Simulates the deletion of the container of the first node that a fault targets.
#[derive(Default)]
struct Deleted {
    gone: Mutex<Option<String>>,
    hold_over: AtomicBool,
}

#[async_trait]
impl Interceptor for Deleted {
    async fn act(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        let gone = self.gone.lock().unwrap().clone();
        if gone.as_deref() == Some(node) {
            // The experiment's node list still includes the node; a fresh lookup does not.
            if self.hold_over.swap(true, Ordering::Relaxed) {
                return Err(ClusterError::NoSuchNode(node.to_owned()));
            }
            let source = format!("No such container: {node}").into();
            return Err(ClusterError::Docker { doing: format!("run a script in {node}"), source });
        }
        let done = nodes.act(node, action).await;
        if breaks(action) {
            self.gone.lock().unwrap().get_or_insert_with(|| node.to_owned());
        }
        done
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_deleted_during_a_fault_is_reported_and_the_others_are_healed() {
    let mut environment = TestEnvironment::new().unwrap();
    environment.make(ClusterCreation::default()).await.unwrap();
    let before = environment.snapshots().await.unwrap();
    let deleted = Arc::new(Deleted::default());
    environment.provider = Some(FaultyProvider::with(environment.sim.clone(), deleted.clone()));
    let began = Instant::now();
    let ran = environment.run(&[two_held()], 1).await.unwrap();
    assert!(began.elapsed() < Duration::from_secs(600), "the run hung: {:?}", began.elapsed());
    let gone = deleted.gone.lock().unwrap().clone().unwrap();
    let result = &ran.run.experiments[0];
    assert_eq!(result.verdict, Verdict::Inconclusive, "{:?}", result.reason_texts());
    assert!(
        result.reason_texts().iter().any(|reason| reason.contains(&format!("No such container: {gone}"))),
        "{:?}",
        result.reason_texts()
    );
    assert!(peek(&ran.dir).unwrap().is_empty(), "a deleted node has no pending undos");
    let after = environment.snapshots().await.unwrap();
    let cluster = environment.sim.cluster(CLUSTER).unwrap();
    let nodes = &recoup_clusters::Observer::fingerprint(&*cluster).nodes;
    for (index, node) in nodes.iter().enumerate().filter(|(_, node)| node.name != gone) {
        assert_eq!(after[index], before[index], "{}", node.name);
    }
}
