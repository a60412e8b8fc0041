//! The lock of a kind cluster. On each node, a helper process holds a file lock for as long as recoup's
//! connection to it stays open. The kernel therefore releases the lock when recoup dies, even by SIGKILL, and
//! no heartbeats or clocks are needed.
//!
//! Every node is locked, because a fault may pause or restart any of them. All recoup processes lock the
//! nodes in the same order, so if two start at once, one locks the first node and the other fails.

use std::{
    collections::BTreeMap,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use async_trait::async_trait;
use bollard::container::LogOutput;
use futures::StreamExt;
use recoup_model::cluster::topology::Node;
use recoup_node::{LOCK, LockResponse};
use tokio::{
    io::AsyncWrite,
    task::AbortHandle,
    time::{Instant, timeout},
};

use super::{
    agent::{COPIES, NOT_STARTED},
    containers::{Container, nodes},
    engine::{Attached, Docker, EXEC_LIMIT, failed},
};
use crate::{ClusterError, ClusterLock, Holder, agent};

/// Acquires the cluster's lock on every running node.
///
/// # Errors
/// Returns [`ClusterError::InUse`] or [`ClusterError::NoSuchCluster`], or a node's error if no node is
/// reachable.
pub async fn take(
    docker: Docker,
    cluster: &str,
    holder: &Holder,
) -> Result<Arc<dyn ClusterLock>, ClusterError> {
    let cluster = cluster.to_owned();
    let holder = holder.clone();
    let lock = Lock { docker, cluster, holder, held: Mutex::default(), free_since: Mutex::default() };
    lock.renew().await?;
    Ok(Arc::new(lock))
}

/// Locks the local kind cluster that contains one of these nodes. Returns `None` if there is no such cluster.
pub async fn take_by_nodes(
    requested: &[Node],
    holder: &Holder,
) -> Result<Option<Arc<dyn ClusterLock>>, ClusterError> {
    let docker = match Docker::connect().await {
        Ok(docker) => docker,
        Err(ClusterError::Missing { .. }) => return Ok(None),
        Err(error) => return Err(error),
    };
    let is_selected = |container: &Container| {
        requested.iter().any(|node| node.name == container.name && container.has_address(node.address))
    };
    let clusters = docker.clusters().await?;
    match clusters.into_iter().find(|(_, containers)| containers.iter().any(is_selected)) {
        Some((name, _)) => take(docker, &name, holder).await.map(Some),
        None => Ok(None),
    }
}

struct Lock {
    docker: Docker,
    cluster: String,
    holder: Holder,
    held: Mutex<BTreeMap<String, NodeLock>>,
    /// When the previous holder released the lock: the latest time that any node reported.
    free_since: Mutex<Option<Instant>>,
}

/// The lock on one node. Dropping it closes the connection, so the helper process exits and the kernel
/// releases the file lock.
struct NodeLock {
    _input: Pin<Box<dyn AsyncWrite + Send>>,
    /// The task that owns the read half of the connection.
    reader: AbortHandle,
}

impl Drop for NodeLock {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl NodeLock {
    fn is_held(&self) -> bool {
        !self.reader.is_finished()
    }
}

#[async_trait]
impl ClusterLock for Lock {
    fn free_since(&self) -> Option<Instant> {
        *self.free_since.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_held(&self) -> bool {
        let held = self.held();
        !held.is_empty() && held.values().all(NodeLock::is_held)
    }

    async fn renew(&self) -> Result<(), ClusterError> {
        let containers = self.docker.containers(&self.cluster).await?;
        if nodes(&containers).next().is_none() {
            return Err(ClusterError::NoSuchCluster(self.cluster.clone()));
        }
        self.held().retain(|name, held| held.is_held() && nodes(&containers).any(|node| node.name == *name));
        let mut failure = None;
        for node in nodes(&containers).filter(|node| node.running && !node.paused) {
            if self.held().contains_key(&node.name) {
                continue;
            }
            match self.lock_node(&node.name).await {
                Ok(held) => drop(self.held().insert(node.name.clone(), held)),
                Err(error @ ClusterError::InUse { .. }) => {
                    self.held().clear();
                    return Err(error);
                }
                // This node is stopping or starting. The locks on the other nodes are sufficient.
                Err(error) => failure = Some(error),
            }
        }
        if !self.held().is_empty() {
            return Ok(());
        }
        match failure {
            Some(error) => Err(error),
            None => self.check_paused_nodes(&containers).await,
        }
    }
}

impl Lock {
    fn held(&self) -> MutexGuard<'_, BTreeMap<String, NodeLock>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn lock_node(&self, node: &str) -> Result<NodeLock, ClusterError> {
        for _ in 0..COPIES {
            if let Some(held) = self.ask_agent(node).await? {
                return Ok(held);
            }
            self.docker.copy_agent(node).await?;
        }
        self.ask_agent(node).await?.ok_or_else(|| unexpected_response(node, b"nothing"))
    }

    /// Runs the agent's `lock` command on a node. Returns `None` if the agent is not installed there.
    async fn ask_agent(&self, node: &str) -> Result<Option<NodeLock>, ClusterError> {
        let doing = || format!("lock {node}");
        let holder = serde_json::to_string(&self.holder).map_err(failed(doing()))?;
        let argv = [agent::path()?, "lock", holder.as_str()];
        let Attached { exec_id, mut output, input } =
            self.docker.attach(node, &argv, true).await.map_err(failed(doing()))?;
        let mut response = Vec::new();
        let read = async {
            while let Some(part) = output.next().await {
                if let LogOutput::StdOut { message } | LogOutput::Console { message } = part? {
                    response.extend_from_slice(&message);
                }
                if response.ends_with(b"\n") {
                    break;
                }
            }
            Ok::<(), bollard::errors::Error>(())
        };
        let late = |_| ClusterError::TimedOut {
            waited: EXEC_LIMIT,
            what: format!("the lock on node {node}"),
            last: "the node did not respond".to_owned(),
        };
        timeout(EXEC_LIMIT, read).await.map_err(late)?.map_err(failed(doing()))?;
        match serde_json::from_slice(&response) {
            Ok(LockResponse::Taken { free_for }) => {
                let free = free_for.and_then(|free_for| Instant::now().checked_sub(free_for.0));
                let mut latest = self.free_since.lock().unwrap_or_else(PoisonError::into_inner);
                *latest = (*latest).max(free);
                let reader = tokio::spawn(async move { while output.next().await.is_some() {} });
                Ok(Some(NodeLock { _input: input, reader: reader.abort_handle() }))
            }
            Ok(LockResponse::Held { by }) => {
                Err(ClusterError::in_use(&self.cluster, serde_json::from_str(by.trim()).ok()))
            }
            Err(_) => {
                let ended = self.docker.engine.inspect_exec(&exec_id).await.map_err(failed(doing()))?;
                match ended.exit_code.is_some_and(|status| NOT_STARTED.contains(&status)) {
                    true => Ok(None),
                    false => Err(unexpected_response(node, &response)),
                }
            }
        }
    }

    /// Checks for another holder when all nodes are paused or stopped, so that none can be locked. A lock
    /// file on a paused node counts as held unless its process is known to be dead. On a stopped node, for
    /// example during a power cut, it counts only if its process is known to be alive.
    async fn check_paused_nodes(&self, containers: &[Container]) -> Result<(), ClusterError> {
        for node in nodes(containers) {
            let Some((_, text)) = self.docker.copy_files(&node.name, LOCK).await?.into_iter().next() else {
                continue;
            };
            let holder: Option<Holder> = serde_json::from_slice(&text).ok();
            match holder.as_ref().and_then(Holder::is_dead) {
                Some(true) => {}
                Some(false) if holder.as_ref() == Some(&self.holder) => {}
                None if !node.paused => {}
                Some(false) => return Err(ClusterError::in_use(&self.cluster, holder)),
                None => {
                    let by = holder.map_or_else(|| "another process".to_owned(), |holder| holder.to_string());
                    return Err(ClusterError::Missing {
                        missing: format!(
                            "every node of cluster {:?} is paused, and it is unknown whether {by} still uses it",
                            self.cluster
                        ),
                        remedy: format!("if the cluster is unused, run `docker unpause {}`", node.name),
                    });
                }
            }
        }
        Ok(())
    }
}

fn unexpected_response(node: &str, response: &[u8]) -> ClusterError {
    ClusterError::Command {
        command: format!("docker exec {node} flock -n {LOCK} true"),
        status: "the lock was not acquired".to_owned(),
        output: format!("the node agent printed {:?}", String::from_utf8_lossy(response).trim()),
    }
}
