//! Waits for a component's process to start or exit.
//!
//! The polling runs on the node. Running a command from outside every 200 ms would use the cluster's CPU time
//! and be less precise.

use serde::{Deserialize, Serialize};

use crate::{
    process::{Process, ProcessId},
    time::Span,
};

/// A request to wait until a component's processes change.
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

/// The maximum timeout of one wait; callers repeat it to wait longer. The kind provider aborts a command on a
/// node after 30 s (`EXEC_LIMIT`), and the wait must return before that even on a busy host.
pub const LONGEST_WAIT: Span = Span::seconds(20);

/// The change that a [`ProcessWait`] waits for.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ProcessChange {
    /// The component has a running process that is not in the list.
    OtherThan(Vec<ProcessId>),
    /// All listed processes have exited.
    Gone(Vec<ProcessId>),
    /// No process of the component runs.
    NoneLeft,
}

/// When a [`ProcessWait`] saw the change. Providers round towards a wider interval, so that the bounds hold however long the
/// command itself takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WaitReport {
    /// A lower bound on the time from the request to the start of the last poll that did not see the change.
    /// `None` if the first poll saw it.
    pub missed_after: Option<Span>,
    /// A lower bound on the time from the end of the poll that saw the change to the response. `None` if the
    /// wait timed out.
    pub seen_before: Option<Span>,
}

impl WaitReport {
    /// Whether the change happened in time.
    pub fn happened(&self) -> bool {
        self.seen_before.is_some()
    }
}
