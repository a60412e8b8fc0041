//! The lines that `recoup-node exec` reads and writes.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// This much of each output of a command is kept, in bytes.
pub const OUTPUT: usize = 64 * 1024;
/// The agent ends after this time without a command.
pub const IDLE: Duration = Duration::from_secs(10);

/// A command in a container.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PodCommand {
    /// The pod's namespace.
    pub namespace: String,
    /// The pod's name.
    pub pod: String,
    /// The container's name.
    pub container: String,
    /// The program and its arguments.
    pub words: Vec<String>,
    /// Its time limit in milliseconds.
    pub millis: u64,
}

/// What became of a [`PodCommand`].
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ran {
    /// It ran to its end, or to its time limit.
    Ended(Ended),
    /// Its container does not run.
    NoContainer,
    /// The runtime failed, with this message.
    NotStarted(String),
    /// Only the API can run it.
    Unsupported,
}

/// A command that was started.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ended {
    /// Its exit status; none if it reached its time limit.
    pub status: Option<i32>,
    /// The beginning of its standard output.
    pub stdout: String,
    /// The beginning of its standard error.
    pub stderr: String,
    /// For how long it ran, without the way to it.
    pub took: Duration,
}
