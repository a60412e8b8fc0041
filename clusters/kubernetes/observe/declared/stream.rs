//! What all declared streams share: they are opened and tried before anything is measured.

use std::{
    collections::BTreeMap,
    fmt::Display,
    net::IpAddr,
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};

use async_trait::async_trait;
use futures::future::try_join_all;
use recoup_model::{
    cluster::observation::{Failure, FailureClass, Observation, Observed},
    probes::Stream,
    streams::{Kind as _, Streams},
};
use tokio::time::{Instant, sleep};

use super::{http, open};
use crate::{
    Attempt, ClusterError,
    kubernetes::{client::failure::observer, state::KubernetesCluster},
};

/// For how long a stream may fail before its first answer: routes and DNS follow ready pods within seconds, and a new
/// controller may wait 15 s for its predecessor's Lease.
const FIRST_ANSWER: Duration = Duration::from_secs(20);
/// The same if it is rejected, which waiting rarely changes.
const REJECTED: Duration = Duration::from_secs(5);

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



/// Checks what streams take from this machine: variables of the environment, and files.
///
/// # Errors
/// The first stream that lacks something.
pub fn check_local_inputs(declared: &Streams) -> Result<(), ClusterError> {
    declared.iter().try_for_each(|(name, stream)| {
        let checked = stream.request().as_ref().map_or(Ok(()), http::check_local_inputs);
        checked.map_err(|failure| ClusterError::Stream { name: name.clone(), why: failure.message })
    })
}

/// Refuses commands that the user has not allowed, for a cluster that recoup did not create.
pub(crate) fn check_consent(declared: &Streams) -> Result<(), ClusterError> {
    declared.iter().try_for_each(|(name, stream)| {
        let Some(exec) = stream.exec.as_ref().filter(|exec| !exec.is_allowed) else { return Ok(()) };
        let why = format!(
            "recoup did not create this cluster, so it needs --allow-programs or RECOUP_ALLOW_PROGRAMS=1 to {}",
            exec.describe()
        );
        Err(ClusterError::Stream { name: name.clone(), why })
    })
}

/// Repeats a try until it succeeds, or says why the stream of that name does not work.
async fn patiently<T, F: Future<Output = Result<T, Failure>>>(
    name: &str,
    doing: &str,
    once: impl Fn(u64) -> F,
) -> Result<T, ClusterError> {
    let (began, mut number) = (Instant::now(), 0);
    loop {
        let failure = match once(number).await {
            Ok(found) => return Ok(found),
            Err(failure) => failure,
        };
        if began.elapsed() >= if failure.class == FailureClass::Rejected { REJECTED } else { FIRST_ANSWER } {
            return Err(ClusterError::Stream {
                name: name.to_owned(),
                why: format!("{doing}: {}", failure.message),
            });
        }
        sleep(Duration::from_millis(250)).await;
        number += 1;
    }
}

impl KubernetesCluster {
    /// See [`crate::Cluster::declare`].
    pub async fn open_streams(&self, declared: &Streams, streams: &[Stream]) -> Result<(), ClusterError> {
        if !self.own {
            check_consent(declared)?;
        }
        try_join_all(declared.iter().map(|(name, spec)| async move {
            let Some(kind) = spec.kind() else { return Ok(()) };
            let doing = kind.describe();
            self.observer.declared.insert(name, patiently(name, &doing, |_| open(spec, self)).await?);
            if spec.fails_at_first {
                return Ok(());
            }
            let is_own = |stream: &&Stream| matches!(&stream.observation, Observation::Declared { name: of, .. } if of == name);
            let tries = streams.iter().filter(is_own).map(|stream| {
                let timeout = stream.rate.timeout.0.min(FIRST_ANSWER);
                patiently(&stream.name, &doing, move |number| self.attempt(&stream.observation, Attempt { number, timeout }))
            });
            try_join_all(tries.collect::<Vec<_>>()).await.map(drop)
        }).collect::<Vec<_>>())
        .await
        .map(drop)
    }
}
