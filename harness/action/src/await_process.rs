//! Waiting for a component's process to start or end. The node itself polls: a command from outside every 200 ms would
//! use the cluster's CPU time and be less exact.

use serde::{Deserialize, Serialize};

use crate::{
    process::{Process, ProcessId},
    time::Span,
};

/// A wait. It ends when the change has happened.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ProcessWait {
    /// The component.
    pub process: Process,
    /// The awaited change.
    pub change: ProcessChange,
    /// Time limit, at most [`LONGEST_WAIT`].
    pub within: Span,
}

/// Maximum time limit; longer waits are repeated. The kind provider aborts a command on a node after 30 s (`EXEC_DEADLINE`), and
/// the wait must end earlier even on a busy machine.
pub const LONGEST_WAIT: Span = Span::seconds(20);

/// The change that a [`ProcessWait`] waits for.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ProcessChange {
    /// The component has a running process that is not among these.
    OtherThan(Vec<ProcessId>),
    /// None of these runs any more.
    Gone(Vec<ProcessId>),
    /// No process of the component runs.
    NoneLeft,
}

/// When a [`ProcessWait`] saw the change. Providers round towards a wider interval, so that the bounds hold however long the
/// command itself takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WaitReport {
    /// Minimum time from the request to the start of the last check without the change; none if the first check showed it.
    pub missed_after: Option<Span>,
    /// Minimum time from the end of the check that showed the change to the response; none if it did not happen in time.
    pub seen_before: Option<Span>,
}

impl WaitReport {
    /// True if the change happened in time.
    pub fn happened(&self) -> bool {
        self.seen_before.is_some()
    }
}
