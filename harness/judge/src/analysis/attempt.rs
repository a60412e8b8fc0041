//! One attempt of a probe stream, and what it shows about the service.

use std::{sync::Arc, time::Duration};

use recoup_model::{
    cluster::observation::{FailureCause, FailureClass, Observed},
    time::Offset,
};

/// The result of an attempt.
#[derive(Clone, Debug, PartialEq)]
pub enum AttemptStatus {
    /// The response arrived in time.
    Good(Arc<Observed>),
    /// The response arrived after the stream's `slow` threshold.
    Slow(Arc<Observed>),
    /// The request failed.
    Bad(FailureClass),
    /// recoup could not measure the attempt, for example because its sender pod was down. This says nothing about
    /// the cluster.
    Lost,
}

/// One attempt of a stream.
#[derive(Clone, Debug, PartialEq)]
#[expect(missing_docs, reason = "fields whose names say what they are")]
pub struct Attempt {
    pub due: Offset,
    pub sent: Offset,
    pub done: Offset,
    /// The time after which a response counts as slow.
    pub late: Offset,
    /// How long the recoup process was stalled during the attempt.
    pub stalled: Duration,
    /// Whether the attempt is a long operation rather than a request
    /// ([`Observation::is_sequential`](recoup_model::cluster::observation::Observation::is_sequential)). An
    /// operation has no result while it runs.
    pub operation: bool,
    pub outcome: AttemptStatus,
    /// The error message. Only declared streams and the streams of functions keep it.
    pub error: Option<Arc<str>>,
    /// The specific cause of a failure, if one is known.
    pub cause: Option<FailureCause>,
}

impl Attempt {
    /// The duration of the attempt, excluding the time in which the recoup process was stalled.
    pub(crate) fn response_time(&self) -> Duration {
        self.done.since(self.sent).saturating_sub(self.stalled)
    }

    /// When the attempt was known to be good or bad. A bad attempt is known at the latest when it becomes
    /// slow, because waiting longer only shows whether a response arrives at all.
    pub(crate) fn known_at(&self) -> Offset {
        if self.bad() { self.done.min(self.late.plus(self.stalled)) } else { self.done }
    }

    /// The latest moment at which the service was up, for a successful attempt: when a request was sent, or when an
    /// operation was completed.
    pub(crate) fn up_until(&self) -> Offset {
        if self.operation { self.done } else { self.sent }
    }

    /// For a failed attempt, a moment by which the service was down. For an operation, this is its start.
    pub(crate) fn down_from(&self) -> Offset {
        if self.operation { self.sent } else { self.known_at() }
    }

    /// For a failed attempt, the last time at which the service is known to have been down. For an operation,
    /// this is its end minus the time for which recoup was stalled.
    pub(crate) fn down_until(&self) -> Offset {
        if self.operation { self.sent.plus(self.response_time()) } else { self.sent }
    }

    /// Whether the attempt timed out only because observation ended. `last` is the latest send time that
    /// leaves enough time for a response.
    pub(crate) fn cut_off(&self, last: Offset) -> bool {
        self.sent > last && self.outcome == AttemptStatus::Bad(FailureClass::Timeout)
    }

    /// Whether the response arrived in time.
    pub fn good(&self) -> bool {
        matches!(self.outcome, AttemptStatus::Good(_))
    }

    /// Whether the attempt failed or was slow.
    pub(crate) fn bad(&self) -> bool {
        matches!(self.outcome, AttemptStatus::Bad(_) | AttemptStatus::Slow(_))
    }

    /// The response, even if it was slow.
    pub fn response(&self) -> Option<&Observed> {
        match &self.outcome {
            AttemptStatus::Good(response) | AttemptStatus::Slow(response) => Some(response),
            AttemptStatus::Bad(_) | AttemptStatus::Lost => None,
        }
    }
}

/// The minimum number of attempts for computing a share.
pub(crate) const MIN_ATTEMPTS: usize = 10;

/// The attempts that were sent at or after `from`, and whose result was known by `to`.
pub(crate) fn during(attempts: &[Attempt], from: Offset, to: Offset) -> impl Iterator<Item = &Attempt> {
    attempts.iter().filter(move |attempt| attempt.sent >= from && attempt.known_at() <= to)
}
