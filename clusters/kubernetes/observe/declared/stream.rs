//! What all declared streams share.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, PoisonError, RwLock},
};

use async_trait::async_trait;
use recoup_model::cluster::observation::{Failure, Observed};

use crate::{Attempt, kubernetes::client::failure::observer};

/// A declared stream that knows what it needs from the API, so that it also works while the API is down.
#[async_trait]
pub trait DeclaredStream: Send + Sync {
    /// One attempt, sent by the prober at that address, or from this machine.
    ///
    /// # Errors
    /// As [`crate::Observer::observe`].
    async fn attempt(&self, prober: Option<IpAddr>, attempt: Attempt) -> Result<Observed, Failure>;

    /// Undoes what its attempts have changed.
    ///
    /// # Errors
    /// What is left, in a sentence.
    async fn restore(&self) -> Result<(), String> {
        Ok(())
    }
}

/// The declared streams that are open, by name.
#[derive(Default)]
pub(crate) struct DeclaredStreams(RwLock<BTreeMap<String, Arc<dyn DeclaredStream>>>);

impl DeclaredStreams {
    /// Adds a stream, or replaces the one of that name.
    pub fn insert(&self, name: &str, stream: Arc<dyn DeclaredStream>) {
        self.0.write().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), stream);
    }

    pub fn get(&self, name: &str) -> Result<Arc<dyn DeclaredStream>, Failure> {
        let found = self.0.read().unwrap_or_else(PoisonError::into_inner).get(name).cloned();
        found.ok_or_else(|| observer(format!("there is no stream {name}")))
    }

    /// Undoes what the streams have changed. Returns a message for each thing that is left.
    pub async fn restore(&self) -> Vec<String> {
        let all: Vec<_> = self.0.read().unwrap_or_else(PoisonError::into_inner).values().cloned().collect();
        let mut left = Vec::new();
        for stream in all {
            left.extend(stream.restore().await.err());
        }
        left
    }
}
