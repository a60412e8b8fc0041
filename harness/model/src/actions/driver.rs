//! Requests to the driver of a cluster's vendor.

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
    /// What to do about it.
    pub command: DriverCommand,
    /// Time limit of `inject` and `undo`.
    pub within: Span,
}

/// The command for the driver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum DriverCommand {
    /// Carry the operation out.
    Inject,
    /// Say whether it is in effect or has been carried out.
    Evidence,
    /// End it.
    Undo,
}

impl DriverAction {
    pub(super) fn describe(&self) -> String {
        match self.command {
            DriverCommand::Inject => format!("operation {} of the vendor", self.name),
            DriverCommand::Evidence => format!("reading the state of operation {}", self.name),
            DriverCommand::Undo => format!("ending operation {}", self.name),
        }
    }
}
