//! Observations through API servers: reads, writes, leases, nodes and pods.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use recoup_model::{
    action::{Process, StaticPod},
    cluster::{
        metrics::STARTED,
        observation::{
            Conn, Endpoint, Failure, FailureClass, Freshness, NodeState, Observation, Observed, PodState,
            SLOTS,
        },
    },
};

use super::{
    SimCluster,
    model::{ELECTED, Owner, PORT, Party, Pod, Request, World, failed, timing::ms},
};
use crate::Attempt;

/// Measured on an idle kind cluster.
pub(super) const READ: Duration = ms(4);
const WRITE: Duration = ms(10);
/// A new connection costs two more round trips and a handshake.
const CONNECT: Duration = ms(6);
/// IDs of the keep-alive connections. Quorum reads, cached reads and writes each use their own.
const READS: u8 = 0;
const CACHED_READS: u8 = 1;
const WRITES: u8 = 2;

/// One request to an API server.
pub(super) struct Call {
    /// The index of a control plane node, or `None` for the load balancer.
    pub(super) via: Option<usize>,
    /// The keep-alive connection to use, or `None` to open a new connection.
    pub(super) keep_alive: Option<u8>,
    pub(super) request: Request,
    pub(super) latency: Duration,
    pub(super) limit: Duration,
}

impl SimCluster {
    pub(super) fn via(&self, endpoint: &Endpoint) -> Result<Option<usize>, Failure> {
        match endpoint {
            Endpoint::Lb => Ok(None),
            Endpoint::Node(node) => self.plane(node).map(Some),
        }
    }

    /// Sends one request. The callback builds the response from the model and the API server's index.
    pub(super) async fn call<T>(
        &self,
        call: Call,
        mut respond: impl FnMut(&mut World, usize) -> T,
    ) -> Result<T, Failure> {
        let Call { via, keep_alive, request, latency, limit } = call;
        let key = keep_alive.map(|kind| (via, kind));
        let mut asked = None;
        let mut own = None;
        let latency = if keep_alive.is_none() { latency + CONNECT } else { latency };
        self.respond(latency, limit, |world| {
            let asked = *asked.get_or_insert(world.now);
            let mut connection = key.map_or(own, |key| world.keep_alive.remove(&key));
            let outcome = world.ask(&mut connection, via, request, asked);
            match (key, connection) {
                (Some(key), Some(open)) => drop(world.keep_alive.insert(key, open)),
                (Some(_), None) => {}
                (None, open) => own = open,
            }
            Some(outcome?.map(|server| respond(world, server)))
        })
        .await
    }

    pub(super) async fn api_read(
        &self,
        via: &Endpoint,
        conn: Conn,
        from: Freshness,
        attempt: Attempt,
    ) -> Result<Observed, Failure> {
        let (request, kind) = match from {
            Freshness::Linearizable => (Request::Quorum, READS),
            Freshness::Cache => (Request::Cached, CACHED_READS),
        };
        let keep_alive = (conn == Conn::Reused).then_some(kind);
        let call = Call { via: self.via(via)?, keep_alive, request, latency: READ, limit: attempt.timeout };
        self.call(call, |_, _| Observed::Answered).await
    }

    pub(super) async fn api_write(
        &self,
        observation: &Observation,
        via: &Endpoint,
        conn: Conn,
        Attempt { number, timeout }: Attempt,
    ) -> Result<Observed, Failure> {
        let keep_alive = (conn == Conn::Reused).then_some(WRITES);
        let via = self.via(via)?;
        let request = Request::Quorum;
        let call = Call { via, keep_alive, request, latency: WRITE, limit: timeout };
        let write = |world: &mut World, _| {
            let revision = world.commit_number(&observation.stream(), number % SLOTS, number);
            Observed::Acknowledged { number, revision: Some(revision) }
        };
        self.call(call, write).await
    }

    /// Sends one of recoup's own writes through the load balancer.
    pub(super) async fn change(
        &self,
        limit: Duration,
        mut change: impl FnMut(&mut World),
    ) -> Result<(), Failure> {
        let call = Call { via: None, keep_alive: None, request: Request::Quorum, latency: WRITE, limit };
        self.call(call, |world, _| change(world)).await
    }

    /// Sends a quorum read, choosing the API server round-robin.
    async fn read_in_turn<T>(
        &self,
        attempt: Attempt,
        respond: impl FnMut(&mut World, usize) -> T,
    ) -> Result<T, Failure> {
        let via = Some(self.turn(attempt.number));
        let limit = attempt.timeout;
        let call = Call { via, keep_alive: Some(READS), request: Request::Quorum, latency: READ, limit };
        self.call(call, respond).await
    }

    pub(super) async fn read_lease(&self, name: &str, attempt: Attempt) -> Result<Observed, Failure> {
        let component = ELECTED.iter().position(|(_, lease)| *lease == name);
        let component = component
            .ok_or_else(|| Failure::new(FailureClass::Rejected, format!("leases {name:?} not found")))?;
        self.read_in_turn(attempt, |world, _| {
            let lease = &world.leases[component];
            Observed::Lease { holder: lease.holder.clone(), renewed: timestamp(lease.renewed) }
        })
        .await
    }

    pub(super) async fn read_nodes(&self, attempt: Attempt) -> Result<Observed, Failure> {
        let states = |world: &mut World, _| {
            let states = world.nodes.iter().enumerate().map(|(index, node)| {
                let control_plane = "node-role.kubernetes.io/control-plane:NoSchedule".to_owned();
                let mut taints: Vec<String> =
                    (index < world.planes).then_some(control_plane).into_iter().collect();
                if let Some((key, _)) = node.tainted {
                    taints.extend([format!("{key}:NoExecute"), format!("{key}:NoSchedule")]);
                }
                taints.sort();
                NodeState {
                    name: node.name.clone(),
                    ready: format!("{:?}", node.ready),
                    taints,
                    version: String::new(),
                    address: None,
                }
            });
            Observed::Nodes(states.collect())
        };
        self.read_in_turn(attempt, states).await
    }

    /// Lists the echo pods through a control plane node, or through the load balancer if `via` is `None`.
    pub(super) async fn read_pods(
        &self,
        via: Option<usize>,
        limit: Duration,
    ) -> Result<Vec<PodState>, Failure> {
        let pods = |world: &mut World, _| {
            let state = |pod: &Pod| PodState {
                name: pod.name.clone(),
                node: pod.node.map(|node| world.nodes[node].name.clone()),
                ip: pod.node.map(|node| format!("10.244.{node}.{}", pod.number)),
                ready: pod.ready,
                deleting: pod.deleting,
                restarts: pod.restarts,
            };
            let pods = world.pods.iter().filter(|pod| pod.owner == Owner::Workload);
            let mut pods: Vec<PodState> = pods.map(state).collect();
            pods.sort_by(|a, b| a.name.cmp(&b.name));
            pods
        };
        let call = Call { via, keep_alive: Some(READS), request: Request::Quorum, latency: READ, limit };
        self.call(call, pods).await
    }

    /// The model has only two metrics: the start time of a process, and the leader changes that a member has counted.
    pub(super) async fn metrics(
        &self,
        component: StaticPod,
        node: &str,
        attempt: Attempt,
    ) -> Result<Observed, Failure> {
        let node = self.plane(node)?;
        let process = component.process();
        self.respond(READ, attempt.timeout, |world| {
            if !world.reaches(Party::Observer, Party::Node(node), PORT) || world.frozen(node, process) {
                return None;
            }
            let Some(run) = world.running(node, process).filter(|run| world.now >= run.ready) else {
                return failed(FailureClass::Refused, "connection refused");
            };
            let millionths = |value: u64| i64::try_from(value * 1_000_000).unwrap_or(i64::MAX);
            let mut values =
                std::collections::BTreeMap::from([(STARTED.to_owned(), millionths(run.id.started))]);
            if process == Process::Etcd {
                values.insert("leaderChanges".into(), millionths(world.raft.members[node].term));
            }
            Some(Ok(Observed::Metrics { values }))
        })
        .await
    }
}

/// `renewTime` as the API writes it. Every model starts at 2025-01-01T00:00:00Z, so that a seed gives the same record.
fn timestamp(at: Duration) -> String {
    let time =
        Timestamp::constant(1_735_689_600, 0).checked_add(SignedDuration::try_from(at).unwrap_or_default());
    time.map(|time| time.strftime("%Y-%m-%dT%H:%M:%S.%6fZ").to_string()).unwrap_or_default()
}
