//! Runs every stream's probes on a fixed schedule and records their answers.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use recoup_clusters::{Attempt, Observer, noting_resends};
use recoup_model::{
    cluster::observation::{Failure, FailureClass, Observed},
    probes::Stream,
    record::event::{Event, Sample},
    time::Offset,
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep_until, timeout},
};

use crate::{record::recorder::Recorder, sync::lock};

/// An attempt that exceeds its timeout by this much is stopped.
const GRACE: Duration = Duration::from_millis(250);

/// Time between two checks that this process itself is running, and the delay that counts as a stall: half of the shortest
/// useful period of a probe.
const BEAT: Duration = Duration::from_millis(5);

/// The last good answer of each stream, by its name. Targets are chosen from them while the API is down.
#[derive(Clone, Default)]
pub struct Latest(Arc<Mutex<HashMap<String, Observed>>>);

impl Latest {
    /// The last good answer of a stream.
    pub fn get(&self, stream: &str) -> Option<Observed> {
        lock(&self.0).get(stream).cloned()
    }

    /// Remembers and records an answer, with its value only if that has changed. Both happen under one lock, because a
    /// missing value in the record means the last one.
    fn update(&self, stream: &str, observed: Observed, record: impl FnOnce(Option<Observed>)) {
        let mut map = lock(&self.0);
        let new = map.get(stream) != Some(&observed);
        if new {
            map.insert(stream.to_owned(), observed.clone());
        }
        record(new.then_some(observed));
    }
}

/// Probes all streams until the returned tasks are shut down or dropped. Streams are staggered within their periods. At
/// shutdown, overdue attempts are recorded as failures; the others are dropped, because their outcome is unknown.
#[must_use]
pub fn start(
    streams: &[Stream],
    observer: &Arc<dyn Observer>,
    recorder: &Recorder,
    latest: Latest,
) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    let begin = Instant::now();
    // A simulated clock stops while this process does.
    if !observer.fingerprint().provider.simulated() {
        tasks.spawn(watch_stalls(recorder.clone()));
    }
    for (index, stream) in (0_u32..).zip(streams) {
        let probe = Arc::new(Probe {
            index,
            stream: stream.clone(),
            observer: Arc::clone(observer),
            recorder: recorder.clone(),
            latest: latest.clone(),
        });
        tasks.spawn(probe.run(begin + phase(index, stream.rate.period.0)));
    }
    tasks
}

/// Records when this process was not running, so that answers could not be read.
async fn watch_stalls(recorder: Recorder) {
    let clock = recorder.clock();
    loop {
        let due = Instant::now() + BEAT;
        sleep_until(due).await;
        if due.elapsed() > BEAT {
            let to = clock.now();
            recorder.record(Event::Stalled { from: clock.offset(due), to });
        }
    }
}

/// A stream's offset within its period. Multiples of the golden ratio, modulo 1, spread any number of streams evenly.
fn phase(index: u32, period: Duration) -> Duration {
    period.mul_f64((f64::from(index) * 0.618_033_988_75).fract())
}

struct Probe {
    index: u32,
    stream: Stream,
    observer: Arc<dyn Observer>,
    recorder: Recorder,
    latest: Latest,
}

impl Probe {
    /// Attempts start on time, even if earlier ones have not ended. Only a long operation on one object waits until the
    /// last one has ended.
    async fn run(self: Arc<Self>, mut due: Instant) {
        let mut under_way = JoinSet::new();
        for number in 0.. {
            sleep_until(due).await;
            let attempt = Arc::clone(&self).attempt(number, due);
            due += self.stream.rate.period.0;
            if self.stream.observation.is_sequential() {
                attempt.await;
                due = due.max(Instant::now());
            } else {
                while under_way.try_join_next().is_some() {}
                under_way.spawn(attempt);
            }
        }
    }

    async fn attempt(self: Arc<Self>, number: u64, due: Instant) {
        let clock = self.recorder.clock();
        let sent = clock.now();
        let limit = self.stream.rate.timeout.0;
        let attempt = Attempt { number, timeout: limit };
        let due = clock.offset(due);
        let mut cut_off = CutOff { probe: Some(&self), due, sent };
        let observing = timeout(limit + GRACE, self.observer.observe(&self.stream.observation, attempt));
        let (answer, was_resent) = noting_resends(observing).await;
        cut_off.probe = None;
        let done = clock.now();
        if was_resent {
            self.recorder.record(Event::Resent { stream: self.index });
        }
        let answer = answer.unwrap_or_else(|_| Err(Failure::new(FailureClass::Timeout, "no answer in time")));
        let record = |observed, failure| {
            let sample = Sample { stream: self.index, due, sent, done, observed, failure };
            self.recorder.record(Event::Sample(sample));
        };
        match answer {
            Ok(observed) => {
                self.latest.update(&self.stream.name, observed, |observed| record(observed, None))
            }
            Err(failure) => record(None, Some(failure)),
        }
    }
}

/// Records an attempt that is dropped because probing ends, if it had already taken too long.
struct CutOff<'a> {
    probe: Option<&'a Probe>,
    due: Offset,
    sent: Offset,
}

impl Drop for CutOff<'_> {
    fn drop(&mut self) {
        let Some(probe) = self.probe else { return };
        let done = probe.recorder.clock().now();
        let rate = &probe.stream.rate;
        if done.since(self.sent) < rate.patience() {
            return;
        }
        let failure = Some(Failure::new(FailureClass::Timeout, "no answer yet when observation ended"));
        let sample =
            Sample { stream: probe.index, due: self.due, sent: self.sent, done, observed: None, failure };
        probe.recorder.record(Event::Sample(sample));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorder::Clock;

    #[tokio::test]
    async fn a_stall_of_this_process_is_recorded() {
        let dir = tempfile::tempdir().unwrap();
        let recorder =
            Recorder::create(&dir.path().join("events.jsonl"), Clock::start(), Arc::new(|_| {})).unwrap();
        recorder.begin_experiment();
        let beating = tokio::spawn(watch_stalls(recorder.clone()));
        tokio::time::sleep(BEAT * 4).await;
        let from = recorder.clock().now();
        std::thread::sleep(Duration::from_millis(200));
        let to = recorder.clock().now();
        tokio::time::sleep(BEAT * 4).await;
        beating.abort();
        let stalls = recorder.experiment().into_iter().filter_map(|record| match record.event {
            Event::Stalled { from, to } => Some((from, to)),
            _ => None,
        });
        let held = |(began, ended): &(Offset, Offset)| *began <= from.plus(BEAT) && *ended >= to;
        assert!(stalls.clone().any(|stall| held(&stall)), "{:?}", stalls.collect::<Vec<_>>());
    }
}
