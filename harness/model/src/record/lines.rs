//! The lines of a record. Every event is an object, except samples: there are thousands of them, so each is a
//! short array. Records up to format 7 have objects only.

use std::{borrow::Cow, collections::BTreeMap};

use serde::{Deserialize, Serialize};

use crate::{
    cluster::observation::{Failure, Observed},
    record::event::{Event, Record, Sample},
    time::Offset,
};

/// The record's file name in a run's directory.
pub const EVENTS: &str = "events.jsonl.zst";

/// A sample: `[stream, due, late, took, noted, response]`. Times are deltas in microseconds: `due` since the
/// stream's previous sample was due, `late` from then until it was sent, `took` until it completed, `noted`
/// until it was recorded.
#[derive(Serialize, Deserialize)]
struct Row<'a>(
    u32,
    i64,
    i64,
    i64,
    i64,
    #[serde(default, skip_serializing_if = "ResponseLine::is_empty")] ResponseLine<'a>,
);

/// The other fields of a [`Sample`].
#[derive(Default, Serialize, Deserialize)]
struct ResponseLine<'a> {
    #[serde(default, rename = "told", skip_serializing_if = "Option::is_none")]
    observed: Option<Cow<'a, Observed>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    failure: Option<Cow<'a, Failure>>,
}

impl ResponseLine<'_> {
    fn is_empty(&self) -> bool {
        self.observed.is_none() && self.failure.is_none()
    }
}

/// Encodes or decodes the lines of a record. All lines must be processed in order.
#[derive(Default)]
pub struct Lines {
    /// When the last sample of each stream was due.
    due: BTreeMap<u32, Offset>,
}

impl Lines {
    /// Encodes the next line, including its line break.
    pub fn write(&mut self, record: &Record) -> serde_json::Result<Vec<u8>> {
        let mut line = match &record.event {
            Event::Sample(sample) => {
                let last = self.due.insert(sample.stream, sample.due).unwrap_or_default();
                let response = ResponseLine {
                    observed: sample.observed.as_ref().map(Cow::Borrowed),
                    failure: sample.failure.as_ref().map(Cow::Borrowed),
                };
                serde_json::to_vec(&Row(
                    sample.stream,
                    difference(last, sample.due),
                    difference(sample.due, sample.sent),
                    difference(sample.sent, sample.done),
                    difference(sample.done, record.at),
                    response,
                ))?
            }
            _ => record.to_json()?,
        };
        line.push(b'\n');
        Ok(line)
    }

    /// Decodes the next line.
    pub fn read(&mut self, line: &[u8]) -> serde_json::Result<Record> {
        if !is_sample(line) {
            return Record::from_json(line);
        }
        let Row(stream, due, late, took, noted, response) = serde_json::from_slice(line)?;
        let last = self.due.entry(stream).or_default();
        let due = add(*last, due);
        *last = due;
        let sent = add(due, late);
        let done = add(sent, took);
        let observed = response.observed.map(Cow::into_owned);
        let failure = response.failure.map(Cow::into_owned);
        let sample = Sample { stream, due, sent, done, observed, failure };
        Ok(Record { at: add(done, noted), event: Event::Sample(sample) })
    }
}

/// Whether an encoded line is a sample.
pub fn is_sample(line: &[u8]) -> bool {
    line.starts_with(b"[")
}

/// The time between two offsets. It may be negative: samples are recorded when they end, not in the order of
/// their due times.
fn difference(from: Offset, to: Offset) -> i64 {
    to.0.wrapping_sub(from.0).cast_signed()
}

/// The inverse of [`difference`].
fn add(from: Offset, difference: i64) -> Offset {
    Offset(from.0.wrapping_add_signed(difference))
}

#[cfg(test)]
mod tests {
    use crate::cluster::observation::FailureClass;

    use super::*;

    #[test]
    fn samples_are_read_as_they_were_written_in_any_order() {
        let failure = Failure::new(FailureClass::Timeout, "no response");
        let sample = |due, done, observed, failure| Record {
            at: Offset(done + 3),
            event: Event::Sample(Sample {
                stream: 7,
                due: Offset(due),
                sent: Offset(due + 900),
                done: Offset(done),
                observed,
                failure,
            }),
        };
        let records = [
            sample(2_000_000, 2_004_000, Some(Observed::Answered), None),
            // This sample was due before the previous one.
            sample(1_900_000, 2_005_000, None, Some(failure)),
            sample(2_100_000, 2_104_000, None, None),
            Record { at: Offset(5), event: Event::Note { message: "[1,2]".into() } },
        ];
        let mut writing = Lines::default();
        let mut reading = Lines::default();
        let lines = records.each_ref().map(|record| writing.write(record).unwrap());
        assert_eq!(lines[2], b"[7,200000,900,3100,3]\n");
        for (line, record) in lines.iter().zip(&records) {
            assert_eq!(reading.read(line).unwrap(), *record);
            // Records up to format 7 store samples as objects.
            let object = record.to_json().unwrap();
            assert_eq!(reading.read(&object).unwrap(), *record);
        }
    }
}
