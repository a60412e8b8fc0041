//! Runs every stream's probes on its schedule and records their responses.

mod collector;
mod schedule;
mod stalls;

use std::{
    collections::{BTreeMap, HashMap},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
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
    time::{Instant, timeout},
};

use self::{
    schedule::{Alarm, Schedule},
    stalls::StallWatch,
};
use super::overhead::Saturation;
use crate::{record::recorder::Recorder, sync::lock};

/// An attempt that exceeds its timeout by this much is stopped.
const GRACE: Duration = Duration::from_millis(250);

/// The last successful response of each stream, by stream name. Steps choose their targets from these
/// responses while the API is down.
#[derive(Clone, Default)]
pub struct LastResponses(Arc<Mutex<HashMap<String, Observed>>>);

impl LastResponses {
    /// Returns the last successful response of a stream.
    pub fn get(&self, stream: &str) -> Option<Observed> {
        lock(&self.0).get(stream).cloned()
    }

    /// Stores a response and calls `record`, with the value only if it changed. Both happen under one lock,
    /// because a missing value in the record stands for the previous value.
    fn update(&self, stream: &str, observed: Observed, record: impl FnOnce(Option<Observed>)) {
        let mut map = lock(&self.0);
        let new = map.get(stream) != Some(&observed);
        if new {
            map.insert(stream.to_owned(), observed.clone());
        }
        record(new.then_some(observed));
    }
}

/// Probes all streams until the returned tasks are shut down or dropped. Streams are staggered within their
/// periods. At shutdown, overdue attempts are recorded as failures; the others are dropped, because their
/// outcome is unknown.
#[must_use]
pub fn start(
    streams: &[Stream],
    observer: &Arc<dyn Observer>,
    recorder: &Recorder,
    latest: LastResponses,
    saturation: &Saturation,
) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    let stalls = Arc::<StallWatch>::default();
    // Virtual time does not advance while this process is stalled.
    if !observer.fingerprint().provider.simulated() {
        tasks.spawn(Arc::clone(&stalls).run(recorder.clone()));
    }
    let mut by_node: BTreeMap<String, Vec<Arc<Probe>>> = BTreeMap::new();
    for ((index, stream), schedule) in (0_u32..).zip(streams).zip(Schedule::of_all(streams)) {
        let probe = Arc::new(Probe {
            index,
            stream: stream.clone(),
            observer: Arc::clone(observer),
            recorder: recorder.clone(),
            latest: latest.clone(),
            alarm: schedule.alarm.clone(),
            saturation: saturation.clone(),
            stalls: Arc::clone(&stalls),
            is_blind: AtomicBool::new(false),
        });
        match observer.measuring_node(&stream.observation) {
            Some(node) => by_node.entry(node).or_default().push(probe),
            None => drop(tasks.spawn(probe.run(schedule))),
        }
    }
    for (node, probes) in by_node {
        tasks.spawn(collector::Collector::new(node, probes).run());
    }
    tasks
}

struct Probe {
    index: u32,
    stream: Stream,
    observer: Arc<dyn Observer>,
    recorder: Recorder,
    latest: LastResponses,
    alarm: Alarm,
    saturation: Saturation,
    stalls: Arc<StallWatch>,
    /// Whether the last completed attempt failed inside recoup, before reaching its target.
    is_blind: AtomicBool,
}

impl Probe {
    /// Starts each attempt on schedule, even if earlier attempts are still running. The exception is a
    /// sequential stream (a long operation on one object), which waits for its previous attempt.
    async fn run(self: Arc<Self>, mut schedule: Schedule) {
        let mut under_way = JoinSet::new();
        for number in 0..=u64::MAX {
            let due = schedule.next().await;
            let attempt = Arc::clone(&self).attempt(number, due);
            if self.stream.observation.is_sequential() {
                attempt.await;
                schedule.skip_missed();
            } else {
                while under_way.try_join_next().is_some() {}
                under_way.spawn(attempt);
            }
        }
    }

    async fn attempt(self: Arc<Self>, number: u64, due: Instant) {
        let clock = self.recorder.clock();
        let _watched = self.stalls.begin_attempt();
        let sent = clock.now();
        let limit = self.stream.rate.timeout.0;
        let attempt = Attempt { number, timeout: limit };
        let due = clock.offset(due);
        let mut cut_off = OverdueGuard { probe: Some(&self), due, sent };
        let observing = timeout(limit + GRACE, self.observer.observe(&self.stream.observation, attempt));
        let (response, was_resent) = noting_resends(observing).await;
        cut_off.probe = None;
        let done = clock.now();
        if was_resent {
            self.recorder.record(Event::Resent { stream: self.index });
        }
        let response =
            response.unwrap_or_else(|_| Err(Failure::new(FailureClass::Timeout, "no response in time")));
        let is_lost = response.as_ref().is_err_and(|failure| failure.class == FailureClass::Observer);
        self.is_blind.store(is_lost, Relaxed);
        // A saturated host delays responses. More requests would keep it saturated after the cause has ended.
        let is_slow: bool = done.since(sent) > self.stream.rate.outage_threshold()
            || response.as_ref().is_err_and(|failure| failure.class == FailureClass::Timeout);
        let is_alarming: bool = if is_slow { !self.saturation.get() } else { response.is_err() };
        // A failure of recoup itself also raises the rate. Otherwise, it would be a large share of a slow
        // stream's few attempts.
        if (is_alarming || is_lost) && !self.stream.reads_metrics() {
            self.alarm.raise();
        }
        self.record(due, sent, done, response);
    }

    fn record(&self, due: Offset, sent: Offset, done: Offset, response: Result<Observed, Failure>) {
        let record = |observed, failure| {
            let sample = Sample { stream: self.index, due, sent, done, observed, failure };
            self.recorder.record(Event::Sample(sample));
        };
        match response {
            Ok(observed) => {
                self.latest.update(&self.stream.name, observed, |observed| record(observed, None))
            }
            Err(failure) => record(None, Some(failure)),
        }
    }
}

/// Records an attempt as failed if it is already overdue when probing stops.
struct OverdueGuard<'a> {
    probe: Option<&'a Probe>,
    due: Offset,
    sent: Offset,
}

impl Drop for OverdueGuard<'_> {
    fn drop(&mut self) {
        let Some(probe) = self.probe else { return };
        let done = probe.recorder.clock().now();
        let rate = &probe.stream.rate;
        if done.since(self.sent) < rate.outage_threshold() {
            return;
        }
        // If the previous attempt failed inside recoup, this attempt most likely hangs there too. A
        // sequential operation runs too long for that conclusion.
        let is_lost = probe.is_blind.load(Relaxed) && !probe.stream.observation.is_sequential();
        let class = if is_lost { FailureClass::Observer } else { FailureClass::Timeout };
        let failure = Some(Failure::new(class, "still no response when probing stopped"));
        let sample =
            Sample { stream: probe.index, due: self.due, sent: self.sent, done, observed: None, failure };
        probe.recorder.record(Event::Sample(sample));
    }
}

#[cfg(test)]
pub(super) mod tests {
    use recoup_clusters::cluster::{CollectedAttempt, CollectedAttempts, Cursor};
    use recoup_model::{
        cluster::{observation::Observation, topology::Fingerprint},
        probes::Rate,
        time::Span,
    };
    use serde_json::json;
    use tokio::time::sleep;

    use super::*;
    use crate::record::recorder::Clock;

    /// Every attempt fails with this class. Unless it is refused, it hangs until its timeout first.
    struct Failing(Fingerprint, FailureClass);

    #[async_trait::async_trait]
    impl Observer for Failing {
        fn fingerprint(&self) -> &Fingerprint {
            &self.0
        }

        async fn observe(&self, _: &Observation, attempt: Attempt) -> Result<Observed, Failure> {
            if self.1 != FailureClass::Refused {
                sleep(attempt.timeout).await;
            }
            Err(Failure::new(self.1, "it hangs"))
        }
    }

    /// A sender pod whose target fails from second 10 to 13, while the API is down from second 8 to 20.
    struct Private {
        cluster: Fingerprint,
        began: Instant,
        reboots: bool,
    }

    #[async_trait::async_trait]
    impl Observer for Private {
        fn fingerprint(&self) -> &Fingerprint {
            &self.cluster
        }

        async fn observe(&self, _: &Observation, _: Attempt) -> Result<Observed, Failure> {
            unreachable!()
        }

        fn measuring_node(&self, _: &Observation) -> Option<String> {
            Some("a".into())
        }

        async fn collect(&self, _: &str, _: &[Stream], cursor: Cursor) -> Result<CollectedAttempts, Failure> {
            let second = self.began.elapsed().as_secs();
            if (8..20).contains(&second) {
                return Err(Failure::new(FailureClass::Observer, "no API"));
            }
            let start = if self.reboots && second >= 20 { 20 } else { 0 };
            let now = self.began.elapsed() - Duration::from_secs(start);
            let first = if cursor.instance == start { cursor.attempts as u64 } else { 0 };
            let attempt = |number| {
                let at = Duration::from_secs(number);
                let fails = (10..13).contains(&(start + number));
                let result =
                    if fails { Err(Failure::new(FailureClass::Refused, "")) } else { Ok(Observed::Answered) };
                CollectedAttempt { stream: 0, due: at, sent: at, done: at, result }
            };
            if second == 20 && !self.reboots {
                // A late response must not shift the attempts.
                sleep(Duration::from_secs(2)).await;
            }
            let cursor = Cursor { instance: start, attempts: now.as_secs() as usize + 1, ..cursor };
            Ok(CollectedAttempts {
                cursor,
                now,
                has_more: false,
                attempts: (first..=now.as_secs()).map(attempt).collect(),
            })
        }
    }

    /// The second and the class of each failed attempt.
    async fn collect_for(seconds: u64, reboots: bool) -> Vec<(u64, FailureClass)> {
        let dir = tempfile::tempdir().unwrap();
        let recorder =
            Recorder::create(&dir.path().join("events"), Clock::start(), Arc::new(|_| {})).unwrap();
        let observer: Arc<dyn Observer> =
            Arc::new(Private { cluster: cluster(), began: Instant::now(), reboots });
        let stream = Stream::new(
            Observation::Pods,
            Rate { period: Span::seconds(1), timeout: Span::seconds(1), slow: None },
        );
        let mut probes =
            start(&[stream], &observer, &recorder, LastResponses::default(), &Saturation::default());
        sleep(Duration::from_secs(seconds)).await;
        probes.shutdown().await;
        let failures = recorder.experiment().into_iter().filter_map(|record| match record.event {
            Event::Sample(sample) => {
                Some((sample.sent.since(Offset::default()).as_secs(), sample.failure?.class))
            }
            _ => None,
        });
        failures.collect()
    }

    #[tokio::test(start_paused = true)]
    async fn an_outage_during_an_api_outage_is_recorded_at_its_own_time() {
        assert_eq!(collect_for(25, false).await, [10, 11, 12].map(|second| (second, FailureClass::Refused)));
    }

    #[tokio::test(start_paused = true)]
    async fn attempts_that_cannot_be_collected_are_lost() {
        let lost = |until| Vec::from_iter((7..until).map(|second| (second, FailureClass::Observer)));
        assert_eq!(collect_for(15, false).await, lost(15));
        assert_eq!(collect_for(25, true).await, lost(20));
    }

    pub(crate) fn cluster() -> Fingerprint {
        let cluster = json!({
            "provider": "sim", "cluster": "", "instance": "", "profile": "", "kubernetes": "", "etcd": "", "runtime": "",
            "kind": "", "loadBalancer": "", "image": "", "kernel": "", "cpus": 2, "nodes": [],
        });
        serde_json::from_value(cluster).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn on_a_saturated_host_only_a_quick_failure_raises_the_rate() {
        use FailureClass::{Refused, Timeout};
        for (is_saturated, class, has_full_rate) in
            [(false, Timeout, true), (true, Timeout, false), (true, Refused, true)]
        {
            let dir = tempfile::tempdir().unwrap();
            let recorder =
                Recorder::create(&dir.path().join("events"), Clock::start(), Arc::new(|_| {})).unwrap();
            let observer: Arc<dyn Observer> = Arc::new(Failing(cluster(), class));
            let rate =
                Rate { period: Span::seconds(5), timeout: Span::seconds(3), slow: Some(Span::seconds(1)) };
            let stream =
                Stream { period_in_outage: Some(Span::seconds(1)), ..Stream::new(Observation::Pods, rate) };
            let saturation = Saturation::default();
            saturation.set(is_saturated);
            let _probes = start(&[stream], &observer, &recorder, LastResponses::default(), &saturation);
            sleep(Duration::from_secs(59)).await;
            let attempts = recorder
                .experiment()
                .iter()
                .filter(|record| matches!(record.event, Event::Sample(_)))
                .count();
            assert!(
                if has_full_rate { attempts > 50 } else { attempts == 12 },
                "{is_saturated} {class:?} {attempts}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_sender_pod_that_hangs_when_observation_ends_is_no_outage_of_its_target() {
        let rate = Rate { period: Span::seconds(1), timeout: Span::seconds(3), slow: Some(Span::seconds(1)) };
        for class in [FailureClass::Observer, FailureClass::Timeout] {
            let dir = tempfile::tempdir().unwrap();
            let recorder =
                Recorder::create(&dir.path().join("events"), Clock::start(), Arc::new(|_| {})).unwrap();
            let observer: Arc<dyn Observer> = Arc::new(Failing(cluster(), class));
            let mut probes = start(
                &[Stream::new(Observation::Pods, rate)],
                &observer,
                &recorder,
                LastResponses::default(),
                &Saturation::default(),
            );
            sleep(Duration::from_millis(3500)).await;
            probes.shutdown().await;
            sleep(GRACE).await;
            let classes = recorder.experiment().into_iter().filter_map(|record| match record.event {
                Event::Sample(sample) => Some(sample.failure?.class),
                _ => None,
            });
            assert_eq!(classes.collect::<Vec<_>>(), [class; 3]);
        }
    }
}
