//! Commands in pods, through agents that stay attached: a `docker exec` for each would cost more than most commands.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use futures::TryStreamExt as _;
use recoup_node::pod_command::{IDLE, PodCommand, Ran};
use tokio::{io::AsyncWriteExt as _, time::sleep};

use super::{Docker, engine::Attached, failed};
use crate::{ClusterError, agent::path};

const DOING: &str = "reach the node's agent";
const POLL: Duration = Duration::from_millis(10);

/// The agents of one node.
#[derive(Default)]
struct Agents {
    /// Those that wait for a command, each with the time of its last answer.
    idle: Mutex<Vec<(Instant, Attached)>>,
    /// Locked until a new one has answered. Docker cannot end a start, so on a starved node they would pile up.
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
                // It names no container, so nothing runs.
                agents.ask(agent, PodCommand::default()).await
            });
            start.await.map_err(failed(DOING))??;
        }
    }

    /// Gives an agent a command. After its answer, it is idle.
    async fn ask(self: Arc<Self>, mut agent: Attached, command: PodCommand) -> Result<Ran, ClusterError> {
        let line = serde_json::to_string(&command).map_err(failed(DOING))? + "\n";
        agent.input.write_all(line.as_bytes()).await.map_err(failed(DOING))?;
        let mut answer = Vec::new();
        while !answer.ends_with(b"\n")
            && let Some(part) = agent.output.try_next().await.map_err(failed(DOING))?
        {
            answer.extend_from_slice(part.as_ref());
        }
        let ran =
            serde_json::from_slice(&answer).map_err(|_| failed(DOING)(String::from_utf8_lossy(&answer)))?;
        self.idle().push((Instant::now(), agent));
        Ok(ran)
    }
}

/// The agents that run commands, by their nodes.
#[derive(Default)]
pub struct PodCommands(Mutex<BTreeMap<String, Arc<Agents>>>);

impl PodCommands {
    /// Runs a command once. Its agent ends it at its time limit, and is used again, even if nobody waits for that.
    pub async fn run(&self, docker: &Docker, node: &str, command: &PodCommand) -> Result<Ran, ClusterError> {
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
