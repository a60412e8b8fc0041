//! The reaper: a second process that cleans up if recoup is killed.
//!
//! It reads from a pipe that only the harness holds open. If the pipe closes without a final message, the reaper does
//! what the run's undo log lists: it undoes every fault through the nodes, and deletes clusters that the run was to delete
//! or left unfinished.

mod child;
mod watch;

pub use child::Reaper;
pub use watch::{LOG, reap, watch};

/// The harness writes this at the orderly end of a run.
const END: &str = "end\n";
/// The reaper writes this to its stdout once it is ready.
const WATCHING: &str = "watching\n";
