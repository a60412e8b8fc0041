//! Requests to a vendor driver: the executable that runs vendor-specific operations on a cluster.

use serde::{Deserialize, Serialize};

use crate::time::Span;

/// A request to a driver.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "operate", rename_all = "camelCase", tag = "do")]
pub struct DriverAction {
    /// The driver's path.
    pub driver: String,
    /// The operation's name.
    pub name: String,
    /// The command to run for the operation.
    pub command: DriverCommand,
    /// Time limit of `inject` and `undo`.
    pub within: Span,
}

/// The command for the driver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum DriverCommand {
    /// Run the operation.
    Inject,
    /// Report whether the operation is in effect or has completed.
    Evidence,
    /// Undo the operation.
    Undo,
}

impl DriverAction {
    pub(super) fn describe(&self) -> String {
        match self.command {
            DriverCommand::Inject => format!("vendor operation {}", self.name),
            DriverCommand::Evidence => format!("reading the state of operation {}", self.name),
            DriverCommand::Undo => format!("undoing operation {}", self.name),
        }
    }
}
