//! The record of a load: a line per second, not per request.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};

use super::histogram::Histogram;
use crate::{
    cluster::observation::FailureClass,
    faults::LoadVerb,
    quantity::Frequency,
    time::{Offset, Span},
};

/// A request that was sent within this time after it was due counts as on time. A busy host delays a task by
/// some milliseconds, which does not matter, because response times count from when the request was due.
pub const ON_TIME: Duration = Duration::from_millis(50);

/// The requests of a load that were due within a second.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "numbers of requests")]
pub struct Slice {
    pub step: u32,
    /// The step of the ramp, from 1.
    pub stage: u32,
    pub from: Offset,
    pub to: Offset,
    /// The offered rate.
    pub rate: Frequency,
    pub due: u64,
    /// The number of sent requests. The rest were dropped because too many were in progress, or the generator failed.
    pub sent: u64,
    /// Sent more than [`ON_TIME`] after they were due.
    pub late: u64,
    /// The longest delay.
    pub worst: Span,
    pub verbs: BTreeMap<LoadVerb, VerbSlice>,
}

impl Slice {
    /// The largest request counter in the slice.
    pub fn largest_count(&self) -> u64 {
        let verbs = self.verbs.values().flat_map(|verb| {
            [verb.answered, verb.throttled, verb.times.count()]
                .into_iter()
                .chain(verb.failed.values().copied())
        });
        verbs.chain([self.due, self.sent, self.late]).max().unwrap_or_default()
    }
}

/// The requests of one verb in a [`Slice`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "numbers of requests")]
pub struct VerbSlice {
    /// Successful requests.
    pub answered: u64,
    /// Requests rejected with HTTP 429.
    pub throttled: u64,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failed: BTreeMap<FailureClass, u64>,
    /// Response times of successful requests, from when they were due.
    pub times: Histogram,
}

impl VerbSlice {
    /// Failures other than 429.
    pub fn failures(&self) -> u64 {
        self.failed.values().sum()
    }

    /// Adds another slice.
    pub fn merge(&mut self, other: &VerbSlice) {
        self.answered += other.answered;
        self.throttled += other.throttled;
        for (class, count) in &other.failed {
            *self.failed.entry(*class).or_default() += count;
        }
        self.times.merge(&other.times);
    }
}
