//! One simulated cluster: the model behind a lock, advanced to tokio's clock on every access.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use recoup_model::{
    action::{Capability, Process},
    cluster::{
        configuration::Configuration,
        membership::ListedMember,
        observation::{ContainerState, Endpoint, Failure, Observation, Observed},
        topology::{Fingerprint, Node, NodeRole, ProviderKind},
    },
    record::{event::WatchEvent, processors::Processors},
    suite::WorkloadSpec,
    time::Span,
};
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    api::{Call, READ},
    load::STANDING,
    model::{ELECTED, Owner, Ready, Request, Truth, World, timing},
};
use crate::{
    Attempt, AuditedWrite, Cluster, ClusterError, ClusterRequest, Fixture, LoadSettings, LoadTarget,
    Observer, Profile, ReadBack, WatchCallback,
    kubernetes::client::failure::{observer, timed_out},
};

/// Time limit of requests that are not probes.
const ASK: Duration = timing::secs(10);

/// The capabilities of simulated nodes.
pub const CAPABILITIES: &[Capability] = &[
    Capability::Signal,
    Capability::StaticPods,
    Capability::Systemd,
    Capability::Pause,
    Capability::PacketFilter,
    Capability::EtcdAccess,
    Capability::AuditLog,
    Capability::KubeProxy,
    Capability::PodNetworkDaemon,
    Capability::RequestLoad,
    Capability::PodAddresses,
];

/// A simulated cluster.
#[derive(Clone)]
pub struct SimCluster {
    fingerprint: Fingerprint,
    /// The settings at the time when this handle was created.
    configuration: Configuration,
    world: Arc<Mutex<World>>,
    /// When the cluster was created. The model's clock started [`timing::WARM_UP`] earlier.
    created: Instant,
}

impl SimCluster {
    /// Creates a running cluster. `number` distinguishes it from the provider's other clusters.
    pub fn new(wanted: &ClusterRequest, number: u64) -> SimCluster {
        let nodes = name_nodes(&wanted.name, &wanted.profile);
        let single = wanted.profile.count(NodeRole::ControlPlane) == 1;
        let world = World::new(&wanted.profile, &nodes, wanted.seed);
        let fingerprint = Fingerprint {
            provider: ProviderKind::Sim,
            cluster: wanted.name.clone(),
            instance: format!("sim-{number}"),
            profile: wanted.profile.name.clone(),
            kubernetes: format!("v1.{}.0", timing::MINOR),
            etcd: "3.5.21".into(),
            runtime: "SIMULATED".into(),
            // The model's version, because another version yields different measurements for the same seed.
            kind: "recoup-sim/2".into(),
            load_balancer: if single { "none" } else { "SIMULATED haproxy" }.into(),
            image: "SIMULATED".into(),
            kernel: "SIMULATED".into(),
            cpus: 0,
            nodes,
        };
        let mut configuration = wanted.profile.configuration(timing::MINOR);
        // The model uses the documented defaults.
        let settings = configuration.settings.values_mut();
        settings.for_each(|setting| setting.source = "the simulation's model".to_owned());
        let world = Arc::new(Mutex::new(world));
        SimCluster { fingerprint, configuration, world, created: Instant::now() }
    }

    /// Another handle to the same model, with the settings that it has now.
    pub(super) fn reconnect(&self) -> SimCluster {
        let mut cluster = self.clone();
        for (component, (_, lease)) in ELECTED.into_iter().enumerate() {
            // The first control plane node represents all of them.
            let election = self.lock_world().election_of(component, 0);
            cluster.configuration.elections.insert(lease.to_owned(), election);
        }
        cluster
    }

    /// Returns the ground truth: the model's events, with their times since the cluster was created.
    pub fn truth(&self) -> Vec<(Duration, Truth)> {
        let since = |(at, truth): &(Duration, Truth)| Some((at.checked_sub(timing::WARM_UP)?, truth.clone()));
        self.lock_world().truth.iter().filter_map(since).collect()
    }

    /// Adds a member that does not exist to etcd's member list.
    pub fn list_member(&self, member: ListedMember) {
        self.lock_world().phantom_members.push(member);
    }

    /// Locks the model, and advances it to the current time.
    pub(super) fn lock_world(&self) -> MutexGuard<'_, World> {
        let mut world = self.world.lock().unwrap_or_else(PoisonError::into_inner);
        world.advance(timing::WARM_UP + self.created.elapsed());
        world
    }

    /// Waits for `latency`, then calls `step` at every tick until it returns a result or `limit` elapses.
    pub(super) async fn answer<T>(
        &self,
        latency: Duration,
        limit: Duration,
        mut step: impl FnMut(&mut World) -> Option<Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let deadline = Instant::now() + limit;
        sleep(latency).await;
        loop {
            let tick = {
                let mut world = self.lock_world();
                if let Some(answer) = step(&mut world) {
                    return answer;
                }
                self.created + (world.next_tick - timing::WARM_UP)
            };
            if tick >= deadline {
                sleep_until(deadline).await;
                return Err(timed_out(limit));
            }
            sleep_until(tick).await;
        }
    }

    /// A node's index.
    pub(super) fn node(&self, name: &str) -> Result<usize, Failure> {
        let found = self.fingerprint.nodes.iter().position(|node| node.name == name);
        found.ok_or_else(|| observer(format!("there is no node {name:?}")))
    }

    /// Returns the index of a control plane node.
    pub(super) fn plane(&self, name: &str) -> Result<usize, Failure> {
        let node = self.node(name)?;
        match self.fingerprint.nodes[node].role {
            NodeRole::ControlPlane => Ok(node),
            NodeRole::Worker => Err(observer(format!("{name} is not a control plane node"))),
        }
    }

    /// Chooses the control plane node for an attempt number, round-robin.
    pub(super) fn turn(&self, number: u64) -> usize {
        let planes = self.fingerprint.with_role(NodeRole::ControlPlane).count().max(1);
        usize::try_from(number).unwrap_or(0) % planes
    }
}

/// Nodes named as kind names its containers.
fn name_nodes(cluster: &str, profile: &Profile) -> Vec<Node> {
    let mut counts = [0, 0];
    let node = |(index, node): (usize, &crate::ProfileNode)| {
        let (role, count) = match node.role {
            NodeRole::ControlPlane => ("control-plane", &mut counts[0]),
            NodeRole::Worker => ("worker", &mut counts[1]),
        };
        *count += 1;
        let number = if *count == 1 { String::new() } else { count.to_string() };
        let name = format!("{cluster}-{role}{number}");
        let zone = node.zone.clone();
        let address = [172, 18, 0, u8::try_from(index + 2).unwrap_or(u8::MAX)].into();
        Node { name, role: node.role, zone, address }
    };
    profile.nodes.iter().enumerate().map(node).collect()
}

#[async_trait]
impl Observer for SimCluster {
    fn fingerprint(&self) -> &Fingerprint {
        &self.fingerprint
    }

    async fn observe(&self, observation: &Observation, attempt: Attempt) -> Result<Observed, Failure> {
        match observation {
            Observation::ApiRead { via, conn, from } => self.api_read(via, *conn, *from, attempt).await,
            Observation::ApiWrite { via, conn } => self.api_write(observation, via, *conn, attempt).await,
            Observation::EtcdStatus { member } => self.etcd_status(member, attempt).await,
            Observation::EtcdPut { member } => self.etcd_put(observation, member, attempt).await,
            Observation::Lease { name } => self.read_lease(name, attempt).await,
            Observation::Nodes => self.read_nodes(attempt).await,
            Observation::Pods => {
                let via = Some(self.turn(attempt.number));
                self.read_pods(via, attempt.timeout).await.map(Observed::Pods)
            }
            Observation::Converge => self.converge(attempt).await,
            Observation::NodeLease { node } => self.node_lease(node, attempt).await,
            Observation::Schedule => self.schedule(attempt).await,
            Observation::Workload { from, to } => self.ask_workload(from, *to, attempt).await,
            Observation::Metrics { component, node } => self.metrics(*component, node, attempt).await,
            Observation::Mesh { from, to } => self.ask_node(from, to, attempt).await,
            Observation::PodMesh { from, to } => self.ask_pod(from, to, attempt).await,
            Observation::Health { node, component } => self.check_health(node, *component, attempt).await,
            other => Err(observer(format!("the simulation does not support the stream {}", other.stream()))),
        }
    }
}

#[async_trait]
impl Cluster for SimCluster {
    fn capabilities(&self) -> &[Capability] {
        CAPABILITIES
    }

    async fn fixture(&self, workload: &WorkloadSpec) -> Result<Fixture, ClusterError> {
        self.deploy(workload).await
    }

    fn observes(&self, observation: &Observation) -> bool {
        !matches!(observation, Observation::ApiReadBack { .. } | Observation::EtcdHash { .. })
    }

    async fn load(&self, _: &LoadSettings) -> Result<Arc<dyn LoadTarget>, ClusterError> {
        self.lock_world().load_objects = STANDING;
        Ok(Arc::new(self.clone()))
    }

    async fn read_back_api(&self, through: &Endpoint) -> Result<ReadBack, Failure> {
        let call =
            Call { via: self.via(through)?, kept: None, request: Request::Quorum, latency: READ, limit: ASK };
        self.call(call, |world, _| world.written("api/")).await
    }

    async fn read_back_etcd(&self, member: &str) -> Result<ReadBack, Failure> {
        self.ask_member(self.plane(member)?, READ, ASK, |world| world.written("etcd/")).await
    }

    fn configuration(&self) -> &Configuration {
        &self.configuration
    }

    async fn configuration_now(&self) -> Result<Configuration, ClusterError> {
        Ok(self.reconnect().configuration)
    }

    async fn watch(
        &self,
        through: &Endpoint,
        after: Option<u64>,
        tell: WatchCallback<'_>,
    ) -> Result<(), Failure> {
        let via = self.via(through)?;
        let mut known = match after {
            Some(revision) => revision,
            None => {
                let list = Call { via, kept: None, request: Request::Quorum, latency: READ, limit: ASK };
                let revision = self.call(list, |world, server| world.revision(server)).await?;
                tell(WatchEvent::Listed { revision });
                revision
            }
        };
        let mut connection = None;
        let mut opened = false;
        let asked = self.lock_world().now;
        loop {
            {
                let mut world = self.lock_world();
                if let Some(answer) = world.ask(&mut connection, via, Request::Cached, asked) {
                    let server = answer?;
                    if !opened && known < world.apis[server].cache_from {
                        tell(WatchEvent::Expired);
                        return Ok(());
                    }
                    if !std::mem::replace(&mut opened, true) {
                        tell(WatchEvent::Opened { after: known });
                    }
                    // A member that was down may lag behind the member that served the previous request.
                    let up_to = world.revision(server).max(known);
                    let changes = &world.raft.changes;
                    let from = changes.partition_point(|revision| *revision <= known);
                    let revisions =
                        changes[from..changes.partition_point(|revision| *revision <= up_to)].to_vec();
                    known = up_to;
                    if !revisions.is_empty() {
                        tell(WatchEvent::Changed { revisions });
                    }
                }
            }
            sleep(timing::TICK).await;
        }
    }

    async fn component_writes(&self, last: Duration) -> Result<Vec<AuditedWrite>, Failure> {
        let world = self.lock_world();
        if let Some(paused) = world.nodes[..world.planes].iter().find(|node| node.paused) {
            return Err(observer(format!("the audit log on {}: the container is paused", paused.name)));
        }
        let writes = world.writes.iter().filter(|(at, _)| *at + last > world.now);
        Ok(writes.map(|(at, write)| AuditedWrite { ago: world.now - *at, ..write.clone() }).collect())
    }

    /// Always `None`: the simulation runs on virtual time, so CPU contention cannot affect it.
    async fn processors(&self) -> Result<Option<Processors>, ClusterError> {
        Ok(None)
    }

    async fn in_backoff(&self) -> Result<Vec<(String, String)>, Failure> {
        let world = self.lock_world();
        let nodes = world.nodes.iter().enumerate().filter_map(|(index, node)| {
            let slots = node.slots.iter().map(|(process, slot)| (process.program(), slot));
            let pods = world.pods.iter().filter(|pod| pod.node == Some(index) && !pod.deleting);
            let ended = slots.chain(pods.map(|pod| (pod.name.as_str(), &pod.container)));
            let recent = ended.filter_map(|(name, slot)| {
                let ago = world.now - slot.recent_end(world.now)?;
                Some(format!("a container of {name} exited {} ago", Span(ago)))
            });
            let recent: Vec<String> = recent.collect();
            (!recent.is_empty()).then(|| (node.name.clone(), recent.join(", ")))
        });
        Ok(nodes.collect())
    }

    async fn containers(&self) -> Result<Vec<ContainerState>, Failure> {
        let world = self.lock_world();
        let state = |node: usize, pod: String, name: &str, pid: u32| ContainerState {
            node: world.nodes[node].name.clone(),
            pod,
            name: name.into(),
            id: pid.to_string(),
        };
        let mut all = Vec::new();
        for (index, node) in world.nodes.iter().enumerate() {
            // systemd units are not containers.
            let units = [Process::Kubelet, Process::Containerd];
            for process in node.slots.keys().filter(|process| !units.contains(process)) {
                let name = process.program();
                let pid = world.pid(index, *process);
                all.extend(pid.map(|pid| state(index, format!("{name}-{}", node.name), name, pid)));
            }
        }
        for pod in world.pods.iter().filter(|pod| pod.owner == Owner::Workload && !pod.deleting) {
            if let (Some(node), Some(run)) = (pod.node, &pod.container.running) {
                all.push(state(node, pod.name.clone(), "workload", run.id.pid));
            }
        }
        Ok(all)
    }

    async fn remove_own_objects(&self) -> Vec<String> {
        Vec::new()
    }

    async fn etcd_members(&self) -> Result<Vec<ListedMember>, Failure> {
        let world = self.lock_world();
        let planes = self.fingerprint.with_role(NodeRole::ControlPlane).enumerate();
        let members = planes.map(|(index, node)| ListedMember {
            id: super::etcd::id(index),
            name: node.name.clone(),
            peer_urls: vec![format!("https://{}:2380", node.address)],
            client_urls: vec![format!("https://{}:2379", node.address)],
            learner: false,
            reachable: Some(world.works(index, Process::Etcd)),
        });
        Ok(members.chain(world.phantom_members.iter().cloned()).collect())
    }

    async fn health(&self) -> Vec<String> {
        sleep(timing::ms(20)).await;
        let world = self.lock_world();
        let mut problems = Vec::new();
        for (index, node) in world.nodes.iter().enumerate() {
            if node.ready != Ready::True || node.tainted.is_some() {
                problems.push(format!("node {} is not ready", node.name));
            }
            if index >= world.planes {
                continue;
            }
            if !world.has_quorum(index) {
                problems.push(format!("etcd member {} has no leader", node.name));
            }
            if !world.api_ready(index) {
                problems.push(format!("the API server on {} is not ready", node.name));
            }
            // No other check detects a standby instance that is down.
            for (process, _) in ELECTED.iter().filter(|(process, _)| world.pid(index, *process).is_none()) {
                problems.push(format!("{process} on {} is not running", node.name));
            }
        }
        for ((_, name), lease) in ELECTED.iter().zip(&world.leases) {
            let age = world.now - lease.renewed;
            if lease.holder.is_empty() || age > world.elections[*name].lease_duration.value.0 {
                problems.push(format!("lease {name} was last renewed {} ago", Span(age)));
            }
        }
        problems
    }
}
