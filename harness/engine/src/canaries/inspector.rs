//! Records which canary containers actually run on each node, independently of the Kubernetes API.

use std::time::Duration;

use futures::future::join_all;
use recoup_model::{action::NodeAction, history::HistoryEntry};
use tokio::{
    sync::Mutex,
    time::{sleep, timeout},
};

use crate::context::Context;

/// The time between inspections, each of which starts a process on the node. The canaries' journal covers the
/// time in between.
const PERIOD: Duration = Duration::from_secs(6);
const TIMEOUT: Duration = Duration::from_secs(8);

/// Inspects the canaries' nodes. Holds each node's name and the number of its journal entries recorded so
/// far.
pub(crate) struct Inspector(Vec<(String, Mutex<usize>)>);

impl Inspector {
    pub fn new(nodes: &[String]) -> Inspector {
        Inspector(nodes.iter().map(|node| (node.clone(), Mutex::new(0))).collect())
    }

    /// Inspects every node once, and returns the nodes that did not respond.
    pub async fn inspect(&self, context: &Context) -> Vec<String> {
        let inspections = self.0.iter().map(|(node, recorded)| async move {
            let mut recorded = recorded.lock().await;
            let report =
                timeout(TIMEOUT, context.cluster.act(node, &NodeAction::CanariesInspect { skip: *recorded }))
                    .await;
            let report =
                report.ok().and_then(|report| report.inspect_err(|error| tracing::debug!(%error, node)).ok());
            let Some(inspection) = report.and_then(|report| report.canaries) else {
                return Some(node.clone());
            };
            *recorded += inspection.journal.len();
            context.recorder.record_history(HistoryEntry::Inspected { node: node.clone(), inspection });
            None
        });
        join_all(inspections).await.into_iter().flatten().collect()
    }

    /// Inspects the nodes periodically. The judge notices a node that stops responding.
    pub async fn run(&self, context: &Context) {
        loop {
            sleep(PERIOD).await;
            self.inspect(context).await;
        }
    }
}
