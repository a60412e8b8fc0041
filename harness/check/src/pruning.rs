//! The rules for skipping redundant trials.

/// Why a fault needs no trial of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pruning {
    RepeatedRequest,
    FurtherWatch,
    NoEvents,
    CrashWhileIdle,
    HangingRenewal,
}

impl Pruning {
    /// The reason, as a clause that follows "because". It is also a key of `pruned` in `results.json`.
    pub fn reason(self) -> &'static str {
        match self {
            Pruning::RepeatedRequest => "an earlier request of the same kind gets the same fault",
            Pruning::FurtherWatch => {
                "the watches of a client share their code, and its main watch gets every status"
            }
            Pruning::NoEvents => "events cannot be late where the exercise causes none",
            Pruning::CrashWhileIdle => "a crash after a regular request is like a restart",
            Pruning::HangingRenewal => "a request for the lock that hangs is tried as a loss of the leader",
        }
    }
}
