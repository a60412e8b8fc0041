//! Repeats requests without recoup, and keeps the results until recoup collects them.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
    time::{Duration, Instant, SystemTime},
};

use recoup_node::{
    FetchResult,
    collection::{CollectRequest, Collected, CollectedAttempt, Cursor, RepeatedRequest},
};

use super::http::STACK;

/// A measurement stops if nobody has collected for this long. That bounds its memory, and ends the
/// measurement of a killed run.
const ABANDONED: Duration = Duration::from_secs(900);
/// How long after a failure a stream uses its shorter period.
const OUTAGE: Duration = Duration::from_secs(6);
/// The maximum number of attempts in one response.
const PAGE: usize = 1000;

/// Makes one attempt for a query.
type Sender = Arc<dyn Fn(&str) -> FetchResult + Send + Sync>;

/// The measurements of one sender pod, by number. A sender pod has several if it substitutes for a removed node.
pub struct Measurements {
    send: Sender,
    all: Mutex<BTreeMap<u64, Arc<Measurement>>>,
}

struct Measurement {
    began: Instant,
    send: Sender,
    buffer: Mutex<Buffer>,
}

struct Buffer {
    /// The position of the first of `attempts`.
    cursor: Cursor,
    attempts: VecDeque<CollectedAttempt>,
    collected: Instant,
    is_stopped: bool,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Measurements {
    pub fn new(send: impl Fn(&str) -> FetchResult + Send + Sync + 'static) -> Measurements {
        Measurements { send: Arc::new(send), all: Mutex::default() }
    }

    /// Handles a request. Returns `None` if the measurement was stopped.
    pub fn collect(&self, CollectRequest { cursor, streams }: CollectRequest) -> Option<Collected> {
        let mut all = lock(&self.all);
        all.retain(|_, measurement| lock(&measurement.buffer).collected.elapsed() <= ABANDONED);
        let stops = streams.is_empty();
        let start = || Measurement::start(cursor.measurement, streams, Arc::clone(&self.send));
        let measurement = all.entry(cursor.measurement).or_insert_with(start);
        let mut buffer = lock(&measurement.buffer);
        buffer.is_stopped |= stops;
        (!buffer.is_stopped).then(|| buffer.page(cursor, measurement.began))
    }
}

impl Buffer {
    /// Drops the attempts before `received`, and returns the next ones. These stay, because the response may
    /// be lost.
    fn page(&mut self, received: Cursor, began: Instant) -> Collected {
        while received.instance == self.cursor.instance
            && self.cursor.attempts < received.attempts
            && self.attempts.pop_front().is_some()
        {
            self.cursor.attempts += 1;
        }
        self.collected = Instant::now();
        let attempts: Vec<CollectedAttempt> = self.attempts.iter().take(PAGE).cloned().collect();
        let cursor = Cursor { attempts: self.cursor.attempts + attempts.len(), ..self.cursor };
        Collected { cursor, now: began.elapsed(), has_more: self.attempts.len() > PAGE, attempts }
    }
}

impl Measurement {
    fn start(number: u64, streams: Vec<RepeatedRequest>, send: Sender) -> Arc<Measurement> {
        let began = Instant::now();
        let instance = SystemTime::UNIX_EPOCH.elapsed().map_or(1, |since| since.as_nanos() as u64);
        let cursor = Cursor { measurement: number, instance, attempts: 0 };
        let buffer = Buffer { cursor, attempts: VecDeque::new(), collected: began, is_stopped: false };
        let measurement = Arc::new(Measurement { began, send, buffer: Mutex::new(buffer) });
        let count = streams.len() as u32;
        for (index, request) in streams.into_iter().enumerate() {
            let measurement = Arc::clone(&measurement);
            thread::spawn(move || {
                measurement.repeat(index, &request, request.period_in_outage / count * index as u32)
            });
        }
        measurement
    }

    fn is_running(&self) -> bool {
        let mut buffer = lock(&self.buffer);
        buffer.is_stopped |= buffer.collected.elapsed() > ABANDONED;
        !buffer.is_stopped
    }

    /// Starts each attempt on schedule, even if earlier attempts hang.
    fn repeat(&self, stream: usize, request: &RepeatedRequest, mut due: Duration) {
        let outage_until: &Mutex<Duration> = &Mutex::default();
        let mut next_regular = due;
        thread::scope(|scope| {
            while self.is_running() {
                thread::sleep(due.saturating_sub(self.began.elapsed()));
                if due >= next_regular || due < *lock(outage_until) {
                    next_regular = due + request.period;
                    let attempt = move || {
                        let sent = self.began.elapsed();
                        let result = (self.send)(&request.query);
                        if !result.ok || result.status >= 300 {
                            *lock(outage_until) = self.began.elapsed() + OUTAGE;
                        }
                        self.record(stream, due, sent, result);
                    };
                    if self.began.elapsed() > due + Duration::from_secs(1) {
                        self.record(stream, due, due, unmeasured("the sender pod was stalled".to_owned()));
                    } else if let Err(error) =
                        thread::Builder::new().stack_size(STACK).spawn_scoped(scope, attempt)
                    {
                        self.record(stream, due, due, unmeasured(error.to_string()));
                    }
                }
                due = next_regular.min(due + request.period_in_outage).max(due + Duration::from_millis(1));
            }
        });
    }

    fn record(&self, stream: usize, due: Duration, sent: Duration, result: FetchResult) {
        let done = self.began.elapsed();
        lock(&self.buffer).attempts.push_back(CollectedAttempt { stream, due, sent, done, result });
    }
}

/// The result of an attempt that failed inside the sender pod.
pub fn unmeasured(message: String) -> FetchResult {
    FetchResult { class: "local".to_owned(), message, ..FetchResult::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(cursor: Cursor) -> CollectRequest {
        let period = Duration::from_millis(5);
        CollectRequest {
            cursor,
            streams: vec![RepeatedRequest { query: "/".into(), period, period_in_outage: period }],
        }
    }

    fn at_least_three(sender_pod: &Measurements, cursor: Cursor) -> Collected {
        loop {
            thread::sleep(Duration::from_millis(20));
            let collected = sender_pod.collect(request(cursor)).unwrap();
            if collected.attempts.len() >= 3 {
                return collected;
            }
        }
    }

    #[test]
    fn attempts_stay_until_recoup_confirms_them() {
        let sender_pod = Measurements::new(|_| FetchResult::default());
        let first = at_least_three(&sender_pod, Cursor::default());
        let resent = at_least_three(&sender_pod, Cursor::default());
        assert_eq!(resent.attempts[0].due, first.attempts[0].due);
        let next = at_least_three(&sender_pod, first.cursor);
        assert!(next.attempts.iter().all(|new| first.attempts.iter().all(|old| old.due != new.due)));
        assert_eq!(next.cursor.attempts, first.attempts.len() + next.attempts.len());
    }

    #[test]
    fn a_stopped_measurement_stays_stopped_and_others_continue() {
        let sender_pod = Measurements::new(|_| FetchResult::default());
        let old = at_least_three(&sender_pod, Cursor::default()).cursor;
        let new = at_least_three(&sender_pod, Cursor { measurement: 1, ..Cursor::default() }).cursor;
        assert!(sender_pod.collect(CollectRequest { cursor: old, streams: Vec::new() }).is_none());
        assert!(sender_pod.collect(request(old)).is_none());
        assert_eq!(at_least_three(&sender_pod, new).cursor.instance, new.instance);
    }
}
