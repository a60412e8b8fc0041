//! Counts the outcomes of requests, by the second in which they were due.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use recoup_model::{
    cluster::observation::FailureClass,
    faults::LoadVerb,
    plan::load_schedule::Schedule,
    record::load_slice::{ON_TIME, Slice},
    time::{Offset, Span},
};

use super::Totals;
use crate::sync::lock;

pub(super) struct Tally {
    record: Box<dyn Fn(Slice) + Send + Sync>,
    counts: Mutex<Counts>,
}

struct Counts {
    /// Each slice with its number of unfinished requests; `None` once it is recorded.
    slices: Vec<Option<(Slice, u64)>>,
    totals: Totals,
}

impl Tally {
    pub(super) fn new(
        schedule: &Schedule,
        step: u32,
        begin: Offset,
        record: Box<dyn Fn(Slice) + Send + Sync>,
    ) -> Tally {
        let mut slices = Vec::new();
        for (index, (stage, part)) in schedule.slices().iter().enumerate() {
            let due = schedule.count_in(index);
            let slice = Slice {
                step,
                stage: u32::try_from(stage + 1).unwrap_or(u32::MAX),
                from: begin.plus(part.from),
                to: begin.plus(part.to),
                rate: part.rate,
                due,
                sent: 0,
                late: 0,
                worst: Span::default(),
                verbs: BTreeMap::new(),
            };
            slices.push(Some((slice, due)));
        }
        let totals = Totals { due: schedule.count(), ..Totals::default() };
        Tally { record, counts: Mutex::new(Counts { slices, totals }) }
    }

    /// Counts a request that was sent `late` after it was due.
    pub(super) fn sent(&self, slice: usize, late: Duration) {
        let mut counts = lock(&self.counts);
        counts.totals.sent += 1;
        if let Some(Some((slice, _))) = counts.slices.get_mut(slice) {
            slice.sent += 1;
            slice.late += u64::from(late > ON_TIME);
            slice.worst = slice.worst.max(Span(late));
        }
    }

    /// Counts a request that is due but cannot be sent.
    pub(super) fn unsent(&self, slice: usize) {
        self.close(slice, |_| {});
    }

    /// Counts a completed request, with its latency since it was due or the class of its failure.
    pub(super) fn ended(&self, slice: usize, verb: LoadVerb, response: Result<Duration, FailureClass>) {
        if response == Err(FailureClass::Observer) {
            // The generator itself failed, so the request was never sent.
            lock(&self.counts).totals.sent -= 1;
            return self.close(slice, |slice| slice.sent -= 1);
        }
        if response.is_ok() {
            lock(&self.counts).totals.answered += 1;
        }
        self.close(slice, |slice| {
            let verb = slice.verbs.entry(verb).or_default();
            match response {
                Ok(took) => {
                    verb.answered += 1;
                    verb.times.record(took);
                }
                Err(FailureClass::Throttled) => verb.throttled += 1,
                Err(class) => *verb.failed.entry(class).or_default() += 1,
            }
        });
    }

    /// Marks one request of a slice as complete, and records the slice after its last request.
    fn close(&self, slice: usize, change: impl FnOnce(&mut Slice)) {
        let mut counts = lock(&self.counts);
        let Some(place) = counts.slices.get_mut(slice) else { return };
        let Some((slice, open)) = place else { return };
        change(slice);
        *open -= 1;
        if *open == 0 {
            let completed = place.take();
            drop(counts);
            if let Some((slice, _)) = completed {
                (self.record)(slice);
            }
        }
    }

    /// Drops the slices from `end` onward. None of their requests was sent.
    pub(super) fn cut(&self, end: usize) {
        let mut counts = lock(&self.counts);
        let end = end.min(counts.slices.len());
        let dropped: u64 =
            counts.slices.split_off(end).into_iter().flatten().map(|(slice, _)| slice.due).sum();
        counts.totals.due -= dropped;
    }

    /// Records the slices without requests.
    pub(super) fn finish(&self) {
        let left: Vec<Slice> =
            lock(&self.counts).slices.iter_mut().filter_map(Option::take).map(|(slice, _)| slice).collect();
        left.into_iter().for_each(|slice| (self.record)(slice));
    }

    pub(super) fn totals(&self) -> Totals {
        lock(&self.counts).totals
    }
}
