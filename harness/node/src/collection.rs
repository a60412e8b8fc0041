//! The protocol with which a sender pod measures by itself, and recoup collects the results later.
//!
//! All times are relative to the start of the sender pod's measurement, so the node's clock need not be correct.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::FetchResult;

/// A request to start or continue a measurement, and to return its new attempts. It is idempotent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CollectRequest {
    /// The attempts that recoup already has.
    pub cursor: Cursor,
    /// The requests to repeat. An empty list stops the measurement.
    pub streams: Vec<RepeatedRequest>,
}

/// A position in the attempts of a measurement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// recoup's number for the measurement.
    pub measurement: u64,
    /// Changes if the sender pod has started the measurement again, for example after a reboot.
    pub instance: u64,
    /// The number of attempts before this position.
    pub attempts: usize,
}

/// A request that a sender pod repeats.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RepeatedRequest {
    /// The path and query with which recoup would ask the sender pod for one attempt.
    pub query: String,
    /// The time between the starts of two attempts.
    pub period: Duration,
    /// The period for a few seconds after a failure.
    pub period_in_outage: Duration,
}

/// The response to a [`CollectRequest`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Collected<T = FetchResult> {
    /// The position after `attempts`.
    pub cursor: Cursor,
    /// When the sender pod responded.
    pub now: Duration,
    /// Whether `attempts` omits newer attempts, to keep the response small.
    pub has_more: bool,
    /// The new attempts, in the order of their completion.
    pub attempts: Vec<CollectedAttempt<T>>,
}

/// A completed attempt.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CollectedAttempt<T = FetchResult> {
    /// The index in [`CollectRequest::streams`].
    pub stream: usize,
    /// When the attempt should have started.
    pub due: Duration,
    /// When the attempt started.
    pub sent: Duration,
    /// When the attempt completed.
    pub done: Duration,
    /// The response or the failure.
    pub result: T,
}
