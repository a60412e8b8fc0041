//! Helpers for mutexes and blocking work.

use std::{
    future::pending,
    panic::resume_unwind,
    sync::{Mutex, MutexGuard, PoisonError},
};

use tokio::task::{JoinHandle, spawn_blocking};

/// Locks a mutex even if it is poisoned: no change under these locks can leave inconsistent state.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs disk I/O on a separate thread, so that a slow disk delays neither probes nor the signal handler.
/// Tokio's paused clock does not advance meanwhile.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    join(spawn_blocking(work)).await
}

/// The result of a task. Panics if the task did, and never completes if it was aborted.
pub(crate) async fn join<T>(task: JoinHandle<T>) -> T {
    match task.await {
        Ok(done) => done,
        Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
        // The runtime is shutting down or the session was dropped, so this future is about to be dropped too.
        Err(_) => pending().await,
    }
}
