//! Caches the data that a stream needs from the API. The cache is refreshed in the background, so that the
//! API's latency is not part of the measurement.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use recoup_model::cluster::observation::Failure;
use tokio::time::Instant;

use crate::kubernetes::client::failure::observer;

/// The timeout of a refresh. After a timeout, the next refresh uses another API server.
pub const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);

/// A value that stays in use while the API is down.
pub struct LastKnown<T> {
    /// The value, and the result of the last refresh.
    known: Arc<Mutex<(T, Result<(), Failure>)>>,
    /// When the last refresh finished. The mutex is locked during a refresh.
    last_refresh: Arc<tokio::sync::Mutex<Instant>>,
}

impl<T: Clone + Send + 'static> LastKnown<T> {
    pub fn new(first: T) -> LastKnown<T> {
        LastKnown { known: Arc::new((first, Ok(())).into()), last_refresh: Arc::new(Instant::now().into()) }
    }

    pub fn get(&self) -> T {
        self.known.lock().unwrap_or_else(PoisonError::into_inner).0.clone()
    }

    /// Returns an observer failure if the last refresh failed.
    pub fn check_current(&self) -> Result<(), Failure> {
        let last = self.known.lock().unwrap_or_else(PoisonError::into_inner).1.clone();
        last.map_err(|failure| {
            observer(format!("the last request to the API server failed: {}", failure.message))
        })
    }

    /// Starts a refresh in the background if the last refresh finished at least `period` ago.
    pub fn refresh<F>(&self, period: Duration, lookup: impl FnOnce() -> F)
    where
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let last_refresh = Arc::clone(&self.last_refresh).try_lock_owned().ok();
        let Some(mut last_refresh) = last_refresh.filter(|at| at.elapsed() >= period) else { return };
        let known = Arc::clone(&self.known);
        let lookup = lookup();
        tokio::spawn(async move {
            let found = lookup.await;
            let mut known = known.lock().unwrap_or_else(PoisonError::into_inner);
            known.1 = found.map(|found| known.0 = found);
            *last_refresh = Instant::now();
        });
    }
}
