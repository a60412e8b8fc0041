//! Harness defects: they tamper with the harness's actions and observations.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use anyhow::anyhow;
use async_trait::async_trait;
use recoup_clusters::{
    Attempt, AuditedWrite, Cluster, ClusterError, Fixture, LoadRequest, LoadSettings, LoadTarget, Nodes,
    ReadBack, WatchCallback,
};
use recoup_engine::undo_log::UndoLog;
use recoup_model::{
    action::{ActionReport, NodeAction, Process, Signal},
    actions::{ApiAction, ApiReport},
    cluster::{
        observation::{Endpoint, Failure, FailureClass, Observation, Observed, SLOTS, holder_node},
        topology::Fingerprint,
    },
    record::{event::WatchEvent, processors::Processors},
    suite::{IngressMode, Routing, WorkloadSpec},
};
use recoup_tests::faulty::Interceptor;
use tokio::time::{Instant, sleep};

use crate::{
    control::HarnessDefect,
    defect_actions::{failed, holder, injects, register_undo, undo_all, undo_of, undoes},
};

/// The old holder writes this long after its successor is first seen. This exceeds the allowed clock skew.
const LATE_WRITE_DELAY: Duration = Duration::from_millis(1500);
/// The delay added to requests between two nodes.
const PAIR_DELAY: Duration = Duration::from_millis(300);

/// Applies one harness defect.
pub struct HarnessControl {
    defect: HarnessDefect,
    /// Undos of actions that were redirected to another target.
    undo_log: UndoLog,
    cluster: Mutex<Option<Arc<dyn Cluster>>>,
    created_at: Instant,
    /// Whether the first fault was injected.
    begun: AtomicBool,
    /// The nodes that faults have targeted.
    targeted: Mutex<BTreeSet<String>>,
    /// The first write of each kind that was acknowledged after the injection: its stream and number.
    written: Mutex<BTreeMap<&'static str, (String, u64)>>,
    /// Watchers and streams that have been tampered with.
    tampered: Mutex<BTreeSet<String>>,
    /// The lease holder at the injection, and when its successor was first seen.
    holder: Mutex<Option<String>>,
    replaced: Mutex<Option<Instant>>,
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl HarnessControl {
    pub fn new(defect: HarnessDefect, undo_log: UndoLog) -> HarnessControl {
        HarnessControl {
            defect,
            undo_log,
            cluster: Mutex::default(),
            created_at: Instant::now(),
            begun: AtomicBool::new(false),
            targeted: Mutex::default(),
            written: Mutex::default(),
            tampered: Mutex::default(),
            holder: Mutex::default(),
            replaced: Mutex::default(),
        }
    }

    async fn begin(&self, node: &str) {
        lock(&self.targeted).insert(node.to_owned());
        if self.begun.swap(true, Ordering::Relaxed) {
            return;
        }
        if let HarnessDefect::LateWrite(lease) = &self.defect {
            let cluster = lock(&self.cluster).clone();
            if let Some(cluster) = cluster {
                *lock(&self.holder) = holder(&*cluster, lease).await.ok();
            }
        }
    }

    /// Records the undo of a redirected action, which the harness does not know about.
    fn register_undo(&self, node: &str, undo: NodeAction) -> Result<(), ClusterError> {
        let cluster = lock(&self.cluster).clone();
        let armed = match cluster {
            Some(cluster) => register_undo(&self.undo_log, &*cluster, node, undo),
            None => Err(anyhow!("the harness has no cluster yet")),
        };
        armed.map_err(|error| failed(&error))
    }

    fn begun(&self) -> bool {
        self.begun.load(Ordering::Relaxed)
    }

    /// Sends the signal to all processes of another component on the same node.
    async fn signal_other_process(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        process: Process,
        signal: Signal,
    ) -> Result<ActionReport, ClusterError> {
        if signal == Signal::Stop {
            self.register_undo(node, NodeAction::Signal { process, signal: Signal::Cont, only: None })?;
        }
        nodes.act(node, &NodeAction::Signal { process, signal, only: None }).await
    }

    async fn inject(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        self.begin(node).await;
        match (&self.defect, action) {
            (HarnessDefect::OtherProcess(other), NodeAction::Signal { signal, .. }) => {
                self.signal_other_process(nodes, node, *other, *signal).await
            }
            (HarnessDefect::OtherPort(port), NodeAction::DropAdd { rule }) => {
                let mut rule = rule.clone();
                rule.ports = vec![*port];
                nodes.act(node, &NodeAction::DropAdd { rule }).await
            }
            (HarnessDefect::MissingPeer, NodeAction::DropAdd { rule }) => {
                let mut rule = rule.clone();
                rule.peers.remove(0);
                nodes.act(node, &NodeAction::DropAdd { rule }).await
            }
            (HarnessDefect::OtherPort(port), NodeAction::SlowAdd { rule, life, seed, by }) => {
                let mut rule = rule.clone();
                rule.ports = vec![*port];
                let add = NodeAction::SlowAdd { rule, life: *life, seed: *seed, by: *by };
                nodes.act(node, &add).await
            }
            (HarnessDefect::OtherCgroup(other), NodeAction::LimitSet { limit, .. }) => {
                let process = *other;
                let limit = *limit;
                self.register_undo(node, NodeAction::LimitClear { process })?;
                nodes.act(node, &NodeAction::LimitSet { process, limit }).await
            }
            (HarnessDefect::CertificateKept, NodeAction::CertificateExpire { .. }) => {
                Ok(ActionReport { changed: true, ..ActionReport::default() })
            }
            (HarnessDefect::EndsEarly(after), _) => {
                let report = nodes.act(node, action).await?;
                if let Some(undo) = undo_of(action) {
                    let nodes = Arc::clone(nodes);
                    let node = node.to_owned();
                    let after = after.0;
                    tokio::spawn(async move {
                        sleep(after).await;
                        let _ = nodes.act(&node, &undo).await;
                    });
                }
                Ok(report)
            }
            _ => nodes.act(node, action).await,
        }
    }

    /// Changes the node's address in `lines` by appending a digit.
    fn replace_address(&self, node: &str, lines: &[String]) -> Vec<String> {
        let address = lock(&self.cluster).as_ref().and_then(|cluster| address(cluster.fingerprint(), node));
        let Some(address) = address else { return lines.to_vec() };
        lines.iter().map(|line| line.replace(&address, &format!("{address}9"))).collect()
    }

    fn record_write(
        &self,
        kind: &'static str,
        observation: &Observation,
        response: &Result<Observed, Failure>,
    ) {
        if let Ok(Observed::Acknowledged { number, .. }) = response
            && self.begun()
        {
            lock(&self.written).entry(kind).or_insert_with(|| (observation.stream(), *number));
        }
    }

    fn record_holder(&self, lease: &str, response: &Result<Observed, Failure>) {
        let requested = matches!(&self.defect, HarnessDefect::LateWrite(of) if of == lease);
        if let (true, Ok(Observed::Lease { holder, .. }), Some(old)) =
            (requested, response, &*lock(&self.holder))
            && !holder.is_empty()
            && holder_node(holder) != old
        {
            lock(&self.replaced).get_or_insert_with(Instant::now);
        }
    }

    fn drop_write(&self, kind: &'static str, slot: impl Fn(u64) -> u64, found: &mut ReadBack) {
        if let Some((stream, number)) = lock(&self.written).get(kind)
            && let Some(slots) = found.get_mut(stream)
        {
            slots.remove(&slot(*number));
        }
    }
}

fn address(fingerprint: &Fingerprint, node: &str) -> Option<String> {
    fingerprint.nodes.iter().find(|known| known.name == node).map(|node| node.address.to_string())
}

/// Sends only every nth request.
struct ThrottledLoad {
    target: Arc<dyn LoadTarget>,
    every: u64,
}

#[async_trait]
impl LoadTarget for ThrottledLoad {
    async fn send(&self, request: LoadRequest) -> Result<(), Failure> {
        if request.number.is_multiple_of(self.every) {
            return self.target.send(request).await;
        }
        Err(Failure::new(FailureClass::Observer, "the generator was throttled"))
    }

    async fn left(&self) -> Result<u64, Failure> {
        self.target.left().await
    }
}

#[async_trait]
impl Interceptor for HarnessControl {
    fn obtained(&self, cluster: &Arc<dyn Cluster>) {
        *lock(&self.cluster) = Some(Arc::clone(cluster));
    }

    async fn act(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        if injects(action) {
            return self.inject(nodes, node, action).await;
        }
        match &self.defect {
            HarnessDefect::UndoSwallowed if undoes(action) => {
                Ok(ActionReport { changed: true, ..ActionReport::default() })
            }
            HarnessDefect::OtherAddress
                if matches!(action, NodeAction::Snapshot) && lock(&self.targeted).contains(node) =>
            {
                let mut report = nodes.act(node, action).await?;
                report.snapshot = self.replace_address(node, &report.snapshot);
                Ok(report)
            }
            _ => nodes.act(node, action).await,
        }
    }

    async fn request(
        &self,
        api: &dyn recoup_clusters::Objects,
        action: &ApiAction,
    ) -> Result<ApiReport, Failure> {
        match self.defect {
            HarnessDefect::UndoSwallowed if action.is_undo() => Ok(ApiReport::of_change(true)),
            _ => api.request(action).await,
        }
    }

    async fn fixture(
        &self,
        cluster: &Arc<dyn Cluster>,
        workload: &WorkloadSpec,
    ) -> Result<Fixture, ClusterError> {
        let plain = self.defect == HarnessDefect::PlainService;
        let routing = if plain { Routing::Even } else { workload.routing };
        let ingress = match self.defect {
            HarnessDefect::RestartedProxy => Some(IngressMode::Restart),
            HarnessDefect::RetryingProxy => Some(IngressMode::Retry),
            _ => workload.ingress,
        };
        cluster.fixture(&WorkloadSpec { routing, ingress, ..*workload }).await
    }

    async fn observe(
        &self,
        cluster: &Arc<dyn Cluster>,
        observation: &Observation,
        attempt: Attempt,
    ) -> Result<Observed, Failure> {
        if let HarnessDefect::Throttled(every) = self.defect
            && !attempt.number.is_multiple_of(every)
        {
            return Err(Failure::new(FailureClass::Observer, "the sender pod was throttled"));
        }
        if let (HarnessDefect::SilentMetrics(silent), Observation::Metrics { component, .. }) =
            (&self.defect, observation)
            && silent == component
        {
            return Err(Failure::new(FailureClass::Refused, "connection refused"));
        }
        let mut response = cluster.observe(observation, attempt).await;
        if let (HarnessDefect::StaleRead, Ok(Observed::Slot { number, .. })) = (&self.defect, &mut response)
            && self.begun()
            && lock(&self.tampered).insert(observation.stream())
        {
            *number = None;
        }
        if let (HarnessDefect::SlowPair, Observation::Mesh { from, to }, true) =
            (&self.defect, observation, self.begun())
            && let [first, second, ..] = &cluster.fingerprint().nodes[..]
            && (from, to) == (&first.name, &second.name)
        {
            sleep(PAIR_DELAY).await;
        }
        match observation {
            Observation::ApiWrite { .. } => self.record_write("api", observation, &response),
            Observation::EtcdPut { .. } => self.record_write("etcd", observation, &response),
            Observation::Lease { name } => self.record_holder(name, &response),
            _ => {}
        }
        response
    }

    async fn load(
        &self,
        cluster: &Arc<dyn Cluster>,
        requested: &LoadSettings,
    ) -> Result<Arc<dyn LoadTarget>, ClusterError> {
        let target = cluster.load(requested).await?;
        match self.defect {
            HarnessDefect::ThrottledLoad(every) => {
                Ok(Arc::new(ThrottledLoad { target, every: every.max(1) }))
            }
            _ => Ok(target),
        }
    }

    async fn read_back_api(
        &self,
        cluster: &Arc<dyn Cluster>,
        through: &Endpoint,
    ) -> Result<ReadBack, Failure> {
        let mut found = cluster.read_back_api(through).await?;
        if self.defect == HarnessDefect::LostApiWrite {
            self.drop_write("api", |number| number % SLOTS, &mut found);
        }
        Ok(found)
    }

    async fn read_back_etcd(&self, cluster: &Arc<dyn Cluster>, member: &str) -> Result<ReadBack, Failure> {
        let mut found = cluster.read_back_etcd(member).await?;
        if self.defect == HarnessDefect::LostEtcdWrite {
            self.drop_write("etcd", |number| number, &mut found);
        }
        Ok(found)
    }

    async fn watch(
        &self,
        cluster: &Arc<dyn Cluster>,
        through: &Endpoint,
        after: Option<u64>,
        notify: WatchCallback<'_>,
    ) -> Result<(), Failure> {
        let lying = matches!(self.defect, HarnessDefect::MissedChange | HarnessDefect::RepeatedChange);
        let name = through.to_string();
        let notify = move |news| match news {
            WatchEvent::Changed { mut revisions } if lying && self.begun() && !revisions.is_empty() => {
                if lock(&self.tampered).insert(name.clone()) {
                    let last = revisions.pop().unwrap_or_default();
                    if self.defect == HarnessDefect::RepeatedChange {
                        revisions.extend([last, last]);
                    }
                }
                if !revisions.is_empty() {
                    notify(WatchEvent::Changed { revisions });
                }
            }
            other => notify(other),
        };
        cluster.watch(through, after, &notify).await
    }

    async fn component_writes(
        &self,
        cluster: &Arc<dyn Cluster>,
        last: Duration,
    ) -> Result<Vec<AuditedWrite>, Failure> {
        let mut writes = cluster.component_writes(last).await?;
        let old = lock(&self.holder).clone();
        let replaced = *lock(&self.replaced);
        if let (HarnessDefect::LateWrite(lease), Some(node), Some(replaced)) = (&self.defect, old, replaced) {
            let ago = replaced.elapsed().saturating_sub(LATE_WRITE_DELAY);
            let verb = "patch".into();
            let object = "deployments default/late".into();
            writes.push(AuditedWrite { lease: lease.clone(), node, ago, verb, object });
        }
        Ok(writes)
    }

    /// Reports two processors that other processes keep busy for as long as this control runs.
    async fn processors(&self, cluster: &Arc<dyn Cluster>) -> Result<Option<Processors>, ClusterError> {
        if self.defect != HarnessDefect::BusyMachine {
            return cluster.processors().await;
        }
        let busy_ms = u64::try_from(self.created_at.elapsed().as_millis()).unwrap_or(u64::MAX / 4) * 2;
        Ok(Some(Processors { count: 2, busy_ms, cluster_ms: busy_ms / 4, ..Processors::default() }))
    }

    /// Undoes redirected freezes and limits when the experiment ends.
    async fn health(&self, cluster: &Arc<dyn Cluster>) -> Vec<String> {
        if let Err(error) = undo_all(&self.undo_log, &**cluster).await {
            return vec![format!("the redirected fault could not be undone: {error}")];
        }
        cluster.health().await
    }
}
