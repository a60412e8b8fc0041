//! Runs commands in pods through a pool of attached node agents. A `docker exec` per command would cost more
//! than most commands do.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use futures::TryStreamExt as _;
use recoup_node::pod_command::{ExecResult, IDLE, PodCommand};
use tokio::{io::AsyncWriteExt as _, time::sleep};

use super::{Docker, engine::Attached, failed};
use crate::{ClusterError, agent::path};

const DOING: &str = "reach the node's agent";
const POLL: Duration = Duration::from_millis(10);

/// The agents of one node.
#[derive(Default)]
struct Agents {
    /// The agents that are waiting for a command, each with the time of its last response.
    idle: Mutex<Vec<(Instant, Attached)>>,
    /// Held until a new agent has responded. Docker cannot cancel an exec, so starting agents would otherwise
    /// pile up on a CPU-starved node.
    starting: Arc<tokio::sync::Mutex<()>>,
}

impl Agents {
    fn idle(&self) -> MutexGuard<'_, Vec<(Instant, Attached)>> {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        idle.retain(|(since, _)| since.elapsed() < IDLE / 2);
        idle
    }

    /// Waits for an idle agent, and starts one unless another is starting.
    async fn take(self: &Arc<Self>, docker: &Docker, node: &str) -> Result<Attached, ClusterError> {
        loop {
            if let Some((_, agent)) = self.idle().pop() {
                return Ok(agent);
            }
            let Ok(starting) = Arc::clone(&self.starting).try_lock_owned() else {
                sleep(POLL).await;
                continue;
            };
            let agents = Arc::clone(self);
            let docker = docker.clone();
            let node = node.to_owned();
            let start = tokio::spawn(async move {
                let _starting = starting;
                let agent = docker.attach(&node, &[path()?, "exec"], true).await.map_err(failed(DOING))?;
                // An empty command runs nothing, and only confirms that the agent is ready.
                agents.ask(agent, PodCommand::default()).await
            });
            start.await.map_err(failed(DOING))??;
        }
    }

    /// Sends a command to an agent, and returns the agent to the idle pool after it responds.
    async fn ask(
        self: Arc<Self>,
        mut agent: Attached,
        command: PodCommand,
    ) -> Result<ExecResult, ClusterError> {
        let line = serde_json::to_string(&command).map_err(failed(DOING))? + "\n";
        agent.input.write_all(line.as_bytes()).await.map_err(failed(DOING))?;
        let mut response = Vec::new();
        while !response.ends_with(b"\n")
            && let Some(part) = agent.output.try_next().await.map_err(failed(DOING))?
        {
            response.extend_from_slice(part.as_ref());
        }
        let ran = serde_json::from_slice(&response)
            .map_err(|_| failed(DOING)(String::from_utf8_lossy(&response)))?;
        self.idle().push((Instant::now(), agent));
        Ok(ran)
    }
}

/// The agent pools, by node name.
#[derive(Default)]
pub struct PodCommands(Mutex<BTreeMap<String, Arc<Agents>>>);

impl PodCommands {
    /// Runs a command once. Even if the caller cancels, the agent kills the command at its time limit and
    /// returns to the pool.
    pub async fn run(
        &self,
        docker: &Docker,
        node: &str,
        command: &PodCommand,
    ) -> Result<ExecResult, ClusterError> {
        let agents = Arc::clone(
            self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(node.to_owned()).or_default(),
        );
        let began = Instant::now();
        let agent = agents.take(docker, node).await?;
        let millis = command.millis.saturating_sub(began.elapsed().as_millis() as u64);
        tokio::spawn(agents.ask(agent, PodCommand { millis, ..command.clone() }))
            .await
            .map_err(failed(DOING))?
    }
}
