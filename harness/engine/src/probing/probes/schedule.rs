//! Schedules the attempts of a stream. A slow stream switches to its full rate while its target is failing.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use recoup_model::probes::Stream;
use tokio::{
    sync::Notify,
    time::{Instant, sleep_until, timeout_at},
};

use crate::sync::lock;

/// How long the full rate lasts after a failure, so that a second outage is timed just as precisely and
/// metrics are read again.
const FULL_RATE_DURATION: Duration = Duration::from_secs(6);
/// The latest start of the first scrape or operation: half of the default baseline.
const LATEST_START: Duration = Duration::from_secs(5);

/// The time of the last failure among the streams that share a [`Stream::subject`].
///
/// This is not a `watch` channel, which would wake the streams in random order. A simulated run must be
/// reproducible from its seed.
#[derive(Clone, Default)]
pub(super) struct Alarm {
    last: Arc<Mutex<Option<Instant>>>,
    raised: Arc<Notify>,
}

impl Alarm {
    pub fn raise(&self) {
        *lock(&self.last) = Some(Instant::now());
        self.raised.notify_waiters();
    }

    /// Waits for a failure that is less than [`FULL_RATE_DURATION`] old at `moment`, and returns its time.
    async fn recent_at(&self, moment: Instant) -> Instant {
        loop {
            let raised = self.raised.notified();
            if let Some(at) = lock(&self.last).filter(|at| *at + FULL_RATE_DURATION > moment) {
                return at;
            }
            raised.await;
        }
    }
}

/// The schedule of one stream.
pub(super) struct Schedule {
    pub alarm: Alarm,
    period: Duration,
    shortest: Duration,
    /// When the next attempt is due. After an alarm, it may start as soon as `earliest`.
    due: Instant,
    earliest: Instant,
}

impl Schedule {
    /// Creates a schedule for each stream, starting now. The start offsets are multiples of the golden ratio
    /// modulo 1, which spreads any number of streams evenly over their periods.
    pub fn of_all(streams: &[Stream]) -> Vec<Schedule> {
        let now = Instant::now();
        let mut alarms = HashMap::<String, Alarm>::new();
        let each = (0_u32..).zip(streams).map(|(index, stream)| {
            let period = stream.rate.period.0;
            let shortest = stream.shortest_period().0;
            let phase = (f64::from(index) * 0.618_033_988_75).fract();
            // Start metrics and operations early: their period may exceed the baseline, which needs one result.
            let starts_early = stream.reads_metrics() || stream.observation.is_sequential();
            let first = if starts_early { shortest.min(LATEST_START) } else { period };
            let due = now + first.mul_f64(phase);
            let earliest = now + shortest.mul_f64(phase);
            Schedule {
                alarm: alarms.entry(stream.subject()).or_default().clone(),
                period,
                shortest,
                due,
                earliest,
            }
        });
        each.collect()
    }

    /// Waits until the next attempt is due, and returns that moment.
    pub async fn next(&mut self) -> Instant {
        let mut due = self.due;
        let earliest = self.earliest;
        if earliest < due
            && let Ok(failed) = timeout_at(due, self.alarm.recent_at(earliest)).await
        {
            due = failed.clamp(earliest, due);
        }
        sleep_until(due).await;
        (self.due, self.earliest) = (due + self.period, due + self.shortest);
        due
    }

    /// Skips all overdue attempts but one.
    pub fn skip_missed(&mut self) {
        let now = Instant::now();
        (self.due, self.earliest) = (self.due.max(now), self.earliest.max(now));
    }
}

#[cfg(test)]
mod tests {
    use recoup_model::{cluster::observation::Observation, probes::Rate, time::Span};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_slow_operation_starts_in_the_first_half_of_the_baseline() {
        let rate = Rate { period: Span::seconds(10), ..Rate::default() };
        let began = Instant::now();
        let mut all = Schedule::of_all(&vec![Stream::new(Observation::Schedule, rate); 2]);
        for second in [3, 13] {
            assert_eq!((all[1].next().await - began).as_secs(), second);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_stream_has_its_full_rate_for_a_while_after_its_own_member_has_failed() {
        let rate = Rate { period: Span::seconds(5), ..Rate::default() };
        let status = |member: &str| Observation::EtcdStatus { member: member.into() };
        let streams = [Observation::EtcdPut { member: "a".into() }, status("a"), status("b")]
            .map(|one| Stream { period_in_outage: Some(Span::seconds(2)), ..Stream::new(one, rate) });
        let began = Instant::now();
        let mut all = Schedule::of_all(&streams);
        for (index, second) in [(2, 1), (1, 8)] {
            let alarm = all[index].alarm.clone();
            tokio::spawn(async move {
                tokio::time::sleep(Duration::from_secs(second)).await;
                alarm.raise();
            });
        }
        for second in [0, 5, 8, 10, 12, 17, 22] {
            let due = all[0].next().await;
            assert_eq!([due - began, began.elapsed()].map(|time| time.as_secs()), [second; 2]);
        }
    }
}
