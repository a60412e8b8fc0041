//! One attempt of a probe stream, and what it shows about the service.

use std::{sync::Arc, time::Duration};

use recoup_model::{
    cluster::observation::{FailureClass, Observed},
    time::Offset,
};

/// How an attempt ended.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// It was answered in time.
    Good(Arc<Observed>),
    /// It was answered, but too late.
    Slow(Arc<Observed>),
    /// It failed.
    Bad(FailureClass),
    /// recoup itself lost it: it says nothing about the cluster.
    Lost,
}

/// One attempt of a stream.
#[derive(Clone, Debug, PartialEq)]
#[expect(missing_docs, reason = "fields whose names say what they are")]
pub struct Attempt {
    pub due: Offset,
    pub sent: Offset,
    pub done: Offset,
    /// The moment after which an answer counts as slow.
    pub late: Offset,
    /// For how long recoup itself was stalled during the attempt.
    pub stalled: Duration,
    /// True for a long operation rather than a request
    /// ([`Observation::is_sequential`](recoup_model::cluster::observation::Observation::is_sequential)). Its result is missing
    /// while it runs.
    pub operation: bool,
    pub outcome: Outcome,
    /// The message of its failure, in a stream that the suite declares.
    pub error: Option<Arc<str>>,
}

impl Attempt {
    /// How long it took, without the time in which recoup itself was stalled.
    pub(crate) fn response_time(&self) -> Duration {
        self.done.since(self.sent).saturating_sub(self.stalled)
    }

    /// When its outcome was known. A failed attempt was known to be slow before it failed: waiting longer only shows
    /// whether an answer comes at all.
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

    /// For a failed attempt, the last moment at which the service is known to have been down. For an operation, this is
    /// its end, less the time for which recoup was stalled.
    pub(crate) fn down_until(&self) -> Offset {
        if self.operation { self.sent.plus(self.response_time()) } else { self.sent }
    }

    /// True if the end of observation cut it off: it was sent after `last`, the last attempt with enough time for an
    /// answer, and got none.
    pub(crate) fn cut_off(&self, last: Offset) -> bool {
        self.sent > last && self.outcome == Outcome::Bad(FailureClass::Timeout)
    }

    /// It was answered in time.
    pub fn good(&self) -> bool {
        matches!(self.outcome, Outcome::Good(_))
    }

    /// It failed or was slow.
    pub(crate) fn bad(&self) -> bool {
        matches!(self.outcome, Outcome::Bad(_) | Outcome::Slow(_))
    }

    /// The answer, in time or late.
    pub fn answer(&self) -> Option<&Observed> {
        match &self.outcome {
            Outcome::Good(answer) | Outcome::Slow(answer) => Some(answer),
            Outcome::Bad(_) | Outcome::Lost => None,
        }
    }
}

/// The minimum number of attempts for computing a share.
pub(crate) const MIN_ATTEMPTS: usize = 10;

/// The attempts that were sent after one moment and whose outcome was known by another.
pub(crate) fn during(attempts: &[Attempt], from: Offset, to: Offset) -> impl Iterator<Item = &Attempt> {
    attempts.iter().filter(move |attempt| attempt.sent >= from && attempt.known_at() <= to)
}
