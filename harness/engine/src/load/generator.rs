//! Sends the requests of a load: one task for each connection.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::{StreamExt, stream::FuturesUnordered};
use recoup_clusters::{LoadRequest, LoadTarget};
use recoup_model::{
    cluster::observation::{Failure, FailureClass},
    plan::load_schedule::{Schedule, ScheduledRequest},
    record::load_slice::Slice,
};
use tokio::{
    task::{JoinError, JoinSet},
    time::{Instant, sleep_until, timeout_at},
};
use tokio_util::sync::CancellationToken;

use super::tally::Tally;
use crate::record::recorder::Clock;

/// The maximum number of requests in flight. Further requests are counted as unsent. This allows 1,000
/// requests a second if every response takes 10 s.
const MOST_UNDER_WAY: usize = 10_000;

/// The request totals of a load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Requests that were due.
    pub due: u64,
    /// Requests that were sent.
    pub sent: u64,
    /// Requests that succeeded.
    pub answered: u64,
}

/// A load that is ready to begin.
pub struct Generator {
    /// The target of the requests.
    pub target: Arc<dyn LoadTarget>,
    /// The times at which the requests are due.
    pub schedule: Schedule,
    /// The number of connections: request `n` uses connection `n` modulo this.
    pub connections: u32,
    /// The time after which a request fails, counted from when it is due.
    pub timeout: Duration,
    /// The step's number, for the record.
    pub step: u32,
    /// The run's clock.
    pub clock: Clock,
    /// Stops the load immediately.
    pub cancel: CancellationToken,
    /// Requests from this slice of the schedule onward are not sent. Only set it to a slice that has not
    /// begun.
    pub end: Arc<AtomicUsize>,
}

struct Running {
    load: Generator,
    begin: Instant,
    under_way: AtomicUsize,
    tally: Tally,
}

impl Generator {
    /// Sends all requests, starting at `begin`, and waits for them to complete. Calls `record` with each
    /// slice once all of its requests have completed. On cancellation, drops the requests that are in flight.
    pub async fn run(
        self,
        begin: Instant,
        record: impl Fn(Slice) + Send + Sync + 'static,
    ) -> Result<Totals, JoinError> {
        let tally = Tally::new(&self.schedule, self.step, self.clock.offset(begin), Box::new(record));
        let running = Arc::new(Running { load: self, begin, under_way: AtomicUsize::new(0), tally });
        let mut tasks = JoinSet::new();
        for connection in 0..running.load.connections {
            tasks.spawn(Arc::clone(&running).send_on(connection));
        }
        while let Some(ended) = tasks.join_next().await {
            ended?;
        }
        running.tally.cut(running.load.end.load(Ordering::Relaxed));
        if !running.load.cancel.is_cancelled() {
            running.tally.finish();
        }
        Ok(running.tally.totals())
    }
}

impl Running {
    fn is_sent(&self, due: &ScheduledRequest) -> bool {
        due.slice < self.load.end.load(Ordering::Relaxed)
    }

    /// Sends a connection's share of the requests.
    async fn send_on(self: Arc<Self>, connection: u32) {
        let mut number = u64::from(connection);
        let mut next = self.load.schedule.due(number);
        let mut under_way = FuturesUnordered::new();
        loop {
            // `end` may have been lowered in the meantime.
            next = next.filter(|due| self.is_sent(due));
            while let Some(due) = next
                && self.begin + due.at <= Instant::now()
            {
                if self.under_way.fetch_add(1, Ordering::Relaxed) < MOST_UNDER_WAY {
                    self.tally.sent(due.slice, Instant::now() - (self.begin + due.at));
                    under_way.push(self.send(LoadRequest { connection, verb: due.verb, number }, due));
                } else {
                    self.under_way.fetch_sub(1, Ordering::Relaxed);
                    self.tally.unsent(due.slice);
                }
                number += u64::from(self.load.connections);
                next = self.load.schedule.due(number).filter(|due| self.is_sent(due));
            }
            if next.is_none() && under_way.is_empty() {
                return;
            }
            let until = next.map(|due| self.begin + due.at);
            tokio::select! {
                biased;
                () = self.load.cancel.cancelled() => return,
                Some(()) = under_way.next(), if !under_way.is_empty() => {}
                () = async { sleep_until(until.unwrap_or_else(Instant::now)).await }, if until.is_some() => {}
            }
        }
    }

    async fn send(&self, request: LoadRequest, due: ScheduledRequest) {
        let at = self.begin + due.at;
        let response = timeout_at(at + self.load.timeout, self.load.target.send(request)).await;
        let response =
            response.unwrap_or_else(|_| Err(Failure::new(FailureClass::Timeout, "no response in time")));
        self.under_way.fetch_sub(1, Ordering::Relaxed);
        let ended = response.map(|()| Instant::now() - at).map_err(|failure| failure.class);
        self.tally.ended(due.slice, due.verb, ended);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use async_trait::async_trait;
    use recoup_model::{faults::LoadStep, record::load_slice::VerbSlice};

    use super::*;

    /// A fake server with a fixed latency. Requests that arrive during its stall wait until the stall ends.
    struct Server {
        begin: Instant,
        takes: Duration,
        stall: (Duration, Duration),
    }

    #[async_trait]
    impl LoadTarget for Server {
        async fn send(&self, request: LoadRequest) -> Result<(), Failure> {
            let now = self.begin.elapsed();
            if now >= self.stall.0 && now < self.stall.1 {
                sleep_until(self.begin + self.stall.1).await;
            }
            tokio::time::sleep(self.takes).await;
            match request.number % 10 {
                3 => Err(Failure::new(FailureClass::Throttled, "429")),
                4 => Err(Failure::new(FailureClass::Observer, "the request was not sent")),
                _ => Ok(()),
            }
        }

        async fn left(&self) -> Result<u64, Failure> {
            Ok(0)
        }
    }

    fn generator(rate: u32, seconds: u32, takes: Duration, stall: (Duration, Duration)) -> Generator {
        let text =
            format!(r#"{{"mix": {{"get": 1}}, "rate": "{rate}/s", "for": "{seconds}s", "timeout": "3s"}}"#);
        let load: LoadStep = serde_json::from_str(&text).unwrap();
        Generator {
            target: Arc::new(Server { begin: Instant::now(), takes, stall }),
            schedule: Schedule::new(&load, 1),
            connections: 3,
            timeout: load.timeout.0,
            step: 1,
            clock: Clock::start(),
            cancel: CancellationToken::new(),
            end: Arc::new(usize::MAX.into()),
        }
    }

    async fn run(rate: u32, takes: Duration, stall: (Duration, Duration)) -> (Totals, Vec<Slice>) {
        let slices = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&slices);
        let generator = generator(rate, 4, takes, stall);
        let running = generator.run(Instant::now(), move |slice| recorded.lock().unwrap().push(slice));
        let totals = running.await.unwrap();
        let mut slices = slices.lock().unwrap().clone();
        slices.sort_by_key(|slice| slice.from);
        (totals, slices)
    }

    const NEVER: (Duration, Duration) = (Duration::MAX, Duration::MAX);

    #[tokio::test(start_paused = true)]
    async fn requests_are_sent_on_schedule_regardless_of_the_responses() {
        let (totals, slices) = run(100, Duration::from_secs(2), NEVER).await;
        assert_eq!((totals.due, totals.sent, totals.answered), (400, 360, 320), "a tenth is not sent");
        assert_eq!(slices.len(), 4);
        for slice in &slices {
            let all: Vec<&VerbSlice> = slice.verbs.values().collect();
            assert_eq!((slice.due, slice.sent, slice.late), (100, 90, 0));
            assert_eq!((all[0].answered, all[0].throttled, all[0].failures()), (80, 10, 0));
            let median = all[0].times.permille(500).unwrap().0;
            assert!(median >= Duration::from_secs(2) && median < Duration::from_millis(2070), "{median:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_stall_delays_every_request_that_was_due_during_it() {
        let stall = (Duration::from_secs(1), Duration::from_secs(2));
        let (_, slices) = run(100, Duration::from_millis(1), stall).await;
        let longest = |slice: &Slice, permille| {
            slice.verbs.values().next().and_then(|verb| verb.times.permille(permille)).unwrap().0
        };
        assert!(longest(&slices[1], 1000) >= Duration::from_secs(1));
        // Each request waited for the rest of the stall: from a second to nothing.
        let middle = longest(&slices[1], 500);
        assert!(middle > Duration::from_millis(450) && middle < Duration::from_millis(550), "{middle:?}");
        assert!(longest(&slices[2], 1000) < Duration::from_millis(10));
    }

    #[tokio::test(start_paused = true)]
    async fn requests_beyond_the_maximum_are_counted_and_not_sent() {
        let (totals, slices) = run(5000, Duration::from_secs(60), NEVER).await;
        // No response arrives for three seconds. Then requests time out, which lets further ones be sent.
        let unsent: u64 = slices.iter().map(|slice| slice.due - slice.sent).sum();
        assert_eq!(totals.due, 20_000);
        assert_eq!(totals.due - totals.sent, unsent);
        // The runtime's timers have a resolution of 1 ms, in which 5 requests are due. They may be counted
        // with the next slice.
        let early: u64 = slices[..2].iter().map(|slice| slice.sent).sum();
        assert!((9_995..=10_000).contains(&early), "{early} are in flight");
        assert!(slices[2].sent <= 10, "{} were sent beyond the maximum", slices[2].sent);
        let failed: u64 = slices.iter().flat_map(|slice| slice.verbs.values()).map(VerbSlice::failures).sum();
        assert_eq!(failed, totals.sent, "every request fails once and is not retried");
    }

    #[tokio::test(start_paused = true)]
    async fn a_cancelled_load_ends_at_once() {
        let generator = generator(100, 60, Duration::from_secs(5), NEVER);
        let begin = Instant::now();
        let cancel = generator.cancel.clone();
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_secs(2)).await;
            cancel.cancel();
        });
        let totals = generator.run(begin, |_| {}).await.unwrap();
        assert!(begin.elapsed() < Duration::from_millis(2100) && totals.sent <= 201, "{totals:?}");
    }
}
