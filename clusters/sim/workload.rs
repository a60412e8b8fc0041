//! Deploys the simulated echo pods, and performs the probes that involve pods.

use std::time::Duration;

use async_trait::async_trait;
use recoup_model::{
    cluster::observation::{Failure, FailureClass, HealthPort, Observed, PodState, Route},
    suite::{Routing, WorkloadSpec},
    time::Span,
};
use recoup_node::{SENDER_PORT, WORKLOAD_PORT};
use tokio::time::Instant;

use super::{
    SimCluster,
    model::{
        Owner, Party, Pod, World, failed,
        timing::{self, ms},
    },
};
use crate::{Attempt, ClusterError, Fixture, Fixtures};

/// How long a fixture may take, by [`Fixtures::fixture`]'s contract.
const FIXTURE: Duration = timing::secs(120);
const LATENCY: Duration = ms(2);
/// The response from another node or pod.
const CONNECTED: Observed = Observed::Connected { after: Span(ms(1)) };

/// Whether recoup cannot reach the sender pod on a node. There is then no sample, even if the echo pods work.
fn has_no_sender_pod(world: &World, node: usize) -> bool {
    world.nodes[node].paused || !world.reaches(Party::Observer, Party::Node(node), SENDER_PORT)
}

#[async_trait]
impl Fixtures for SimCluster {
    async fn fixture(&self, workload: &WorkloadSpec) -> Result<Fixture, ClusterError> {
        self.deploy(workload).await
    }

    async fn remove_own_objects(&self) -> Vec<String> {
        Vec::new()
    }
}

impl SimCluster {
    /// Redeploys the echo pods, and waits until every node can reach them through the Service.
    async fn deploy(&self, workload: &WorkloadSpec) -> Result<Fixture, ClusterError> {
        let began = Instant::now();
        let replicas = workload.replicas as usize;
        let deploy = |world: &mut World| {
            world.toleration =
                workload.toleration_seconds.map_or(timing::TOLERATION, |s| timing::secs(s.into()));
            world.raft.written.clear();
            // Drop the history of earlier experiments, because `recoup watch` runs thousands of them.
            world.raft.changes.clear();
            world.writes.clear();
            world.pods.iter_mut().for_each(|pod| pod.deleting = true);
            world.replicas = replicas;
            world.converged = 0;
            world.routing = workload.routing;
            // The next experiment opens new connections through the load balancer.
            world.keep_alive.retain(|(via, _), _| via.is_some());
        };
        let mut last = "the API server did not accept the Deployment".to_owned();
        let ready = async {
            // As on a real cluster, the load balancer may pick a server that is still starting.
            while let Err(failure) = self.change(FIXTURE, deploy).await {
                if began.elapsed() >= FIXTURE {
                    return Err(failure);
                }
                tokio::time::sleep(timing::secs(1)).await;
            }
            self.respond(Duration::ZERO, FIXTURE, |world| match missing(world, replicas) {
                None => Some(Ok(())),
                Some(what) => {
                    last = what;
                    None
                }
            })
            .await
        };
        if ready.await.is_err() {
            let what = "the echo pods to serve requests".into();
            return Err(ClusterError::TimedOut { waited: began.elapsed(), what, last });
        }
        // Fix the pod that each node's direct probe will target.
        let world = &mut *self.lock_world();
        for (index, node) in world.nodes.iter_mut().enumerate() {
            node.own_pod = world.pods.iter().find(|pod| pod.node == Some(index)).map(|pod| pod.number);
        }
        Ok(Fixture::default())
    }

    /// Waits until a deleted pod is gone, then creates a pod of another Service with the same IP address.
    pub(super) async fn give_address(&self, old: &PodState, limit: Duration) -> Result<(), Failure> {
        let number: u32 =
            old.ip.as_ref().and_then(|ip| ip.rsplit('.').next()?.parse().ok()).unwrap_or_default();
        let node = self.node(old.node.as_deref().unwrap_or_default())?;
        self.respond(Duration::ZERO, limit, |world| {
            if world.pods.iter().any(|pod| pod.name == old.name) {
                return None;
            }
            world.create_pod(format!("other-{number}"), Owner::Other);
            let pod = world.pods.last_mut()?;
            pod.number = number;
            pod.node = Some(node);
            Some(Ok(()))
        })
        .await
    }

    /// Toggles the small Deployment between zero replicas and one.
    pub(super) async fn converge(&self, attempt: Attempt) -> Result<Observed, Failure> {
        self.change(attempt.timeout, |world| world.converged = 1 - world.converged).await?;
        self.respond(Duration::ZERO, attempt.timeout, |world| {
            let pods = || world.pods.iter().filter(|pod| pod.owner == Owner::Converge);
            let agrees = pods().count() == world.converged && pods().all(|pod| pod.ready && !pod.deleting);
            agrees.then_some(Ok(Observed::Answered))
        })
        .await
    }

    /// Creates a pod and waits until it has a node.
    pub(super) async fn schedule(&self, attempt: Attempt) -> Result<Observed, Failure> {
        let mut own = 0;
        let create = |world: &mut World| {
            world.create_pod(format!("schedule-{}", world.next_pod), Owner::Schedule);
            own = world.next_pod;
        };
        self.change(attempt.timeout, create).await?;
        let placed = |world: &mut World| {
            let pod = world.pods.iter_mut().find(|pod| pod.number == own)?;
            let node = world.nodes[pod.node?].name.clone();
            pod.deleting = true;
            Some(Ok(Observed::Scheduled { node }))
        };
        self.respond(Duration::ZERO, attempt.timeout, placed).await
    }

    pub(super) async fn ask_workload(
        &self,
        from: &str,
        to: Route,
        Attempt { number, timeout }: Attempt,
    ) -> Result<Observed, Failure> {
        let from = self.node(from)?;
        // kube-proxy's rules choose once per connection.
        let mut chosen = None;
        self.respond(LATENCY, timeout, |world| {
            let node = &world.nodes[from];
            if has_no_sender_pod(world, from) {
                return failed(FailureClass::Observer, "the node's sender pod did not respond");
            }
            let own = match to {
                Route::Pod => node.own_pod,
                Route::Service => {
                    let mut routes = node.routes.clone();
                    if let Routing::Local | Routing::External = world.routing {
                        let workers = world.nodes.len() - world.planes;
                        let next = world.planes + (from + 1 - world.planes) % workers;
                        let node = if world.routing == Routing::Local { from } else { next };
                        let here = |pod: &Pod, number| pod.number == number && pod.node == Some(node);
                        routes.retain(|number| world.pods.iter().any(|pod| here(pod, *number)));
                    }
                    let turn = usize::try_from(number).unwrap_or(0);
                    let turn = if world.routing == Routing::SessionAffinity { 0 } else { turn };
                    chosen = chosen.or_else(|| routes.get(turn % routes.len().max(1)).copied());
                    chosen
                }
            };
            let Some(own) = own else {
                return match to {
                    Route::Pod => failed(FailureClass::Observer, "no echo pod ran on this node"),
                    Route::Service => failed(FailureClass::Refused, "the Service has no endpoints"),
                };
            };
            let Some(pod) = world.pods.iter().find(|pod| pod.number == own) else {
                // No pod has this address. Direct requests from its node fail immediately, and all others
                // time out.
                return if to == Route::Pod {
                    failed(FailureClass::Refused, "no route to host")
                } else {
                    None
                };
            };
            let node = pod.node?;
            let from = Party::Node(from);
            let to = Party::Node(node);
            if world.nodes[node].paused || !world.reaches(from, to, WORKLOAD_PORT) {
                return None;
            }
            match &pod.container.running {
                None => failed(FailureClass::Refused, "connection refused"),
                Some(run) if run.stopped => None,
                Some(_) if pod.owner == Owner::Other => {
                    failed(FailureClass::Misrouted, "a pod of another Service responded")
                }
                Some(_) => Some(Ok(Observed::Served { pod: pod.name.clone() })),
            }
        })
        .await
    }

    /// Sends a request from the sender pod on one node to the sender pod on another.
    pub(super) async fn ask_node(&self, from: &str, to: &str, attempt: Attempt) -> Result<Observed, Failure> {
        let from = self.node(from)?;
        let to = self.node(to)?;
        self.respond(LATENCY, attempt.timeout, |world| {
            if has_no_sender_pod(world, from) {
                return failed(FailureClass::Observer, "the node's sender pod did not respond");
            }
            let reached = world.reaches(Party::Node(from), Party::Node(to), SENDER_PORT);
            (reached && !world.nodes[to].paused).then_some(Ok(CONNECTED))
        })
        .await
    }

    /// Sends a request from an echo pod on one node to an echo pod on another node.
    pub(super) async fn ask_pod(&self, from: &str, to: &str, attempt: Attempt) -> Result<Observed, Failure> {
        let from = self.node(from)?;
        let to = self.node(to)?;
        self.respond(LATENCY, attempt.timeout, |world| {
            let on = |node| {
                let pods = world.pods.iter().filter(|pod| pod.owner == Owner::Workload && !pod.deleting);
                pods.filter(|pod| pod.ready).find(|pod| pod.node == Some(node))
            };
            let works = |pod: &Pod| pod.container.running.as_ref().is_some_and(|run| !run.stopped);
            let (Some(asking), Some(asked)) = (on(from), on(to)) else {
                return failed(FailureClass::Observer, "no echo pod is running on this node");
            };
            if has_no_sender_pod(world, from) || !works(asking) {
                return failed(FailureClass::Observer, "the node's echo pod did not respond");
            }
            let reached = world.reaches(Party::Node(from), Party::Node(to), WORKLOAD_PORT);
            (reached && !world.nodes[to].paused && works(asked)).then_some(Ok(CONNECTED))
        })
        .await
    }

    pub(super) async fn check_health(
        &self,
        node: &str,
        component: HealthPort,
        attempt: Attempt,
    ) -> Result<Observed, Failure> {
        let node = self.node(node)?;
        let process = component.process();
        self.respond(LATENCY, attempt.timeout, |world| {
            if has_no_sender_pod(world, node) {
                return failed(FailureClass::Observer, "the node's sender pod did not respond");
            }
            match world.running(node, process).filter(|run| world.now >= run.ready) {
                None => failed(FailureClass::Refused, "connection refused"),
                Some(run) => (!run.stopped).then_some(Ok(Observed::Answered)),
            }
        })
        .await
    }
}

/// Returns the reason why some node cannot reach the echo pods yet, or `None` if all nodes can.
fn missing(world: &World, replicas: usize) -> Option<String> {
    if world.pods.iter().any(|pod| pod.deleting) {
        return Some("pods of an earlier experiment are still terminating".into());
    }
    // A controller-manager that just started may not have published the endpoints yet.
    let published = |pod: &&Pod| pod.ready && world.endpoints.contains(&pod.number);
    let ready = world.pods.iter().filter(published).count();
    if ready != replicas {
        return Some(format!("{ready} of {replicas} pods are ready"));
    }
    let behind = world.nodes.iter().find(|node| node.routes != world.endpoints);
    behind.map(|node| format!("kube-proxy on {} has outdated rules", node.name))
}
