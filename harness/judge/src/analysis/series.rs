//! The attempts of one stream.

use std::{sync::Arc, time::Duration};

use recoup_model::{
    cluster::observation::{Failure, FailureCause, FailureClass, Observation, Observed},
    probes::Stream,
    record::event::Sample,
    time::Offset,
};

use super::{
    attempt::{Attempt, AttemptStatus},
    observer_stall::Stalls,
};

/// All attempts of one stream, in the order in which they were sent.
#[derive(Clone, Debug)]
pub struct Series {
    /// The stream.
    pub stream: Stream,
    /// The attempts of the stream.
    pub attempts: Vec<Attempt>,
    last: Option<Arc<Observed>>,
}

impl Series {
    /// Creates a series without attempts.
    pub fn new(stream: Stream) -> Series {
        Series { stream, attempts: Vec::new(), last: None }
    }

    /// Merges several series into one that has an outage only while all of them fail. The result has the rate
    /// of the first series.
    pub(crate) fn merged(all: &[&Series]) -> Option<Series> {
        let mut attempts: Vec<Attempt> = all.iter().flat_map(|series| series.attempts.clone()).collect();
        attempts.sort_by_key(|attempt| attempt.sent);
        Some(Series { attempts, ..Series::new(all.first()?.stream.clone()) })
    }

    /// The latest send time that leaves a full timeout before observation stops at `end`.
    pub(crate) fn last_awaited(&self, end: Offset) -> Offset {
        end.minus(self.stream.rate.timeout.0)
    }

    /// Adds an attempt. Samples are recorded on completion, so they may arrive in a different order than they
    /// were sent.
    pub fn push(&mut self, sample: &Sample, stalls: &mut Stalls) {
        let outcome = match &sample.failure {
            Some(Failure { class: FailureClass::Observer, .. }) => AttemptStatus::Lost,
            // A failed scrape is only missing data. Other probes show whether the component is down.
            Some(_) if matches!(self.stream.observation, Observation::Metrics { .. }) => AttemptStatus::Lost,
            Some(failure) => AttemptStatus::Bad(failure.class),
            None => {
                let response = match (&sample.observed, &self.last) {
                    (Some(response), _) => Arc::new(response.clone()),
                    (None, Some(last)) => Arc::clone(last),
                    (None, None) => Arc::new(Observed::Answered),
                };
                self.last = Some(Arc::clone(&response));
                let slow = self.stream.rate.slow.is_some_and(|slow| sample.done.since(sample.sent) > slow.0);
                if slow { AttemptStatus::Slow(response) } else { AttemptStatus::Good(response) }
            }
        };
        let Sample { due, sent, done, .. } = *sample;
        let late = sent.plus(self.stream.rate.outage_threshold());
        let operation = self.stream.observation.is_sequential();
        let keeps_errors = matches!(self.stream.observation, Observation::Declared { .. })
            || self.stream.observation.tested_function().is_some();
        let error =
            sample.failure.as_ref().filter(|_| keeps_errors).map(|failure| failure.message.as_str().into());
        let cause: Option<FailureCause> = sample.failure.as_ref().and_then(|failure| failure.cause);
        let mut attempt =
            Attempt { due, sent, done, late, stalled: Duration::ZERO, operation, outcome, error, cause };
        stalls.apply(&mut attempt, &self.stream.rate);
        let at = self.attempts.iter().rposition(|other| other.sent <= attempt.sent).map_or(0, |n| n + 1);
        self.attempts.insert(at, attempt);
    }

    /// Applies a stall to earlier attempts, because a stall may be recorded after the attempts that it
    /// delayed.
    pub(super) fn apply_again(&mut self, since: Offset, stalls: &mut Stalls) {
        let longest = self.stream.rate.timeout.0 * 2;
        let recent = self.attempts.iter_mut().rev().take_while(|one| one.sent.plus(longest) >= since);
        recent.for_each(|attempt| stalls.apply(attempt, &self.stream.rate));
    }
}
