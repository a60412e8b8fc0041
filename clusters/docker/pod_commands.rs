//! Commands in pods, through agents that stay attached: a `docker exec` for each would cost more than most commands.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Instant,
};

use futures::TryStreamExt as _;
use recoup_node::pod_command::{IDLE, PodCommand, Ran};
use tokio::io::AsyncWriteExt as _;

use super::{Docker, engine::Attached, failed};
use crate::{ClusterError, agent::path};

const DOING: &str = "reach the node's agent";

/// The agents that wait for a command, each with its node and the time of its last answer.
#[derive(Default)]
pub struct PodCommands(Mutex<Vec<(String, Instant, Attached)>>);

impl PodCommands {
    fn idle(&self) -> MutexGuard<'_, Vec<(String, Instant, Attached)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take(&self, node: &str) -> Option<Attached> {
        let mut idle = self.idle();
        idle.retain(|(_, since, _)| since.elapsed() < IDLE / 2);
        let at = idle.iter().rposition(|(on, ..)| on == node)?;
        Some(idle.remove(at).2)
    }

    /// Runs a command once. The agent ends it at its time limit, even if nobody waits for it.
    pub async fn run(&self, docker: &Docker, node: &str, command: &PodCommand) -> Result<Ran, ClusterError> {
        let mut agent = match self.take(node) {
            Some(agent) => agent,
            None => docker.attach(node, &[path()?, "exec"], true).await.map_err(failed(DOING))?,
        };
        let line = serde_json::to_string(command).map_err(failed(DOING))? + "\n";
        agent.input.write_all(line.as_bytes()).await.map_err(failed(DOING))?;
        let mut answer = Vec::new();
        while !answer.ends_with(b"\n")
            && let Some(part) = agent.output.try_next().await.map_err(failed(DOING))?
        {
            answer.extend_from_slice(part.as_ref());
        }
        let ran =
            serde_json::from_slice(&answer).map_err(|_| failed(DOING)(String::from_utf8_lossy(&answer)))?;
        self.idle().push((node.to_owned(), Instant::now(), agent));
        Ok(ran)
    }
}
