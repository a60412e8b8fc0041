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

/// A request that was sent within this time after it was due counts as on time. A busy machine delays a task by some
/// milliseconds, which does not matter, because response times count from when the request was due.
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

/// The requests of one kind in a [`Slice`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "numbers of requests")]
pub struct VerbSlice {
    /// Successful requests.
    pub answered: u64,
    /// Refused with 429.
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::event::{Event, Record};

    #[test]
    fn a_slice_can_be_read_from_the_record() {
        let mut get = VerbSlice { answered: 2, throttled: 1, ..VerbSlice::default() };
        get.failed.insert(FailureClass::Timeout, 3);
        get.times.record(Duration::from_micros(1500));
        get.times.record(Duration::from_secs(1));
        let slice = Slice {
            step: 1,
            stage: 2,
            from: Offset(1),
            to: Offset(2),
            rate: Frequency(12_500),
            due: 7,
            sent: 6,
            late: 1,
            worst: Span::millis(70),
            verbs: BTreeMap::from([(LoadVerb::Get, get)]),
        };
        let record = Record { at: Offset(9), event: Event::LoadSlice(slice) };
        let text = serde_json::to_string(&record).unwrap();
        assert_eq!(serde_json::from_str::<Record>(&text).unwrap(), record, "{text}");
    }
}
