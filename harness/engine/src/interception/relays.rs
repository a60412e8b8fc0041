//! The running relays, which redirect API connections from each node to the proxy.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use recoup_model::cluster::client::Client;
use recoup_proxy::{InterceptionCheck, RelayConnector};
use tokio::{sync::Mutex, task::JoinSet};
use tokio_util::sync::CancellationToken;

use super::clients::Clients;
use crate::error::ExperimentError;

/// The maximum number of pods from which recoup tests the interception.
const MOST_PROOFS: usize = 8;

/// The running relays of a session, if any. Clones share them.
#[derive(Clone, Default)]
pub struct Interception(pub(super) Arc<Mutex<Option<Relays>>>);

/// One relay per node. The relays exit when this is dropped.
pub(super) struct Relays {
    pub clients: Arc<Clients>,
    /// The connector for each relay, by node name.
    pub connectors: BTreeMap<String, RelayConnector>,
    /// The pods whose connections the relays closed. Emptied once they are recorded.
    pub interrupted: Vec<String>,
    pub is_proven: bool,
    /// Cancelled when recoup is about to stop the relays.
    pub ending: CancellationToken,
    /// Cancelled if a relay exits unexpectedly.
    pub lost: CancellationToken,
    pub serving: JoinSet<()>,
    pub extending: JoinSet<()>,
}

impl Relays {
    pub fn clients(&self) -> &BTreeSet<Client> {
        &self.clients.requested
    }

    pub fn is_lost(&self) -> bool {
        self.lost.is_cancelled()
    }

    /// Stops extending the nodes' deadlines. Call this before stopping the relays, because a deadline that is
    /// set after the undo would never be cleared.
    pub async fn expect_end(&mut self) {
        self.ending.cancel();
        while self.extending.join_next().await.is_some() {}
    }

    /// Verifies that connections from the clients' pods reach the relays. Otherwise, a client that bypasses
    /// the proxy would look like a client that sends no requests.
    pub async fn prove(&mut self) -> Result<(), ExperimentError> {
        if self.is_proven {
            return Ok(());
        }
        self.clients.list_pods().await?;
        let mut is_proven = false;
        let mut failure = None;
        for (uid, pod) in self.clients.pods().into_iter().take(MOST_PROOFS) {
            let Some(connector) = self.connectors.get(&pod.node) else { continue };
            let proof = connector
                .prove(&uid)
                .await
                .unwrap_or_else(|error| InterceptionCheck::Failed(error.to_string()));
            let from = format!("recoup's test connection from {} to the Service `kubernetes`", pod.title());
            match proof {
                InterceptionCheck::Intercepted => is_proven = true,
                InterceptionCheck::Bypassed => {
                    return Err(ExperimentError::Unmet(format!("{from} bypassed the proxy")));
                }
                InterceptionCheck::Failed(why) => {
                    failure = Some(format!(
                        "{from} failed ({why}); if the pod has a NetworkPolicy, allow egress to ports \
                         443 and 6443 of the nodes"
                    ));
                }
                InterceptionCheck::NotRunning => {}
            }
        }
        self.is_proven = is_proven;
        match failure {
            Some(why) if !is_proven => Err(ExperimentError::Unmet(why)),
            _ => Ok(()),
        }
    }
}
