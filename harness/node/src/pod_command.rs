//! The JSON lines that `recoup-node exec` reads and writes.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The maximum number of bytes captured from each of stdout and stderr.
pub const OUTPUT: usize = 64 * 1024;
/// The agent exits after this time without a command.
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
    /// The executable and its arguments.
    pub words: Vec<String>,
    /// The timeout in milliseconds.
    pub millis: u64,
}

/// The result of a [`PodCommand`].
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExecResult {
    /// The command exited or timed out.
    #[serde(rename = "Ended")]
    Finished(Finished),
    /// The container is not running.
    NoContainer,
    /// The container runtime could not run the command. Contains the error message.
    NotStarted(String),
    /// runc cannot reach the container, so the caller must use the `pods/exec` API.
    Unsupported,
}

/// The output of a command that exited or timed out.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finished {
    /// The exit status, or `None` if the command timed out.
    pub status: Option<i32>,
    /// The start of the standard output.
    pub stdout: String,
    /// The start of the standard error.
    pub stderr: String,
    /// The command's run time, excluding the time to reach the container.
    pub took: Duration,
}
