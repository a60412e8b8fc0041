//! Collects the attempts that a sender pod makes by itself, and records them at the run's time.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use recoup_clusters::{
    Observer,
    cluster::{CollectedAttempts, Cursor},
};
use recoup_model::{
    cluster::observation::{Failure, FailureClass},
    probes::Stream,
    time::Offset,
};
use tokio::time::sleep;

use super::Probe;
use crate::recorder::Clock;

/// The time between two collections from a node, for every ten nodes.
const PERIOD: Duration = Duration::from_millis(250);
/// Two clocks differ by at most one part in this many.
const DRIFT: u32 = 10_000;

static MEASUREMENTS: AtomicU64 = AtomicU64::new(0);

/// Collects from one node. When it is dropped, the sender pod stops, and uncollected attempts count as lost.
pub(super) struct Collector {
    node: String,
    probes: Vec<Arc<Probe>>,
    observer: Arc<dyn Observer>,
    clock: Clock,
    cursor: Cursor,
    origin: Option<Origin>,
    /// All attempts that completed before this time are recorded.
    complete_until: Offset,
    /// Why the last collection failed.
    failure: Option<Failure>,
}

/// An estimate of the time at which the sender pod's measurement started.
#[derive(Clone, Copy)]
struct Origin {
    at: Offset,
    /// The maximum error of `at`, which is half of a round trip.
    error: Duration,
    estimated: Offset,
}

impl Collector {
    /// `probes` must not be empty.
    pub fn new(node: String, probes: Vec<Arc<Probe>>) -> Collector {
        let clock = probes[0].recorder.clock();
        let observer = Arc::clone(&probes[0].observer);
        let cursor = Cursor { measurement: MEASUREMENTS.fetch_add(1, Relaxed), ..Cursor::default() };
        Collector {
            node,
            probes,
            observer,
            clock,
            cursor,
            origin: None,
            complete_until: clock.now(),
            failure: None,
        }
    }

    pub async fn run(mut self) {
        let streams: Vec<Stream> = self.probes.iter().map(|probe| probe.stream.clone()).collect();
        let period = PERIOD * (1 + self.observer.fingerprint().nodes.len() as u32 / 10).min(4);
        loop {
            let asked = self.clock.now();
            match self.observer.collect(&self.node, &streams, self.cursor).await {
                Ok(collected) => self.record(collected, asked),
                Err(failure) => self.failure = Some(failure),
            }
            sleep(period).await;
        }
    }

    fn record(&mut self, collected: CollectedAttempts, asked: Offset) {
        let now = self.clock.now();
        let error = now.since(asked) / 2;
        let mut origin = Origin { at: asked.plus(error).minus(collected.now), error, estimated: now };
        match self.origin {
            Some(known) if collected.cursor.instance == self.cursor.instance => {
                if known.error + now.since(known.estimated) / DRIFT < error {
                    origin = known;
                }
            }
            None if self.failure.is_none() => {}
            _ => self.record_lost(origin.at),
        }
        (self.origin, self.cursor, self.failure) = (Some(origin), collected.cursor, None);
        for attempt in collected.attempts {
            let [due, sent, done] =
                [attempt.due, attempt.sent, attempt.done].map(|time| origin.at.plus(time).min(now));
            self.probes[attempt.stream].record(due, sent, done, attempt.result);
            self.complete_until = done;
        }
        if !collected.has_more {
            self.complete_until = origin.at.plus(collected.now);
        }
    }

    /// Records lost attempts for a period without results, which would otherwise look free of failures.
    fn record_lost(&self, until: Offset) {
        let why = self
            .failure
            .as_ref()
            .map_or("the sender pod's results were not collected", |failure| &failure.message);
        for probe in &self.probes {
            let mut due = self.complete_until;
            while due < until {
                probe.record(due, due, due, Err(Failure::new(FailureClass::Observer, why)));
                due = due.plus(probe.stream.rate.period.0);
            }
        }
    }
}

impl Drop for Collector {
    fn drop(&mut self) {
        if self.failure.is_some() || self.clock.now().since(self.complete_until) > PERIOD * 8 {
            self.record_lost(self.clock.now());
        }
        let (observer, node, cursor) = (Arc::clone(&self.observer), self.node.clone(), self.cursor);
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move { observer.collect(&node, &[], cursor).await.is_ok() });
        }
    }
}
