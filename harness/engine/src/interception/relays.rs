//! The relays on the nodes while they serve.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use recoup_model::cluster::client::Client;
use recoup_proxy::{Door, Proof};
use tokio::{sync::Mutex, task::JoinSet};
use tokio_util::sync::CancellationToken;

use super::clients::Clients;
use crate::error::ExperimentError;

/// The most pods from which the interception is tried.
const MOST_PROOFS: usize = 8;

/// The relays of a session, while it has some. Clones share them.
#[derive(Clone, Default)]
pub struct Interception(pub(super) Arc<Mutex<Option<Relays>>>);

/// If it is dropped, the relays end by themselves.
pub(super) struct Relays {
    pub clients: Arc<Clients>,
    /// By node.
    pub doors: BTreeMap<String, Door>,
    /// The pods whose connections were closed, until that is recorded.
    pub interrupted: Vec<String>,
    pub is_proven: bool,
    /// Cancelled when they are meant to end.
    pub ending: CancellationToken,
    /// Cancelled if one has ended before.
    pub lost: CancellationToken,
    pub serving: JoinSet<()>,
    pub extending: JoinSet<()>,
}

impl Relays {
    pub fn clients(&self) -> &BTreeSet<Client> {
        &self.clients.wanted
    }

    pub fn is_lost(&self) -> bool {
        self.lost.is_cancelled()
    }

    /// Comes before their undo: a deadline that is set after it would never be cleared.
    pub async fn expect_end(&mut self) {
        self.ending.cancel();
        while self.extending.join_next().await.is_some() {}
    }

    /// Shows that connections from the clients' pods reach the relays. Without that, their silence would mean nothing.
    pub async fn prove(&mut self) -> Result<(), ExperimentError> {
        if self.is_proven {
            return Ok(());
        }
        self.clients.list_pods().await?;
        let mut is_proven = false;
        let mut failure = None;
        for (uid, pod) in self.clients.pods().into_iter().take(MOST_PROOFS) {
            let Some(door) = self.doors.get(&pod.node) else { continue };
            let proof = door.prove(&uid).await.unwrap_or_else(|error| Proof::Failed(error.to_string()));
            let from = format!("recoup's own connection from {} to the Service `kubernetes`", pod.title());
            match proof {
                Proof::Intercepted => is_proven = true,
                Proof::Bypassed => {
                    return Err(ExperimentError::Unmet(format!("{from} has passed the proxy")));
                }
                Proof::Failed(why) => {
                    failure = Some(format!(
                        "{from} has failed ({why}); a NetworkPolicy must allow the ports 443 and 6443 of the nodes"
                    ));
                }
                Proof::NotRunning => {}
            }
        }
        self.is_proven = is_proven;
        match failure {
            Some(why) if !is_proven => Err(ExperimentError::Unmet(why)),
            _ => Ok(()),
        }
    }
}
