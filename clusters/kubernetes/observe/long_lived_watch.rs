//! A watch that stays open between the attempts of a stream.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use recoup_model::cluster::observation::{Endpoint, Failure, FailureClass};
use tokio::{sync::watch, task::AbortHandle, time::timeout};

use crate::kubernetes::client::failure::timed_out;

/// The latest revision that the watch delivered, or the reason why the watch is not open.
pub(super) type State = Result<u64, Failure>;

/// One watch per server, opened on first use.
pub(super) type LongLivedWatches = Mutex<BTreeMap<Endpoint, Arc<LongLivedWatch>>>;

/// A watch that runs until this value is dropped.
pub(super) struct LongLivedWatch {
    state: watch::Receiver<State>,
    task: AbortHandle,
}

impl LongLivedWatch {
    /// Spawns `follow`, which must keep the state up to date.
    pub fn spawn<F: Future<Output = ()> + Send + 'static>(
        follow: impl FnOnce(watch::Sender<State>) -> F,
    ) -> LongLivedWatch {
        let (state, receiver) =
            watch::channel(Err(Failure::new(FailureClass::Timeout, "the watch has not started")));
        let task = tokio::spawn(follow(state)).abort_handle();
        LongLivedWatch { state: receiver, task }
    }

    /// Waits until the watch delivers `revision` or a later revision.
    ///
    /// # Errors
    /// If the server rejects the watch, or `limit` expires.
    pub async fn shows(&self, revision: u64, limit: Duration) -> Result<(), Failure> {
        let mut state = self.state.clone();
        let rejected = |failure: &Failure| failure.class == FailureClass::Rejected;
        let decided = state.wait_for(|state| match state {
            Ok(seen) => *seen >= revision,
            Err(failure) => rejected(failure),
        });
        if let Ok(Ok(decided)) = timeout(limit, decided).await {
            return decided.clone().map(drop);
        }
        let last = self.state.borrow().clone();
        last.and(Err(timed_out(limit)))
    }
}

impl Drop for LongLivedWatch {
    fn drop(&mut self) {
        self.task.abort();
    }
}
