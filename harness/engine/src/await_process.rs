//! Waits for a process to start or exit. The wait runs on the node, to avoid the overhead of remote polling.

use std::time::Duration;

use recoup_clusters::ClusterError;
use recoup_model::{
    action::{ActionReport, NodeAction, Process},
    await_process::{LONGEST_WAIT, ProcessChange, ProcessWait},
    time::{Offset, Span},
};
use tokio::time::Instant;

use crate::context::Context;

/// The result of waiting for a process to start or exit.
#[derive(Default)]
pub struct ProcessWaitResult {
    /// The component's processes when the wait finished.
    pub report: ActionReport,
    /// The change happened after this time; `None` if it happened before the first poll.
    pub missed: Option<Offset>,
    /// The change happened before this time; `None` if the wait timed out.
    pub seen: Option<Offset>,
}

impl Context {
    /// Waits up to `limit` for a process to start or exit. Dropping the future cancels the wait on the node.
    pub async fn await_process(
        &self,
        node: &str,
        process: Process,
        change: ProcessChange,
        limit: Duration,
    ) -> Result<ProcessWaitResult, ClusterError> {
        let clock = self.recorder.clock();
        let deadline = Instant::now() + limit;
        let mut awaited = ProcessWaitResult::default();
        loop {
            let within = Span(deadline.saturating_duration_since(Instant::now()).min(LONGEST_WAIT.0));
            let wait = ProcessWait { process, change: change.clone(), within };
            let asked = clock.now();
            awaited.report = self.cluster.act(node, &NodeAction::AwaitProcess(wait)).await?;
            let answered = clock.now();
            let Some(waited) = awaited.report.waited else {
                return Err(ClusterError::Command {
                    command: format!("waiting for {process} to start or exit on {node}"),
                    status: "incomplete response".into(),
                    output: "the node did not report when it checked the process".into(),
                });
            };
            awaited.missed = waited.missed_after.map(|after| asked.plus(after.0)).or(awaited.missed);
            awaited.seen = waited.seen_before.map(|before| answered.minus(before.0));
            if awaited.seen.is_some() || Instant::now() >= deadline {
                return Ok(awaited);
            }
        }
    }
}
