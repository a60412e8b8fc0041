//! The reaper: a second process that cleans up if recoup is killed.
//!
//! The reaper reads from a pipe that only recoup holds open. If the pipe closes without a final message, the
//! reaper processes the run's undo log: it undoes every fault, and deletes clusters that are incomplete or
//! marked for deletion.

mod child;
mod watch;

pub use child::Reaper;
pub use watch::{LOG, reap, watch};

/// recoup writes this to the pipe when a run finishes normally.
const END: &str = "end\n";
/// The reaper writes this to its stdout once it is ready.
const WATCHING: &str = "watching\n";
