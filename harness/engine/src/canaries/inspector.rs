//! Records what the canaries' nodes really run.

use std::time::Duration;

use futures::future::join_all;
use recoup_model::{action::NodeAction, history::HistoryEntry};
use tokio::{
    sync::Mutex,
    time::{sleep, timeout},
};

use crate::{context::Context, probing::history::record_entry};

/// Each inspection starts a process on the node. The journal keeps what happens in between.
const PERIOD: Duration = Duration::from_secs(6);
const TIMEOUT: Duration = Duration::from_secs(8);

/// Each node with the number of its journal entries that are recorded.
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
            record_entry(&context.recorder, HistoryEntry::Inspected { node: node.clone(), inspection });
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
