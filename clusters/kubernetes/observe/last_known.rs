//! What a stream needs from the API. It is read in the background, so that the API is not part of what is measured.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use recoup_model::cluster::observation::Failure;
use tokio::time::Instant;

use crate::kubernetes::client::failure::observer;

/// Time limit of a look; the next one asks another API server.
pub const LOOK_LIMIT: Duration = Duration::from_secs(1);

/// A value that stays in use while the API is down.
pub struct LastKnown<T> {
    /// With the failure of the last look.
    known: Arc<Mutex<(T, Result<(), Failure>)>>,
    /// When the last look ended; locked during a look.
    looked: Arc<tokio::sync::Mutex<Instant>>,
}

impl<T: Clone + Send + 'static> LastKnown<T> {
    pub fn new(first: T) -> LastKnown<T> {
        LastKnown { known: Arc::new((first, Ok(())).into()), looked: Arc::new(Instant::now().into()) }
    }

    pub fn get(&self) -> T {
        self.known.lock().unwrap_or_else(PoisonError::into_inner).0.clone()
    }

    /// The observer's failure, if the last look has failed.
    pub fn check_current(&self) -> Result<(), Failure> {
        let last = self.known.lock().unwrap_or_else(PoisonError::into_inner).1.clone();
        last.map_err(|failure| observer(format!("the API does not answer: {}", failure.message)))
    }

    /// Begins another look if the last one ended at least `period` ago.
    pub fn refresh<F>(&self, period: Duration, look: impl FnOnce() -> F)
    where
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let looked = Arc::clone(&self.looked).try_lock_owned().ok();
        let Some(mut looked) = looked.filter(|at| at.elapsed() >= period) else { return };
        let known = Arc::clone(&self.known);
        let look = look();
        tokio::spawn(async move {
            let found = look.await;
            let mut known = known.lock().unwrap_or_else(PoisonError::into_inner);
            known.1 = found.map(|found| known.0 = found);
            *looked = Instant::now();
        });
    }
}
