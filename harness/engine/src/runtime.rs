//! The tokio runtimes for runs.

use std::io;

use recoup_model::cluster::topology::ProviderKind;
use tokio::runtime::{Builder, Runtime};

/// Builds a runtime that suits the provider's clusters and can receive signals.
pub fn of(provider: ProviderKind) -> io::Result<Runtime> {
    if provider.simulated() {
        Builder::new_current_thread().enable_all().start_paused(true).build()
    } else {
        real_time()
    }
}

/// For real clusters: probes and recorder share two threads, so that neither waits for the other.
pub fn real_time() -> io::Result<Runtime> {
    Builder::new_multi_thread().worker_threads(2).enable_all().build()
}

/// For simulated clusters: the clock jumps to the next event. This runtime cannot receive signals, because
/// that would cost a system call at every jump.
pub fn virtual_time() -> io::Result<Runtime> {
    Builder::new_current_thread().enable_time().start_paused(true).build()
}
