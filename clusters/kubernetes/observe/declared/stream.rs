//! The trait that all declared streams implement, and the registry of open streams.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, PoisonError, RwLock},
};

use async_trait::async_trait;
use recoup_model::cluster::observation::{Failure, Observed};

use crate::{
    Attempt,
    kubernetes::{CleanupError, client::failure::observer},
};

/// An open stream. It has already read what it needs from the API, so it also works while the API is down.
#[async_trait]
pub trait DeclaredStream: Send + Sync {
    /// Makes one attempt through the sender pod at the address `sender_pod`, or from the local host if `sender_pod` is
    /// `None`.
    ///
    /// # Errors
    /// See [`crate::Observer::observe`].
    async fn attempt(&self, sender_pod: Option<IpAddr>, attempt: Attempt) -> Result<Observed, Failure>;

    /// Reverts the changes that the stream's attempts made.
    ///
    /// # Errors
    /// If a change could not be reverted.
    async fn restore(&self) -> Result<(), CleanupError> {
        Ok(())
    }
}

/// The declared streams that are open, by name.
#[derive(Default)]
pub(crate) struct DeclaredStreams(RwLock<BTreeMap<String, Arc<dyn DeclaredStream>>>);

impl DeclaredStreams {
    /// Adds a stream, and replaces any stream with the same name.
    pub fn insert(&self, name: &str, stream: Arc<dyn DeclaredStream>) {
        self.0.write().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), stream);
    }

    pub fn get(&self, name: &str) -> Result<Arc<dyn DeclaredStream>, Failure> {
        let found = self.0.read().unwrap_or_else(PoisonError::into_inner).get(name).cloned();
        found.ok_or_else(|| observer(format!("there is no stream {name}")))
    }

    /// Reverts the changes of all streams. Returns a message for each change that could not be reverted.
    pub async fn restore(&self) -> Vec<String> {
        let all: Vec<_> = self.0.read().unwrap_or_else(PoisonError::into_inner).values().cloned().collect();
        let mut left = Vec::new();
        for stream in all {
            left.extend(stream.restore().await.err().map(|error| error.to_string()));
        }
        left
    }
}
